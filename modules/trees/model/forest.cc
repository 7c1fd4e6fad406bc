#include "modules/trees/model/forest.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "modules/trees/model/dense_rows.h"
#include "modules/trees/model/objective.h"

namespace parley {
namespace {

class ForestModel final : public Model<float> {
 public:
  ForestModel(TreeSettings settings, ParameterSpec spec)
      : settings_(std::move(settings)), spec_(std::move(spec)) {}

  const ParameterSpec& spec() const override { return spec_; }
  int64_t features() const override { return settings_.features; }
  TargetKind target_kind() const override {
    return settings_.classes == 0 ? TargetKind::kReal : TargetKind::kClass;
  }
  void Initialize(Rng&, absl::Span<float> w) const override {
    std::ranges::fill(w, 0.0F);
  }

  double LossAndGradient(absl::Span<const float>, const Batch<float>&,
                         absl::Span<float>,
                         Workspace<float>& workspace) const override {
    workspace.Fail(absl::FailedPreconditionError("trees have no gradient"));
    return NAN;
  }
  void HessianVectorProduct(absl::Span<const float> w, absl::Span<const float>,
                            const Batch<float>& batch, absl::Span<float> out,
                            Workspace<float>& workspace) const override {
    LossAndGradient(w, batch, out, workspace);
  }

  EvalSums Evaluate(absl::Span<const float> w, const Batch<float>& batch,
                    Workspace<float>& workspace,
                    PredictionSink<float>* sink) const override {
    std::vector<float> margins;
    absl::Status added = Forest(settings_, w).AddMargins(0, batch, margins);
    if (added.ok()) return ScoreMargins(settings_, margins, batch.target, sink);
    workspace.Fail(std::move(added));
    return {.examples = static_cast<double>(batch.rows), .loss = NAN};
  }

 private:
  const TreeSettings settings_;
  const ParameterSpec spec_;
};

}  // namespace

int64_t Forest::OffsetOf(const TreeSettings& settings, int64_t round) {
  return 1 + settings.outputs() +
         round * settings.outputs() * settings.nodes() * TreeNode::kNumbers;
}

TreeNode Forest::node(int64_t round, int output, int index) const {
  const float* const at =
      &numbers_[OffsetOf(settings_, round) +
                (int64_t{output} * settings_.nodes() + index) *
                    TreeNode::kNumbers];
  return {at[0], at[1], at[2], at[3], at[4]};
}

int64_t Forest::rounds() const {
  int64_t round = 0;
  while (round < settings_.max_rounds &&
         node(round, 0, 0).kind != TreeNode::kAbsent) {
    ++round;
  }
  return round;
}

bool Forest::IsSplit(const TreeNode& node, int index) const {
  return (node.kind == TreeNode::kMissingLeft ||
          node.kind == TreeNode::kMissingRight) &&
         index < settings_.nodes() / 2 && node.feature >= 0 &&
         node.feature < static_cast<float>(settings_.features);
}

absl::Status Forest::Check() const {
  const int64_t grown = rounds();
  if (numbers_[0] != kForestFormat && (numbers_[0] != 0 || grown > 0)) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the trees have the format ", numbers_[0],
        ", but this release of Parley reads only format ", kForestFormat));
  }
  bool valid =
      std::ranges::all_of(numbers_, [](float x) { return std::isfinite(x); });
  for (int64_t round = 0; round < settings_.max_rounds; ++round) {
    for (int output = 0; output < settings_.outputs(); ++output) {
      for (int i = 0; i < settings_.nodes() && valid; ++i) {
        const TreeNode at = node(round, output, i);
        const int parent = (i - 1) / 2;
        const bool reached = i == 0
                                 ? round < grown
                                 : IsSplit(node(round, output, parent), parent);
        valid = reached
                    ? (at.kind == TreeNode::kLeaf || IsSplit(at, i)) &&
                          at.feature == std::floor(at.feature) && at.cover > 0
                    : at.kind == TreeNode::kAbsent;
      }
    }
  }
  return valid ? absl::OkStatus()
               : absl::InvalidArgumentError(
                     "the model is damaged: its parameters are not trees");
}

float Forest::ValueBelow(int64_t round, int output, int index,
                         const float* features) const {
  TreeNode at = node(round, output, index);
  for (; IsSplit(at, index); at = node(round, output, index)) {
    const auto feature = static_cast<size_t>(at.feature);
    const float x = features[feature];
    const std::vector<std::string>& columns = settings_.category_columns;
    if (feature < columns.size() && x > 0 && x < 1 &&
        !columns[feature].empty()) {
      // The categories of a column exclude each other.
      std::vector<float> lacks(features, features + columns.size());
      std::vector<float> has = lacks;
      for (size_t other = 0; other < columns.size(); ++other) {
        if (columns[other] != columns[feature]) continue;
        has[other] = other == feature ? 1 : 0;
        lacks[other] =
            other == feature ? 0 : std::min(lacks[other] / (1 - x), 1.0F);
      }
      return (1 - x) * ValueBelow(round, output, 2 * index + 1, lacks.data()) +
             x * ValueBelow(round, output, 2 * index + 2, has.data());
    }
    const bool left =
        std::isnan(x) ? at.kind == TreeNode::kMissingLeft : x < at.value;
    index = 2 * index + (left ? 1 : 2);
  }
  return at.kind == TreeNode::kLeaf ? at.value : NAN;
}

absl::Status Forest::AddMargins(int64_t first, const Batch<float>& batch,
                                std::vector<float>& margins) const {
  const int outputs = settings_.outputs();
  const int64_t end = rounds();
  if (numbers_[0] != kForestFormat) PARLEY_RETURN_IF_ERROR(Check());
  margins.resize(batch.rows * outputs);
  bool valid = true;
  ForEachDenseRow(batch, [&](int64_t row, const float* features) {
    for (int output = 0; output < outputs; ++output) {
      float& margin = margins[row * outputs + output];
      if (first == 0) margin = base(output);
      for (int64_t round = first; round < end; ++round) {
        const float value = ValueBelow(round, output, 0, features);
        valid &= !std::isnan(value);
        margin += value;
      }
    }
  });
  return valid ? absl::OkStatus() : Check();
}

absl::StatusOr<std::unique_ptr<Model<float>>> MakeForestModel(
    TreeSettings settings) {
  PARLEY_RETURN_IF_ERROR(CheckTreeSettings(settings));
  const int64_t outputs = settings.outputs();
  PARLEY_ASSIGN_OR_RETURN(
      ParameterSpec spec,
      ParameterSpec::Create(DType::kFloat32,
                            {{"trees.format", {1}},
                             {"trees.base", {outputs}},
                             {"trees.nodes",
                              {settings.max_rounds, outputs, settings.nodes(),
                               TreeNode::kNumbers}}}));
  return std::make_unique<ForestModel>(std::move(settings), std::move(spec));
}

}  // namespace parley
