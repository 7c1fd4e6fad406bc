// What a site releases for a description, in a form that adds up across sites.
#ifndef PARLEY_COMMON_STATISTICS_DESCRIPTION_COUNTS_H_
#define PARLEY_COMMON_STATISTICS_DESCRIPTION_COUNTS_H_

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/measures/exact_sum.h"
#include "common/privacy/set_sketch.h"
#include "common/statistics/value_bins.h"
#include "parley/v1/coordinator.pb.h"
#include "parley/v1/description.pb.h"

namespace parley {

inline constexpr char kDescriptionFile[] = "description.json";
inline constexpr char kDescriptionBlob[] = "description";

inline constexpr int kMaxDescribedColumns = 500;
inline constexpr int kMaxDescribedClasses = 10;  // Also of survival groups.
inline constexpr int kMaxSurvivalTimes = 1000;
inline constexpr size_t kMaxLevelBytes = 200;

// The settings of v1::Describe, and what else of the run matters.
struct DescriptionOptions {
  int64_t min_rows = 1;
  std::set<std::string> categorical = {};
  bool target_has_classes = false;  // The model says so.
  bool secure = false;              // The coordinator sees only sums.
  // The share of rows that the site's survey leaves out, if the coordinator can
  // subtract that survey's sums from those of the description.
  double held_out = 0;
  std::string time = {};  // This column is not in the table.
  std::string by = {};
  std::vector<double> times = {};  // Empty without survival curves.
};

// A key is one of these bytes, an index (two bytes, the high one first), a
// stratum (one byte) and a text. Unless stated otherwise, the index is a
// column's. Stratum 0 is all rows, 1 to n are the question's n classes, and
// n + 1 is all other rows. What a kind does not use is 0 or empty.
enum class Counted : char {
  // The answer to KINDS counts sites.
  kHasTexts = 'T',
  kHasManyValues = 'M',
  kHasDates = 'D',
  kHasClass = 'K',  // The text is its name.
  kHasGroup = 'G',
  // The answer to SIZE counts chunks of the sketch.
  kBinChunks = 'B',
  kOtherChunks = 'O',
  // The answer to TABLE.
  kSmallSites = 's',  // They have fewer than min_rows rows, and say no more.
  kRows = 'n',
  kMissing = 'm',
  kLevel = 'l',        // The text is the category.
  kWithholding = 'w',  // Sites that withhold some categories,
  kDespite = 'd',      // and those of them that release the text's.
  kSummed = 'x',       // Rows in `sums`. Not for stratum 0.
  kBin = 'b',  // The text is low, high and any mean, as doubles. Likewise.
  // The index is an interval's, and the stratum is a group's index.
  kEvents = 'e',
  kCensored = 'c',
  kCutShort = 'u',    // Rows whose follow-up is withheld from the interval on.
  kFollowed = 'f',    // The group's rows.
  kIncomplete = 'i',  // Rows without a time, an event or a group.
  kUngrouped = 'g',   // Rows whose group is withheld.
};

// Thread-compatible.
struct DescriptionCounts {
  void Add(Counted kind, int index, int stratum, int64_t count,
           absl::string_view text = "");
  void AddBin(int column, int stratum, const ValueBin& bin);
  // Requires equally many sums, unless this has none yet.
  void Merge(const DescriptionCounts& other);

  int64_t Get(Counted kind, int index = 0, int stratum = 0,
              absl::string_view text = "") const;
  // Returns the counts of all texts.
  StringCounts Texts(Counted kind, int index = 0, int stratum = 0) const;
  std::vector<ValueBin> Bins(int column, int stratum) const;

  StringCounts counts;  // All are positive.
  // For each numeric column and stratum from 1, the sum and the sum of squares.
  // They are followed by those of the log-rank test.
  std::vector<ExactSum> sums;
};

// Returns the place in `sums` of a numeric column's sum.
size_t PlaceOfSum(const v1::DescribeQuestion& question, int column,
                  int stratum);
// Returns the place of the log-rank test's sums: each group's observed events,
// each group's expected events, and the covariance matrix.
size_t PlaceOfLogRank(const v1::DescribeQuestion& question);
size_t NumberOfSums(const v1::DescribeQuestion& question);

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

#endif  // PARLEY_COMMON_STATISTICS_DESCRIPTION_COUNTS_H_
