#include "modules/papers/curvature/batch_norm.h"

#include <algorithm>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"

namespace parley {
namespace {

bool IsRunningStatistic(const TensorSpec& tensor) {
  const std::string name = "." + tensor.name;
  return absl::EndsWith(name, ".running_mean") ||
         absl::EndsWith(name, ".running_var");
}

// Returns the positions of the running statistics among the parameters.
std::vector<int64_t> StatisticsIn(const ParameterSpec& spec, int64_t learned) {
  std::vector<int64_t> positions;
  for (size_t t = 0; t < spec.tensors().size(); ++t) {
    const TensorSpec& tensor = spec.tensors()[t];
    if (spec.offset(t) < learned || !IsRunningStatistic(tensor)) continue;
    for (int64_t i = 0; i < tensor.elements(); ++i) {
      positions.push_back(spec.offset(t) + i);
    }
  }
  return positions;
}

}  // namespace

bool HasBatchNorm(const ParameterSpec& spec) {
  return std::any_of(spec.tensors().begin(), spec.tensors().end(),
                     IsRunningStatistic);
}

// A training step returns (1 − m)·old + m·statistic, and its output does not
// depend on `old`. The file does not record each layer's momentum m, so it is
// measured with an `old` so large that the statistic is lost in rounding.
template <typename T>
absl::Status RecomputeBatchNorm(const Model<T>& model, const Batch<T>& rows,
                                absl::Span<T> w) {
  std::vector<int64_t> positions = StatisticsIn(model.spec(), model.learned());
  if (positions.empty()) return absl::OkStatus();
  if (rows.rows < 2) {
    return absl::InvalidArgumentError(absl::StrCat(
        "BatchNorm statistics need at least 2 rows, got ", rows.rows));
  }
  Workspace<T> workspace;
  std::vector<T> at(w.begin(), w.end()), updated(w.size());
  const auto step = [&](const Batch<T>& batch) {
    model.LossAndGradient(at, batch, absl::MakeSpan(updated), workspace);
    return workspace.TakeFailure();
  };

  // Frozen layers return `old`. Their output depends on it, so they go first.
  for (const int64_t i : positions) at[i] = 2 * std::max(at[i], -at[i]) + 1;
  PARLEY_RETURN_IF_ERROR(step(RowRange(rows, 0, 2)));
  std::erase_if(positions, [&](int64_t i) { return updated[i] == at[i]; });

  constexpr T kHuge = 0x1p80;
  at.assign(w.begin(), w.end());
  for (const int64_t i : positions) at[i] = kHuge;
  PARLEY_RETURN_IF_ERROR(step(RowRange(rows, 0, 2)));
  std::vector<double> momenta, sums(positions.size());
  for (const int64_t i : positions) {
    momenta.push_back(1 - double{updated[i]} / kHuge);
    at[i] = 0;
  }

  const std::vector<Batch<T>> batches = EqualBatches(rows);
  for (const Batch<T>& batch : batches) {
    PARLEY_RETURN_IF_ERROR(step(batch));
    for (size_t k = 0; k < sums.size(); ++k) sums[k] += updated[positions[k]];
  }
  for (size_t k = 0; k < sums.size(); ++k) {
    w[positions[k]] = static_cast<T>(sums[k] / momenta[k] /
                                     static_cast<double>(batches.size()));
  }
  return absl::OkStatus();
}

template absl::Status RecomputeBatchNorm(const Model<float>&,
                                         const Batch<float>&,
                                         absl::Span<float>);
template absl::Status RecomputeBatchNorm(const Model<double>&,
                                         const Batch<double>&,
                                         absl::Span<double>);

}  // namespace parley
