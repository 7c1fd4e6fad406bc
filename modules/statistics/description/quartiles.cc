#include "modules/statistics/description/quartiles.h"

#include <algorithm>
#include <cmath>
#include <set>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"

namespace parley {
namespace {

constexpr std::array<double, 3> kQuartileShares = {0.25, 0.5, 0.75};
constexpr int kMostSplits = 40;  // Of the bounds of one value, in one step.
// Bounds that are narrower than this share of the spread are not split.
constexpr double kFinestSplit = 1e-4;

std::vector<ValueBin> BinsOfStratum(const v1::DescribeQuestion& question,
                                    const DescriptionCounts& counts, int column,
                                    int stratum) {
  std::vector<ValueBin> bins;
  if (const auto found = counts.histograms.find({column, stratum});
      found != counts.histograms.end()) {
    bins = found->second;
  }
  for (const int part : PartsOfStratum(question, stratum)) {
    absl::c_copy(counts.Bins(column, part), std::back_inserter(bins));
  }
  return bins;
}

int64_t RowsInBins(const std::vector<ValueBin>& bins) {
  int64_t rows = 0;
  for (const ValueBin& bin : bins) rows += bin.rows;
  return rows;
}

// Adds bins for `rows` rows that may be any of those in `shared`. In ascending
// order, they are at least the lowest rows there and at most the highest.
void AddRowsAmong(std::vector<ValueBin> shared, int64_t rows,
                  std::vector<ValueBin>& bins) {
  const int64_t others = RowsInBins(shared) - rows;
  if (others < 0) return;
  std::vector<ValueBin> by_high = shared;
  std::ranges::sort(shared, {}, &ValueBin::low);
  std::ranges::sort(by_high, {}, &ValueBin::high);
  auto low = shared.begin();
  int64_t skipped = 0;
  for (ValueBin& high : by_high) {
    const int64_t skip = std::min(high.rows, others - skipped);
    skipped += skip;
    for (high.rows -= skip; high.rows > 0;) {
      const int64_t both = std::min(low->rows, high.rows);
      bins.push_back({low->low, high.high, both});
      high.rows -= both;
      if ((low->rows -= both) == 0) ++low;
    }
  }
}

// Returns the smaller of the standard deviation and the estimated interquartile
// range, or NaN if both are unknown.
double SpreadOf(const std::vector<ValueBin>& bins, int64_t rows, double sd) {
  const auto first = QuantileOfBins(bins, rows, kQuartileShares.front());
  const auto third = QuantileOfBins(bins, rows, kQuartileShares.back());
  return first && third ? std::fmin(sd, third->estimate - first->estimate) : sd;
}

// Adds `low`, `high`, and at most `most` round numbers between them. Values
// with few digits then fall on an edge, which makes them exact.
void AddRoundEdges(double low, double high, int most, std::set<double>& edges) {
  edges.insert({low, high});
  const double least = (high - low) / most;
  // Beyond this, a double cannot tell the edges apart.
  if (!(least > 1e-15 * std::max({-low, high, 1e-200}))) return;
  const int power = static_cast<int>(std::floor(std::log10(least)));
  int64_t step = 10;
  for (const int64_t smaller : {5, 2, 1}) {
    if (DecimalNumber(smaller, power) >= least) step = smaller;
  }
  const auto first = static_cast<int64_t>(low / DecimalNumber(step, power));
  for (int64_t i = first; i <= first + most + 1; ++i) {
    const double edge = DecimalNumber(i * step, power);
    if (edge > low && edge < high) edges.insert(edge);
  }
}

// Returns no edges if the quartiles cannot be improved.
std::set<double> NextEdges(const v1::DescribeQuestion& question,
                           const DescriptionCounts& counts, int column,
                           int stratum, int splits) {
  const auto [summed, mean, sd] = MomentsOf(question, counts, column, stratum);
  const int64_t rows = counts.Present(column, stratum);
  // By Cantelli's inequality, a quartile is within √3 SD of the mean.
  const double reach = std::fmax(2 * sd, 1e-9 * std::abs(mean));
  if (summed == 0 || !std::isfinite(4 * (std::abs(mean) + reach))) return {};
  std::vector<ValueBin> bins = BinsOfStratum(question, counts, column, stratum);
  const double finest = kFinestSplit * SpreadOf(bins, rows, sd);
  bins.push_back({-INFINITY, INFINITY, rows - RowsInBins(bins)});
  std::set<double> edges;
  bool wide = false;
  for (const double share : kQuartileShares) {
    const double place = share * static_cast<double>(rows - 1);
    for (const double rank : {std::floor(place), std::ceil(place)}) {
      const auto [low, high] = BoundsOfRank(bins, std::llround(rank));
      wide = wide || !(high - low <= finest);
      AddRoundEdges(std::max(low, mean - reach), std::min(high, mean + reach),
                    splits, edges);
    }
  }
  std::erase_if(edges, [](double edge) { return !std::isfinite(edge); });
  return wide ? edges : std::set<double>();
}

}  // namespace

std::array<BoundedStatistic, 3> BoundQuartiles(
    const v1::DescribeQuestion& question, const DescriptionCounts& counts,
    int column, int stratum, int64_t unknown) {
  auto bins = BinsOfStratum(question, counts, column, stratum);
  const int64_t rows = counts.Present(column, stratum);
  // A class's rows that are not in its own bins are in the shared bins, or in
  // none. That does not hold if only the overall histogram has been asked for.
  if (stratum > 0 && (counts.histograms.contains({column, stratum}) ||
                      !counts.histograms.contains({column, 0}))) {
    auto shared = counts.Bins(column, question.classes_size() + 1);
    const int64_t unbinned =
        counts.Present(column, 0) -
        RowsInBins(BinsOfStratum(question, counts, column, 0));
    if (unbinned > 0) shared.push_back({-INFINITY, INFINITY, unbinned});
    AddRowsAmong(std::move(shared), rows - RowsInBins(bins), bins);
  }
  std::array<BoundedStatistic, 3> quartiles;
  for (size_t i = 0; i < quartiles.size(); ++i) {
    const auto [estimate, low, high] =
        QuantileOfBins(bins, rows + unknown, kQuartileShares[i])
            .value_or(BoundedQuantile{NAN, NAN, NAN});
    quartiles[i] = {estimate, low, high};
  }
  return quartiles;
}

int CellsOf(const v1::DescribeQuestion::Histogram& histogram) {
  return 2 * histogram.edges_size() + 1;
}

int CellOf(absl::Span<const double> edges, double x) {
  const auto next = absl::c_lower_bound(edges, x);
  return 2 * static_cast<int>(next - edges.begin()) +
         (next != edges.end() && *next == x);
}

void AskForQuartiles(const DescriptionCounts& counts,
                     v1::DescribeQuestion& question) {
  const int strata = question.classes_size() + 1;
  const int most =
      static_cast<int>(absl::c_count(question.categorical(), false)) * strata;
  // Each of six values takes two cells for each split and for its two bounds.
  const int splits = std::min(
      kMostSplits, (kMaxDescribedCells / std::max(most, 1) - 1) / 12 - 2);
  question.clear_histograms();
  question.set_chunks(0);
  for (int column = 0; column < question.categorical_size(); ++column) {
    if (question.categorical(column)) continue;
    for (int stratum = 0; stratum < strata; ++stratum) {
      const auto edges = NextEdges(question, counts, column, stratum, splits);
      if (edges.empty()) continue;
      v1::DescribeQuestion::Histogram& histogram = *question.add_histograms();
      histogram.set_column(column);
      histogram.set_stratum(stratum);
      histogram.mutable_edges()->Assign(edges.begin(), edges.end());
      question.set_chunks(question.chunks() + CellsOf(histogram));
    }
  }
}

void TakeHistograms(const v1::DescribeQuestion& question,
                    const DescriptionCounts& answer,
                    DescriptionCounts& counts) {
  int place = 0;
  for (const v1::DescribeQuestion::Histogram& asked : question.histograms()) {
    std::vector<ValueBin> bins;
    for (int cell = 0; cell < CellsOf(asked); ++cell) {
      const int64_t rows = answer.Cell(place++);
      if (rows == 0) continue;
      const int above = cell / 2;
      bins.push_back(
          {cell == 0 ? -INFINITY : asked.edges((cell - 1) / 2),
           above == asked.edges_size() ? INFINITY : asked.edges(above), rows});
    }
    counts.histograms[{asked.column(), asked.stratum()}] = std::move(bins);
  }
}

}  // namespace parley
