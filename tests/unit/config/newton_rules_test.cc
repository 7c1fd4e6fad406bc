
#include <google/protobuf/text_format.h>

#include <string>
#include <vector>

#include "common/config/defaults.h"
#include "common/features/rules/rules.h"
#include "tests/support/status_matchers.h"

namespace parley::newton_rules_test {
namespace {

using ::testing::Contains;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

// Returns the errors, once `text` is merged into a valid run.
std::vector<std::string> Refused(const std::string& text) {
  v1::RunConfig config;
  for (const std::string& part :
       {std::string("name: 'a' model { logistic {} } local { newton {} } "
                    "cohort { min: 4 }"),
        text}) {
    v1::RunConfig read;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(part, &read));
    config.MergeFrom(read);
  }
  FillDefaults(&config);
  std::vector<Problem> problems;
  CheckRules(config, &problems);
  std::vector<std::string> errors;
  for (const Problem& problem : problems) {
    errors.push_back(problem.path + " " + problem.text);
  }
  return errors;
}

TEST(NewtonRules, AllowWhatLeavesTheFitExact) {
  for (const char* text :
       {"", "privacy { secure_sum {} }", "model { features: 400 }",
        "model { cox { time: 't' } } data { held_out: 0.2 }",
        "cohort { too_few: FAIL deadline_seconds: 9 } stop { rounds: 9 }",
        "evaluation { only: true } start { run: 'a' }"}) {
    EXPECT_THAT(Refused(text), IsEmpty()) << text;
  }
}

TEST(NewtonRules, RefuseTheRest) {
  const std::pair<const char*, const char*> cases[] = {
      {"model { softmax {} }", "model.softmax"},
      {"model { features: 401 }", "model.features"},
      {"model { logistic { loss: EXPONENTIAL } }", "model.logistic.loss"},
      {"model { logistic { bias: false } } data { prepare { auto {} } }",
       "model.logistic.bias"},
      {"model { cox {} }", "model.cox.time"},
      {"model { cox { time: 't' } } data { columns: 't' }", "model.cox.time"},
      {"model { cox { time: 't' } } local { gd {} }", "model.cox"},
      {"model { cox { time: 't' } } local { newton { intercept_per_site: true "
       "} }",
       "local.newton.intercept_per_site"},
      {"model { poisson { exposure: 't' } } data { test { mixture {} } }",
       "model.poisson.exposure"},
      {"model { poisson {} } local { gd {} } privacy { dp { epsilon: 1 } }",
       "model.poisson"},
      {"local { gd {} } data { prepare { column { text { reference: 'a' } } } "
       "}",
       "data.prepare.column[0].text.reference"},
      {"local { step_size { initial: 1 } }", "local.step_size"},
      {"local { weight_decay: 1 }", "local.weight_decay"},
      {"local { class_weight: BALANCED }", "local.class_weight"},
      {"aggregation { median {} }", "aggregation.median"},
      {"aggregation { adam {} }", "aggregation.adam"},
      {"cohort { fraction: 0.5 }", "cohort.fraction"},
      {"cohort { min_to_continue: 3 }", "cohort.min_to_continue"},
      {"cohort { too_few: SKIP }", "cohort.too_few"},
      {"cohort { deadline_seconds: 9 }", "cohort.deadline_seconds"},
      {"stop { loss: 1 }", "stop.loss"},
      {"stop { wall_seconds: 1 }", "stop.wall_seconds"},
      {"checkpoints { best: true }", "checkpoints.best"},
      {"start { random {} }", "start"},
      {"precision: FLOAT32", "precision"},
      {"wire { down: ENCODING_FLOAT32 }", "wire.down"},
      {"gossip {}", "local.newton"},
      {"privacy { dp { epsilon: 1 } }", "privacy.dp"}};
  for (const auto& [text, path] : cases) {
    EXPECT_THAT(Refused(text), Contains(HasSubstr(path))) << text;
  }
}

}  // namespace
}  // namespace parley::newton_rules_test
