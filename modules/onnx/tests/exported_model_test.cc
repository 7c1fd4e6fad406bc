// Exported models: what ONNX Runtime computes of them against what PyTorch
// found (tests/exported), and files that are refused.
#include "modules/onnx/model/exported_model.h"

#include <google/protobuf/unknown_field_set.h>

#include <cmath>
#include <cstdlib>
#include <fstream>
#include <functional>
#include <map>
#include <numeric>

#include "common/files/parameter_file.h"
#include "common/model/batch_ops.h"
#include "modules/onnx/model/exported_file.h"
#include "modules/onnx/model/onnx_session.h"
#include "onnx/onnx.pb.h"
#include "tests/unit/files/files_testing.h"
#include "tests/unit/model/examples.h"

namespace parley {
namespace {

std::string PathOf(const std::string& name) {
  return std::string(PARLEY_EXPORTED) + "/" + name;
}

// The batch that PyTorch had, and what it found.
class Found {
 public:
  explicit Found(const std::string& name)
      : file_(*ReadParameters(PathOf(name + ".safetensors"))) {
    for (size_t i = 0; i < file_.spec.tensors().size(); ++i) {
      const TensorSpec& tensor = file_.spec.tensors()[i];
      values_[tensor.name] = file_.values.As<float>().subspan(
          file_.spec.offset(i), tensor.elements());
    }
  }

  absl::Span<const float> operator[](const std::string& name) const {
    return values_.at(name);
  }
  bool Has(const std::string& name) const { return values_.contains(name); }

  // Rows as a loader makes them of these inputs.
  void SetRows(const std::vector<std::string>& inputs) {
    const absl::Span<const float> y = (*this)["y"];
    const auto width = [](absl::Span<const float> x) {
      return static_cast<int64_t>(x.size()) / kRows;
    };
    for (int64_t r = 0; r < kRows; ++r) {
      for (const std::string& input : inputs) {
        const auto x = (*this)[input].subspan(r * width((*this)[input]),
                                              width((*this)[input]));
        dense_.insert(dense_.end(), x.begin(), x.end());
      }
      const auto targets = y.subspan(r * width(y), width(y));
      target_.push_back(targets[0]);
      dense_.insert(dense_.end(), targets.begin() + 1, targets.end());
    }
  }
  Batch<float> batch() const {
    Batch<float> batch;
    batch.rows = kRows;
    batch.features = static_cast<int64_t>(dense_.size()) / kRows;
    batch.dense = dense_.data();
    batch.target = target_.data();
    return batch;
  }

 private:
  static constexpr int64_t kRows = 6;
  const NamedParameters file_;
  std::map<std::string, absl::Span<const float>> values_;
  std::vector<float> dense_, target_;
};

class ExportedTest : public testing::Test {
 protected:
  void SetUp() override {
    if (std::system("ls $PARLEY_ONNXRUNTIME/libonnxruntime.so* >/dev/null") !=
        0) {
      GTEST_SKIP() << "there is no ONNX Runtime in PARLEY_ONNXRUNTIME";
    }
  }

  void Load(const std::string& name, int64_t features) {
    ASSERT_OK_AND_ASSIGN(model_, MakeExportedModel(PathOf(name)));
    EXPECT_EQ(model_->features(), features);
    Rng rng(1, "init");
    w_.resize(model_->spec().elements());
    model_->Initialize(rng, absl::MakeSpan(w_));
  }

  void ExpectAsPyTorch(const Found& found) {
    const Batch<float> batch = found.batch();
    ASSERT_OK(model_->CheckInputs(batch));
    std::vector<float> g(w_.size());
    EXPECT_NEAR(
        model_->LossAndGradient(w_, batch, absl::MakeSpan(g), workspace_),
        found["loss"][0], 1e-5);
    ASSERT_OK(workspace_.TakeFailure());
    const ParameterSpec& spec = model_->spec();
    for (size_t i = 0; i < spec.tensors().size(); ++i) {
      const std::string& name = spec.tensors()[i].name;
      const bool learned = spec.offset(i) < model_->learned();
      const auto want = found[(learned ? "gradient:" : "new:") + name];
      ASSERT_EQ(static_cast<int64_t>(want.size()),
                spec.tensors()[i].elements());
      for (size_t k = 0; k < want.size(); ++k) {
        EXPECT_NEAR(g[spec.offset(i) + k], want[k], 1e-5) << name << " " << k;
      }
    }
    const EvalSums sums = model_->Evaluate(w_, batch, workspace_);
    EXPECT_EQ(sums.examples, 6);
    EXPECT_NEAR(sums.loss / sums.LossWeight(), found["evaluated"][0], 1e-5);
  }

  std::unique_ptr<Model<float>> model_;
  std::vector<float> w_;
  Workspace<float> workspace_;
};

TEST_F(ExportedTest, AConvolutionWithBatchNormalization) {
  Load("picture.onnx", 64);
  EXPECT_EQ(model_->target_kind(), TargetKind::kClass);
  EXPECT_EQ(model_->fewest_rows(), 2);
  // The layer's running mean, variance and counter are no parameters.
  EXPECT_EQ(model_->spec().elements() - model_->learned(), 4 + 4 + 1);
  EXPECT_EQ(model_->spec().tensors().back().merge, MergeRule::kCopy);
  Found found("picture");
  found.SetRows({"x"});
  ExpectAsPyTorch(found);

  // Right where PyTorch's output is largest at the target.
  double right = 0;
  for (int r = 0; r < 6; ++r) {
    const auto said = found["output"].subspan(r * 3, 3);
    right += std::max_element(said.begin(), said.end()) - said.begin() ==
             std::lround(found["y"][r]);
  }
  EXPECT_EQ(model_->Evaluate(w_, found.batch(), workspace_).correct, right);
}

TEST_F(ExportedTest, SeveralInputsOfSeveralTypesAndTargetsInARow) {
  Load("sentence.onnx", 5 + 5 + 4 + 4);
  Found found("sentence");
  found.SetRows({"symbols", "seen", "pace"});
  ExpectAsPyTorch(found);

  std::vector<float> wrong(18, 0.5F);
  Batch<float> batch = found.batch();
  batch.rows = 1;
  batch.dense = wrong.data();
  EXPECT_THAT(model_->CheckInputs(batch),
              StatusIs(absl::StatusCode::kInvalidArgument,
                       "feature 1 is '0.5', but the model's input symbols "
                       "expects integers"));
  // An index that the embedding lacks is ONNX Runtime's to find.
  std::fill(wrong.begin(), wrong.end(), 100.0F);
  std::vector<float> g(w_.size());
  EXPECT_TRUE(std::isnan(
      model_->LossAndGradient(w_, batch, absl::MakeSpan(g), workspace_)));
  EXPECT_THAT(workspace_.TakeFailure(),
              StatusIs(absl::StatusCode::kInternal, "ONNX Runtime error"));
  EXPECT_OK(workspace_.TakeFailure());
}

TEST_F(ExportedTest, RealTargetsAndAFrozenLayer) {
  Load("numbers.onnx", 3);
  EXPECT_EQ(model_->target_kind(), TargetKind::kReal);
  EXPECT_EQ(model_->spec().ToString(),
            "float32;2.weight[1,4]mean;2.bias[1]mean;");
  Found found("numbers");
  found.SetRows({"x"});
  ExpectAsPyTorch(found);

  // The loss is quadratic in the last layer: H·w = g(w) − g(0).
  std::vector<float> zero(w_.size()), at0(w_.size()), at(w_.size()),
      product(w_.size());
  model_->LossAndGradient(zero, found.batch(), absl::MakeSpan(at0), workspace_);
  model_->LossAndGradient(w_, found.batch(), absl::MakeSpan(at), workspace_);
  model_->HessianVectorProduct(w_, w_, found.batch(), absl::MakeSpan(product),
                               workspace_);
  for (size_t i = 0; i < w_.size(); ++i) {
    EXPECT_NEAR(product[i], at[i] - at0[i], 2e-3) << i;
  }
}

TEST_F(ExportedTest, DropoutIsTheRunsOwn) {
  Load("forgetful.onnx", 2);
  Found found("forgetful");
  found.SetRows({"x"});
  std::vector<float> g(w_.size());
  const auto loss = [&](uint64_t draw) {
    Batch<float> batch = found.batch();
    batch.draw = draw;
    return model_->LossAndGradient(w_, batch, absl::MakeSpan(g), workspace_);
  };
  const double first = loss(1);
  EXPECT_EQ(loss(1), first);
  EXPECT_NE(loss(2), first);
  // What is dropped has no gradient: half of the 50 × 2 weights, but for rows
  // that keep a unit of theirs.
  EXPECT_GT(std::count(g.begin(), g.end(), 0.0F), 0);
}

TEST_F(ExportedTest, BuffersAreAssignedNotStepped) {
  Load("picture.onnx", 64);
  Found found("picture");
  found.SetRows({"x"});
  const Batch<float> batch = found.batch();
  TestData<float> data;
  data.rows = batch.rows;
  data.features = batch.features;
  data.dense.assign(batch.dense, batch.dense + batch.rows * batch.features);
  data.target.assign(batch.target, batch.target + batch.rows);
  TestSource<float> source(data);
  Rng rng(1, "batches");
  const auto always = [] { return true; };
  ASSERT_OK(Solve<float>(*model_, {.full_batch = true, .steps = 1}, 0.1, source,
                         rng, absl::MakeSpan(w_), always));
  const ParameterSpec& spec = model_->spec();
  for (size_t i = 0; i < spec.tensors().size(); ++i) {
    if (spec.offset(i) < model_->learned()) continue;
    const std::string& name = spec.tensors()[i].name;
    EXPECT_NEAR(w_[spec.offset(i)], found["new:" + name][0], 1e-5) << name;
  }
  // Batches of one row have no variance.
  EXPECT_THAT(Solve<float>(*model_, {.batch_size = 1, .steps = 1}, 0.1, source,
                           rng, absl::MakeSpan(w_), always),
              StatusIs(absl::StatusCode::kInvalidArgument, "at least 2 rows"));
  // Six rows in batches of five leave one, which is passed over.
  source.asked.clear();
  ASSERT_OK(Solve<float>(*model_, {.batch_size = 5, .steps = 3}, 0.1, source,
                         rng, absl::MakeSpan(w_), always));
  for (const std::vector<int64_t>& rows : source.asked) {
    EXPECT_EQ(rows.size(), 5u);
  }
}

TEST_F(ExportedTest, IgnoredAndShiftedTargetsWithClassWeights) {
  Load("next_token.onnx", 4 + 3);
  Found found("next_token");
  found.SetRows({"x"});
  ExpectAsPyTorch(found);

  double right = 0, counted = 0;
  for (int i = 0; i < 6 * 4; ++i) {
    if (i % 4 == 0 || found["y"][i] == -100) continue;
    const auto said = found["output"].subspan((i - 1) * 4, 4);
    right += std::max_element(said.begin(), said.end()) - said.begin() ==
             std::lround(found["y"][i]);
    ++counted;
  }
  // Row by row, the sums add up to PyTorch's mean over the whole batch.
  EvalSums sums;
  for (int r = 0; r < 6; ++r) {
    sums.Add(
        model_->Evaluate(w_, RowRange(found.batch(), r, r + 1), workspace_));
  }
  EXPECT_NEAR(sums.loss / sums.LossWeight(), found["evaluated"][0], 1e-5);
  EXPECT_TRUE(sums.measurable);
  EXPECT_GT(right, 0);
  EXPECT_DOUBLE_EQ(sums.correct / sums.Counted(), right / counted);

  const Batch<float> ignored = RowRange(found.batch(), 0, 1);
  EXPECT_FALSE(model_->HasLoss(ignored));
  std::vector<float> g(w_.size(), 1);
  model_->LossAndGradient(w_, ignored, absl::MakeSpan(g), workspace_);
  EXPECT_THAT(g, testing::Each(0));
}

TEST_F(ExportedTest, RefusesValuesThatWouldChange) {
  Load("sentence.onnx", 18);
  const auto check = [this](int feature, float value) {
    std::vector<float> row(19);  // The first target is the last number here.
    row[feature] = value;
    Batch<float> batch;
    batch.rows = 1;
    batch.features = 18;
    batch.dense = row.data();
    batch.target = &row[18];
    return model_->CheckInputs(batch);
  };
  const auto refused = [](const char* why) {
    return StatusIs(absl::StatusCode::kInvalidArgument, why);
  };
  EXPECT_THAT(check(0, static_cast<float>(16'777'217)),
              refused("integers below 16,777,216"));
  EXPECT_THAT(check(0, -1), refused("symbols expects non-negative"));
  EXPECT_THAT(check(5, 2), refused("seen expects 0 or 1"));
  for (const int target : {14, 17, 18}) {
    EXPECT_OK(check(target, -100));
    EXPECT_OK(check(target, 6));
    EXPECT_THAT(check(target, 7), refused("expects 0 to 6 and ignores -100"));
    EXPECT_THAT(check(target, -1), refused("a target is -1"));
    EXPECT_THAT(check(target, 0.5F), refused("integers"));
  }
}

// A file of Parley 0.2 does not say how its predictions align with its targets.
TEST_F(ExportedTest, AccuracyWithoutARecordNeedsTheLossToAgree) {
  Load("sentence.onnx", 18);
  Found found("sentence");
  found.SetRows({"symbols", "seen", "pace"});
  EXPECT_TRUE(model_->Evaluate(w_, found.batch(), workspace_).measurable);

  onnx::Model model;
  std::ifstream file(PathOf("sentence.onnx"), std::ios::binary);
  ASSERT_TRUE(model.ParseFromIstream(&file));
  for (onnx::Node& node :
       *model.mutable_training_info(1)->mutable_algorithm()->mutable_node()) {
    if (node.op_type() == "Softmax") node.mutable_attribute(0)->set_i(1);
  }
  ASSERT_OK_AND_ASSIGN(
      model_, MakeExportedModel(
                  WriteBytes(NewPath("axis.onnx"), model.SerializeAsString())));
  const EvalSums sums = model_->Evaluate(w_, found.batch(), workspace_);
  EXPECT_NEAR(sums.loss / 6, found["evaluated"][0], 1e-5);
  EXPECT_FALSE(sums.measurable);
}

// A file says how large its results are, which may be anything.
TEST_F(ExportedTest, AStepTakesNoMoreMemoryThanThereIs) {
  onnx::Model model;
  model.set_ir_version(8);
  model.add_opset_import()->set_version(18);
  onnx::Graph& graph = *model.mutable_graph();
  graph.set_name("greedy");
  const auto add = [&graph](const char* op, const char* from, const char* to) {
    onnx::Node& node = *graph.add_node();
    node.set_op_type(op);
    node.add_input(from);
    node.add_output(to);
  };
  add("ConstantOfShape", "size", "zeros");
  add("Exp", "zeros", "ones");
  add("Size", "ones", "count");
  const auto declare = [](onnx::Value* value, const char* name, int dims) {
    value->set_name(name);
    onnx::TensorType& type = *value->mutable_type()->mutable_tensor_type();
    type.set_elem_type(static_cast<int>(OnnxType::kInt64));
    type.mutable_shape();
    if (dims > 0) type.mutable_shape()->add_dim()->set_dim_value(1);
  };
  declare(graph.add_input(), "size", 1);
  declare(graph.add_output(), "count", 0);
  ASSERT_OK_AND_ASSIGN(const auto session,
                       OnnxSession::Create(model.SerializeAsString()));
  const int64_t one = 1;
  const auto run = [&](int64_t size) {
    int64_t count = 0;
    const OnnxArray in = {"size", OnnxType::kInt64, {&one, 1}, &size};
    const OnnxArray out = {"count", OnnxType::kInt64, {}, &count};
    const absl::Status status = session->Run({in}, {out});
    if (status.ok()) {
      EXPECT_EQ(count, size);
    }
    return status;
  };
  EXPECT_OK(run(1000));
  EXPECT_THAT(
      run(int64_t{1} << 40),
      StatusIs(absl::StatusCode::kResourceExhausted, "ran out of memory"));
  EXPECT_OK(run(1000));
}

// A file of somebody else's may hold anything.
class RefusedTest : public testing::Test {
 protected:
  absl::Status Read(const std::function<void(onnx::Model&)>& change) {
    onnx::Model model;
    std::ifstream file(PathOf("numbers.onnx"), std::ios::binary);
    EXPECT_TRUE(model.ParseFromIstream(&file));
    change(model);
    const std::string path =
        WriteBytes(NewPath("a.onnx"), model.SerializeAsString());
    return ExportedFile::Read(path).status();
  }
  static onnx::Graph& Step(onnx::Model& model) {
    return *model.mutable_training_info(0)->mutable_algorithm();
  }
  // Adds a field by its number in ONNX's own onnx.proto.
  static void AddField(google::protobuf::Message* message, int number) {
    message->GetReflection()->MutableUnknownFields(message)->AddLengthDelimited(
        number, "unparsed bytes");
  }
  void ExpectRefused(const std::function<void(onnx::Model&)>& change,
                     const std::string& why) {
    EXPECT_THAT(Read(change),
                StatusIs(absl::StatusCode::kInvalidArgument, why));
  }
};

TEST_F(RefusedTest, WhatCouldReachBeyondTheNumbers) {
  EXPECT_OK(Read([](onnx::Model&) {}));
  ExpectRefused(
      [](onnx::Model& m) { Step(m).mutable_node(0)->set_domain("com.evil"); },
      "non-standard ONNX operator, which is not allowed: com.evil.");
  ExpectRefused(
      [](onnx::Model& m) { m.add_opset_import()->set_domain("com.evil"); },
      "operator set com.evil");
  ExpectRefused(
      [](onnx::Model& m) {
        m.mutable_graph()->mutable_initializer(0)->set_data_location(1);
      },
      "external data");
  ExpectRefused(
      [](onnx::Model& m) {
        AddField(Step(m).mutable_node(0)->add_attribute()->mutable_t(), 13);
      },
      "external data");
  ExpectRefused(
      [](onnx::Model& m) {
        AddField(Step(m).mutable_node(0)->add_attribute(), 6);
      },
      "a subgraph");
  ExpectRefused([](onnx::Model& m) { AddField(&m, 25); },
                "its own ONNX functions");
}

TEST_F(RefusedTest, SparseTensorsAndTensorLists) {
  for (const int number : {22, 23}) {
    ExpectRefused(
        [number](onnx::Model& m) {
          AddField(Step(m).mutable_node(0)->add_attribute(), number);
        },
        "has a sparse tensor");
  }
  ExpectRefused([](onnx::Model& m) { AddField(&Step(m), 15); },
                "has sparse initializers");
  ExpectRefused(
      [](onnx::Model& m) {
        AddField(Step(m).mutable_node(0)->add_attribute(), 10);
      },
      "export_model): field 10 of Attribute");
}

TEST_F(RefusedTest, OperatorsThatAreNotListed) {
  for (const char* op : {"StringNormalizer", "Loop", "MemcpyToHost", ""}) {
    ExpectRefused(
        [op](onnx::Model& m) { Step(m).mutable_node(0)->set_op_type(op); },
        std::string("an operator that is not allowed: ") + op);
  }
}

// Each field number of each kind of message, in the three graphs.
TEST_F(RefusedTest, NoUnparsedBytesReachTheRuntime) {
  onnx::Model model;
  std::ifstream file(PathOf("numbers.onnx"), std::ios::binary);
  ASSERT_TRUE(model.ParseFromIstream(&file));
  std::vector<google::protobuf::Message*> places = {
      &model, model.mutable_opset_import(0), model.mutable_training_info(0)};
  for (onnx::Graph* graph :
       {model.mutable_graph(), &Step(model),
        model.mutable_training_info(1)->mutable_algorithm()}) {
    onnx::Attribute* const attribute = graph->mutable_node(0)->add_attribute();
    onnx::Type* const type = graph->mutable_input(0)->mutable_type();
    onnx::Shape* const shape = type->mutable_tensor_type()->mutable_shape();
    places.insert(
        places.end(),
        {graph, graph->mutable_node(0), attribute, attribute->mutable_t(),
         graph->mutable_initializer(0), graph->mutable_input(0), type,
         type->mutable_tensor_type(), shape, shape->mutable_dim(0)});
  }
  const std::string path = NewPath("a.onnx");
  int accepted = 0;
  for (google::protobuf::Message* place : places) {
    for (int number = 1; number < 30; ++number) {
      if (place->GetDescriptor()->FindFieldByNumber(number) != nullptr)
        continue;
      AddField(place, number);
      const auto read =
          ExportedFile::Read(WriteBytes(path, model.SerializeAsString()));
      place->GetReflection()->MutableUnknownFields(place)->Clear();
      if (!read.ok()) continue;
      ++accepted;
      EXPECT_THAT((*read)->TrainingStep() + (*read)->Evaluation() +
                      (*read)->Predictor((*read)->Start()),
                  testing::Not(testing::HasSubstr("unparsed bytes")));
    }
  }
  EXPECT_EQ(accepted, 3 + 3 * 15);  // The descriptive fields.
}

TEST_F(RefusedTest, AMalformedRecordOfTheLoss) {
  ExpectRefused(
      [](onnx::Model& m) {
        onnx::Property& note = *m.add_metadata_props();
        note.set_key("parley.measures");
        note.set_value("all");
      },
      "malformed metadata about its loss");
}

TEST_F(RefusedTest, SizesThatNoNumberHolds) {
  ExpectRefused(
      [](onnx::Model& m) {
        for (onnx::Value& input : *Step(m).mutable_input()) {
          if (input.name() != "input") continue;
          onnx::Shape& shape =
              *input.mutable_type()->mutable_tensor_type()->mutable_shape();
          shape.mutable_dim(1)->set_dim_value(int64_t{1} << 40);
          shape.add_dim()->set_dim_value(int64_t{1} << 24);
        }
      },
      "input with more than 2^40 elements");
}

TEST_F(RefusedTest, TwoTensorsOfOneName) {
  ExpectRefused(
      [](onnx::Model& m) {
        onnx::Graph& graph = *m.mutable_graph();
        *graph.add_initializer() = graph.initializer(0);
        graph.mutable_initializer(0)->mutable_raw_data()->resize(1);
      },
      "has two tensors named");
}

TEST_F(RefusedTest, WhatDoesNotFitTogether) {
  ExpectRefused([](onnx::Model& m) { m.clear_training_info(); },
                "no training graph");
  ExpectRefused([](onnx::Model& m) { m.clear_metadata_props(); },
                "format \"\", expected 1");
  ExpectRefused(
      [](onnx::Model& m) { Step(m).mutable_output(1)->set_name("more"); },
      "unexpected output: more");
  ExpectRefused([](onnx::Model& m) { m.mutable_graph()->clear_initializer(); },
                "missing the parameter 2.weight");
  ExpectRefused(
      [](onnx::Model& m) {
        for (onnx::Tensor& t : *m.mutable_graph()->mutable_initializer()) {
          t.mutable_raw_data()->resize(1);
        }
      },
      "inconsistent shape or type: 2.weight");
  const std::string torn =
      WriteBytes(NewPath("torn.onnx"), "\x08\x08 no model");
  EXPECT_THAT(ExportedFile::Read(torn),
              StatusIs(absl::StatusCode::kInvalidArgument, "not an ONNX file"));
  EXPECT_THAT(ExportedFile::Read(NewPath("none.onnx")),
              StatusIs(absl::StatusCode::kNotFound, "none.onnx"));
  EXPECT_FALSE(ExportedFile::Read("/").ok());
}

// Each byte in turn: what is read of a damaged file is refused or harmless.
TEST_F(RefusedTest, DamageNeverCrashes) {
  std::ifstream file(PathOf("picture.onnx"), std::ios::binary);
  const std::string whole((std::istreambuf_iterator<char>(file)), {});
  Rng rng(3, "damage");
  for (int i = 0; i < 300; ++i) {
    std::string damaged = whole;
    for (int k = 0; k < 4; ++k) {
      damaged[rng.Below(damaged.size())] = static_cast<char>(rng.Next());
    }
    if (i % 3 == 0) damaged.resize(rng.Below(damaged.size()));
    const auto read =
        ExportedFile::Read(WriteBytes(NewPath("d.onnx"), damaged));
    if (read.ok()) (*read)->Start();
  }
}

}  // namespace
}  // namespace parley
