#include "modules/statistics/fit/fit_options.h"

#include <algorithm>
#include <cstdint>

#include "absl/strings/str_cat.h"
#include "modules/tables/expressions/formula.h"

namespace parley {
namespace {

// A round has as many requests as fit into this size, but at least one.
constexpr int64_t kRequestBytes = 1 << 20;

}  // namespace

void AddFitOptions(const v1::RunConfig& config, FitShape& shape) {
  const AuxiliaryColumns columns = AuxiliaryColumnsOf(config);
  shape.weights = !columns.weights.empty();
  shape.offset = !columns.offset.empty();
  shape.entry = !columns.entry.empty();
  shape.cluster = !columns.cluster.empty();
  shape.stratum = !columns.stratum.empty();
  shape.merges_times = !config.data().formula().empty();

  const v1::Newton& newton = config.local().newton();
  shape.robust = newton.robust() || shape.cluster;
  shape.horizons.assign(newton.horizons().begin(), newton.horizons().end());
  const bool hazards = newton.hazards_test() != 0;
  if (hazards) {
    shape.hazards_test = newton.hazards_test() == v1::Newton::LOG
                             ? FitShape::TimeScale::kLog
                             : FitShape::TimeScale::kIdentity;
  }
  const int64_t jobs = RefitsNullModel(shape) + shape.robust + hazards +
                       newton.by_site() + !shape.horizons.empty() +
                       newton.intercept_per_site() +
                       (newton.ridge() > 0 && shape.family != Family::kLinear) +
                       (newton.term_tests() ? shape.features : 0);
  if (jobs == 0) return;
  shape.requests =
      std::clamp<int64_t>(kRequestBytes / DerivativesBytes(shape), 1, jobs);
}

std::vector<std::string> MarginalTerms(const v1::RunConfig& config) {
  std::vector<std::string> labels;
  const auto formula = ParseFormula(config.data().formula());
  if (!formula.ok()) return labels;
  for (const FormulaTerm& term : formula->terms) {
    const auto contains_it = [&term](const FormulaTerm& other) {
      return &other != &term &&
             std::ranges::includes(other.variables, term.variables);
    };
    if (std::ranges::any_of(formula->terms, contains_it)) {
      labels.push_back(term.label);
    }
  }
  return labels;
}

}  // namespace parley
