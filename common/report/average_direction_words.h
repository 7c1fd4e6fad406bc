// Explains the results of diagnostics.average_direction in plain sentences.
#ifndef PARLEY_COMMON_REPORT_AVERAGE_DIRECTION_WORDS_H_
#define PARLEY_COMMON_REPORT_AVERAGE_DIRECTION_WORDS_H_

#include <string>
#include <vector>

#include "common/report/round_report.h"

namespace parley {

struct Finding {
  std::string topic;
  std::string sentence;
};

// Returns one finding for each topic that was measured.
std::vector<Finding> FindingsOf(const AverageDirectionReport& report);

}  // namespace parley

#endif  // PARLEY_COMMON_REPORT_AVERAGE_DIRECTION_WORDS_H_
