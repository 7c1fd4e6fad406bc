#include "common/config/run_text.h"

#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "common/setup/load.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

constexpr char kText[] = R"(# Why we do this.
model { mlp { hidden: 20 } }  # small
data {
	train { csv { path: "mine.csv"	target: "y" } }
  partition { parts: 4 }
}
local { sgd {} step_size { initial: 0.1 step_decay { at_rounds: [3, 5] } } }
cohort {min: 2}
evaluation { test_set: false }
stop { rounds: 30 })";

std::string Written(const std::string& text,
                    const std::vector<std::string>& overrides = {}) {
  // The data need not be there.
  const std::string path = testing::TempDir() + "/our run.textproto";
  std::FILE* const file = std::fopen(path.c_str(), "w");
  std::fwrite(text.data(), 1, text.size(), file);
  std::fclose(file);
  const auto run = ReadWrittenRun(path, overrides);
  EXPECT_OK(run);
  return run.ok() ? PrintWritten(*run) : "";
}

// kText with these changes, and what every file gets.
std::string Expected(
    std::vector<std::pair<absl::string_view, absl::string_view>> changes) {
  const std::string path = testing::TempDir() + "/mine.csv";
  changes.emplace_back("mine.csv", path);
  std::string text = absl::StrReplaceAll(kText, changes);
  return absl::StrReplaceAll(absl::StrCat(text, "\nname: \"our-run\"\n"),
                             {{"//", "/"}});
}

TEST(RunTextTest, KeepsWhatPeopleWroteAndPutsChangesInTheirPlaces) {
  EXPECT_EQ(Written(kText), Expected({}));
  EXPECT_EQ(
      Written(kText, {"stop.rounds=5", "data.partition.parts=100"}),
      Expected({{"rounds: 30", "rounds: 5"}, {"parts: 4", "parts: 100"}}));
  EXPECT_EQ(Written(kText, {"local.step_size.step_decay.at_rounds=[7, 8, 9]",
                            "evaluation.test_set=true"}),
            Expected({{"[3, 5]", "[7, 8, 9]"},
                      {"test_set: false ", "test_set: true "}}));
  // Fields that were not there, and another arm of a oneof.
  EXPECT_EQ(
      Written(kText,
              {"cohort.quorum=0.5", "data.held_out=0.2",
               "data.partition={parts: 4 shards {}}", "local.gd.steps=3"}),
      Expected({{"{min: 2}", "{min: 2 quorum: 0.5 }"},
                {"parts: 4 }\n", "parts: 4 shards { } }\n  held_out: 0.2\n"},
                {"sgd {} ", ""},
                {"[3, 5] } } }", "[3, 5] } } gd { steps: 3 } }"}}));
}

TEST(RunTextTest, WhatItSaysCountsMoreThanHowItLooks) {
  // An override leaves a comma alone, which nothing may follow.
  const char* const texts[] = {
      "model { softmax {} } cohort { min: 2, max: 3 } stop { rounds: 1 }",
      "model { softmax {} }; cohort { min: 2; max: 3; }; stop { rounds: 1; };",
      "model < softmax <> > cohort < max: 3 min: 2 > stop: { rounds: 1 }",
      "round_values { name: 'a' } round_values { name: 'b' } # }\n",
      "tags: 'a' tags: 'b' model { } # the end",
      ""};
  for (const std::string text : texts) {
    for (const std::vector<std::string>& overrides :
         {std::vector<std::string>{"cohort.max=7"},
          {"cohort={}"},
          {"cohort={quorum: 0.5}", "tags=[\"me\", \"a } b\"]"},
          {"model.softmax.bias=false", "seed=3", "stop={}"},
          {"round_values=[{name: \"c\"}, {name: \"d\" factor: 0.5}]"}}) {
      const std::string written = Written(text, overrides);
      SCOPED_TRACE(written);
      // Nothing is left to put in place.
      EXPECT_EQ(Written(written, overrides), written);
      EXPECT_EQ(Written(written), written);
    }
  }
}

}  // namespace
}  // namespace parley
