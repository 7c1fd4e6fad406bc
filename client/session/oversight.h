// The one place where a site reviews a session's runs, admits each reading of
// its data, and records what leaves. The module `governance` implements it. The
// defaults admit everything; a build that relies on them refuses a site's file
// with any rule that they would skip.
#ifndef PARLEY_CLIENT_SESSION_OVERSIGHT_H_
#define PARLEY_CLIENT_SESSION_OVERSIGHT_H_

#include <memory>
#include <string>
#include <vector>

#include "client/session/machine/session_events.h"
#include "client/session/session_driver.h"
#include "client/tasks/failure_marks.h"
#include "common/base/executor.h"
#include "common/base/log.h"
#include "common/base/warning.h"

namespace parley {

class RunPrivacy;

// One reading of the site's data. Use it on the session's executor for work.
class RowAdmission {
 public:
  virtual ~RowAdmission() = default;

  // Returns what makes the run's trainer with `factory`, which it borrows.
  // `options` are from OptionsForRun. An error means that the site refuses.
  virtual absl::StatusOr<TrainerFactory> AdmitTrainer(
      const SessionDriverOptions& /*options*/, const v1::Registered&,
      const TrainerFactory& factory) {
    return std::cref(factory);
  }
  virtual absl::StatusOr<v1::Surveyed> Answer(const v1::Survey&, RunPrivacy&) {
    return Marked(
        absl::FailedPreconditionError(
            "a survey needs the module tables, which this client lacks"),
        kPublicMark);
  }
  // Returns the warnings about the trainer's data that no survey has sent, or
  // an error if one of them is a strong sign of bad data.
  virtual absl::StatusOr<Warnings> TableWarnings(const SessionDriverOptions&,
                                                 const v1::RunConfig&) {
    return Warnings();
  }
  // Returns what must run on the sequence before the result is used.
  virtual Closure Finish() {
    return [] {};
  }
};

// Use it on the session's sequence.
class Oversight {
 public:
  class Session {
   public:
    virtual ~Session() = default;
    // These give the machine an event by itself, and just before another one.
    virtual void Handle(SessionEvent event) = 0;
    virtual void Step(SessionEvent event) = 0;
    // Runs `work` on its executor, and then its result on the sequence.
    virtual void ReadRows(absl::AnyInvocable<Closure() &&> work) = 0;
    virtual void FinishIfQuiet() = 0;
  };

  virtual ~Oversight() = default;

  virtual void OnMessage(const v1::ServerMessage&) {}
  virtual void OnOffer(uint64_t /*offer*/, const v1::Registered&) {}
  // Gives the session a Reviewed event for the latest offer. It is called only
  // if the site's rules ask for reviews.
  virtual void Review() { PARLEY_CHECK(false); }
  virtual void CancelReview() {}
  virtual std::unique_ptr<RowAdmission> BeginReading(const v1::Registered&) {
    return std::make_unique<RowAdmission>();
  }

  // If this returns false, it has replaced an answer with a failure.
  virtual bool Record(v1::ClientMessage&, const v1::Tally* /*attached*/) {
    return true;
  }
  // Records a peer's start or round. A peer must not start if this fails.
  virtual absl::Status RecordGossip(uint64_t /*bytes*/) {
    return absl::OkStatus();
  }

  // A session that ends calls Stop, and then TryEnd until that returns true.
  virtual void Stop() {}
  virtual bool TryEnd(bool /*may_return*/) { return true; }
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_OVERSIGHT_H_
