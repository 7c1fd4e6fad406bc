#include "common/setup/load.h"

#include <google/protobuf/util/message_differencer.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "common/config/defaults.h"
#include "common/config/run_text.h"
#include "common/features/rules/validate.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/config/run_errors.h"
#include "tests/unit/config/run_fields.h"

namespace parley {
namespace {

using ::google::protobuf::util::MessageDifferencer;

TEST(LoadTest, AWrongValueIsReportedOnceAndNotWhatItDoesNotGoWith) {
  const auto lines = [](const std::string& errors) {
    return std::count(errors.begin(), errors.end(), '\n') + 1;
  };
  const std::pair<const char*, const char*> wrong[] = {
      {"parts: 4", "parts: 0"},
      {"parts: 4", "parts: 2000000"},
      {"model { softmax {} }", "model { softmax {} classes: 1 }"},
      {"model { softmax {} }", "model { logistic {} classes: 0 }"},
      {"features: 5 } }",
       "features: 5 classes: 1 } } test { mixture { rows: 9 features: 5 } }"},
      {"initial: 0.1", "initial: 0.1 step_decay { at_rounds: [3, 0] }"},
      {"stop {", "limits { clients: 0 } stop {"},
      {"stop {", "cohort { min: 2000000 } stop {"},
  };
  for (const auto& [from, to] : wrong) {
    const std::string errors = ErrorsWith(from, to);
    EXPECT_EQ(lines(errors), 1) << errors;
    EXPECT_NE(errors.find("must be >="), std::string::npos) << errors;
  }
}

TEST(LoadTest, FillsEveryDefaultIn) {
  ASSERT_OK_AND_ASSIGN(const v1::RunConfig config,
                       LoadRunText(kGood, "runs/my first.textproto"));
  EXPECT_EQ(config.name(), "my-first");
  EXPECT_EQ(config.seed(), 1u);
  EXPECT_EQ(config.precision(), v1::FLOAT32);
  EXPECT_TRUE(config.model().softmax().bias());
  EXPECT_EQ(config.data().train().mixture().classes(), 2);
  EXPECT_EQ(config.data().train().mixture().separation(), 3);
  EXPECT_EQ(config.data().train().mixture().noise(), 1);
  EXPECT_TRUE(config.data().partition().has_iid());
  EXPECT_EQ(config.local().sgd().batch_size(), 32);
  EXPECT_EQ(config.local().sgd().epochs(), 1);
  EXPECT_TRUE(config.local().step_size().has_constant());
  EXPECT_TRUE(config.aggregation().has_pooled());
  EXPECT_TRUE(config.equal_steps());
  EXPECT_EQ(config.aggregation().plain().step_size(), 1);
  EXPECT_EQ(config.cohort().fraction(), 1);
  EXPECT_EQ(config.cohort().min(), 4);
  EXPECT_EQ(config.cohort().max(), 0);
  EXPECT_EQ(config.cohort().quorum(), 1);
  EXPECT_EQ(config.cohort().too_few(), v1::Cohort::TOO_FEW_UNSPECIFIED);
  EXPECT_EQ(config.evaluation().every(), 1);
  EXPECT_TRUE(config.evaluation().has_test_set());
  EXPECT_FALSE(config.evaluation().test_set());
  EXPECT_FALSE(config.evaluation().held_out());
  EXPECT_TRUE(config.start().has_random());
  EXPECT_EQ(config.wire().down(), v1::ENCODING_FLOAT32);
  EXPECT_EQ(config.checkpoints().every(), 10);
  EXPECT_EQ(config.checkpoints().keep(), 2);
  EXPECT_EQ(config.limits().lease_seconds(), 15);
  EXPECT_EQ(config.limits().staging_bytes(), 64 << 20);
  EXPECT_EQ(config.limits().staging_disk_bytes(), int64_t{8} << 30);
  EXPECT_EQ(config.limits().transfers(), 4);
  EXPECT_EQ(config.limits().clients(), 10000);
  EXPECT_EQ(config.limits().max_weight(), 1e9);
  EXPECT_FALSE(config.limits().has_unfit_seconds());  // 0.1 lacks it
  EXPECT_FALSE(config.checkpoints().has_best());      // likewise
}

TEST(LoadTest, KeepsWhatIsWritten0) {
  ASSERT_OK_AND_ASSIGN(
      const v1::RunConfig config,
      LoadRunText(absl::StrCat(kGood,
                               "evaluation { every: 0 }\n"
                               "aggregation { momentum { momentum: 0 } }\n"),
                  "x.textproto"));
  EXPECT_EQ(config.evaluation().every(), 0);
  EXPECT_EQ(config.aggregation().momentum().momentum(), 0);
  EXPECT_EQ(config.aggregation().momentum().step_size(), 1);
}

TEST(LoadTest, FilledTextReadsBackTheSame) {
  for (const char* more :
       {"", "precision: FLOAT64 name: \"a\"", "start { zeros {} }",
        "aggregation { trimmed_mean {} adam {} }",
        "round_values { name: \"x\" initial: 0.1 }"}) {
    ASSERT_OK_AND_ASSIGN(const v1::RunConfig config,
                         LoadRunText(absl::StrCat(kGood, more), "x.textproto"));
    ASSERT_OK_AND_ASSIGN(const v1::RunConfig again,
                         LoadRunText(PrintRun(config), "y.textproto"));
    EXPECT_TRUE(MessageDifferencer::Equals(config, again)) << more;
    v1::RunConfig twice = config;
    FillDefaults(&twice);
    EXPECT_TRUE(MessageDifferencer::Equals(config, twice)) << more;
    EXPECT_OK(CheckRun(config));
  }
}

TEST(LoadTest, AnEmptyFileLacksAllThatIsRequired) {
  EXPECT_EQ(
      ErrorsOf(""),
      "x.textproto: model is missing: must have one of linear_regression, "
      "logistic, poisson, cox, softmax, mlp, cnn, embedding_mlp, trees, "
      "exported, "
      "custom\n"
      "x.textproto: local is missing: must have gd or sgd, and step_size\n"
      "x.textproto: cohort.min is missing: without data.train, set it to the "
      "number of clients to wait for\n"
      "x.textproto: stop.rounds is missing: must be >= 1");
}

TEST(LoadTest, NamesTheLineOfAValueOutOfRange) {
  EXPECT_EQ(ErrorsAdding("cohort {\n\n  quorum: 1.5\n}\n"),
            "x.textproto:10: cohort.quorum is 1.5: must be > 0 and <= 1");
  EXPECT_EQ(ErrorsAdding("cohort { quorum: 0 }"),
            "x.textproto:8: cohort.quorum is 0: must be > 0 and <= 1");
  EXPECT_EQ(ErrorsAdding("data { held_out: nan }"),
            "x.textproto:8: Non-repeated field \"data\" is specified multiple "
            "times.");
  EXPECT_EQ(ErrorsWith("  partition", "  held_out: nan partition"),
            "x.textproto:4: data.held_out is nan: must be >= 0 and < 1");
  EXPECT_EQ(ErrorsWith("initial: 0.1", "initial: inf"),
            "x.textproto:6: local.step_size.initial is inf: must be > 0 and "
            "finite");
  EXPECT_EQ(ErrorsWith("rounds: 3", "rounds: 0"),
            "x.textproto:7: stop.rounds is 0: must be >= 1 and <= 1000000000");
  EXPECT_EQ(ErrorsAdding("precision: 7"),
            "x.textproto:8: precision is 7: must be one of FLOAT32, FLOAT64");
  EXPECT_EQ(ErrorsAdding("name: \"a/b\""),
            "x.textproto:8: name is \"a/b\": must be 1 to 64 characters from "
            "A-Z a-z 0-9 . _ - and not start with a dot");
  EXPECT_NE(ErrorsAdding("name: \"..\""), "");
}

TEST(LoadTest, NamesTheElementOfAList) {
  EXPECT_EQ(ErrorsWith("softmax {}", "mlp {\n  hidden: [8,\n   0] }"),
            "x.textproto:2: model.mlp.hidden[1] is 0: must be >= 1 and <= "
            "65536");
  EXPECT_EQ(ErrorsWith("softmax {}", "mlp {\n  hidden: 8\n  hidden: -1 }"),
            "x.textproto:3: model.mlp.hidden[1] is -1: must be >= 1 and <= "
            "65536");
  EXPECT_EQ(ErrorsAdding("round_values { name: \"a\" }\n"
                         "round_values { name: \"B\" }\n"
                         "round_values {\n name: \"a\" }\n"),
            "x.textproto:9: round_values[1].name is \"B\": must start with a "
            "lower-case letter and contain only a-z, 0-9 and _\n"
            "x.textproto:11: round_values[2].name is \"a\", which duplicates "
            "an earlier entry");
}

TEST(LoadTest, ChecksTags) {
  EXPECT_EQ(ErrorsAdding("tags: \"sweep-1.a_B\""), "");
  EXPECT_EQ(ErrorsAdding("tags: [\"a\", \"b c\"]"),
            "x.textproto:8: tags[1] is \"b c\": must be 1 to 64 characters "
            "from A-Z a-z 0-9 . _ -");
  EXPECT_NE(ErrorsAdding("tags: \"\""), "");
  EXPECT_NE(ErrorsAdding(absl::StrCat("tags: \"", std::string(65, 'x'), "\"")),
            "");
  std::string many;
  for (int i = 0; i < 17; ++i) absl::StrAppend(&many, "tags: 't' ");
  EXPECT_EQ(ErrorsAdding(many),
            "x.textproto:8: tags has 17 entries: must have at most 16");
}

TEST(LoadTest, OverridesMayStartAtAFolderOfTheirOwn) {
  ASSERT_OK_AND_ASSIGN(
      const v1::RunConfig config,
      LoadRunText(kGood, "/files/x.textproto",
                  {"data.train={libsvm {path: \"a.svm\"}}"}, "/elsewhere"));
  EXPECT_EQ(config.data().train().libsvm().path(), "/elsewhere/a.svm");
}

TEST(LoadTest, MissingFieldsHaveTheLineOfTheMessageAroundThem) {
  EXPECT_EQ(ErrorsWith("rounds: 3", ""),
            "x.textproto:7: stop.rounds is missing: must be >= 1 and <= "
            "1000000000");
  EXPECT_EQ(ErrorsWith("softmax {}", ""),
            "x.textproto:1: model is missing: must have one of "
            "linear_regression, logistic, poisson, cox, softmax, mlp, cnn, "
            "embedding_mlp, trees, exported, custom");
  EXPECT_EQ(
      ErrorsWith("sgd {} ", ""),
      "x.textproto:6: local is missing: a method, which is one of gd, sgd, "
      "lbfgs, exact_prox and newton");
  EXPECT_EQ(ErrorsWith("mixture { rows: 100 features: 5 }", "libsvm {}"),
            "x.textproto:3: data.train.libsvm.path is missing or empty");
  EXPECT_EQ(
      ErrorsWith("mixture { rows: 100 features: 5 }", "idx { images: \"a\" }"),
      "x.textproto:3: data.train.idx.labels is missing or empty");
  EXPECT_EQ(ErrorsWith("parts: 4", "dirichlet {}"),
            "x.textproto:4: data.partition.dirichlet.alpha is missing: must be "
            ">= 1e-06 and <= 1000000000");
  EXPECT_EQ(ErrorsWith("initial: 0.1", "step_decay {} initial: 1"),
            "x.textproto:6: local.step_size.step_decay.at_rounds is missing: "
            "must list at least one round");
  EXPECT_EQ(ErrorsWith("softmax {}", "custom { name: \"m\" }"),
            "x.textproto:1: model.custom.spec.tensors is missing: list the "
            "custom model's tensors, or set start.file to a .safetensors or "
            ".npz file that contains them");
}

TEST(LoadTest, UnknownNamesAreErrorsWithASuggestion) {
  EXPECT_EQ(ErrorsAdding("cohort { quorm: 1 }"),
            "x.textproto:8: Cohort has no field quorm; did you mean quorum? It "
            "has fraction, min, min_to_continue, max, over_selection, "
            "deadline_seconds, quorum, "
            "too_few, clients, label, expected, check_in_seconds");
  EXPECT_EQ(
      ErrorsAdding("checkpoints { xyz { a: 1 } }"),
      "x.textproto:8: Checkpoints has no field xyz; it has every, keep, "
      "best, best_by, best_by_metric, withhold_final_model, best_by_held_out");
  EXPECT_EQ(ErrorsWith("softmax {}", "mlp { activation: RELO }"),
            "x.textproto:1: Mlp.Activation has no value RELO; did you mean "
            "RELU? It has RELU, TANH");
}

TEST(LoadTest, ReportsAllErrorsAtOnce) {
  constexpr char kText[] = R"(model { softmax {} }
data {
  train { mixture { rows: 100 features: "five" } }
  partition { part: 4 }
}
lokal { sgd {} }
local { sgd { batch_size: -1 } step_size { initial: 0.1 } }
precision: FLOAT16
stop { rounds: 0 }
)";
  EXPECT_EQ(
      ErrorsOf(kText, {"cohort.quorum=1.5", "cohort.foo=1"}),
      "x.textproto:3: Expected integer, got: \"five\"\n"
      "x.textproto:4: Partition has no field part; did you mean parts? "
      "It has parts, iid, dirichlet, shards, power_law, index_file, "
      "by_column, feature_shift, consecutive\n"
      "x.textproto:6: RunConfig has no field lokal; did you mean local? "
      "It has name, model, data, local, aggregation, cohort, evaluation, "
      "stop, start, seed, precision, wire, round_values, checkpoints, "
      "limits, tags, diagnostics, gossip, privacy, describe, personal, "
      "faults, loop, study, purpose, messages, equal_steps, correct_drift, "
      "no_secure_sum, site_files, choice\n"
      "x.textproto:7: local.sgd.batch_size is -1: must be >= 1 and <= "
      "1000000000\n"
      "x.textproto:8: DType has no value FLOAT16; did you mean FLOAT32? "
      "It has FLOAT32, FLOAT64\n"
      "x.textproto:9: stop.rounds is 0: must be >= 1 and <= 1000000000\n"
      "--set cohort.foo=1: Cohort has no field foo; it has fraction, "
      "min, min_to_continue, max, over_selection, deadline_seconds, "
      "quorum, too_few, "
      "clients, label, expected, check_in_seconds\n"
      "--set cohort.quorum=1.5: cohort.quorum is 1.5: must be > 0 and <= "
      "1");
}

TEST(LoadTest, BrokenTextIsAnErrorWithItsLine) {
  EXPECT_EQ(ErrorsOf("model {\n  softmax {}\n").substr(0, 14),
            "x.textproto:3:");
  EXPECT_EQ(ErrorsOf(std::string(1000, '{')),
            "x.textproto:1: brackets are nested too deeply");
  EXPECT_THAT(LoadRunText(std::string(17 << 20, ' '), "x"),
              StatusIs(absl::StatusCode::kInvalidArgument, "too large"));
}

TEST(LoadTest, PathsStartAtTheirFolder) {
  constexpr char kText[] = R"(model { softmax {} }
data {
  train { idx { images: "a/i.gz" labels: "/b/l.gz" } }
  test { libsvm { path: "../t.svm" } }
}
local { sgd {} step_size { initial: 0.1 } }
stop { rounds: 3 }
)";
  ASSERT_OK_AND_ASSIGN(
      const v1::RunConfig config,
      LoadRunText(kText, "/runs/one/x.textproto", {"start.file=m.npz"}));
  EXPECT_EQ(config.data().train().idx().images(), "/runs/one/a/i.gz");
  EXPECT_EQ(config.data().train().idx().labels(), "/b/l.gz");
  EXPECT_EQ(config.data().test().libsvm().path(), "/runs/t.svm");
  EXPECT_EQ(config.start().file(),
            (std::filesystem::current_path() / "m.npz").string());

  const auto train = [&](const std::string& source) {
    const auto loaded = LoadRunText(
        absl::StrReplaceAll(kText,
                            {{"idx { images: \"a/i.gz\" labels: "
                              "\"/b/l.gz\" }",
                              source},
                             {"test { libsvm { path: \"../t.svm\" } }", ""}}),
        "/runs/one/x.textproto");
    EXPECT_OK(loaded);
    return loaded.ok() ? loaded->data().train() : v1::Source();
  };
  EXPECT_EQ(train("csv { path: \"a.csv\" target: \"y\" }").csv().path(),
            "/runs/one/a.csv");
  EXPECT_EQ(train("text { path: \"a.txt\" }").text().path(), "/runs/one/a.txt");
  EXPECT_THAT(
      train("cifar10 { paths: [\"a.bin\", \"/b.bin\"] }").cifar10().paths(),
      ::testing::ElementsAre("/runs/one/a.bin", "/b.bin"));
}

TEST(LoadTest, ACustomModelIsOfTheTypesOfItsStart) {
  const std::string path = testing::TempDir() + "/parley_start.safetensors";
  const auto load = [&](const std::string& header, size_t bytes,
                        const std::string& more,
                        const std::string& merge = "") {
    std::string file(8, '\0');
    file[0] = static_cast<char>(header.size());
    std::ofstream(path, std::ios::binary)
        << file << header << std::string(bytes, '\0');
    auto config = LoadRunText(
        absl::StrCat(
            "model { custom { name: \"m\" ", merge,
            " } } cohort { min: 1 } stop { rounds: 1 } start { file: \"", path,
            "\" } ", more),
        "/x.textproto");
    std::filesystem::remove(path);
    return config;
  };
  const std::string w =
      R"({"w":{"dtype":"F64","shape":[],"data_offsets":[0,8]},)";
  const std::string wide =
      w + R"("n":{"dtype":"I64","shape":[],"data_offsets":[8,16]},)"
          R"("b":{"dtype":"F32","shape":[],"data_offsets":[16,20]}})";
  ASSERT_OK_AND_ASSIGN(v1::RunConfig config, load(wide, 20, ""));
  EXPECT_EQ(config.precision(), v1::FLOAT64);
  const v1::Custom* custom = &config.model().custom();
  EXPECT_EQ(custom->params().at("dtype.n"), "int64");
  EXPECT_EQ(custom->params().at("dtype.b"), "float32");
  EXPECT_EQ(custom->params().size(), 2u);
  EXPECT_EQ(custom->spec().tensors(0).merge(), v1::MEAN);
  EXPECT_EQ(custom->spec().tensors(1).merge(), v1::COPY);

  // What the run file says holds.
  ASSERT_OK_AND_ASSIGN(config, load(wide, 20, "precision: FLOAT32"));
  custom = &config.model().custom();
  EXPECT_EQ(config.precision(), v1::FLOAT32);
  EXPECT_EQ(custom->params().size(), 1u);
  ASSERT_OK_AND_ASSIGN(
      config, load(wide, 20, "", "merge { tensors: \"n\" rule: LOCAL }"));
  EXPECT_EQ(config.model().custom().spec().tensors(1).merge(), v1::LOCAL);

  ASSERT_OK_AND_ASSIGN(
      config,
      load(R"({"h":{"dtype":"F16","shape":[2],"data_offsets":[0,4]}})", 4, ""));
  EXPECT_EQ(config.precision(), v1::FLOAT32);
  EXPECT_EQ(config.model().custom().params().at("dtype.h"), "float16");
}

// So that a new field that holds a path does not start at another folder.
TEST(LoadTest, EveryTextIsAPathOrKnownNotToBe) {
  const std::set<std::string> no_paths = {
      "RunConfig.name",
      "RunConfig.tags",
      "Custom.name",
      "MergeOf.tensors",
      "TensorSpec.name",
      "Csv.target",
      "Csv.table",
      "Csv.encoding",
      "Csv.confirm",
      "Csv.ignore",
      "Text.alphabet",
      "Arrays.target",
      "Exported.hash",
      "Exported.inputs",
      "ByColumn.column",
      "RoundValue.name",
      "Data.columns",
      "Data.formula",
      "Data.outcome",
      "Data.where",
      "PlannedQuery.name",
      "PlannedQuery.duckdb",
      "PlannedQuery.sql",
      "DerivedColumn.name",
      "DerivedColumn.expression",
      "DerivedColumn.model",
      "Newton.cluster",
      "Describe.weights",
      "Trees.weights",
      "Trees.increasing",
      "Trees.decreasing",
      "Validation.prediction",
      "Validation.classes",
      "Validation.time",
      "Model.class_names",
      "Data.held_out_by_column",
      "BestByMetric.name",
      "PrepareColumn.name",
      "PreparedColumn.name",
      "PreparedText.text",
      "Cohort.clients",
      "PrepareText.categories",
      "Dp.unit_column",
      "PrepareText.reference",
      "Poisson.exposure",
      "PreparedText.reference",
      "Cox.time",
      "Newton.weights",
      "Data.dataset",
      "Model.positive_class",
      "SurvivalCurves.time",
      "Describe.categorical",
      "Describe.by",
      "SurvivalCurves.by",
      "Personal.tensors",
      "RunConfig.purpose",
      "RunConfig.no_secure_sum",
      "RunConfig.site_files",  // They are sources with options.
      "ModelChoice.name",
      "ModelChoice.findings",
      "DpStart.not_covered"};
  for (const FieldPath& path : AllFields()) {
    const FieldDescriptor* field = path.back();
    if (field->cpp_type() != FieldDescriptor::CPPTYPE_STRING) continue;
    v1::RunConfig config;
    Message* message = HolderOf(path, &config);
    const Reflection& r = *message->GetReflection();
    const bool list = field->is_repeated();
    list ? r.AddString(message, field, "a") : r.SetString(message, field, "a");
    MakePathsAbsolute("/runs", &config);
    const bool no_path =
        field->containing_type()->name() == "StudyPlan" ||
        no_paths.contains(
            absl::StrCat(field->containing_type()->name(), ".", field->name()));
    EXPECT_EQ(list ? r.GetRepeatedString(*message, field, 0)
                   : r.GetString(*message, field),
              no_path ? "a" : "/runs/a")
        << NameOf(path)
        << ": add it to the paths of common/setup/load.cc, or to those here "
           "that are none";
  }
}

TEST(LoadTest, AnIndexFileSetsTheParts) {
  const std::string folder = ::testing::TempDir();
  const std::string text = absl::StrReplaceAll(
      kGood, {{"parts: 4", "index_file { path: \"parts.txt\" }"}});
  const auto load = [&](absl::string_view index) {
    std::ofstream(folder + "/parts.txt") << index;
    return LoadRunText(text, folder + "/x.textproto");
  };
  ASSERT_OK_AND_ASSIGN(const v1::RunConfig config, load("0\n2.0\n1\n2e+00\n"));
  EXPECT_EQ(config.data().partition().parts(), 3);
  EXPECT_EQ(config.cohort().min(), 3);
  EXPECT_THAT(load("0\nx\n"),
              StatusIs(absl::StatusCode::kInvalidArgument,
                       "x.textproto:4: data.partition.index_file.path cannot "
                       "be used: "));
}

TEST(LoadTest, FilesThatCannotBeRead) {
  EXPECT_THAT(LoadRunFile("/no/such.textproto"),
              StatusIs(absl::StatusCode::kNotFound, "/no/such.textproto: "));
  EXPECT_THAT(LoadRunFile("/"),
              StatusIs(absl::StatusCode::kFailedPrecondition, "/: "));
}

}  // namespace
}  // namespace parley
