// model.k_means at a site.
#include "common/config/workloads/k_means.h"

#include <cmath>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "client/sdk/sum_trainer.h"
#include "client/session/workloads/site_workload.h"
#include "client/tasks/failure_marks.h"
#include "common/trees/dense_rows.h"
#include "common/wire/checksum.h"

namespace parley {
namespace {

// It does not depend on the order of the rows.
uint64_t HashOfRows(const Batch<float>& rows) {
  uint64_t hash = 0;
  ForEachDenseRow(rows, [&](int64_t, const float* row) {
    hash += Checksum(absl::string_view(reinterpret_cast<const char*>(row),
                                       rows.features * sizeof(float)));
  });
  return hash;
}

class KMeansSumTrainer final : public SumTrainer {
 public:
  KMeansSumTrainer(int64_t clusters, Dataset<float> rows)
      : clusters_(clusters),
        rows_(std::move(rows)),
        rows_hash_(HashOfRows(rows_.All())) {}

  bool takes_model() const override { return true; }
  double rows() const override { return static_cast<double>(rows_.rows()); }

  absl::StatusOr<SumAnswer> Answer(const SumRequest& request) override {
    const ParameterVector& model = *request.model;
    const int64_t features = rows_.features();
    const bool moments = request.task.question() == k_means::kMoments;
    if (request.task.kind() != v1::TRAIN ||
        (!moments && request.task.question() != k_means::kStep) ||
        model.dtype() != DType::kFloat32 ||
        model.elements() != clusters_ * features || !model.AllFinite()) {
      return InvalidRequest(
          "protocol error (a bug or a Parley version mismatch): the request of "
          "model.k_means does not fit the run");
    }
    const float* const centroids = model.As<float>().data();
    const int64_t groups = moments ? 1 : clusters_;
    std::vector<int64_t> sizes(groups);
    std::vector<ExactSum> sums(groups * features);
    std::vector<ExactSum> squares(moments ? features : 0);
    double inertia = 0;
    ForEachDenseRow(rows_.All(), [&](int64_t, const float* row) {
      int64_t nearest = 0;
      double least = INFINITY;
      for (int64_t k = 0; k < groups; ++k) {
        double distance = 0;
        for (int64_t f = 0; f < features; ++f) {
          const double gap = double{row[f]} - centroids[k * features + f];
          distance += gap * gap;
        }
        if (distance < least) {
          least = distance;
          nearest = k;
        }
      }
      inertia += least;
      ++sizes[nearest];
      for (int64_t f = 0; f < features; ++f) {
        sums[nearest * features + f].Add(row[f]);
        if (moments) squares[f].AddProduct(row[f], row[f]);
      }
    });
    if (!std::isfinite(inertia)) {
      return absl::InvalidArgumentError(
          "model.k_means needs a finite value in each column; set "
          "data.prepare");
    }
    Tally tally;
    tally.SetCounts(k_means::kSizes, sizes);
    tally.SetReals(k_means::kSums, sums);
    if (moments) tally.SetReals(k_means::kSquares, squares);
    // The clusters of any round add up to the same totals, so two rounds would
    // reveal a row that has been added between them.
    SumAnswer answer = {.sums = std::move(tally),
                        .rows_hash = rows_hash_,
                        .result = {.examples = rows()}};
    answer.result.metrics["loss"] = inertia / rows();
    return answer;
  }

 private:
  const int64_t clusters_;
  const Dataset<float> rows_;
  const uint64_t rows_hash_;
};

SumSettings KMeansSumSettings(const v1::RunConfig& config) {
  return {.from_float32 = [clusters = config.model().k_means().clusters()](
                              Dataset<float> train, const Dataset<float>&) {
    return std::make_unique<KMeansSumTrainer>(clusters, std::move(train));
  }};
}

}  // namespace

SiteWorkload KMeansAtSite() { return {.sum_settings = KMeansSumSettings}; }

}  // namespace parley
