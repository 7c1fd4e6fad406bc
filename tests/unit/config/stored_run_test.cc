#include "common/setup/stored_run.h"

#include <google/protobuf/text_format.h>

#include <fstream>
#include <map>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/config/defaults.h"
#include "common/config/run_text.h"
#include "common/setup/load.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/config/run_fields.h"

namespace parley::stored_run_test {
namespace {

constexpr char kRest[] =
    "model { mlp { hidden: 2 } } data { train { mixture { rows: 9 features: 2 "
    "} } } ";
constexpr char kRun[] =
    "local { sgd {} step_size { initial: 0.1 } } stop { rounds: 5 } ";

WrittenRun Load(const std::string& text) {
  // A text with a model of its own is a whole run file.
  const char* rest = absl::StartsWith(text, "model") ? "" : kRest;
  auto run = LoadWrittenText(absl::StrCat(rest, text), "x.textproto");
  EXPECT_OK(run);
  return run.ok() ? *std::move(run) : WrittenRun();
}

std::string Filled(const std::string& text) {
  return PrintRun(Load(text).config);
}

// A run that was begun where the defaults had `others` among them.
WrittenRun Began(const std::string& text, const std::string& others) {
  WrittenRun run = Load(text);
  v1::RunConfig defaults;
  EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(others, &defaults));
  run.config.MergeFrom(defaults);
  return run;
}

// What it goes on with when its file says `now`.
std::string Resumed(const WrittenRun& began, const std::string& now) {
  WrittenRun run = Load(now);
  KeepDefaults(began.written, began.config, run.written, &run.config);
  return PrintRun(run.config);
}

TEST(EarlierDefaultsTest, WhatNobodyWroteStaysAsItWasFilledIn) {
  for (const char* others :
       {"seed: 7", "local { sgd { batch_size: 5 } }",
        "local { sgd { steps: 9 } }", "data { train { mixture { noise: 5 } } }",
        "model { mlp { activation: TANH } }", "aggregation { median {} }",
        "aggregation { adam { beta1: 0.5 } }", "evaluation { every: 3 }",
        "limits { lease_seconds: 99 } checkpoints { keep: 9 }"}) {
    const WrittenRun began = Began(kRun, others);
    EXPECT_EQ(Resumed(began, kRun), PrintRun(began.config));
    EXPECT_NE(Resumed(began, kRun), Filled(kRun));
  }
}

constexpr char kGossip[] =
    "model { logistic {} } local { gd {} step_size { initial: 0.1 } } "
    "stop { rounds: 3 } cohort { min: 2 } ";

TEST(EarlierDefaultsTest, GossipStillNeedsAllSitesThatItsSurveyFound) {
  const std::string text = absl::StrCat(kGossip, "gossip {}");
  WrittenRun began = Load(text);
  began.config.mutable_cohort()->set_min(3);
  began.config.mutable_data()->mutable_partition()->set_parts(3);
  EXPECT_EQ(Resumed(began, text), PrintRun(began.config));
}

TEST(EarlierDefaultsTest, GossipKeepsTheAlgorithmThatItWasStoredWith) {
  const std::string text = absl::StrCat(kGossip, "gossip {}");
  WrittenRun run = Load(text);
  ASSERT_TRUE(run.config.gossip().has_exact_average());
  WrittenRun stored = run;
  stored.config = Load(absl::StrCat(kGossip, "gossip { d_sgd {} }")).config;
  EXPECT_EQ(Resumed(stored, text), PrintRun(stored.config));
  // This is all that happens to a run that has not begun.
  DropNewDefaults(stored.config, run.written, &run.config);
  EXPECT_EQ(PrintRun(run.config), PrintRun(stored.config));
}

TEST(EarlierDefaultsTest, ARunThatHasNotBegunKeepsItsStrategy) {
  constexpr char kText[] =
      "model { logistic {} } cohort { min: 2 } stop { rounds: 2 } "
      "local { sgd { epochs: 1 } step_size { initial: 0.1 } } ";
  WrittenRun run = Load(kText);
  ASSERT_TRUE(run.config.aggregation().has_pooled());
  DropNewDefaults(run.config, run.written, &run.config);
  EXPECT_TRUE(run.config.aggregation().has_pooled());
  const WrittenRun stored =
      Load(absl::StrCat(kText, "aggregation { fed_avg {} }"));
  DropNewDefaults(stored.config, run.written, &run.config);
  EXPECT_TRUE(run.config.aggregation().has_fed_avg());
}

TEST(EarlierDefaultsTest, ARunOf06GetsNeitherSharedMomentsNorACorrection) {
  WrittenRun run = Load(
      "model { logistic {} } cohort { min: 2 } stop { rounds: 2 } "
      "local { sgd {} adam_w {} step_size { initial: 0.1 } }");
  ASSERT_TRUE(run.config.correct_drift());
  ASSERT_TRUE(run.config.local().adam_w().share_moments());
  v1::RunConfig stored = run.written;
  stored.mutable_aggregation()->mutable_fed_avg();
  DropNewDefaults(stored, run.written, &run.config);
  EXPECT_FALSE(run.config.correct_drift());
  EXPECT_FALSE(run.config.local().adam_w().share_moments());
  EXPECT_OK(CheckRun(run.config));
}

TEST(EarlierDefaultsTest, WhatSomebodyWritesHolds) {
  constexpr char kOthers[] =
      "seed: 7 aggregation { adam { beta1: 0.5 beta2: 0.6 } } limits { "
      "transfers: 9 }";
  const std::string now = absl::StrCat(
      kRun, "seed: 2 aggregation { momentum {} } limits { transfers: 3 }");
  EXPECT_EQ(Resumed(Began(kRun, kOthers), now), Filled(now));
  // The rest of a message is as it was, and so is that of a list's elements.
  const auto with = [](const char* beta, const char* factor) {
    return absl::StrCat(kRun, "aggregation { adam { ", beta,
                        " } } round_values { name: 'x' ", factor, " }");
  };
  const WrittenRun began =
      Began(with("", ""), "aggregation { adam { beta1: 0.5 beta2: 0.6 } }");
  EXPECT_EQ(Resumed(began, with("beta1: 0.7", "factor: 2")),
            Filled(with("beta1: 0.7 beta2: 0.6", "factor: 2")));
  WrittenRun list = began;
  list.config.mutable_round_values(0)->set_factor(3);
  EXPECT_EQ(Resumed(list, with("", "initial: 5")),
            Filled(with("beta1: 0.5 beta2: 0.6", "initial: 5 factor: 3")));
}

TEST(EarlierDefaultsTest, WhatIsTakenOutOfAFileIsLeftToDefaults) {
  const std::string then = absl::StrCat(
      kRun, "seed: 7 aggregation { adam { beta1: 0.5 } } cohort { max: 2 }");
  EXPECT_EQ(Resumed(Load(then), kRun), Filled(kRun));
}

TEST(EarlierDefaultsTest, DataTellsItsFactsAnew) {
  EXPECT_EQ(Resumed(Began(kRun, "model { features: 5 classes: 9 }"), kRun),
            Filled(kRun));
}

TEST(StoredRunTest, RenamesFieldsButNeitherStringsNorComments) {
  EXPECT_EQ(WithCurrentNames("evaluation { central: true federated: false } "
                             "name: 'central \\' federated' # central\n"),
            "evaluation { test_set: true held_out: false } "
            "name: 'central \\' federated' # central\n");
}

// What that release filled in where a run had the message that the field is in,
// and nothing else of it.
TEST(EarlierDefaultsTest, KnowsThoseOfParley01) {
  std::map<std::string, FieldPath> paths;
  for (const FieldPath& path : AllFields()) paths[NameOf(path)] = path;
  std::ifstream file(PARLEY_DEFAULTS_01);
  int fields = 0;
  for (std::string line; std::getline(file, line); ++fields) {
    line = WithCurrentNames(line);
    const std::string name = line.substr(0, line.find(": "));
    ASSERT_TRUE(paths.contains(name)) << name;
    v1::RunConfig now;
    now.mutable_data()->mutable_train();  // or there is nothing to deal out
    HolderOf(paths[name], &now);
    v1::RunConfig config = now;
    FillDefaults(&config);
    KeepDefaultsOf01(now, &config);
    EXPECT_EQ(absl::StrCat(name, ": ", ValueAt(paths[name], &config)), line)
        << "else a run of Parley 0.1 is refused or changed: KeepDefaultsOf01 "
           "has to have what it was";
  }
  EXPECT_GT(fields, 60);
}

}  // namespace
}  // namespace parley::stored_run_test
