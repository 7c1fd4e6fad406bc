// What a site releases for a description, in a form that adds up across sites.
#ifndef PARLEY_MODULES_STATISTICS_DESCRIPTION_DESCRIPTION_COUNTS_H_
#define PARLEY_MODULES_STATISTICS_DESCRIPTION_DESCRIPTION_COUNTS_H_

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/config/survey_needs.h"
#include "common/measures/exact_sum.h"
#include "common/report/result_files.h"
#include "modules/statistics/description/value_bins.h"
#include "modules/tables/answers/site_threshold.h"
#include "modules/tables/prepare/set_sketch.h"
#include "parley/v1/coordinator.pb.h"
#include "parley/v1/description.pb.h"
#include "parley/v1/provenance.pb.h"

namespace parley {

inline constexpr char kDescriptionBlob[] = "description";
// The entries of an answer's tally. In a secure sum, the last two replace the
// blob.
inline constexpr char kDescribedSums[] = "sums";
inline constexpr char kDescribedSketch[] = "sketch";
inline constexpr char kDescribedCells[] = "cells";

inline constexpr int kMaxDescribedColumns = 500;
inline constexpr int kMaxDescribedClasses = 10;  // Also of survival groups.
inline constexpr int kMaxSurvivalTimes = 1000;
inline constexpr size_t kMaxLevelBytes = 200;
inline constexpr int kMaxDescribedCells = 400'000;  // They take 3.2 MB.
inline constexpr size_t kMaxProductSums = 11'000;   // They take 3.1 MB.

// The settings of v1::Describe, and what else of the run matters.
struct DescriptionOptions {
  int64_t min_rows = 1;
  int64_t site_min_rows = 0;  // The site's own limit, if it has one.
  int64_t sites = 1;          // How many the run file expects.
  std::set<std::string> categorical = {};
  bool target_has_classes = false;  // The model says so.
  bool secure = false;              // The coordinator sees only sums.
  // The share of rows that the site's survey leaves out, if the coordinator can
  // subtract that survey's sums from those of the description.
  double held_out = 0;
  std::string table_by = {};  // Describe.by.
  bool curves = false;
  std::string time = {};  // This column is not in the table.
  std::string by = {};    // SurvivalCurves.by.
  std::vector<double> times = {};
  // The categories of derived columns, in the order of their expressions.
  std::map<std::string, std::vector<std::string>> level_order = {};
  // What the run file says, and the rows that were left out before any site's.
  v1::Provenance provenance = {};
  bool bin_means = true;  // As in SiteThreshold.
  std::string weights = {};
  bool correlations = false;
};

// Returns the index of a column, or that of the target if there is none.
int IndexOfColumn(const v1::DescribeQuestion& question, absl::string_view name);

// A key is one of these bytes, an index (two bytes, the high one first), a
// stratum (one byte) and a text. Unless stated otherwise, the index is a
// column's. Stratum 0 is all rows, 1 to n are the question's n classes, and
// n + 1 is all other rows. What a kind does not use is 0 or empty.
enum class Counted : char {
  // The answer to KINDS counts sites.
  kHasTexts = 'T',
  kHasStrayTexts = 'S',  // Instead, if they are a few among many numbers.
  kHasManyValues = 'M',
  kHasDates = 'D',
  kHasClass = 'K',  // The text is its name.
  kHasGroup = 'G',
  kHasDecade = 'E',  // The index is DecadeOf(longest time) + kMaxDecade.
  // With a secure sum. The stratum is the place in SizeSums.
  kHasSize = 'Z',
  kHasOnlyZeros = 'N',  // With a secure sum.
  // So does the answer to LEVELS.
  kHasLevel = 'L',
  // Counts sites too, beside kHasClass, kHasGroup, kHasLevel and, unless
  // pooled,
  // kLevel. The text is a placed level
  // (modules/tables/prepare/declared_order.h).
  kPlaced = 'P',
  // The answer to SIZE counts chunks of the sketch.
  kBinChunks = 'B',
  kOtherChunks = 'O',
  // The answer to TABLE.
  kSmallSites = 's',  // They have fewer than min_rows rows, and say no more.
  kRows = 'n',
  kMissing = 'm',
  kNotNumbers = 't',   // Texts in a numeric column.
  kFilteredOut = 'o',  // Rows that are not among kRows, because of data.where,
  kSkipped = 'k',      // or because they lack a required value.
  kLevel = 'l',        // The text is the category.
  kWithholding = 'w',  // Sites that withhold some categories,
  kDespite = 'd',      // and those of them that release the text's.
  kSummed = 'x',       // Rows in `sums`. Not for stratum 0.
  kBin = 'b',  // The text is low, high and any mean, as doubles. Likewise.
  // For the next two, the stratum is a group's index.
  // Rows whose follow-up is withheld from the interval on. With index 0, they
  // are not among kFollowed, and may belong to another group.
  kCutShort = 'u',
  kFollowed = 'f',    // The group's rows.
  kIncomplete = 'i',  // Rows without a time, an event or a group.
  kUngrouped = 'g',   // Rows whose group is withheld.
  // The answer to QUARTILES or CURVES. Index and stratum hold the cell's place.
  kCell = '#',
};

// Thread-compatible.
struct DescriptionCounts {
  void Add(Counted kind, int index, int stratum, int64_t count,
           absl::string_view text = "");
  void AddBin(int column, int stratum, const ValueBin& bin);
  void AddCell(int place, int64_t count);
  void Erase(Counted kind, int index, int stratum, absl::string_view text = "");
  // Requires equally many sums, unless this has none yet.
  void Merge(const DescriptionCounts& other);

  int64_t Get(Counted kind, int index = 0, int stratum = 0,
              absl::string_view text = "") const;
  int64_t Cell(int place) const;
  // Returns the number of rows that have a value.
  int64_t Present(int column, int stratum) const;
  // Returns whether no withheld row can belong to the category.
  bool IsExact(int column, int stratum, absl::string_view level) const;
  // Returns the counts of all texts.
  StringCounts Texts(Counted kind, int index = 0, int stratum = 0) const;
  std::vector<ValueBin> Bins(int column, int stratum) const;

  StringCounts counts;  // All are positive.
  // For each numeric column and stratum from 1, the sum and the sum of squares.
  // They are followed by those of the log-rank test.
  std::vector<ExactSum> sums;
  // The coordinator's latest result of QUARTILES, by column and stratum.
  std::map<std::pair<int, int>, std::vector<ValueBin>> histograms;
  // The coordinator's sums of WEIGHTED or PAIRS. The first counts the rows.
  std::vector<ExactSum> products;
};

// Returns the place in `sums` of a numeric column's sum.
size_t PlaceOfSum(const v1::DescribeQuestion& question, int column,
                  int stratum);
// Returns the place of the log-rank test's sums: each group's observed events,
// each group's expected events, and the covariance matrix.
size_t PlaceOfLogRank(const v1::DescribeQuestion& question);
size_t NumberOfSums(const v1::DescribeQuestion& question);

// Returns the strata whose sums and bins make up `stratum`.
std::vector<int> PartsOfStratum(const v1::DescribeQuestion& question,
                                int stratum);

struct Moments {
  int64_t rows;
  double mean;  // NaN without rows.
  double sd;    // NaN with fewer than two.
};

// Returns those of a numeric column, from an answer to TABLE.
Moments MomentsOf(const v1::DescribeQuestion& question,
                  const DescriptionCounts& counts, int column, int stratum);

// Converts between counts and the answer to any question but NAMES. With
// `secure`, the answer is only a Tally, and may be the sum of many. Decoding
// returns InvalidArgument if the answer is malformed.
v1::UpdateReady EncodeDescription(const v1::DescribeQuestion& question,
                                  const DescriptionCounts& counts, bool secure);
absl::StatusOr<DescriptionCounts> DecodeDescription(
    const v1::DescribeQuestion& question, const v1::UpdateReady& answer,
    bool secure);
// Reads the answer to NAMES, or returns InvalidArgument.
absl::StatusOr<v1::DescribeAnswer> DecodeColumnNames(
    const v1::UpdateReady& answer);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_DESCRIPTION_DESCRIPTION_COUNTS_H_
