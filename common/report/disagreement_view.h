// Prepares the results of diagnostics.average_direction for page/data.js.
#ifndef PARLEY_COMMON_REPORT_DISAGREEMENT_VIEW_H_
#define PARLEY_COMMON_REPORT_DISAGREEMENT_VIEW_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "common/report/average_direction_words.h"
#include "common/report/round_report.h"

namespace parley {

// Thread-compatible.
class DisagreementView {
 public:
  // Limits the distinct series over all rounds, because peers choose the names.
  static constexpr size_t kMostNames = 64;

  // Returns the round's values to chart; none if `found` is empty.
  std::map<std::string, double> Add(int64_t round,
                                    const AverageDirectionReport& found);
  // Returns the latest findings as a JSON object.
  std::string ToJsonText() const;

 private:
  std::set<std::string> names_;
  int64_t round_ = 0;
  std::vector<Finding> findings_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_REPORT_DISAGREEMENT_VIEW_H_
