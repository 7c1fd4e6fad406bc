#include "client/sdk/exact_derivatives.h"

#include <algorithm>
#include <cstdint>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/sdk/likelihood_trainer.h"
#include "common/base/printable.h"
#include "common/statistics/likelihood.h"

namespace parley {
namespace {

class ExactDerivatives final : public LocalMethod<double>,
                               private LikelihoodTrainer {
 public:
  ExactDerivatives(const FitShape& shape, Dataset<double> rows,
                   double effective_rows)
      : shape_(shape),
        rows_(std::move(rows)),
        effective_rows_(effective_rows),
        likelihood_(shape, rows_.All()) {}

  absl::StatusOr<TrainResult> Train(const TrainTask&,
                                    absl::Span<double>) override {
    return absl::FailedPreconditionError(
        "the run sets local.newton, so this client does not train a model by "
        "itself");
  }
  LikelihoodTrainer* AsLikelihood() override { return this; }

 private:
  const FitShape& shape() const override { return shape_; }
  double rows() const override { return effective_rows_; }
  Derivatives Differentiate(absl::Span<const double> coefficients,
                            v1::FitRequest::Kind kind) override {
    Derivatives derivatives = likelihood_.At(coefficients, kind);
    derivatives.imputed_rows = std::ranges::count(rows_.imputed(), 1);
    return derivatives;
  }
  Derivatives ValueAt(absl::Span<const double> coefficients) override {
    return likelihood_.ValueAt(coefficients);
  }

  const FitShape shape_;
  const Dataset<double> rows_;
  const double effective_rows_;
  Likelihood likelihood_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<LocalMethod<double>>> MakeExactDerivatives(
    const FitShape& shape, Dataset<double> rows) {
  const Batch<double> all = rows.All();
  const int64_t first = all.features - shape.auxiliary();
  const auto value = [&all](int64_t row, int64_t column) {
    return all.dense[row * all.features + column];
  };
  for (int64_t i = 0; shape.entry && i < all.rows; ++i) {
    const double entry = value(i, first + shape.weights + shape.offset);
    if (entry < value(i, shape.features)) continue;
    return absl::InvalidArgumentError(absl::StrCat(
        "a row's entry time ", QuoteValue(absl::StrCat(entry)),
        " is not before its exit time, so it is never at risk; leave such rows "
        "out with a filter (--where or data.where)"));
  }
  if (!shape.weights) {
    return std::make_unique<ExactDerivatives>(shape, std::move(rows),
                                              static_cast<double>(all.rows));
  }
  std::vector<int64_t> kept;
  double largest = 0;
  for (int64_t i = 0; i < all.rows; ++i) {
    if (value(i, first) < 0) {
      return absl::InvalidArgumentError(absl::StrCat(
          "a row has the negative weight ",
          QuoteValue(absl::StrCat(value(i, first))),
          "; correct it, or leave such rows out with a filter (--where or "
          "data.where)"));
    }
    if (value(i, first) > 0) kept.push_back(i);
    largest = std::max(largest, value(i, first));
  }
  if (kept.empty()) {
    return absl::InvalidArgumentError(
        "the weight is 0 in all of this site's rows; leave the site out");
  }
  double sum = 0;
  double squares = 0;
  for (const int64_t i : kept) {
    const double weight = value(i, first) / largest;
    sum += weight;
    squares += weight * weight;
  }
  if (std::ssize(kept) < all.rows) rows = rows.Select(kept);
  return std::make_unique<ExactDerivatives>(shape, std::move(rows),
                                            sum * sum / squares);
}

}  // namespace parley
