#include "modules/statistics/fit/site_effects.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <map>
#include <numeric>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/data/csv/syntax.h"
#include "modules/statistics/math/distributions.h"
#include "modules/tables/survey/provenance.h"

namespace parley {
namespace {

constexpr double kSiteEffectLevel = 0.01;
// A bias of this many standard errors lowers a 95 % interval's coverage to 92
// %.
constexpr double kHarmfulShift = 0.5;

// The order is part of the protocol. A cell is a stratum at one site.
enum TreatmentSum { kCells, kCellW, kCellWW, kCellWX, kCellWXX, kBetweenCells };

std::vector<std::string> ColumnsInText(const std::string& text) {
  const absl::StatusOr<Syntax> syntax = ParseSyntax(text);
  return syntax.ok() ? ColumnsOf(*syntax) : std::vector{text};
}

// Returns the terms whose coefficients an intercept per site would move.
std::vector<std::string> ConfoundedTerms(const FitDesign& design,
                                         const Derivatives& at,
                                         const NewtonSolution& solution,
                                         const v1::Fit& fit) {
  const int64_t terms = design.shape.terms();
  const double dispersion =
      fit.has_residual_variance() ? fit.residual_variance()
      : fit.sampling_weights()
          ? at.sums().weights / static_cast<double>(at.rows)
          : 1;
  std::vector<std::string> names;
  // The residuals of an exact fit are only rounding errors.
  if (std::ssize(at.site_effects) != terms + 1 || fit.sites_size() < 2 ||
      (fit.has_residual_variance() &&
       fit.deviance() <= 1e-16 * fit.null_deviance()) ||
      !(ChiSquaredTail(at.site_effects.back() / dispersion,
                       fit.sites_size() - 1) < kSiteEffectLevel))
    return names;
  for (int64_t j = 0; j < design.shape.features; ++j) {
    const double* const inverse = &solution.inverse[j * terms];
    const double shift = std::inner_product(inverse, inverse + terms,
                                            at.site_effects.begin(), 0.0);
    const std::string& name = design.terms[j].group;
    if (std::abs(shift) > kHarmfulShift * std::sqrt(dispersion * inverse[j]) &&
        std::ranges::count(names, name) == 0)
      names.push_back(name);
  }
  return names;
}

bool TreatedSharesDiffer(const std::vector<double>& sums) {
  if (sums.size() != kTreatmentSums) return false;
  const double common = sums[kCellWX] * sums[kCellWX] / sums[kCellW];
  return SharesDiffer(
      (sums[kBetweenCells] - common) / (sums[kCellWXX] - common),
      sums[kCellW] * sums[kCellW] / sums[kCellWW], sums[kCells]);
}

}  // namespace

WeightsOrigin WeightsOriginOf(const v1::RunConfig& config,
                              const FitDesign& design) {
  WeightsOrigin origin;
  if (!design.shape.weights) return origin;
  std::set<std::string> inputs = {config.local().newton().weights()};
  for (int i = config.data().derive_size(); i-- > 0;) {
    const v1::DerivedColumn& column = config.data().derive(i);
    if (!inputs.contains(column.name())) continue;
    origin.predicted = origin.predicted || !column.model().empty();
    if (!column.model().empty()) continue;
    for (std::string& name : ColumnsInText(column.expression()))
      inputs.insert(std::move(name));
  }
  for (int j = 0; j < design.shape.features && !origin.treatment; ++j) {
    if (std::ranges::any_of(
            ColumnsInText(design.terms[j].group),
            [&](const auto& name) { return inputs.contains(name); }))
      origin.treatment = j;
  }
  origin.reads_treatment = origin.treatment.has_value();
  // By custom, the treatment is a formula's first term.
  if (!origin.treatment &&
      (origin.predicted ||
       design.shape.intercept != FitShape::Intercept::kCommon))
    origin.treatment = 0;
  return origin;
}

std::vector<double> SiteEffectSums(const Derivatives& own) {
  // One Newton step for the site's intercept, which is the last term.
  const double step = own.information.back() > 1e-10
                          ? own.gradient.back() / own.information.back()
                          : 0;
  std::vector<double> sums(own.information.end() - std::ssize(own.gradient),
                           own.information.end());
  sums.push_back(own.gradient.back());
  for (double& x : sums) x *= step;
  return sums;
}

std::vector<double> TreatmentSums(const FitShape& shape,
                                  const Batch<double>& rows, int feature) {
  std::vector<double> sums(kTreatmentSums);
  std::set<double> values;
  std::map<double, std::pair<double, double>> cells;
  for (int64_t i = 0; i < rows.rows; ++i) {
    const double* const row = rows.dense + i * rows.features;
    const double x = row[feature], w = row[rows.features - shape.auxiliary()];
    values.insert(x);
    if (values.size() > 2) return std::vector<double>(kTreatmentSums);
    auto& [weight, total] = cells[shape.stratum ? row[rows.features - 1] : 0];
    weight += w;
    total += w * x;
    sums[kCellWW] += w * w;
    sums[kCellWXX] += w * x * x;
  }
  for (const auto& [stratum, cell] : cells) {
    sums[kCells] += 1;
    sums[kCellW] += cell.first;
    sums[kCellWX] += cell.second;
    sums[kBetweenCells] += cell.second * cell.second / cell.first;
  }
  return sums;
}

bool HasFractionalWeights(const FitShape& shape, const Batch<double>& rows) {
  for (int64_t i = 0; i < rows.rows; ++i) {
    if (std::fmod(rows.dense[(i + 1) * rows.features - shape.auxiliary()], 1) !=
        0)
      return true;
  }
  return false;
}

// This is Pearson's test for a table with two rows. The floor equals a
// standardized difference of 0.1 between two sites of equal size.
bool SharesDiffer(double explained, double effective_rows, double cells) {
  return cells >= 2 && cells < 1e9 && explained > 0.0025 &&
         ChiSquaredTail(explained * effective_rows, cells - 1) <
             kSiteEffectLevel;
}

void CheckSiteEffects(const v1::RunConfig& config, const FitDesign& design,
                      const Derivatives& at, const NewtonSolution& solution,
                      v1::Fit& fit) {
  const WeightsOrigin origin = WeightsOriginOf(config, design);
  const bool fractional = at.fractional.empty()
                              ? std::fmod(at.sums().weights, 1) != 0
                              : at.fractional[0] > 0;
  const bool by_group = origin.reads_treatment && !at.treatment.empty() &&
                        at.treatment[kCells] > 0;
  // Other weights of a linear regression may be inverse variances.
  fit.set_sampling_weights(
      origin.predicted ||
      (fractional && (by_group || design.shape.family != Family::kLinear)));
  if (at.uniform_sites > 0) {
    fit.add_cautions(
        absl::StrCat("at ", at.uniform_sites,
                     " of the sites, all rows have the same outcome, so they "
                     "add nothing to the coefficients. In a propensity "
                     "model, those rows have nobody to be compared with; leave "
                     "out those sites, which parley describe shows"));
  }
  if (const auto names = ConfoundedTerms(design, at, solution, fit);
      !names.empty()) {
    fit.add_cautions(
        absl::StrCat("the sites' outcomes differ by more than the terms "
                     "explain, which may confound the estimates for ",
                     ListNames(names),
                     ". To compare rows within each site, add --set "
                     "local.newton.intercept_per_site=true, or the argument "
                     "intercept_per_site in R and Python"));
  }
  if (!origin.treatment || !(fractional || origin.predicted)) return;
  const std::string& treatment = design.terms[*origin.treatment].group;
  if (TreatedSharesDiffer(at.treatment)) {
    fit.add_cautions(absl::StrCat("after weighting, the share of ", treatment,
                                  " still differs between the sites",
                                  design.shape.stratum ? " or strata. " : ". ",
                                  kUnbalancedSites));
  }
}

}  // namespace parley
