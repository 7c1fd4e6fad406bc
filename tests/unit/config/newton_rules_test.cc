
#include <google/protobuf/text_format.h>

#include <string>
#include <vector>

#include "common/config/defaults.h"
#include "common/features/client_features.h"
#include "common/features/descriptors/feature.h"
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
        ("local { newton { weights: 'w' robust: true term_tests: true } } "
         "privacy { secure_sum {} }"),
        "local { newton { by_site: true intercept_per_site: true } }",
        "local { newton { weights: 'w' ridge: 1 } }",
        "model { cox { time: 't' } } local { newton { hazards_test: LOG } }",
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
      {"local { newton { hazards_test: LOG } }", "local.newton.hazards_test"},
      {"local { newton { robust: true ridge: 1 } }", "local.newton.robust"},
      {"local { newton { by_site: true ridge: 1 } }", "local.newton.by_site"},
      {"local { newton { term_tests: true ridge: 1 } }",
       "local.newton.term_tests"},
      {"local { newton { by_site: true } } privacy { secure_sum {} }",
       "local.newton.by_site"},
      {"local { newton { weights: 'w' } } data { columns: 'w' }",
       "local.newton.weights"},
      {"local { newton { weights: 'w' } } data { test { mixture {} } }",
       "local.newton.weights"},
      {"local { newton { weights: 'w' } } data { held_out: 0.2 }",
       "data.held_out"},
      {"data { formula: 'y ~ x + offset(z)' test { csv { path: 'a' } } }",
       "data.test"},
      {"data { formula: 'y ~ x + offset(z)' } evaluation { only: true }",
       "evaluation.only"},
      {"data { formula: 'y ~ x + offset(z)' } local { gd {} }", "data.formula"},
      {"gossip {}", "local.newton"},
      {"privacy { dp { epsilon: 1 } }", "privacy.dp"}};
  for (const auto& [text, path] : cases) {
    EXPECT_THAT(Refused(text), Contains(HasSubstr(path))) << text;
  }
}

TEST(NewtonRules, OptionsThatClientsActOnNeedTheirFeatures) {
  v1::Register client;
  client.add_features("local.newton");
  for (const char* option :
       {"ridge: 1", "weights: 'w'", "robust: true", "by_site: true",
        "term_tests: true", "hazards_test: LOG"}) {
    v1::RunConfig config;
    ASSERT_TRUE(google::protobuf::TextFormat::ParseFromString(
        option, config.mutable_local()->mutable_newton()));
    EXPECT_EQ(CheckFeatures(RequiredFeatures(config), client).ok(),
              config.local().newton().ridge() > 0)
        << option;
  }
}

TEST(NewtonRules, ASiteIsToldOfEachFurtherSum) {
  const std::pair<const char*, const char*> cases[] = {
      {"weights: 'w'", "largest weights"},
      {"robust: true", "squared residuals"},
      {"by_site: true", "the site's name"},
      {"term_tests: true", "without each of its terms"},
      {"hazards_test: LOG", "events' times"}};
  for (const auto& [option, fact] : cases) {
    v1::RunConfig config;
    ASSERT_TRUE(google::protobuf::TextFormat::ParseFromString(
        option, config.mutable_local()->mutable_newton()));
    std::string text;
    for (const features::Paragraph& paragraph :
         features::WhatLeavesASite({.run = config, .trains = true})) {
      text += paragraph.text;
    }
    EXPECT_THAT(text, HasSubstr("The gradient and the Hessian"));
    EXPECT_THAT(text, HasSubstr(fact));
  }
}

}  // namespace
}  // namespace parley::newton_rules_test
