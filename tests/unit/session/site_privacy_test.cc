#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <string>

#include "absl/strings/str_cat.h"
#include "client/session/disclosure_rules.h"
#include "client/session/private_peer.h"
#include "client/session/site.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/store/folder.h"

namespace parley {
namespace {

class SitePrivacyTest : public testing::Test {
 protected:
  static std::string Pin(const std::string& name, char digit) {
    return absl::StrCat("sites { name: '", name,
                        "' key: 'sha256:", std::string(64, digit), "' }\n");
  }

  absl::StatusOr<v1::Site> Load(const std::string& text) const {
    WriteAll(path_, text);
    return LoadSite(path_);
  }

  static void ExpectRefused(const v1::Site& site, const v1::RunConfig& config,
                            const std::string& why) {
    const absl::Status status = AllowsPrivacy(site, config);
    EXPECT_THAT(status, StatusIs(absl::StatusCode::kFailedPrecondition, why));
    EXPECT_TRUE(IsOverLimit(status));
    const ParameterSpec spec =
        ParameterSpec::Create(DType::kFloat32, {{"w", {1}, MergeRule::kMean}})
            .value();
    EXPECT_EQ(AllowsRun(site, config, spec), status);
  }

  const std::string folder_ = TestFolder();
  const std::string path_ = folder_ + "/site.textproto";
};

TEST_F(SitePrivacyTest, ValidatesTheFile) {
  const auto sum = [](const std::string& text) {
    return absl::StrCat("secure_sum {\n", text, "}");
  };
  const std::string two = Pin("a", '1') + Pin("b", '2');
  EXPECT_OK(Load(sum("")));
  EXPECT_OK(Load(sum(two + Pin("a", '3'))));
  const std::pair<std::string, std::string> cases[] = {
      {sum("min_other_sites: 1"), ":2: secure_sum.min_other_sites is 1"},
      {sum(two + Pin("c d", '3')), ":4: secure_sum.sites[2].name"},
      {sum(two + Pin("", '3')), ":4: secure_sum.sites[2].name"},
      {sum(two + Pin("c", 'A')), ":4: secure_sum.sites[2].key"},
      {sum(two + "sites { name: 'c' key: 'sha256:12' }"), "sites[2].key"},
      {sum(two + Pin("c", '1')), "also the key of a"},
      {sum(Pin("a", '1') + Pin("a", '2')), "only 1 site"},
      {sum(two + "min_other_sites: 3"), "min_other_sites is 3"},
      {"max_epsilon: 0", ":1: max_epsilon is 0"},
      {"max_epsilon: inf", ":1: max_epsilon is"},
      {"max_epsilon: 1 delta: 1", ":1: delta is 1"},
      {"max_epsilon: 1 delta: nan", ":1: delta is"},
      {"delta: 1e-6", "delta has no effect without max_epsilon"},
  };
  for (const auto& [text, why] : cases) {
    EXPECT_THAT(Load(text), StatusIs(absl::StatusCode::kInvalidArgument, why));
  }
}

TEST_F(SitePrivacyTest, ACommentEndsWithAnyKindOfLine) {
  for (const std::string end : {"\n", "\r\n", "\r"}) {
    EXPECT_EQ(Load("# Ours" + end + "min_rows: 5" + end).value().min_rows(), 5);
  }
}

TEST_F(SitePrivacyTest, ResolvesTheLedger) {
  EXPECT_EQ(Load("min_rows: 5").value().ledger(), "");
  EXPECT_EQ(Load("ledger: 'a/b'").value().ledger(), folder_ + "/a/b");
  EXPECT_EQ(Load("max_epsilon: 1 ledger: '/c'").value().ledger(), "/c");
  EXPECT_EQ(Load("max_epsilon: 1 delta: 0.25").value().delta(), 0.25);
  ASSERT_OK_AND_ASSIGN(const v1::Site site, Load("max_epsilon: 1"));
  EXPECT_EQ(site.ledger(), path_ + ".ledger");
  EXPECT_EQ(site.delta(), 1e-5);
  const std::filesystem::path ledger =
      LoadSite(std::filesystem::relative(path_)).value().ledger();
  EXPECT_TRUE(ledger.is_absolute());
  EXPECT_TRUE(std::filesystem::equivalent(ledger.parent_path(), folder_));
}

TEST_F(SitePrivacyTest, RequiresASecureSum) {
  v1::RunConfig config;
  EXPECT_OK(AllowsPrivacy(v1::Site(), config));
  ASSERT_OK_AND_ASSIGN(const v1::Site site, Load("secure_sum {}"));
  config.mutable_privacy()->mutable_dp();
  ExpectRefused(site, config, "no privacy.secure_sum");
  config.mutable_privacy()->mutable_secure_sum();
  EXPECT_OK(AllowsPrivacy(site, config));
  config.mutable_gossip();
  ExpectRefused(site, config, "gossip");
}

TEST_F(SitePrivacyTest, GossipWithPinnedSitesWaivesNothingElse) {
  auto site = Load(
      "gossip { with_pinned_sites: true } disclosure { pool_with_pinned_sites: "
      "true } secure_sum {" +
      Pin("a", '1') + Pin("b", '2') + "}");
  ASSERT_OK(site);
  v1::RunConfig config;
  config.mutable_gossip();
  EXPECT_OK(AllowsPrivacy(*site, config));
  EXPECT_FALSE(RulesFor(*site, config).pools);
  config.mutable_describe();
  EXPECT_FALSE(AllowsPrivacy(*site, config).ok());
  config.mutable_privacy()->mutable_dp();
  site->set_max_epsilon(1);
  EXPECT_TRUE(RulesFor(*site, config).lifted);
}

TEST_F(SitePrivacyTest, RequiresDifferentialPrivacyForItsUnit) {
  ASSERT_OK_AND_ASSIGN(v1::Site site, Load("max_epsilon: 3"));
  v1::RunConfig config;
  config.mutable_privacy()->mutable_secure_sum();
  ExpectRefused(site, config, "no privacy.dp");
  v1::Dp& dp = *config.mutable_privacy()->mutable_dp();
  EXPECT_OK(AllowsPrivacy(site, config));
  site.set_unit_column("patient");
  ExpectRefused(site, config, "unit_column to \"patient\"");
  dp.set_unit_column("visit");
  ExpectRefused(site, config, "unit_column to \"patient\"");
  v1::Site without_budget;
  without_budget.set_unit_column("patient");
  ExpectRefused(without_budget, config, "unit_column to \"patient\"");
  dp.set_unit_column("patient");
  EXPECT_OK(AllowsPrivacy(site, config));
  dp.clear_unit_column();
  dp.set_unit(v1::Dp::CLIENT);
  EXPECT_OK(AllowsPrivacy(site, config));
  config.mutable_gossip();
  EXPECT_OK(AllowsPrivacy(site, config));
  config.mutable_evaluation()->set_test_set(true);
  dp.clear_unit();
  ASSERT_OK_AND_ASSIGN(auto client, DpClient::Create({"north", site}));
  EXPECT_THAT(
      ProtectPeer(nullptr, std::move(client), config, {}, /*has_part=*/true)
          .status(),
      StatusIs(absl::StatusCode::kFailedPrecondition, "data.test"));
}

}  // namespace
}  // namespace parley
