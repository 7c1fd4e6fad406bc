// A site's word on what kind of values its outcome has. A description withholds
// all values of a rare event, just as it does those of a quantity.
#ifndef PARLEY_MODULES_TABLES_SURVEY_OUTCOME_KIND_H_
#define PARLEY_MODULES_TABLES_SURVEY_OUTCOME_KIND_H_

#include <cmath>
#include <cstdint>
#include <set>

#include "common/base/warning.h"
#include "modules/tables/csv/table_cell.h"

namespace parley {

// A target with at most this many distinct integers is treated as classes.
inline constexpr size_t kMostClasses = 20;

// The code of a warning, and its subjects.
inline constexpr char kOutcomeKind[] = "outcome_kind";
inline constexpr char kOutcomeIsFlag[] = "flag";
inline constexpr char kOutcomeHasClasses[] = "classes";
inline constexpr char kOutcomeIsQuantity[] = "quantity";

class OutcomeKindFinder {
 public:
  void Add(const TableCell& cell) {
    if (cell.missing()) return;
    ++rows_;
    double x = 0;
    if (cell.ToNumber(x) != nullptr) {
      ++texts_;
    } else if (x != std::floor(x) || values_.size() > kMostClasses) {
      is_real_ = true;
    } else {
      values_.insert(x);
    }
  }

  Warning Finish() const {
    const char* kind = kOutcomeHasClasses;
    // A few stray texts do not turn numbers into classes.
    if (2 * texts_ <= rows_) {
      // A small site may have few values of any quantity.
      if (is_real_ || values_.size() > kMostClasses ||
          3 * std::ssize(values_) > rows_) {
        kind = kOutcomeIsQuantity;
      } else if (values_.size() == values_.count(0) + values_.count(1)) {
        kind = kOutcomeIsFlag;
      }
    }
    return PublicWarning(kOutcomeKind, kind,
                         "the kind of the outcome is: ", kind);
  }

 private:
  int64_t rows_ = 0, texts_ = 0;
  bool is_real_ = false;
  std::set<double> values_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SURVEY_OUTCOME_KIND_H_
