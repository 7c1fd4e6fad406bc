#include "modules/statistics/description/correlations.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "modules/statistics/math/distributions.h"

namespace parley {
namespace {

// The sums of each pair. The first counts the sites that withhold the others.
enum PairSum {
  kPairWithheld,
  kPairRows,
  kPairX,
  kPairY,
  kPairXX,
  kPairYY,
  kPairXY,
  kSumsOfPair
};

// The rows of each value of a categorical column.
using CodeCounts = std::map<double, int64_t>;

double PairProduct(const ExactSum* sums, PairSum a, PairSum b, PairSum ab) {
  return CenteredProduct(sums[kPairRows], sums[a], sums[b], sums[ab]);
}

// Returns whether the sums reveal a small count: of the pair's rows, of either
// value of a binary column, or in the 2 × 2 table of two such columns.
bool IsSmallPair(const ExactSum* sums, const CodeCounts& x, const CodeCounts& y,
                 int64_t min_rows) {
  const double n = sums[kPairRows].ToDouble();
  // What does not apply becomes NaN, which is not small.
  const auto gap = [](const CodeCounts& codes) {
    return codes.size() == 2 ? codes.rbegin()->first - codes.begin()->first
                             : NAN;
  };
  const auto upper = [&](const CodeCounts& codes, PairSum sum) {
    return codes.empty()
               ? NAN
               : (sums[sum].ToDouble() - n * codes.begin()->first) / gap(codes);
  };
  const double a = upper(x, kPairX), b = upper(y, kPairY);
  const double both =
      PairProduct(sums, kPairX, kPairY, kPairXY) / gap(x) / gap(y) + a * b / n;
  return std::ranges::any_of(
      std::array{n, a, n - a, b, n - b, both, a - both, b - both,
                 n - a - b + both},
      [&](double rows) { return IsSmallCount(rows, min_rows); });
}

// A column at a site, with yes and no as 1 and 0.
struct PairedColumn {
  double operator()(int64_t row) const {
    if (values == nullptr) return NAN;
    if (!categorical || values->text(row) == nullptr)
      return values->number(row);
    const std::optional<bool> truth = TruthOf(*values->text(row));
    return truth ? static_cast<double>(*truth) : NAN;
  }

  const SiteColumn* values;
  bool categorical;
  std::string name;
  bool released = false;
};

Permit SumOnePair(const ProductSite& site, const PairedColumn& first,
                  const PairedColumn& second, ExactSum* sums) {
  std::vector<int64_t> rows;
  // The sums of the unpaired rows follow from those of Table 1.
  std::array<CodeCounts, 2> paired, unpaired;
  const int64_t size = site.table.Get(Counted::kRows);
  for (int64_t row = 0; row < size; ++row) {
    const double x = first(row), y = second(row);
    auto& counts = std::isnan(x + y) ? unpaired : paired;
    if (!std::isnan(x)) ++counts[0][first.categorical ? x : 0];
    if (!std::isnan(y)) ++counts[1][second.categorical ? y : 0];
    if (std::isnan(x + y)) continue;
    rows.push_back(row);
    sums[kPairX].Add(x);
    sums[kPairY].Add(y);
    sums[kPairXX].AddProduct(x, x);
    sums[kPairYY].AddProduct(y, y);
    sums[kPairXY].AddProduct(x, y);
  }
  if (rows.empty()) return site.declarations.Totals();
  sums[kPairRows].Add(static_cast<double>(rows.size()));
  for (const CodeCounts& counts :
       {paired[0], paired[1], unpaired[0], unpaired[1]}) {
    for (const auto& [code, count] : counts) {
      if (count < site.min_rows) return {};
    }
  }
  if (!first.released || !second.released ||
      IsSmallPair(sums, paired[0], paired[1], site.min_rows) ||
      !site.Guard(rows).Admit({first, second}))
    return {};
  GroupSums both(site.declarations, {first.name, second.name}, {site.min_rows});
  // Table 1 has declared the rows that have either column.
  return unpaired[0].empty() && unpaired[1].empty()
             ? site.declarations.FixedGroups({&rows, 1}, site.min_rows)
             : site.Offer(both, rows);
}

CodeCounts CodesOfVariable(const v1::DescribeQuestion::Variable& variable) {
  CodeCounts codes;
  for (const std::string& level : variable.levels()) {
    double x = 0;
    if (!absl::SimpleAtod(level, &x) || !std::isfinite(x))
      x = TruthOf(level).value_or(false);
    codes[x] = 0;
  }
  return codes;
}

// As R's cor.test: Student's t, and the interval of Fisher's z. `sums` is null
// if the pair is withheld.
void AddCorrelation(const std::string& x, const std::string& y,
                    const ExactSum* sums, Json& pairs, Json& table) {
  double n = NAN, r = NAN;
  if (sums != nullptr) {
    n = sums[kPairRows].ToDouble();
    r = PairProduct(sums, kPairX, kPairY, kPairXY) /
        std::sqrt(PairProduct(sums, kPairX, kPairX, kPairXX)) /
        std::sqrt(PairProduct(sums, kPairY, kPairY, kPairYY));
  }
  r = n > 2 && std::isfinite(r) ? std::clamp(r, -1.0, 1.0) : NAN;
  static const double z = CriticalValue(0.05, INFINITY);
  const double margin = n > 3 ? z / std::sqrt(n - 3) : NAN;
  const double low = std::tanh(std::atanh(r) - margin),
               high = std::tanh(std::atanh(r) + margin);
  const double t = r * std::sqrt((n - 2) / (1 - r * r));
  const double p = std::isnan(t)   ? NAN
                   : std::isinf(t) ? 0
                                   : TwoSidedTail(t, n - 2);
  pairs.Add(Json::Object()
                .Set("x", x)
                .Set("y", y)
                .Set("withheld", sums == nullptr)
                .Set("rows", std::isfinite(n) ? Json(std::llround(n)) : Json())
                .Set("r", r)
                .Set("low", low)
                .Set("high", high)
                .Set("p_value", p));
  table.Add(Json::Array<std::vector<std::string>>(
      {x, y, DecimalsOrDash(n, 0), DecimalsOrDash(r, 3), DecimalsOrDash(low, 3),
       DecimalsOrDash(high, 3), p < 0.001 ? "<0.001" : DecimalsOrDash(p, 3)}));
}

}  // namespace

size_t NumberOfPairSums(const v1::DescribeQuestion& question) {
  const size_t columns = question.variables_size();
  return 1 + columns * (columns - 1) / 2 * kSumsOfPair;
}

void SumColumnPairs(const ProductSite& site, std::vector<ExactSum>& sums) {
  std::vector<int64_t> rows(site.table.Get(Counted::kRows));
  absl::c_iota(rows, 0);
  // A combination of columns that isolates a person would reveal all others.
  LeverageGuard joint = site.Guard(rows);
  std::vector<PairedColumn> columns;
  for (int i = 0; i < site.question.variables_size(); ++i) {
    const auto index = static_cast<int>(site.question.variables(i).column());
    PairedColumn column = {site.columns[i], site.question.categorical(index),
                           site.names[index]};
    const bool in_table =
        column.categorical
            ? site.table.Get(Counted::kWithholding, index) == 0
            : MomentsOf(site.question, site.table, index, 0).rows ==
                  site.table.Present(index, 0);
    const auto lacks = [&](int64_t row) {
      return site.min_rows > 1 && std::isnan(column(row));
    };
    column.released = in_table && joint.Admit({column, lacks});
    columns.push_back(column);
  }
  ExactSum* pair = sums.data() + 1;
  for (size_t i = 0; i < columns.size(); ++i) {
    for (size_t j = i + 1; j < columns.size(); ++j, pair += kSumsOfPair) {
      const Permit permit = SumOnePair(site, columns[i], columns[j], pair);
      permit.Covers(kDescribedSums, pair - sums.data(), kSumsOfPair);
      if (permit) continue;
      site.declarations.Totals().Covers(kDescribedSums,
                                        pair - sums.data() + kPairWithheld, 1);
      std::fill(pair, pair + kSumsOfPair, ExactSum());
      pair[kPairWithheld].Add(1);
    }
  }
}

Json CorrelationsResult(const DescriptionOptions& options,
                        const v1::DescribeQuestion& question,
                        const std::vector<DescribedColumn>& columns,
                        const DescriptionCounts& sum) {
  // With fewer than two shown values, a column may mark a few rows.
  const auto is_rare = [&](const v1::DescribeQuestion::Variable& variable) {
    return question.categorical(static_cast<int>(variable.column())) &&
           variable.levels_size() < 2;
  };
  Json pairs = Json::Array(), table = Json::Array();
  table.Add(Json::Array<std::vector<std::string>>(
      {"x", "y", "n", "r", "lower 95%", "upper 95%", "p"}));
  const ExactSum* pair = sum.products.data() + 1;
  const auto& all = question.variables();
  for (auto x = all.begin(); x != all.end(); ++x) {
    for (auto y = x + 1; y != all.end(); ++y, pair += kSumsOfPair) {
      const bool withheld = pair[kPairWithheld].ToDouble() != 0 ||
                            is_rare(*x) || is_rare(*y) ||
                            IsSmallPair(pair, CodesOfVariable(*x),
                                        CodesOfVariable(*y), options.min_rows);
      AddCorrelation(columns[x->column()].name, columns[y->column()].name,
                     withheld ? nullptr : pair, pairs, table);
    }
  }
  const std::vector<std::string> notes = {
      "Each correlation is of the pooled rows that have both values. Yes and "
      "no count as 1 and 0. Other columns of text, and those declared "
      "categorical, are left out.",
      absl::StrCat(
          "A - is undefined, or withheld because it would reveal fewer than "
          "min_rows rows or single out a person.",
          options.secure ? "" : " With --secure-sum, less is withheld.")};
  return Json::Object()
      .Set("pairs", std::move(pairs))
      .Set("table", std::move(table))
      .Set("notes", Json::Array(notes));
}

}  // namespace parley
