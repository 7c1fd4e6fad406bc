#include "modules/statistics/description/description_counts.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstring>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/base/utf8.h"
#include "common/privacy/tally.h"
#include "modules/statistics/description/correlations.h"
#include "modules/statistics/description/site_rates.h"
#include "modules/statistics/description/weighted_sums.h"
#include "modules/tables/prepare/declared_order.h"

namespace parley {
namespace {

constexpr size_t kCountKeyBytes = 4;  // Without the text.

std::string CountKey(Counted kind, int index, int stratum,
                     absl::string_view text) {
  return absl::StrCat(
      std::string{static_cast<char>(kind), static_cast<char>(index >> 8),
                  static_cast<char>(index), static_cast<char>(stratum)},
      text);
}

// Returns nothing if the text is malformed.
std::optional<ValueBin> BinInKey(absl::string_view text, int64_t rows) {
  std::array<double, 3> numbers = {};
  const bool has_mean = text.size() == sizeof numbers;
  if (!has_mean && text.size() != 2 * sizeof(double)) return std::nullopt;
  std::memcpy(numbers.data(), text.data(), text.size());
  const auto [low, high, mean] = numbers;
  if (!(low <= high) || !std::isfinite(mean)) return std::nullopt;
  return ValueBin{low, high, rows,
                  has_mean ? std::optional(mean) : std::nullopt};
}

bool IsCountKey(absl::string_view key) {
  if (key.size() < kCountKeyBytes) return false;
  const absl::string_view text = key.substr(kCountKeyBytes);
  if (key[0] != static_cast<char>(Counted::kBin)) {
    const bool placed = key[0] == static_cast<char>(Counted::kPlaced);
    return text.size() <=
               kMaxLevelBytes + (placed ? kLevelPositionDigits : 0) &&
           IsUtf8(text);
  }
  return BinInKey(text, 1).has_value();
}

absl::Status MalformedDescription() {
  return absl::InvalidArgumentError(
      "protocol error (a bug or a Parley version mismatch): the description of "
      "the data is malformed");
}

absl::StatusOr<v1::DescribeAnswer> DescriptionBlobOf(
    const v1::UpdateReady& answer) {
  v1::DescribeAnswer parsed;
  const auto blob = answer.blobs().find(kDescriptionBlob);
  if (blob == answer.blobs().end() || !parsed.ParseFromString(blob->second)) {
    return MalformedDescription();
  }
  return parsed;
}

bool AsksForCells(const v1::DescribeQuestion& question) {
  return question.step() == v1::DescribeQuestion::QUARTILES ||
         question.step() == v1::DescribeQuestion::CURVES;
}

// Returns the sum of the squared deviations from `mean`, without cancellation.
double SquaredDeviations(ExactSum sum, ExactSum squares, double n,
                         double mean) {
  for (int part = 0; part < 2; ++part) {
    const double rest = sum.ToDouble();
    squares.AddProduct(-2 * mean, rest);
    sum.Add(-rest);
  }
  squares.AddProduct(n * mean, mean);
  squares.AddProduct(std::fma(n, mean, -(n * mean)), mean);
  return std::max(squares.ToDouble(), 0.0);
}

}  // namespace

int IndexOfColumn(const v1::DescribeQuestion& question,
                  absl::string_view name) {
  if (name.empty()) return question.columns_size();
  return static_cast<int>(absl::c_find(question.columns(), name) -
                          question.columns().begin());
}

void DescriptionCounts::Add(Counted kind, int index, int stratum, int64_t count,
                            absl::string_view text) {
  if (count > 0) counts[CountKey(kind, index, stratum, text)] += count;
}

void DescriptionCounts::AddBin(int column, int stratum, const ValueBin& bin) {
  const double numbers[] = {bin.low, bin.high, bin.mean.value_or(0)};
  Add(Counted::kBin, column, stratum, bin.rows,
      {reinterpret_cast<const char*>(numbers),
       (bin.mean ? 3 : 2) * sizeof(double)});
}

void DescriptionCounts::AddCell(int place, int64_t count) {
  Add(Counted::kCell, place >> 8, place & 0xff, count);
}

void DescriptionCounts::Erase(Counted kind, int index, int stratum,
                              absl::string_view text) {
  counts.erase(CountKey(kind, index, stratum, text));
}

void DescriptionCounts::Merge(const DescriptionCounts& other) {
  for (const auto& [key, count] : other.counts) counts[key] += count;
  sums.resize(other.sums.size());
  for (size_t i = 0; i < sums.size(); ++i) sums[i].Merge(other.sums[i]);
}

int64_t DescriptionCounts::Get(Counted kind, int index, int stratum,
                               absl::string_view text) const {
  const auto found = counts.find(CountKey(kind, index, stratum, text));
  return found == counts.end() ? 0 : found->second;
}

int64_t DescriptionCounts::Cell(int place) const {
  return Get(Counted::kCell, place >> 8, place & 0xff);
}

int64_t DescriptionCounts::Present(int column, int stratum) const {
  return std::max<int64_t>(0, Get(Counted::kRows, 0, stratum) -
                                  Get(Counted::kMissing, column, stratum) -
                                  Get(Counted::kNotNumbers, column, stratum));
}

bool DescriptionCounts::IsExact(int column, int stratum,
                                absl::string_view level) const {
  return Get(Counted::kWithholding, column, stratum) ==
         Get(Counted::kDespite, column, stratum, level);
}

StringCounts DescriptionCounts::Texts(Counted kind, int index,
                                      int stratum) const {
  const std::string prefix = CountKey(kind, index, stratum, "");
  StringCounts texts;
  for (auto it = counts.lower_bound(prefix);
       it != counts.end() && absl::StartsWith(it->first, prefix); ++it) {
    texts[it->first.substr(kCountKeyBytes)] = it->second;
  }
  return texts;
}

std::vector<ValueBin> DescriptionCounts::Bins(int column, int stratum) const {
  std::vector<ValueBin> bins;
  for (const auto& [text, rows] : Texts(Counted::kBin, column, stratum)) {
    bins.push_back(*BinInKey(text, rows));
  }
  return bins;
}

size_t PlaceOfSum(const v1::DescribeQuestion& question, int column,
                  int stratum) {
  const auto first = question.categorical().begin();
  const size_t before = std::count(first, first + column, false);
  return 2 * (before * (question.classes_size() + 1) + stratum - 1);
}

size_t PlaceOfLogRank(const v1::DescribeQuestion& question) {
  return PlaceOfSum(question, question.categorical_size(), 1);
}

size_t NumberOfSums(const v1::DescribeQuestion& question) {
  if (question.step() == v1::DescribeQuestion::WEIGHTED)
    return NumberOfWeightedSums(question);
  if (question.step() == v1::DescribeQuestion::PAIRS)
    return NumberOfPairSums(question);
  if (question.step() != v1::DescribeQuestion::TABLE) return 0;
  const size_t groups = question.groups_size();
  return PlaceOfLogRank(question) + groups * (2 + groups) +
         NumberOfRateSums(question);
}

std::vector<int> PartsOfStratum(const v1::DescribeQuestion& question,
                                int stratum) {
  if (stratum > 0) return {stratum};
  std::vector<int> parts(question.classes_size() + 1);
  absl::c_iota(parts, 1);
  return parts;
}

Moments MomentsOf(const v1::DescribeQuestion& question,
                  const DescriptionCounts& counts, int column, int stratum) {
  ExactSum sum, squares;
  int64_t rows = 0;
  for (const int part : PartsOfStratum(question, stratum)) {
    const size_t place = PlaceOfSum(question, column, part);
    sum.Merge(counts.sums[place]);
    squares.Merge(counts.sums[place + 1]);
    rows += counts.Get(Counted::kSummed, column, part);
  }
  const auto n = static_cast<double>(rows);
  const double mean = rows > 0 ? sum.ToDouble() / n : NAN;
  return {rows, mean,
          rows > 1
              ? std::sqrt(SquaredDeviations(sum, squares, n, mean) / (n - 1))
              : NAN};
}

v1::UpdateReady EncodeDescription(const v1::DescribeQuestion& question,
                                  const DescriptionCounts& counts,
                                  bool secure) {
  v1::UpdateReady answer;
  Tally tally;
  if (!counts.sums.empty()) tally.SetReals(kDescribedSums, counts.sums);
  if (secure && AsksForCells(question)) {
    std::vector<int64_t> cells(question.chunks());
    for (int i = 0; i < std::ssize(cells); ++i) cells[i] = counts.Cell(i);
    tally.SetCounts(kDescribedCells, cells);
  } else if (secure) {
    tally.SetCounts(kDescribedSketch,
                    MakeSetSketch(counts.counts, question.chunks()));
  } else {
    v1::DescribeAnswer blob;
    for (const auto& [key, count] : counts.counts) {
      v1::DescribeAnswer::Count& added = *blob.add_counts();
      added.set_key(key);
      added.set_count(count);
    }
    (*answer.mutable_blobs())[kDescriptionBlob] = blob.SerializeAsString();
  }
  *answer.mutable_tally() = tally.ToProto();
  return answer;
}

absl::StatusOr<DescriptionCounts> DecodeDescription(
    const v1::DescribeQuestion& question, const v1::UpdateReady& answer,
    bool secure) {
  PARLEY_ASSIGN_OR_RETURN(const Tally tally, Tally::FromProto(answer.tally()));
  DescriptionCounts decoded;
  decoded.sums = tally.Reals(kDescribedSums);
  if (decoded.sums.size() != NumberOfSums(question)) {
    return MalformedDescription();
  }
  if (secure && AsksForCells(question)) {
    const std::vector<int64_t> cells = tally.Counts(kDescribedCells);
    if (cells.size() != question.chunks() ||
        absl::c_any_of(cells, [](int64_t count) { return count < 0; })) {
      return MalformedDescription();
    }
    for (int i = 0; i < std::ssize(cells); ++i) decoded.AddCell(i, cells[i]);
  } else if (secure) {
    auto counts =
        ReadSetSketch(tally.Counts(kDescribedSketch), question.chunks());
    if (!counts) {
      return absl::InvalidArgumentError(
          "the clients' description has too many different categories for "
          "privacy.secure_sum, or their data has changed meanwhile: list fewer "
          "columns in data.columns, or raise describe.min_rows");
    }
    decoded.counts = *std::move(counts);
  } else {
    PARLEY_ASSIGN_OR_RETURN(const auto blob, DescriptionBlobOf(answer));
    for (const auto& one : blob.counts()) {
      decoded.counts[one.key()] = one.count();
    }
  }
  // The counts of a million clients can then be added without an overflow.
  int64_t room = int64_t{1} << 42;
  for (const auto& [key, count] : decoded.counts) {
    if (!IsCountKey(key) || count < 1 || (room -= count) < 0) {
      return MalformedDescription();
    }
  }
  return decoded;
}

absl::StatusOr<v1::DescribeAnswer> DecodeColumnNames(
    const v1::UpdateReady& answer) {
  PARLEY_ASSIGN_OR_RETURN(v1::DescribeAnswer names, DescriptionBlobOf(answer));
  if (names.columns_size() > kMaxDescribedColumns)
    return MalformedDescription();
  *names.mutable_warnings() = answer.warnings();
  return names;
}

}  // namespace parley
