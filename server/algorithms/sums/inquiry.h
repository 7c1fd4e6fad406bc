// A sum protocol that asks the sites about their data before the first round.
#ifndef PARLEY_SERVER_ALGORITHMS_SUMS_INQUIRY_H_
#define PARLEY_SERVER_ALGORITHMS_SUMS_INQUIRY_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "parley/v1/run.pb.h"
#include "server/algorithms/sums/roll_call.h"
#include "server/algorithms/sums/sum_protocol.h"

namespace parley {

// After a roll call come Start, the questions, and Finish. Start may be called
// again, with other answers.
class Inquiry : public SumProtocol {
 public:
  struct Terms {
    // For messages.
    const char* title;       // "survey"
    const char* calling;     // What happens during the roll call,
    const char* asking;      // and during the questions.
    const char* unanswered;  // Why the run fails if no client answers.

    std::string roll_call = {};  // Its Task.question.
    int32_t min_clients = 1;
    // If the clients of the roll call fail or disagree, wait for others.
    bool patient = false;
    // Also wait for the sites that hold the run, for example until their
    // administrators have approved it.
    bool awaits_holders = false;
  };

  virtual Terms terms() const = 0;
  // Returns an error if the inquiry cannot use such a client.
  virtual absl::Status Admits(const v1::Register& client) const = 0;
  // Returns an error unless it is a valid answer to the roll call.
  virtual absl::Status CheckColumns(const v1::UpdateReady& answer) const = 0;
  // Returns whether further clients could not change the result.
  virtual bool IsSettled(const RollCall::Answers&) const { return false; }

  // Plans the questions. Returns an error if the answers do not fit together.
  virtual absl::Status Start(const RollCall::Answers& answers) = 0;
  // Returns whether all sites of the latest sum must answer the next question,
  // because the difference of the sums would reveal a missing site's part.
  virtual bool NeedsSameSites() const = 0;
  // Reports the result, which is from `sites`, and adds it to `config`.
  virtual absl::Status Finish(const std::vector<std::string>& sites,
                              const RollCall::Absences& absent,
                              v1::RunConfig& config) = 0;
};

// Runs the inquiries in their order, and then hands over the completed `config`
// or ends a run without a model. A question goes to the sites that answered the
// previous one. If too few of them are left, the inquiry begins again; but once
// a run with `privacy` has had a sum, it waits for them, because sites do not
// repeat a sum with others. The program borrows `config` and `context`.
std::unique_ptr<RoundProgram> MakeInquiryProgram(
    std::vector<std::unique_ptr<Inquiry>> inquiries,
    const v1::RunConfig& config, RoundContext* context);

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_SUMS_INQUIRY_H_
