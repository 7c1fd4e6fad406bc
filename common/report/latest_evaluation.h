// The per-class and per-client results of a run's latest evaluations.
#ifndef PARLEY_COMMON_REPORT_LATEST_EVALUATION_H_
#define PARLEY_COMMON_REPORT_LATEST_EVALUATION_H_

#include <array>
#include <cstdint>
#include <string>
#include <vector>

#include "common/report/round_report.h"

namespace parley {

// A kind of evaluation in a round, with the name that the pages use for it.
struct EvaluationKind {
  const char* name;
  EvaluationReport RoundReport::*of;
};
inline constexpr std::array<EvaluationKind, 3> kEvaluationKinds = {
    {{"test_set", &RoundReport::test_set},
     {"held_out", &RoundReport::held_out},
     {"peers", &RoundReport::peers}}};

// Takes a run's rounds in order. Thread-compatible.
class LatestEvaluation {
 public:
  void Add(const RoundReport& report);

  // Returns the JSON members "confusion" and "sites" (see page/data.js).
  std::string ToJsonMembers() const;

 private:
  struct Confusion {
    int64_t round = 0;
    std::vector<int64_t> counts;
    bool of_average = false;  // held-out rows, with kHeldOutOfAverage
  };
  std::array<Confusion, kEvaluationKinds.size()> confusion_;
  int64_t round_ = 0;  // of clients_
  std::vector<ClientEvaluation> clients_;
  bool clients_of_average_ = false;
};

}  // namespace parley

#endif  // PARLEY_COMMON_REPORT_LATEST_EVALUATION_H_
