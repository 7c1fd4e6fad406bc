#include "common/features/rules/rules.h"

#include <gmock/gmock.h>

#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "common/config/model_options.h"
#include "common/config/run_text.h"
#include "common/files/parameter_file.h"
#include "common/wire/spec.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/config/run_errors.h"

namespace parley {
namespace {

using ::google::protobuf::FieldDescriptor;
using ::testing::HasSubstr;
using ::testing::UnorderedElementsAreArray;

TEST(RulesTest, FieldsMustGoTogether) {
  EXPECT_EQ(ErrorsAdding("evaluation { test_set: true }"),
            "x.textproto:8: evaluation.test_set is true: needs data.test");
  EXPECT_EQ(ErrorsAdding("evaluation { held_out: true }"),
            "x.textproto:8: evaluation.held_out is true: needs data.held_out "
            "> 0");
  EXPECT_EQ(ErrorsAdding("cohort { min: 5 }"),
            "x.textproto:8: cohort.min is 5: must be <= data.partition.parts, "
            "which is 4");
  EXPECT_EQ(ErrorsAdding("limits { clients: 3 }"),
            "x.textproto: cohort.min is 4: must be <= limits.clients, which is "
            "3");
  EXPECT_EQ(ErrorsAdding("wire { up: ENCODING_FLOAT64 }"),
            "x.textproto:8: wire.up is ENCODING_FLOAT64: must be "
            "ENCODING_FLOAT32 or ENCODING_BFLOAT16 with precision FLOAT32");
  EXPECT_EQ(ErrorsAdding("precision: FLOAT64 wire { up: ENCODING_BFLOAT16 }"),
            "");
  EXPECT_EQ(ErrorsWith("rounds: 3", "rounds: 3 accuracy: 0.9"),
            "x.textproto:7: stop.accuracy needs an evaluation: set data.test, "
            "or data.held_out > 0");
  EXPECT_EQ(ErrorsWith("parts: 4 }",
                       "parts: 4 } held_out: 0.2 } evaluation { every: 0 ")
                .substr(0, 11),
            "");
  EXPECT_EQ(ErrorsWith("softmax {}", "logistic {} classes: 3"),
            "x.textproto:1: model.classes is 3: must be 2 for model.logistic");
  EXPECT_EQ(
      ErrorsWith("softmax {}", "softmax {} features: 6"),
      "x.textproto:3: data.train has 5 features, but model.features is 6");
  EXPECT_EQ(ErrorsWith("  partition",
                       "  test { mixture { rows: 9 features: 4 classes: 3 } }\n"
                       "  partition"),
            "x.textproto:4: data.test has 4 features, but data.train has 5\n"
            "x.textproto:4: data.test has 3 classes, but data.train has 2");
  EXPECT_EQ(ErrorsWith("mixture", "regression"),
            "x.textproto:3: data.train.regression has real-valued targets and "
            "requires linear_regression, or mlp or trees with loss SQUARED");
  EXPECT_EQ(
      ErrorsWith("initial: 0.1", "initial: 1 step_decay { at_rounds: [5, 5] }"),
      "x.textproto:6: local.step_size.step_decay.at_rounds[1] is 5: must be > "
      "the previous entry, which is 5");
  EXPECT_EQ(ErrorsAdding("round_values { name: \"step_size\" factor: 0.9 }"),
            "x.textproto:8: round_values[0].initial is 0: must be > 0 for "
            "step_size");
  EXPECT_EQ(ErrorsAdding("aggregation { custom { name: \"x\" spec {} } }"),
            "x.textproto:8: aggregation.custom.spec must not be set: it "
            "applies only to model.custom");
  EXPECT_EQ(ErrorsAdding("start { file: \"\" }"),
            "x.textproto:8: start.file is missing or empty");
}

TEST(RulesTest, CnnsSayWhatTheyLack) {
  EXPECT_EQ(
      ErrorsWith("softmax {}", "cnn { conv {} }"),
      "x.textproto:1: model.cnn.conv[0].channels is missing: must be >= 1 "
      "and <= 65536");
  EXPECT_EQ(ErrorsWith("softmax {}", "cnn {}"),
            "x.textproto:1: model.cnn.conv is missing: must list at least one "
            "convolution");
  EXPECT_EQ(ErrorsWith("softmax {}",
                       "cnn { conv { channels: 2 padding: 3 } height: 5 }"),
            "x.textproto:1: model.cnn.conv[0].padding is 3: must be < kernel, "
            "which is 3\n"
            "x.textproto:1: model.cnn.channels is missing: channels, height "
            "and width must be set together\n"
            "x.textproto:1: model.cnn.width is missing: channels, height and "
            "width must be set together");
  EXPECT_EQ(
      ErrorsWith("softmax {}",
                 "cnn { conv { channels: 2 kernel: 1 } channels: 1 "
                 "height: 5 width: 3 }"),
      "x.textproto:3: data.train has 5 features, but model.features is 15");
  EXPECT_EQ(ErrorsWith("softmax {}",
                       "features: 5 cnn { conv { channels: 2 } channels: 1 "
                       "height: 5 width: 3 }"),
            "x.textproto:1: model.features is 5: must be channels × height × "
            "width of model.cnn, which is 15");
  constexpr char kOwn[] = R"(model { cnn { conv { channels: 2 } } classes: 3 }
local { gd {} step_size { initial: 0.1 } }
cohort { min: 2 }
stop { rounds: 3 }
)";
  const std::string why = " is missing: must be set if there is no data.train";
  EXPECT_EQ(ErrorsOf(kOwn),
            absl::StrCat("x.textproto:1: model.cnn.channels", why,
                         "\nx.textproto:1: "
                         "model.cnn.height",
                         why, "\nx.textproto:1: model.cnn.width", why));
  ASSERT_OK_AND_ASSIGN(
      const v1::RunConfig config,
      LoadRunText(
          kOwn, "x.textproto",
          {"model.cnn.channels=3", "model.cnn.height=8", "model.cnn.width=6"}));
  EXPECT_EQ(config.model().features(), 3 * 8 * 6);
  EXPECT_EQ(config.model().cnn().conv(0).kernel(), 3);
  EXPECT_EQ(config.model().cnn().conv(0).pool(), 2);
}

TEST(RulesTest, SourcesOfFilesMustBeWhole) {
  const auto with = [](const std::string& source) {
    return ErrorsWith("mixture { rows: 100 features: 5 }", source);
  };
  EXPECT_EQ(with(""),
            "x.textproto:3: data.train is missing: must have one of libsvm, "
            "idx, separable, mixture, regression, csv, cifar10, text, "
            "arrays, image_folder");
  EXPECT_EQ(with("csv {}"),
            "x.textproto:3: data.train.csv.path is missing or empty\n"
            "x.textproto:3: data.train.csv.target is missing or empty");
  EXPECT_EQ(with("csv { path: \"a\" target: \"y\" ignore: [\"x\", \"y\"] }"),
            "x.textproto:3: data.train.csv.ignore[1] is \"y\": the target "
            "column cannot be ignored");
  EXPECT_EQ(with("cifar10 {}"),
            "x.textproto:3: data.train.cifar10.paths is missing: must list at "
            "least one file");
  EXPECT_EQ(with("cifar10 { paths: [\"a\", \"\"] }"),
            "x.textproto:3: data.train.cifar10.paths[1] is missing or empty");
  EXPECT_EQ(with("text {}"),
            "x.textproto:3: data.train.text.path is missing or empty");
  EXPECT_EQ(with("text { path: \"a\" context: 0 stride: 0 }"),
            "x.textproto:3: data.train.text.context is 0: must be >= 1 and <= "
            "65536\n"
            "x.textproto:3: data.train.text.stride is 0: must be >= 1 and <= "
            "1000000000");
}

TEST(RulesTest, EverySourceSaysWhatItLacks) {
  const auto& kinds = *v1::Source::descriptor()->FindOneofByName("kind");
  for (int i = 0; i < kinds.field_count(); ++i) {
    const std::string kind(kinds.field(i)->name());
    EXPECT_THAT(ErrorsWith("mixture { rows: 100 features: 5 }", kind + " {}"),
                HasSubstr(absl::StrCat("data.train.", kind, ".")))
        << "see common/features/rules/data_rules.cc";
  }
}

TEST(RulesTest, EveryModelIsInTheTable) {
  std::vector<std::string> models;
  const auto& kinds = *v1::Model::descriptor()->FindOneofByName("kind");
  for (int i = 0; i < kinds.field_count(); ++i) {
    const FieldDescriptor* kind = kinds.field(i);
    if (kind->name() == "custom" || kind->name() == "exported") continue;
    if (kind->name() == "trees") continue;  // MakeForestModel makes it.
    models.emplace_back(kind->name());
    v1::RunConfig config;
    v1::Model* model = config.mutable_model();
    model->GetReflection()->MutableMessage(model, kind);
    ASSERT_OK_AND_ASSIGN(
        const ModelOptions options,
        ModelOptionsOf(config,
                       {.features = 6, .classes = 2, .image = {1, 2, 3}}));
    EXPECT_EQ(options.kind, kind->name());
  }
  EXPECT_THAT(ModelKinds(), UnorderedElementsAreArray(models))
      << "the table is in common/model/model.cc";
}

TEST(RulesTest, SourcesOfFilesMustGoTogether) {
  const auto data = [](const std::string& data, const std::string& model) {
    return ErrorsOf(absl::StrCat(
        "model { ", model, " }\n", "data { ", data,
        " }\n"
        "local { gd {} step_size { initial: 0.1 } } cohort { min: 1 }\n"
        "stop { rounds: 1 }\n"));
  };
  const std::string text = "{ text { path: \"a\" } }";
  const std::string cifar = "{ cifar10 { paths: \"a\" } }";
  const std::string csv = "{ csv { path: \"a\" target: \"y\" } }";
  EXPECT_EQ(data(absl::StrCat("train ", text, " test ", text), "softmax {}"),
            "");
  EXPECT_EQ(data(absl::StrCat("train ", csv, " test ", text), "softmax {}"),
            "x.textproto:2: data.test.text requires data.train.text");
  EXPECT_EQ(
      data(absl::StrCat("train ", text,
                        " test { text { path: \"a\" alphabet: \"ab\" } }"),
           "softmax {}"),
      "x.textproto:2: data.test.text.alphabet must not be set: the alphabet of "
      "data.train.text is used");
  EXPECT_EQ(
      data(absl::StrCat("test ", text), "softmax {} features: 16 classes: 2"),
      "x.textproto:2: data.test.text.alphabet is missing: must be set if there "
      "is no data.train");
  EXPECT_EQ(data(absl::StrCat("train ", text,
                              " test { text { path: \"a\" context: 8 } }"),
                 "softmax {}"),
            "x.textproto:2: data.test has 8 features, but data.train has 16");
  EXPECT_EQ(
      data(absl::StrCat("train ", cifar), "softmax {} features: 784"),
      "x.textproto:2: data.train has 3072 features, but model.features is 784");
  EXPECT_EQ(data(absl::StrCat("train ", cifar), "logistic {}"),
            "x.textproto:2: data.train has 10 classes, but exactly 2 are "
            "required by model.logistic");
  EXPECT_EQ(data(absl::StrCat("train ", cifar,
                              " partition { by_column { column: \"a\" } }"),
                 "softmax {}"),
            "x.textproto:2: data.partition.by_column requires data.train.csv");
  EXPECT_EQ(
      data(absl::StrCat("train ", csv, " partition { by_column {} }"),
           "softmax {}"),
      "x.textproto:2: data.partition.by_column.column is missing or empty");
}

TEST(RulesTest, ModelsWithoutClassesHaveNoAccuracy) {
  constexpr char kText[] = R"(
model { linear_regression {} classes: 2 }
data {
  train { regression { rows: 100 features: 5 } }
  held_out: 0.5
  partition { shards {} }
}
local { gd {} step_size { initial: 0.1 } }
evaluation { every: 0 }
stop { rounds: 3 accuracy: 0.5 loss: 0.1 }
)";
  EXPECT_EQ(ErrorsOf(kText),
            "x.textproto:2: model.classes is 2: must not be set for a "
            "regression model\n"
            "x.textproto:6: data.partition.shards must not be set with "
            "data.train.regression, which has no labels\n"
            "x.textproto:10: stop.accuracy needs evaluation.every >= 1\n"
            "x.textproto:10: stop.accuracy needs a classification model, but "
            "this is a regression model\n"
            "x.textproto:10: stop.loss needs evaluation.every >= 1");
}

TEST(RulesTest, WithoutTrainSomeModelsMustBeSpelledOut) {
  constexpr char kText[] = R"(model { embedding_mlp { vocabulary: 9 } }
data { partition { parts: 3 } }
local { gd {} step_size { initial: 0.1 } }
stop { rounds: 3 }
)";
  EXPECT_EQ(ErrorsOf(kText),
            "x.textproto: cohort.min is missing: without data.train, set it to "
            "the number of clients to wait for\n"
            "x.textproto:1: model.features is missing: must be set if there is "
            "no data.train\n"
            "x.textproto:1: model.classes is missing: must be set if there is "
            "no data.train\n"
            "x.textproto:2: data.partition must not be set without data.train");
  // Of others the clients' data tells.
  EXPECT_EQ(ErrorsOf("model { softmax {} }\n"
                     "local { gd {} step_size { initial: 0.1 } }\n"
                     "cohort { min: 2 } stop { rounds: 3 }\n"),
            "");
}

TEST(RulesTest, ANameStandsForOneThing) {
  EXPECT_EQ(ErrorsWith("softmax {}", "softmax {} class_names: ['a', 'b', 'a']"),
            "x.textproto:1: model.class_names[2] is \"a\", which duplicates an "
            "earlier entry");
  EXPECT_EQ(ErrorsWith("  partition",
                       "  columns: ['a', 'b', '', 'd', 'e']\n  partition"),
            "x.textproto:4: data.columns[2] is missing or empty");
}

TEST(RulesTest, CustomModels) {
  constexpr char kText[] = R"(model {
  custom {
    name: "mine"
    params { key: "depth" value: "3" }
    spec { tensors { name: "w" shape: [3, 4] } }
  }
}
cohort { min: 2 }
stop { rounds: 3 }
)";
  ASSERT_OK_AND_ASSIGN(const v1::RunConfig config,
                       LoadRunText(kText, "x.textproto"));
  EXPECT_EQ(config.model().custom().spec().dtype(), v1::FLOAT32);
  EXPECT_EQ(config.model().custom().spec().tensors(0).merge(), v1::MEAN);
  EXPECT_TRUE(config.start().has_zeros());
  EXPECT_EQ(ErrorsOf(absl::StrCat(kText, "start { random {} }\n",
                                  "evaluation { test_set: true }\n",
                                  "precision: FLOAT64\n"),
                     {"model.custom.spec.dtype=FLOAT32"}),
            "x.textproto:10: start.random must not be set with a custom model: "
            "use start.zeros, start.file or start.run\n"
            "x.textproto:11: evaluation.test_set is true: must be false with a "
            "custom model, which the coordinator cannot evaluate\n"
            "--set model.custom.spec.dtype=FLOAT32: model.custom.spec.dtype is "
            "FLOAT32: must match precision, which is FLOAT64");
}

TEST(RulesTest, CustomModelsTakeTheirTensorsFromTheStartFile) {
  const std::string file =
      absl::StrCat(testing::TempDir(), "/custom_start.safetensors");
  ASSERT_OK_AND_ASSIGN(
      const ParameterSpec spec,
      ParameterSpec::Create(
          DType::kFloat64,
          {{"bn.weight", {3}}, {"bn.batches", {}}, {"head.weight", {2, 3}}}));
  ASSERT_OK(SaveParameters(file, spec,
                           ParameterVector(DType::kFloat64, spec.elements())));
  const std::string text = absl::StrCat(
      "model { custom { name: \"net\"\n"
      "  merge { tensors: \"*.batches\" rule: COPY }\n"
      "  merge { tensors: \"head.*\" rule: LOCAL } } }\n"
      "start { file: \"",
      file, "\" }\ncohort { min: 2 }\nstop { rounds: 3 }\n");
  ASSERT_OK_AND_ASSIGN(const v1::RunConfig config,
                       LoadRunText(text, "x.textproto"));
  ASSERT_OK_AND_ASSIGN(const ParameterSpec got,
                       SpecFromProto(config.model().custom().spec()));
  EXPECT_EQ(got.ToString(),
            "float64;bn.weight[3]mean;bn.batches[]copy;head.weight[2,3]local;");
  // The run as it is kept does without the file.
  ASSERT_OK_AND_ASSIGN(const v1::RunConfig again,
                       LoadRunText(PrintRun(config), "x.textproto"));
  EXPECT_EQ(PrintRun(again), PrintRun(config));

  EXPECT_EQ(ErrorsOf(absl::StrReplaceAll(
                text, {{"*.batches", "nn.*"}, {"rule: LOCAL", ""}})),
            "x.textproto:2: model.custom.merge[0].tensors is \"nn.*\": must "
            "match a tensor's name\n"
            "x.textproto:3: model.custom.merge[1].rule is missing: must be "
            "MEAN, LOCAL, COPY or BUFFER");
  EXPECT_THAT(ErrorsOf(text, {"start.file=/none.npz"}),
              HasSubstr("start.file cannot be used: "));
}

TEST(RulesTest, LossNormalisedStepsGoWithWhatTheyNormalise) {
  const std::string good = R"(
model { logistic { bias: false } }
data { train { separable { rows: 20 features: 5 } } partition { parts: 2 } }
local { gd { steps: 3 } step_size { initial: 0.5 loss_normalised {} } }
precision: FLOAT64
aggregation { uniform {} }
stop { rounds: 3 }
)";
  ASSERT_OK_AND_ASSIGN(const v1::RunConfig config,
                       LoadRunText(good, "x.textproto"));
  EXPECT_TRUE(config.local().step_size().has_loss_normalised());
  EXPECT_THAT(PrintRun(config), HasSubstr("loss_normalised"));
  const auto errors = [&](absl::string_view from, absl::string_view to) {
    const auto loaded =
        LoadRunText(absl::StrReplaceAll(good, {{from, to}}), "x.textproto");
    return std::string(loaded.status().message());
  };
  const std::string here = "x.textproto:4: local.step_size.loss_normalised ";
  EXPECT_EQ(errors("bias: false", "loss: EXPONENTIAL bias: false"), "");
  EXPECT_EQ(errors("uniform", "fed_avg"), "");
  EXPECT_EQ(errors("bias: false", ""),
            here + "requires model { logistic { bias: false } }");
  EXPECT_EQ(errors("precision: FLOAT64", ""),
            here + "requires precision: FLOAT64");
  for (const auto& [local, other] :
       {std::pair("gd {} momentum: 0.5", "local.momentum"),
        std::pair("gd {} weight_decay: 0.1", "local.weight_decay"),
        std::pair("gd {} proximal: 0.1", "local.proximal"),
        std::pair("sgd {}", "local.sgd")}) {
    EXPECT_THAT(errors("gd { steps: 3 }", local),
                HasSubstr(here + "cannot be combined with " + other));
  }
  EXPECT_THAT(
      errors("uniform", "median"),
      testing::AllOf(
          HasSubstr(here + "cannot be combined with aggregation.median"),
          HasSubstr("use fed_avg or uniform")));
  EXPECT_EQ(errors("precision",
                   "round_values { name: \"step_size\" initial: 1 } precision"),
            "x.textproto:5: round_values[0].name is \"step_size\": must not be "
            "set with local.step_size.loss_normalised, because both set the "
            "step size");
  EXPECT_EQ(errors("precision",
                   "round_values { name: \"log_loss\" initial: 1 } precision"),
            "x.textproto:5: round_values[0].name is \"log_loss\": this name is "
            "reserved for local.step_size.loss_normalised");
}

TEST(RulesTest, RowsMayBeDealtByTheirPlaces) {
  ASSERT_OK_AND_ASSIGN(
      const v1::RunConfig config,
      LoadRunText(absl::StrReplaceAll(
                      kGood, {{"parts: 4", "parts: 4 feature_shift {}"}}),
                  "x.textproto"));
  EXPECT_EQ(config.data().partition().feature_shift().strength(), 1);
  EXPECT_EQ(ErrorsWith("parts: 4", "parts: 4 feature_shift { strength: 1.5 }"),
            "x.textproto:4: data.partition.feature_shift.strength is 1.5: must "
            "be >= 0 and <= 1");
}

TEST(RulesTest, AnExactLocalSolveGoesWithWhatItSolves) {
  const std::string good = R"(
model { logistic { loss: EXPONENTIAL bias: false } }
data { train { separable { rows: 20 features: 5 } } partition { parts: 2 } }
local { exact_prox {} }
precision: FLOAT64
aggregation { uniform {} anchored {} }
stop { rounds: 3 }
)";
  ASSERT_OK_AND_ASSIGN(const v1::RunConfig config,
                       LoadRunText(good, "x.textproto"));
  EXPECT_EQ(config.local().exact_prox().log_lambda(), -100);
  EXPECT_EQ(config.aggregation().anchored().power(), 1);
  const auto errors = [&](absl::string_view from, absl::string_view to) {
    const auto loaded =
        LoadRunText(absl::StrReplaceAll(good, {{from, to}}), "x.textproto");
    return std::string(loaded.status().message());
  };
  EXPECT_EQ(errors("bias: false", ""),
            "x.textproto:4: local.exact_prox requires model { logistic { loss: "
            "EXPONENTIAL bias: false } }");
  EXPECT_EQ(errors("precision: FLOAT64", ""),
            "x.textproto:4: local.exact_prox requires precision: FLOAT64");
  EXPECT_THAT(errors("exact_prox {}", "exact_prox {} momentum: 0.5"),
              HasSubstr("x.textproto:4: local.momentum cannot be combined with "
                        "local.exact_prox"));
  EXPECT_EQ(errors("exact_prox {}", "exact_prox { log_lambda: 0 }"),
            "x.textproto:4: local.exact_prox.log_lambda is 0: must be >= "
            "-1000000000000 and < 0");
}

TEST(ProgramRules, RefuseWhatAProgramCannotHonour) {
  const std::string scaffold = "aggregation { scaffold {} } ";
  const std::string buffered = "aggregation { fed_buff { size: 1 } } ";
  const std::string only = "evaluation { only: true } ";
  EXPECT_EQ(ErrorsAdding(scaffold), "");
  EXPECT_EQ(ErrorsAdding(buffered), "");
  const std::pair<std::string, std::string> cases[] = {
      {scaffold + "wire { up: ENCODING_BFLOAT16 }", "wire.up"},
      {buffered + "cohort { deadline_seconds: 1 }", "cohort.deadline_seconds"},
      {"aggregation { fed_buff {} }", "aggregation.fed_buff.size"},
      {"aggregation { fed_buff { size: 999 } }", "<= cohort.min"},
      {"cohort { min: 1 min_to_continue: 2 }", "<= cohort.min"},
      {only, "start.run"},
      {only, "stop.rounds"}};
  for (const auto& [text, named] : cases) {
    EXPECT_THAT(ErrorsAdding(text), ::testing::HasSubstr(named)) << text;
  }
  EXPECT_THAT(ErrorsOf(kGood + scaffold, {"local.momentum=0.5"}),
              ::testing::HasSubstr("local.momentum"));
}

}  // namespace
}  // namespace parley
