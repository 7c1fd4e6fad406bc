#include "modules/statistics/fit/pooled_terms.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <string>

#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/data/spelling.h"

namespace parley {
namespace {

constexpr double kFewPersons = 2.5;

bool IsFew(double count) { return count > 0 && count < kFewPersons; }

// Otherwise, the information at 0 is not in proportion to a count of persons.
bool CountsPersons(const FitDesign& design) {
  const FitShape& shape = design.shape;
  const bool has_site_rates = shape.family == Family::kPoisson &&
                              shape.intercept == FitShape::Intercept::kPerSite;
  return !shape.weights && !shape.offset && !has_site_rates &&
         design.ridge == 0;
}

// An analyst could move one person between the categories of a derived column.
bool IsFileColumn(const std::string& column,
                  const Declarations::Options& site) {
  const auto origin = site.origins.find(NameKey(column));
  return origin != site.origins.end() &&
         origin->second.sources.contains(origin->first);
}

// Such a column could hide one person behind a term that the site skips.
bool CombinesColumns(const Declarations::Options& site) {
  return std::ranges::any_of(site.origins, [&site](const auto& origin) {
    return origin.second.sources.size() > 1 &&
           !IsFileColumn(origin.first, site);
  });
}

// Returns whether the features mark categories, of which one has few rows.
bool HasRareCategory(const FitDesign& design,
                     const std::vector<int64_t>& features,
                     const Batch<double>& rows) {
  constexpr double kRounding = 1e-9;
  std::map<int64_t, double> counts;  // By feature, and -1 for the reference.
  for (int64_t i = 0; i < rows.rows; ++i) {
    int64_t category = -1;
    for (const int64_t j : features) {
      const DesignTerm& term = design.terms[j];
      const double x =
          rows.dense[i * rows.features + j] * term.scale + term.offset;
      if (std::abs(x) < kRounding) continue;
      if (std::abs(x - 1) >= kRounding || category >= 0) return false;
      category = j;
    }
    ++counts[category];
  }
  return std::ranges::any_of(
      counts, [](const auto& count) { return IsFew(count.second); });
}

}  // namespace

std::vector<double> FindPooledTerms(const FitDesign& design,
                                    const Batch<double>& rows,
                                    const Declarations::Options& site) {
  std::vector<double> pooled(design.shape.features + 1);
  if (!site.pools_terms || !CountsPersons(design) || CombinesColumns(site) ||
      rows.sparse() || rows.rows == 0)
    return pooled;
  std::map<std::string, std::vector<int64_t>> features_of;
  for (int64_t j = 0; j < design.shape.features; ++j) {
    if (IsFileColumn(design.terms[j].column, site))
      features_of[design.terms[j].group].push_back(j);
  }
  for (const auto& [group, features] : features_of) {
    if (!HasRareCategory(design, features, rows)) continue;
    for (const int64_t j : features) pooled[j] = 1;
  }
  if (design.shape.family == Family::kLogistic) {
    const int64_t alike =
        std::count(rows.target, rows.target + rows.rows, rows.target[0]);
    pooled.back() =
        IsFew(static_cast<double>(std::min(alike, rows.rows - alike))) ? 1 : 0;
  }
  return pooled;
}

absl::Status CheckPooledTerms(const FitDesign& design, const Derivatives& at,
                              absl::Span<const double> variances) {
  if (std::ssize(at.pooled_terms) != design.shape.features + 1)
    return absl::OkStatus();
  const auto refused = [](absl::string_view what) {
    return absl::FailedPreconditionError(absl::StrCat(
        what,
        " would reveal the values of one or two persons, even at all sites "
        "together; merge its rare categories, or choose another"));
  };
  const double most_information =
      design.shape.family == Family::kLogistic ? 0.25 : 1;
  for (int64_t j = 0; j < design.shape.features; ++j) {
    const DesignTerm& term = design.terms[j];
    // This counts only the persons whom the other terms do not explain.
    const double persons =
        term.scale * term.scale / (variances[j] * most_information);
    if (at.pooled_terms[j] > 0 && IsFew(persons))
      return refused(absl::StrCat("the term ", Printable(term.group)));
  }
  const double rarer =
      std::min(at.events, static_cast<double>(at.rows) - at.events);
  return at.pooled_terms.back() > 0 && IsFew(rarer) ? refused("the outcome")
                                                    : absl::OkStatus();
}

}  // namespace parley
