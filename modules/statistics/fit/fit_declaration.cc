#include "modules/statistics/fit/fit_declaration.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>

#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/config/workload.h"
#include "common/data/spelling.h"
#include "modules/statistics/fit/fit_design.h"
#include "modules/statistics/fit/pooled_terms.h"

namespace parley {
namespace {

// Gradient training with more features is checked in blocks of this many.
constexpr int64_t kMaxJointFeatures = 256;
constexpr size_t kMaxCheckedClasses = 100;
constexpr int kMaxComparedTerms = 20;

// Copies features from `first` on. Reading several at once saves cache misses.
void ReadFeatures(const Batch<double>& rows, int64_t first,
                  absl::Span<std::vector<double>> columns) {
  for (std::vector<double>& column : columns) column.assign(rows.rows, 0);
  for (int64_t i = 0; i < rows.rows; ++i) {
    if (!rows.sparse()) {
      const double* x = rows.dense + i * rows.features + first;
      for (std::vector<double>& column : columns) column[i] = *x++;
      continue;
    }
    const auto* const end = rows.column + rows.row_begin[i + 1];
    for (const auto* at =
             std::lower_bound(rows.column + rows.row_begin[i], end, first);
         at != end && *at < first + std::ssize(columns); ++at)
      columns[*at - first][i] = rows.value[at - rows.column];
  }
}

std::vector<std::vector<double>> OutcomesOf(
    const v1::Model& model, const Batch<double>& rows,
    const std::vector<double>& offsets) {
  std::vector<double> y(rows.target, rows.target + rows.rows);
  for (size_t i = 0; i < offsets.size() && model.has_linear_regression(); ++i)
    y[i] -= offsets[i];
  // Two classes give the same column however they are coded.
  if (TargetKindOf(model) == TargetKind::kSign) {
    for (double& x : y) x = x == rows.target[0] ? 1 : 0;
  }
  if (TargetKindOf(model) != TargetKind::kClass) return {y};
  std::vector<std::vector<double>> classes;
  for (const double label : std::set(y.begin(), y.end())) {
    if (classes.size() == kMaxCheckedClasses) break;
    for (double& x : classes.emplace_back(y)) x = x == label ? 1 : 0;
  }
  return classes;
}

// Imputed features have rows that their survey lacks, but reveal nothing about
// them.
std::vector<std::string> ComparedColumns(const v1::Data& data,
                                         const Declarations& site) {
  const auto key = [](const auto& column) { return NameKey(column.name()); };
  std::vector<std::string> names;
  for (const auto& [name, origin] : site.options().origins) {
    if (!data.formula().empty() ||
        std::ranges::count(data.prepare().prepared(), name, key) == 0)
      names.push_back(name);
  }
  return names;
}

// A term with two values gives the sums of all columns over two groups. Smaller
// groups than these are often close to others by chance.
void DeclareTerms(const Batch<double>& rows, int64_t features,
                  const std::vector<std::string>& columns, Declarations& site) {
  if (!site.compares() || rows.sparse()) return;
  const RowList& training = site.options().training;
  GroupSums sums(site, columns, {.terms = true});
  for (int64_t j = 0, count = 0; j < features && count < kMaxComparedTerms;
       ++j) {
    std::map<double, RowList> sides;
    for (int64_t i = 0; i < rows.rows && sides.size() <= 2; ++i)
      sides[rows.dense[i * rows.features + j]].push_back(training[i]);
    if (sides.size() != 2 || !std::ranges::all_of(sides, [&](const auto& side) {
          return site.IsLarge(side.second,
                              2 * site.options().threshold.min_rows);
        }))
      continue;
    if (count++ == 0) sums.Require(training);
    sums.Require(sides.rbegin()->second);
  }
}

// Appends blocks of consecutive rows. The last one also takes the remainder.
void AddBlocks(const RowList& rows, int64_t size,
               std::vector<RowList>& blocks) {
  for (int64_t i = 0; i < std::ssize(rows); ++i) {
    if (i == 0 || (i % size == 0 && i + size <= std::ssize(rows)))
      blocks.emplace_back();
    blocks.back().push_back(rows[i]);
  }
}

}  // namespace

absl::StatusOr<Permit> DeclareDesign(const v1::RunConfig& config,
                                     const Batch<double>& rows,
                                     Declarations& site,
                                     std::vector<double>* pooled_terms) {
  const RowList& known = site.options().training;
  const RowList training = known.empty() ? FirstRows(rows.rows) : known;
  if (std::ssize(training) != rows.rows) return RowsChangedError();

  FitDesign design = FitDesignOf(config);
  const int64_t features = design.shape.features =
      rows.features - design.shape.auxiliary() -
      (DurationColumnOf(config.model()).empty() ? 0 : 1);
  const std::vector<double> pooled =
      FindPooledTerms(design, rows, site.options());
  if (pooled_terms != nullptr) *pooled_terms = pooled;
  if (site.options().max_leverage >= 1)
    return ProductSums(site, training, {}, 0).Finish({});
  const int64_t joint = WorkloadOf(config).is_exact_analysis
                            ? features
                            : std::min(features, kMaxJointFeatures);
  Likelihood likelihood(design.shape, rows);

  if (std::ranges::max(pooled) > 0) site.PoolTerm();
  const auto declare =
      [&](std::vector<double> weights,
          const std::vector<std::string>& compared) -> absl::StatusOr<Permit> {
    ProductSums products(site, training, std::move(weights), joint + 2);
    // Even without an intercept, the survey has sent the columns' sums.
    const std::vector<double> ones(rows.rows, 1);
    if (!products.Add(ones)) {
      return site.RevealsPerson(
          "the selected rows, with any weights, offsets or strata,",
          "spread the weight over more persons");
    }
    std::vector<std::vector<double>> block(5);
    for (int64_t j = 0; j < features; ++j) {
      if (j % block.size() == 0)
        ReadFeatures(rows, j, absl::MakeSpan(block).subspan(0, features - j));
      if (j > 0 && j % joint == 0) {
        products.Separate();
        products.Add(ones);
      }
      if (pooled[j] > 0 || products.Add(block[j % block.size()])) continue;
      // The name of a category would say what is unique about the person.
      const std::string term = j < std::ssize(design.terms)
                                   ? design.terms[j].group
                                   : absl::StrCat(j + 1);
      return site.RevealsPerson(
          absl::StrCat("the term ", Printable(term),
                       ", alone or with those before it,"),
          "merge its rare categories, simplify or remove it");
    }
    for (auto& outcome :
         OutcomesOf(config.model(), rows, likelihood.offsets())) {
      if (pooled.back() > 0 || products.Add(std::move(outcome))) continue;
      return site.RevealsPerson(
          "the outcome, given the model's terms,",
          "use a more frequent or transformed outcome, or fewer terms");
    }
    return products.Finish(compared);
  };
  PARLEY_ASSIGN_OR_RETURN(
      const Permit permit,
      declare(likelihood.row_weights(), ComparedColumns(config.data(), site)));
  DeclareTerms(rows, features, ComparedColumns(config.data(), site), site);
  // Offsets, exposures and risk sets can switch rows off as weights do.
  if (likelihood.offsets().empty() && likelihood.times().empty()) return permit;
  std::vector<double> weights = likelihood.row_weights();
  weights.resize(rows.rows, 1);
  std::vector<double> initial = likelihood.InitialWeights();
  if (initial == weights) return permit;
  return declare(std::move(initial), {});
}

void CoverDerivatives(const Permit& permit) {
  for (const char* entry : {"fit:counts", "fit:reals", "fit:information"})
    permit.Covers(entry);
}

Permit DeclareBaselines(const FitShape& shape, const Batch<double>& rows,
                        const Likelihood& likelihood,
                        std::vector<BaselineStratum>& strata,
                        Declarations& site) {
  const int64_t least = site.options().threshold.min_rows;
  if (least <= 1) return site.PooledCells();
  const std::vector<double>& times = likelihood.times();
  const auto in_run = [&training = site.options().training](RowList some) {
    for (int64_t& row : some) row = training.empty() ? row : training[row];
    return some;
  };
  const int64_t persons = site.options().rule.min_persons;
  std::erase_if(strata, [&](const BaselineStratum& stratum) {
    return !site.IsLarge(in_run(stratum.rows), persons);
  });
  std::vector<RowList> blocks;
  for (BaselineStratum& stratum : strata) {
    RowList order = stratum.rows, events, censored;
    std::ranges::stable_sort(order, {}, [&](int64_t i) { return times[i]; });
    for (const int64_t i : order)
      (rows.target[i] == 1 ? events : censored).push_back(i);
    if (std::min(std::ssize(events), std::ssize(censored)) < least) {
      AddBlocks(order, least, stratum.blocks);
    } else {
      AddBlocks(events, least, stratum.blocks);
      AddBlocks(censored, least, stratum.blocks);
    }
    std::ranges::transform(stratum.blocks, std::back_inserter(blocks), in_run);

    GroupSums hazards(site, {"(baseline)"},
                      {.least = least, .merges_freely = true});
    std::set<int64_t> exact = {
        0};  // The numbers of events by the exact horizons.
    for (const double horizon : shape.horizons) {
      RowList earlier = events, at_risk = order;
      std::erase_if(earlier, [&](int64_t i) { return times[i] > horizon; });
      std::erase_if(at_risk, [&](int64_t i) {
        return times[i] < horizon ||
               (shape.entry && likelihood.entries()[i] >= horizon);
      });
      const int64_t count = std::ssize(earlier);
      const bool is_apart =
          exact.contains(count) ||
          exact.upper_bound(count - least) == exact.lower_bound(count + least);
      stratum.merged.push_back(!is_apart ||
                               !site.IsLarge(in_run(at_risk), persons) ||
                               !hazards.Offer(in_run(earlier)));
      if (!stratum.merged.back()) exact.insert(count);
    }
  }
  return site.FixedGroups(blocks, persons);
}

}  // namespace parley
