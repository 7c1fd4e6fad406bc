// The targets of a whole source, known before (and without) its features, and
// how they become what a model takes.
#ifndef PARLEY_COMMON_DATA_TARGETS_H_
#define PARLEY_COMMON_DATA_TARGETS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "common/model/model.h"

namespace parley {

// What became of the rows of a table.
struct RowCounts {
  int64_t offered = 0;
  int64_t filtered_out = 0;
  int64_t incomplete = 0;  // Passed the filter, but lack a required value.
};

// What all processes of a run have to agree on before they take their parts.
struct SourceTargets {
  int64_t features = 0;
  std::vector<double> values = {};  // one a row, as the source has them
  // Where the source itself knows of classes 0, 1, ..., how many; its rows may
  // show fewer. Else 0.
  int64_t classes = 0;
  // Where they are texts or characters: those of the classes, rising.
  std::vector<std::string> labels = {};
  std::vector<std::string> columns = {};  // the features' names, or empty
  // What CsvOptions::group asks for: of each row, the place of its value among
  // all values, from 0. Else empty.
  std::vector<int64_t> groups = {};
  // Of LIBSVM files: whether the first column is 0.
  bool zero_based = false;
  // What was recognised about the file, and what may be wrong about it.
  std::vector<std::string> notes = {};
  std::vector<std::string> doubts = {};
  // The CodeText of each numeric class label, if one is a code such as 0420.
  std::vector<std::string> spellings = {};
  RowCounts counts = {};  // Zero unless the source is a CSV file.
  // With CsvOptions::keys_rows: a hash of each row's group, or else of its
  // values, which does not depend on the other rows.
  std::vector<uint64_t> row_keys = {};
  // Whether CsvOptions::finds_persons has found any. They then give the keys.
  bool keys_are_persons = false;
};

// Made from all training targets and then applied to each part and to the test
// set, so that the same label means the same everywhere, also where a part has
// one label only. Immutable and thread-safe.
class TargetMap {
 public:
  // The highest class number allowed: more is taken for a mistake, as each
  // class costs the model parameters.
  static constexpr int64_t kMaxClass = (1 << 20) - 1;

  // kSign: two distinct labels become −1 and +1 by order; a single one must be
  // −1, 0 or +1, where 0 becomes −1. kClass: integers of 0..kMaxClass stay as
  // they are; where there are others, all are ranked. kReal: any finite number.
  // InvalidArgument: labels that do not fit, naming the first one and its row;
  // or no targets.
  static absl::StatusOr<TargetMap> Create(TargetKind kind,
                                          absl::Span<const double> targets);

  // The same for a source, with all the classes that it knows of; or, where
  // there are `names` and classes, with those: the i-th name is class i (kSign:
  // 2i − 1). A label has the name that is the same text, or else the same but
  // for case and Unicode form, or else the same number; yes and true are 1, no
  // and false 0. InvalidArgument also: kReal, but the targets are texts; a
  // label that none of the names is.
  static absl::StatusOr<TargetMap> CreateFor(
      TargetKind kind, const SourceTargets& source,
      absl::Span<const std::string> names = {});

  // kClass: highest class + 1, or more where the source knows of more; kSign:
  // 2; kReal: 0.
  int64_t classes() const { return classes_; }

  // In place. InvalidArgument: a target that the map does not know, by row.
  template <typename T>
  absl::Status Apply(absl::Span<T> targets) const;

 private:
  TargetMap() = default;

  TargetKind kind_ = TargetKind::kReal;
  static absl::StatusOr<TargetMap> CreateNamed(
      TargetKind kind, const SourceTargets& source,
      absl::Span<const std::string> names);

  int64_t classes_ = 0;
  // Rising; the i-th becomes class i, or numbers_[i] where there are some.
  // kClass with labels as they are: empty.
  std::vector<double> labels_;
  std::vector<int64_t> numbers_;
};

// The names of a source's classes, rising, for all who read others of its kind:
// none where its labels are 0, 1, ..., n − 1 (kSign: 0 or −1, and 1) or cannot
// be classes; nor where `classes` are asked for (0: none are), and all labels
// are whole numbers below.
std::vector<std::string> ClassNamesOf(TargetKind kind,
                                      const SourceTargets& source,
                                      int64_t classes);

// Returns a warning if a label of the source is taken for one of `names` only
// because it is the same number, as 0420 and 420. Otherwise returns "".
std::string DoubtClassNames(const SourceTargets& source,
                            absl::Span<const std::string> names);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_TARGETS_H_
