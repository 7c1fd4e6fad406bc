// What a model says of a file, as lines that a spreadsheet reads.
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/report/csv_writer.h"
#include "common/setup/load.h"
#include "common/setup/model_notes.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/cli/temp_folder.h"
#include "tools/cli/models/predictor.h"

namespace parley::predict_test {
namespace {

std::string Line(const std::vector<std::string>& cells, char separator = ',') {
  std::string line;
  for (const std::string& cell : cells) {
    AddCell({.separator = separator}, cell, &line);
  }
  return line;
}

TEST(CsvWriterTest, TextStaysText) {
  EXPECT_EQ(Line({"a", "b c", ""}), "a,b c,");
  EXPECT_EQ(Line({"", "a"}), "\"\",a");
  EXPECT_EQ(Line({"1,5", "say \"x\"", "two\nlines", " x"}),
            "\"1,5\",\"say \"\"x\"\"\",\"two\nlines\",\" x\"");
  EXPECT_EQ(Line({"1,5", "a;b"}, ';'), "1,5;\"a;b\"");
  // Whatever begins like a formula, but numbers.
  EXPECT_EQ(Line({"=1+1", "@SUM(A1)", "+x", "-x", "\t=1"}),
            "'=1+1,'@SUM(A1),'+x,'-x,'\t=1");
  EXPECT_EQ(Line({"-1.5", "+3", "-1e9", "1=1"}), "-1.5,+3,-1e9,1=1");
  std::string line;
  AddCell({.separator = ';', .decimal_comma = true}, 0.25, &line);
  AddCell({.separator = ';', .decimal_comma = true}, 1e-9, &line);
  EXPECT_EQ(line, "0,25;1e-09");
}

class PredictTest : public testing::Test {
 protected:
  // Says "ill" above 2.
  static SourcedModel Model(const std::string& more =
                                "class_names: ['well', "
                                "'ill']") {
    SourcedModel model;
    model.file = "model.safetensors";
    model.parameters.spec = *ParameterSpec::Create(
        DType::kFloat32, {{"weight", {1}}, {"bias", {}}});
    model.parameters.values = ParameterVector(DType::kFloat32, 2);
    model.parameters.values.As<float>()[0] = 1;
    model.parameters.values.As<float>()[1] = -2;
    const auto run = LoadRunText(
        "model { logistic {} features: 1 " + more +
            " } data { columns: ['x'] } local { gd {} step_size { initial: 1 } "
            "} cohort { min: 1 } stop { rounds: 1 }",
        "x.textproto");
    EXPECT_OK(run);
    if (run.ok()) model.model = ModelPart(*run);
    return model;
  }
  absl::StatusOr<std::string> Say(const SourcedModel& model,
                                  const std::string& text, bool alone = false) {
    std::string said;
    const absl::Status status =
        Predict(model, {.data = temp_.Write("t.csv", text), .alone = alone},
                [&](absl::string_view lines) {
                  absl::StrAppend(&said, lines);
                  return absl::OkStatus();
                });
    if (!status.ok()) return status;
    return said;
  }
  TempFolder temp_;
};

TEST_F(PredictTest, FillsAFileInItsOwnWay) {
  ASSERT_OK_AND_ASSIGN(const std::string said,
                       Say(Model(), "name;x\n=A1;1,0\nbo;2,5\n;;\n"));
  EXPECT_EQ(said,
            "name;x;prediction;p(well);p(ill)\n"
            "'=A1;1,0;well;0,731059;0,268941\nbo;2,5;ill;0,377541;0,622459\n");
  ASSERT_OK_AND_ASSIGN(const std::string alone,
                       Say(Model(""), "x,y\n3,unknown\n", true));
  EXPECT_EQ(alone, "prediction,p(0),p(1)\n1,0.268941,0.731059\n");
  ASSERT_OK_AND_ASSIGN(const std::string empty, Say(Model(), "name,x\n"));
  EXPECT_EQ(empty, "name,x,prediction,p(well),p(ill)\n");
}

TEST_F(PredictTest, SaysWhatIsWrong) {
  EXPECT_THAT(Say(Model(), "z\n1\n"),
              StatusIs(absl::StatusCode::kInvalidArgument, "x"));
  EXPECT_THAT(Say(Model(), "x,z\n1,2\nmuch,2\n"),
              StatusIs(absl::StatusCode::kInvalidArgument,
                       "t.csv:3: column x: 'much' is not a number"));
  SourcedModel unknown = Model();
  unknown.model.reset();
  EXPECT_THAT(
      Say(unknown, "x\n1\n"),
      StatusIs(absl::StatusCode::kFailedPrecondition, "no model description"));
  EXPECT_THAT(Evaluate(Model(), {.data = "t.csv"}).status(),
              StatusIs(absl::StatusCode::kInvalidArgument, "--target COLUMN"));
}

TEST_F(PredictTest, APrivateModelTakesTextForMissingAsInTraining) {
  for (const bool derived : {false, true}) {
    SourcedModel model = Model();
    v1::Data& data = *model.model->mutable_data();
    v1::PreparedColumn& column = *data.mutable_prepare()->add_prepared();
    column.set_name("x");
    column.mutable_number()->set_scale(1);
    column.mutable_number()->set_fill(3);
    if (derived) {
      data.set_outcome("y");
      data.add_derive()->set_name("x");
      data.mutable_derive(0)->set_expression("x + 0");
    }
    const std::string rows = "x,y\n1,well\nn.d.,ill\n";
    EXPECT_THAT(Say(model, rows),
                StatusIs(absl::StatusCode::kInvalidArgument, "n.d."));
    model.privacy[kEpsilonNote] = "1";
    ASSERT_OK_AND_ASSIGN(const std::string said,
                         Say(model, rows + "1,\n", true));
    EXPECT_EQ(said,
              "prediction,p(well),p(ill)\nwell,0.731059,0.268941\n"
              "ill,0.268941,0.731059\nwell,0.731059,0.268941\n");
    ASSERT_OK_AND_ASSIGN(
        const Evaluated evaluated,
        Evaluate(model, {.data = temp_.Write("t.csv", rows), .target = "y"}));
    EXPECT_EQ(evaluated.rows, 2);
    EXPECT_EQ(evaluated.numbers.at("accuracy"), 1);
    EXPECT_FALSE(Evaluate(model, {.data = temp_.Write("t.csv", "x,y\n1,a\n"),
                                  .target = "y"})
                     .ok());
  }
}

TEST_F(PredictTest, EvaluatesRowsWhoseAnswersAreKnown) {
  const std::string path = temp_.Write("t.csv", "x,y\n1,well\n3,ill\n4,well\n");
  const auto told = Evaluate(Model(), {.data = path, .target = "y"});
  ASSERT_OK(told);
  EXPECT_EQ(told->rows, 3);
  EXPECT_DOUBLE_EQ(told->numbers.at("accuracy"), 2.0 / 3);
  EXPECT_EQ(told->numbers.at("balanced_accuracy"), 0.75);
}

}  // namespace
}  // namespace parley::predict_test
