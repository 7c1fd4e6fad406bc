// The coordinator's side of whatever is computed from sums over the sites'
// rows. A protocol knows which sums it needs and what to make of them, but
// nothing about lost sites, repeats or masks. Protocols are pure and
// thread-compatible.
#ifndef PARLEY_SERVER_ALGORITHMS_SUMS_SUM_PROTOCOL_H_
#define PARLEY_SERVER_ALGORITHMS_SUMS_SUM_PROTOCOL_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/privacy/tally.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

struct SumQuestion {
  std::string bytes;  // For Task.question.
  // The name of its secure sum, which must be unique within the round.
  std::string purpose;
  bool keeps_answers = false;  // See SiteSum::answers.
  // For each site that gets other bytes. The run must not have a secure sum.
  std::map<std::string, std::string> by_site = {};
  uint32_t sum_bytes = 0;  // As in Task.
  // If it is set, Check requires only that kSumsEntry has so many counts.
  int64_t words = 0;
};

// The answers to a question.
struct SiteSum {
  int64_t round = 0;
  Tally tally;
  // The answers by site, if the question keeps them. A secure sum is a single
  // answer.
  std::map<std::string, v1::UpdateReady> answers = {};
  std::vector<std::string> sites = {};  // Sorted.

  // Only a round's sum has these.
  int64_t rows = 0;  // 0 with privacy.dp.
  double loss = 0;   // The mean over those rows.
  double noise = 0;  // Its deviation, as a multiple of the clipping norm.
};

// A series of questions. Take is called for each of them, until done().
class SumProtocol {
 public:
  virtual ~SumProtocol() = default;

  virtual bool done() const = 0;
  virtual SumQuestion Question() const = 0;
  // Returns an error unless an answer, or a sum of them, fits the question.
  virtual absl::Status Check(const v1::UpdateReady& answer) const = 0;
  // An error ends the run.
  virtual absl::Status Take(SiteSum sum) = 0;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_SUMS_SUM_PROTOCOL_H_
