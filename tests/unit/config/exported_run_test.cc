// What a run file takes from an exported model's file.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <fstream>

#include "absl/strings/str_cat.h"
#include "common/config/model_options.h"
#include "common/features/personal.h"
#include "common/setup/layout_check.h"
#include "common/setup/load.h"
#include "common/setup/start.h"
#include "common/setup/stored_run.h"
#include "modules/tables/question/question.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

using testing::ElementsAre;

std::string RunOf(const std::string& file) {
  return absl::StrCat("model { exported { path: \"", PARLEY_EXPORTED, "/", file,
                      "\" } }\n",
                      "local { sgd {} step_size { initial: 0.1 } }\n"
                      "cohort { min: 2 }\nstop { rounds: 3 }\n");
}

TEST(ExportedRunTest, TheFileTellsTheModel) {
  ASSERT_OK_AND_ASSIGN(const v1::RunConfig config,
                       LoadRunText(RunOf("sentence.onnx"), "x.textproto"));
  const v1::Model& model = config.model();
  EXPECT_EQ(model.features(), 18);
  EXPECT_EQ(model.classes(), 7);
  EXPECT_EQ(model.exported().hash().size(), 32u);
  EXPECT_GT(model.exported().bytes(), 5000);
  EXPECT_THAT(model.exported().inputs(),
              ElementsAre("symbols", "seen", "pace"));
  EXPECT_EQ(TargetKindOf(model), TargetKind::kClass);

  // The start is the one that was exported, whatever the seed.
  ASSERT_OK_AND_ASSIGN(const ParameterVector start, StartOf(config));
  v1::RunConfig other = config;
  other.set_seed(7);
  EXPECT_EQ(StartOf(other)->Hash(), start.Hash());
  other.mutable_start()->mutable_zeros();
  EXPECT_NE(StartOf(other)->Hash(), start.Hash());
}

TEST(ExportedRunTest, BuffersAreNotStepped) {
  ASSERT_OK_AND_ASSIGN(const v1::RunConfig config,
                       LoadRunText(RunOf("picture.onnx"), "x.textproto"));
  const int64_t learned = config.model().exported().learned();
  ASSERT_OK_AND_ASSIGN(
      const ParameterSpec spec,
      ParameterSpec::Create(DType::kFloat32, {{"all", {learned + 9}}}));
  const auto buffers = SharedBuffersOf(config, spec);
  ASSERT_EQ(buffers.size(), 1u);
  EXPECT_EQ(buffers[0].begin, learned);
  EXPECT_EQ(buffers[0].end, learned + 9);
}

TEST(ExportedRunTest, WhatDoesNotGoWithItIsSaid) {
  const auto errors = [](const std::string& file,
                         const std::vector<std::string>& sets) {
    return std::string(
        LoadRunText(RunOf(file), "x.textproto", sets).status().message());
  };
  using testing::HasSubstr;
  EXPECT_THAT(errors("none.onnx", {}),
              HasSubstr("model.exported.path cannot be used: cannot read"));
  EXPECT_THAT(errors("picture.safetensors", {}), HasSubstr("not an ONNX file"));
  EXPECT_THAT(errors("picture.onnx", {"model.exported.hash=12"}),
              HasSubstr("expected 12 (model.exported.hash)"));
  EXPECT_THAT(
      errors("picture.onnx", {"model.classes=4"}),
      HasSubstr(
          "has 3 classes, but model.features and model.classes are 64 and 4"));
  EXPECT_THAT(errors("picture.onnx", {"precision=FLOAT64"}),
              HasSubstr("requires precision: FLOAT32"));
  EXPECT_THAT(errors("picture.onnx", {"local.class_weight=BALANCED"}),
              HasSubstr("cannot be combined with model.exported"));
  EXPECT_THAT(errors("picture.onnx", {"local.adam_w={}", "local.momentum=0.9"}),
              HasSubstr("cannot be combined with local.adam_w"));
}

TEST(ExportedRunTest, ASitesColumnsAreNotSortedSilently) {
  ASSERT_OK_AND_ASSIGN(v1::RunConfig config,
                       LoadRunText(RunOf("numbers.onnx"), "x.textproto"));
  config.mutable_data()->set_by_name(true);
  const auto check = [&config](const char* header) {
    const std::string path = testing::TempDir() + "exported_columns.csv";
    std::ofstream(path) << header << "\n1,2,3,4\n";
    return CheckOwnColumnOrder(config, absl::StrCat("csv:", path, ",target=y"));
  };
  EXPECT_OK(check("x1,y,x2,x3"));
  EXPECT_THAT(check("x1,x2,x10,y"),
              StatusIs(absl::StatusCode::kInvalidArgument, "data { columns:"));
  for (const char* name : {"x1", "x2", "x10"}) {
    config.mutable_data()->add_columns(name);
  }
  EXPECT_OK(check("x1,x2,x10,y"));
}

TEST(ExportedRunTest, AResumedRunKeepsItsClassNames) {
  ASSERT_OK_AND_ASSIGN(v1::RunConfig config,
                       LoadRunText(RunOf("forgetful.onnx"), "x.textproto"));
  const v1::RunConfig written = config;
  v1::RunConfig filled = config;
  filled.mutable_model()->add_class_names("1");
  filled.mutable_model()->add_class_names("2");
  KeepDefaults(written, filled, written, &config);
  EXPECT_THAT(config.model().class_names(), ElementsAre("1", "2"));
}

}  // namespace
}  // namespace parley
