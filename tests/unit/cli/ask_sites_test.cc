#include "modules/statistics/cli/ask_sites.h"

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

#include "modules/statistics/cli/file_sites.h"
#include "tests/support/status_matchers.h"
#include "tests/support/warning_texts.h"
#include "tests/unit/cli/temp_folder.h"

namespace parley {
namespace {

using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Key;

template <typename Message>
Message MessageOfText(const std::string& text) {
  Message message;
  EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &message));
  return message;
}

class ChooseSitesTest : public testing::Test {
 protected:
  absl::StatusOr<int64_t> Choose(const std::string& run) {
    config_ = MessageOfText<v1::RunConfig>(run);
    warnings_.clear();
    return ChooseSites(known_, config_, warnings_);
  }

  v1::ListSitesReply known_ = MessageOfText<v1::ListSitesReply>(R"(
    site { name: "both" state: "idle" connected: true datasets { name: "icu" } }
    site { name: "night" state: "outside hours" datasets { name: "icu" }
           only_datasets: true }
    site { name: "returning" state: "disconnected" datasets { name: "icu" }
           only_datasets: true }
    site { name: "gone" state: "lost" datasets { name: "icu" }
           datasets { name: "births" } only_datasets: true }
    site { name: "plain" state: "active" connected: true })");
  v1::RunConfig config_;
  Warnings warnings_;
};

TEST_F(ChooseSitesTest, NeedsAllThatOfferTheData) {
  EXPECT_THAT(Choose("data { dataset: 'icu' }").status().ToString(),
              HasSubstr("site gone is not connected"));
  known_.mutable_site()->DeleteSubrange(3, 1);
  EXPECT_EQ(Choose("data { dataset: 'icu' }").value(), 0);
  EXPECT_THAT(config_.cohort().clients(),
              ElementsAre("both", "night", "returning"));
  EXPECT_EQ(config_.cohort().min(), 3);

  EXPECT_EQ(Choose("").value(), 0);
  EXPECT_THAT(config_.cohort().clients(), ElementsAre("both", "plain"));
  EXPECT_THAT(TextsOf(warnings_), IsEmpty());
}

TEST_F(ChooseSitesTest, NamesTheAlternativesIfNobodyOffersTheData) {
  known_.mutable_site()->DeleteSubrange(3, 1);
  EXPECT_THAT(Choose("data { dataset: 'births' }").status().ToString(),
              AllOf(HasSubstr("births"), HasSubstr("--dataset icu")));
  known_.mutable_site()->RemoveLast();
  known_.mutable_site(0)->set_only_datasets(true);
  EXPECT_THAT(Choose("describe {}").status().ToString(),
              HasSubstr("--dataset icu"));
  known_.Clear();
  EXPECT_THAT(Choose("").status().ToString(), HasSubstr("--min-sites"));
  EXPECT_EQ(Choose("describe {} privacy { secure_sum {} }").value(), 0);
  EXPECT_EQ(config_.cohort().min(), 3);
}

TEST_F(ChooseSitesTest, ADescriptionExpectsAllSitesButNeedsOnlyOne) {
  EXPECT_FALSE(Choose("describe {} data { dataset: 'icu' }").ok());
  known_.mutable_site()->DeleteSubrange(3, 1);
  EXPECT_EQ(Choose("describe {} data { dataset: 'icu' }").value(), 2);
  EXPECT_EQ(config_.cohort().min(), 1);
  EXPECT_EQ(config_.cohort().expected(), 3);
}

TEST_F(ChooseSitesTest, NamedSitesMustOfferTheData) {
  const std::string run = "data { dataset: 'icu' } cohort { clients: ";
  EXPECT_EQ(Choose(run + "'both' }").value(), 0);
  EXPECT_EQ(config_.cohort().min(), 1);
  EXPECT_THAT(TextsOf(warnings_), IsEmpty());
  for (const std::string name : {"plain", "gone", "unknown"}) {
    EXPECT_THAT(Choose(run + "['both', '" + name + "'] }").status().ToString(),
                HasSubstr(name));
  }
}

TEST_F(ChooseSitesTest, OnlyADescriptionWithAMinimumHasSitesToSpare) {
  const std::string run = "data { dataset: 'icu' } cohort { min: 2 }";
  EXPECT_EQ(Choose(run).value(), 0);
  EXPECT_EQ(config_.cohort().min(), 3);
  EXPECT_EQ(Choose(run + "describe {}").value(), 1);
  EXPECT_EQ(config_.cohort().expected(), 3);
  EXPECT_EQ(Choose("data { dataset: 'new' } cohort { min: 2 }").value(), 0);
  EXPECT_EQ(config_.cohort().min(), 2);
  EXPECT_THAT(config_.cohort().clients(), IsEmpty());
}

TEST(WhyHopelessTest, TellsRefusalsAndConflictsFromWaiting) {
  const auto why = [](const std::string& status, int spare = 0) {
    return WhyHopeless(MessageOfText<v1::RunStatus>("detail: 'why' " + status),
                       /*needed=*/3, spare);
  };
  const std::string refusals = R"(blocked: true
      client { name: "a" state: "failed" reason: "too few rows" }
      client { name: "b" state: "failed" reason: "too few rows" })";
  EXPECT_EQ(why(refusals, 1), "a, b: too few rows");
  EXPECT_EQ(why(refusals, 2), "");
  EXPECT_EQ(why("blocked: true client { name: 'a' state: 'waiting' }"), "");
  EXPECT_EQ(why("blocked: true client { name: 'a' state: 'lost' }"), "why");
  EXPECT_EQ(why("no_client_fits: true clients: 3"), "why");
  // So far, only sites that the run does not ask for have come.
  EXPECT_EQ(why("no_client_fits: true"), "");
}

TEST(NameFileSitesTest, GivesEachFileAValidNameOfItsOwn) {
  const TempFolder temp;
  std::vector<std::string> files;
  for (const char* name :
       {"St. Mary's.csv", "a/rows.csv", "b/rows.csv", "東京.csv", "大阪.csv"}) {
    const std::filesystem::path path = temp.path() + "/" + name;
    std::filesystem::create_directories(path.parent_path());
    std::ofstream(path) << "x,y\n1," << files.size();
    files.push_back(path);
  }
  files[0] = "csv:" + files[0] + ",ignore=x";
  ASSERT_OK_AND_ASSIGN(const FileSites sites, NameFileSites(files));
  EXPECT_THAT(sites, ElementsAre(Key("St.-Mary-s"), Key("a"), Key("b"),
                                 Key("site"), Key("site-5")));
  EXPECT_EQ(sites.at("St.-Mary-s"), files[0]);
  EXPECT_EQ(sites.at("b"), "csv:" + files[2]);

  files.push_back(temp.path() + "/b/../a/rows.csv");
  EXPECT_THAT(NameFileSites(files).status().ToString(), HasSubstr("twice"));
  files.back() = "typo.csv";
  EXPECT_THAT(NameFileSites(files).status().ToString(), HasSubstr("typo.csv"));
}

}  // namespace
}  // namespace parley
