// The one interface for all sums at a site. A workload declares the groups of
// rows and the columns that it sums, and gets a Permit if the site's rules
// allow that. An answer is sent only if permits cover all its numbers.
#ifndef PARLEY_MODULES_TABLES_ANSWERS_DECLARATIONS_H_
#define PARLEY_MODULES_TABLES_ANSWERS_DECLARATIONS_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "common/privacy/tally.h"
#include "modules/tables/answers/leverage.h"
#include "modules/tables/answers/row_sets.h"
#include "modules/tables/answers/site_threshold.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

// Indices among the rows that a run selects, in the order of the file.
using RowList = std::vector<int64_t>;
RowList FirstRows(int64_t count);
RowList RowsWithValues(absl::Span<const double> values);  // Other than NaN.

// ColumnSketch.second_basis uses the hashes without their lowest bits.
inline constexpr int kSecondSketchShift = 10;

// The places in an answer that may have numbers. An entry is one of its tally
// or a blob, without any suffix such as ":2". The checks return Internal.
class Coverage {
 public:
  absl::Status Check(absl::string_view entry) const;
  absl::Status Check(const Tally& tally) const;
  absl::Status Check(const v1::UpdateReady& answer) const;

 private:
  friend class Permit;
  absl::Status CheckPlace(absl::string_view entry, size_t first,
                          size_t count) const;

  // The first place and the length of each range.
  std::map<std::string, std::map<size_t, size_t>, std::less<>> ranges_;
};

// Proof that some sums have passed the rules. It is false if they have not.
class Permit {
 public:
  Permit() = default;
  explicit operator bool() const { return coverage_ != nullptr; }

  // Says where the answer has these sums. Ranges must not overlap.
  void Covers(absl::string_view entry, size_t first = 0,
              size_t count = SIZE_MAX) const;

 private:
  friend class Declarations;
  explicit Permit(Coverage* coverage) : coverage_(coverage) {}
  Coverage* coverage_ = nullptr;
};

// What the gate knows about a column of the run.
struct ColumnOrigin {
  std::set<std::string> sources;  // The file's columns behind it.
  std::string identity;  // Sums of columns that share it can be subtracted.
};

// The rules and rows of one run at one site, and what its workload has
// declared. Thread-compatible.
class Declarations {
 public:
  // The defaults are those of a site without rules.
  struct Options {
    SiteThreshold threshold = {};
    DifferenceRule rule = {};
    double max_leverage = 1;
    // As in DisclosureRules.
    bool complete = false;
    bool pools = false;
    bool pools_terms = false;
    bool pools_model = false;
    // Each has an entry for each row, or is empty. Without `persons`, each row
    // is a person. Without `hashes`, no differences are checked.
    std::vector<int64_t> persons = {};
    std::vector<uint64_t> hashes = {};
    RowList training = {};  // The rows that a trainer has, if they are known.
    std::map<std::string, ColumnOrigin> origins = {};  // By NameKey.
    // Groups of earlier runs. A group that is too close to one of `avoided` is
    // withheld. For the `others`, the site's similar_rows decides.
    std::vector<v1::GroupSketch> avoided = {}, others = {};
    // Makes the error for a run that the named rule of the site forbids.
    absl::Status (*refuse)(absl::string_view why, absl::string_view rule) =
        [](absl::string_view why, absl::string_view) {
          return absl::FailedPreconditionError(why);
        };
  };

  Declarations();
  explicit Declarations(Options options) : options_(std::move(options)) {}
  Declarations(const Declarations&) = delete;
  Declarations& operator=(const Declarations&) = delete;

  const Options& options() const { return options_; }
  bool compares() const { return !options_.hashes.empty(); }

  // Fails if the gate has seen another number of rows.
  absl::Status CheckRows(int64_t rows) const;
  // Returns whether these are at least `least` rows and, unless that is 1,
  // enough persons.
  bool IsLarge(const RowList& rows, int64_t least) const;
  // Returns whether one person dominates the variance of a large group.
  // `values` has an entry for each row of the run.
  bool IsDominated(absl::Span<const double> values, const RowList& rows) const;
  absl::Status RevealsPerson(absl::string_view what,
                             absl::string_view advice) const;

  // Declares names, and counts of all rows or of those that lack a value.
  Permit Totals() { return Grant(true); }
  // Declares sums over groups that do not overlap and depend on no question.
  Permit FixedGroups(absl::Span<const RowList> groups, int64_t least);
  // Declares sums over groups of any size, which the coordinator withholds if
  // their total over the sites is small.
  Permit PooledCells() {
    return Grant(!options_.complete || options_.pools ||
                 options_.threshold.min_rows <= 1);
  }

  // The same for a column's sums, unless one person dominates a large group.
  // Pass the groups to GroupSums::Pool as well.
  Permit PooledSums(const std::string& column, absl::Span<const double> values,
                    absl::Span<const RowList> groups);

  // Says that a fit has a term that only the coordinator checks.
  void PoolTerm() { has_pooled_terms_ = true; }
  bool has_pooled_terms() const { return has_pooled_terms_; }

  // Returns what the permits have covered since the last call.
  Coverage TakeCoverage() { return std::exchange(coverage_, {}); }
  // The groups and sketches that the gate has yet to compare and record.
  v1::RowHistory& pending() { return pending_; }

 private:
  friend class GroupSums;
  friend class ProductSums;

  struct Sketch {
    ColumnSpace first{kRowBuckets}, second{kRowBuckets};
  };
  template <typename Value>
  void SketchColumn(const RowList& rows, Value value, Sketch& sketch) const;

  Permit Grant(bool passes) { return Permit(passes ? &coverage_ : nullptr); }
  ColumnOrigin OriginOf(const std::string& column) const;
  v1::RowSet SetOf(const RowList& rows) const;
  std::vector<int64_t> PersonsOf(const RowList& rows) const;
  void AddSketch(const std::vector<std::string>& columns, const Sketch& sketch);

  Options options_;
  bool has_pooled_terms_ = false;
  Coverage coverage_;
  v1::RowHistory pending_;
  std::set<uint64_t> seen_;  // The checksums of all that has been pending.
};

// The error for a later pass over a site's table that finds other rows.
absl::Status RowsChangedError();

// Declares the sums of some columns over groups of rows. Each group, and each
// difference with the other groups and those of an earlier answer, must have
// enough persons. An empty group always passes.
class GroupSums {
 public:
  struct Options {
    int64_t least = 1;  // Rows in a group. It is 1 if the site pools them.
    // Only groups with the same scope are compared.
    std::string scope = {};
    // Merging loses so little that the run should never be held instead.
    bool merges_freely = false;
    bool terms = false;  // As in GroupSketch.
  };
  GroupSums(Declarations& declarations, std::vector<std::string> columns,
            Options options);
  ~GroupSums();  // Hands the groups to the gate.

  // Adds a group that the workload can withhold or merge, unless it breaks the
  // rule.
  Permit Offer(const RowList& rows);
  // Adds a group that it needs, unless that is small. If it is too close to one
  // of another answer, the gate holds or refuses the run.
  Permit Require(const RowList& rows);

  // Says that these classes of the first group enter a pooled sum as they are.
  void Pool(absl::Span<const RowList> classes);

  // Declares the sums and squares of `values` over all the groups so far,
  // unless one person dominates a group. The sums of codes such as 0 and 1 are
  // only counts, unless other columns are multiplied by them.
  Permit Moments(absl::Span<const double> values, bool multiplies = false);

 private:
  Permit Add(const RowList& rows, bool is_needed);
  bool LastIsTooClose() const;

  Declarations& site_;
  const std::vector<std::string> columns_;
  const Options options_;
  std::vector<RowList> groups_;
  v1::GroupSketch sketch_;
};

// Declares the sums of all products of some columns over one group of rows. No
// combination of the columns may isolate a person.
class ProductSums {
 public:
  // Borrows the rows. `weights` is empty, or has an entry for each of them.
  // `columns` is how many to expect.
  ProductSums(Declarations& declarations, const RowList& rows,
              std::vector<double> weights, int64_t columns);

  // Takes a value for each of the rows, and returns whether the rule still
  // holds.
  bool Add(std::vector<double> column);
  // The columns that follow are not checked together with those so far.
  void Separate() { space_ = ColumnSpace(std::ssize(rows_)); }
  // Later answers are compared with this one if they read any of `columns`.
  Permit Finish(const std::vector<std::string>& columns);

 private:
  Declarations& site_;
  const RowList& rows_;
  const std::vector<double> weights_;
  const std::vector<int64_t> persons_;
  ColumnSpace space_;
  Declarations::Sketch sketch_;
  bool passes_ = true;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_ANSWERS_DECLARATIONS_H_
