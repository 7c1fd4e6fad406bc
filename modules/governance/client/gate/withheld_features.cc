#include "modules/governance/client/gate/withheld_features.h"

#include <algorithm>
#include <functional>
#include <numeric>
#include <set>
#include <utility>
#include <vector>

#include "absl/types/span.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/config/workload.h"
#include "modules/governance/client/gate/rare_persons.h"
#include "modules/governance/client/gate/row_census.h"

namespace parley {
namespace {

// The share of its features' variance that a site may lose. Beyond it, the
// model would no longer be the one that the analyst has asked for.
constexpr double kMostWithheldVariance = 0.1;

// Returns the sum of squares of the part of `column` that is outside `space`.
double SquaresOutside(const ColumnSpace& space,
                      const std::vector<double>& column) {
  const auto times = [&column](const double* other) {
    return std::inner_product(column.begin(), column.end(), other, 0.0);
  };
  double squares = times(column.data());
  for (size_t i = 0; i < space.basis().size(); i += column.size()) {
    const double projection = times(&space.basis()[i]);
    squares -= projection * projection;
  }
  return squares;
}

struct Candidate {
  int64_t feature;
  double squares;  // About its mean.
  double worth;    // What the site loses if nothing explains it.
  double priority;
};

// `intercept` has only the constant column.
Candidate Assess(int64_t feature, const std::vector<double>& column,
                 ColumnSpace intercept) {
  const double squares = SquaresOutside(intercept, column);
  // The features are scaled to a variance of 1. One that has more here, as
  // through a single large value, is worth no more than the others.
  const double worth = std::min(squares, static_cast<double>(column.size()));
  // A feature that rests on few persons would leave no room for the others.
  intercept.Add(column);
  return {feature, squares, worth,
          worth * (1 - std::ranges::max(intercept.leverages()))};
}

void AddOutcome(const v1::Model& model, const std::vector<double>& targets,
                ColumnSpace& space) {
  if (TargetKindOf(model) == TargetKind::kReal) return space.Add(targets);
  for (const double label : std::set(targets.begin(), targets.end())) {
    std::vector<double> has_label = targets;
    for (double& x : has_label) x = x == label ? 1 : 0;
    space.Add(has_label);
  }
}

// Returns the features that stand for all categories without one of their own.
std::set<int64_t> FeaturesOfOtherCategories(const v1::Prepare& prepare) {
  std::set<int64_t> others;
  int64_t features = 0;
  for (const v1::PreparedColumn& column : prepare.prepared()) {
    if (column.has_number()) features += column.number().indicator() ? 2 : 1;
    features += column.text().text_size();
    if (column.text().others()) others.insert(features++);
  }
  return others;
}

double MedianOf(std::vector<double> column) {
  const auto middle = column.begin() + std::ssize(column) / 2;
  std::nth_element(column.begin(), middle, column.end());
  return *middle;
}

}  // namespace

bool OnlyPredicts(const v1::RunConfig& config) {
  return DurationColumnOf(config.model()).empty() &&
         (!WorkloadOf(config).is_exact_analysis ||
          config.local().newton().ridge() > 0);
}

absl::StatusOr<std::map<int64_t, double>> FindWithheldFeatures(
    const std::string& spec, const v1::RunConfig& config,
    const Declarations::Options& site) {
  std::map<int64_t, double> constants;
  PARLEY_ASSIGN_OR_RETURN(
      const Examples<double> rows,
      LoadCsv<double>(ReaderOptions(spec, config, RowReader::kTrainer),
                      RowFilter(site.training)));
  if (rows.rows != std::ssize(site.training)) return RowsChangedError();
  const int64_t features = std::min(config.model().features(), rows.features);
  if (rows.sparse || std::cmp_greater(features, kMostSearchedTerms))
    return constants;
  const auto column_of = [&rows](int64_t feature) {
    std::vector<double> column(rows.rows);
    for (int64_t i = 0; i < rows.rows; ++i)
      column[i] = rows.dense[i * rows.features + feature];
    return column;
  };
  std::vector<int64_t> persons;
  for (size_t i = 0; i < site.training.size() && !site.persons.empty(); ++i)
    persons.push_back(site.persons[site.training[i]]);

  ColumnSpace kept(rows.rows);
  kept.Add(std::vector<double>(rows.rows, 1));
  std::vector<Candidate> candidates;
  for (int64_t j = 0; j < features; ++j)
    candidates.push_back(Assess(j, column_of(j), kept));
  std::ranges::stable_sort(candidates, std::greater(), &Candidate::priority);
  // The other categories are each rare, even if together they are not.
  const std::set<int64_t> others =
      FeaturesOfOtherCategories(config.data().prepare());
  const auto is_rare = [&](int64_t feature) {
    return IsRareTerm(column_of(feature), site.rule.min_persons) ||
           (others.contains(feature) && MedianOf(column_of(feature)) == 0);
  };
  // Only rare features may be withheld, so the others must be taken first.
  std::stable_partition(
      candidates.begin(), candidates.end(),
      [&](const Candidate& one) { return !is_rare(one.feature); });
  AddOutcome(config.model(), rows.target, kept);
  for (const Candidate& candidate : candidates) {
    const int64_t feature = candidate.feature;
    ColumnSpace wider = kept;
    wider.Add(column_of(feature));
    if (IsolatedPersons(wider, persons, site.max_leverage,
                        site.rule.min_persons)
            .empty()) {
      kept = std::move(wider);
    } else if (is_rare(feature)) {
      constants[feature] = MedianOf(column_of(feature));
    } else {
      return std::map<int64_t, double>();
    }
  }

  double total = 0, lost = 0;
  for (const auto& [feature, squares, worth, priority] : candidates) {
    total += worth;
    if (squares > 0 && constants.contains(feature))
      lost += worth * SquaresOutside(kept, column_of(feature)) / squares;
  }
  if (lost > kMostWithheldVariance * total) constants.clear();
  return constants;
}

}  // namespace parley
