// Puts a protocol's questions to the sites, and adds up their answers.
#ifndef PARLEY_SERVER_ALGORITHMS_SUMS_SUM_SERIES_H_
#define PARLEY_SERVER_ALGORITHMS_SUMS_SUM_SERIES_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/aggregators/tally_sum.h"
#include "server/algorithms/sums/sum_protocol.h"
#include "server/round/round_program.h"

namespace parley {

// Every sum passes through this class, before the rounds and in them. It keeps
// the sites of the latest sum. Not thread-safe.
class SumSeries final : private Accumulator {
 public:
  // Borrows `protocol`. `sites` are sorted.
  SumSeries(const SumProtocol* protocol, std::vector<std::string> sites);

  const std::vector<std::string>& sites() const { return sites_; }

  // Makes the phase ask the protocol's question and, unless the protocol is
  // done, collect the answers. Discards those of an incomplete phase. Returns
  // the purpose of the sum.
  std::string AddQuestion(step::RunPhase& phase);

  // Makes the phase ask the sites of the latest sum, and need all of them.
  void RequireAllSites(step::RunPhase& phase) const;

  // Returns the sum that a complete phase has collected from the tasks of that
  // kind. If `rule` is not empty, it says why the sum must be over the same
  // sites as the previous one, and it is an error if it is not.
  absl::StatusOr<SiteSum> Close(const Round& round, v1::TaskKind kind,
                                const std::string& rule);

 private:
  absl::Status Accumulate(const v1::UpdateReady& answer) override;
  bool MaybeAdopt(Tally& total) override;

  const SumProtocol& protocol_;
  std::vector<std::string> sites_;
  int64_t words_ = 0;  // As in SumQuestion.
  bool adopted_ = false;
  bool keeps_answers_ = false;
  TallySum sum_;
  std::map<std::string, v1::UpdateReady> answers_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_SUMS_SUM_SERIES_H_
