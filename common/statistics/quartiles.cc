#include "common/statistics/quartiles.h"

#include <algorithm>
#include <cmath>
#include <set>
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
  bins.push_back({-INFINITY, INFINITY, rows});
  for (size_t i = 0; i + 1 < bins.size(); ++i) bins.back().rows -= bins[i].rows;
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

std::array<std::optional<BoundedQuantile>, 3> CloseQuartiles(
    const v1::DescribeQuestion& question, const DescriptionCounts& counts,
    int column, int stratum, int64_t unknown) {
  const auto bins = BinsOfStratum(question, counts, column, stratum);
  const int64_t rows = counts.Present(column, stratum) + unknown;
  const double error =
      SpreadOf(bins, rows, MomentsOf(question, counts, column, stratum).sd) / 2;
  std::array<std::optional<BoundedQuantile>, 3> quartiles;
  for (size_t i = 0; i < quartiles.size(); ++i) {
    auto found = QuantileOfBins(bins, rows, kQuartileShares[i]);
    if (found && found->low != found->high) {
      if (!(found->high - found->low <= 2 * error)) continue;
      found->estimate = std::min(std::max(found->estimate, found->high - error),
                                 found->low + error);
    }
    quartiles[i] = found;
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
