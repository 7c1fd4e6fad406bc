// How a site that reviews runs accepts a coordinator's offer, holds it, or
// steps out of a run for a while. See "Offers" in common/wire/FORMAT.md.
#ifndef PARLEY_CLIENT_SESSION_MACHINE_RUN_OFFER_H_
#define PARLEY_CLIENT_SESSION_MACHINE_RUN_OFFER_H_

#include <cstdint>
#include <optional>
#include <string>

#include "client/session/machine/coordinator_link.h"
#include "client/session/site_hours.h"

namespace parley::session_internal {

// Holds the latest offer, and has it reviewed until the session ends. Without
// an offer, it never objects to anything.
class RunOffer {
 public:
  static constexpr absl::Duration kReviewEvery = absl::Seconds(1);

  enum class Decision { kNone, kAwaitApproval, kAwaitHours, kTakePart };

  RunOffer(StepContext* step, const JoinedRun* run, CoordinatorLink* link,
           const TrainingHours* hours)
      : step_(step), run_(run), link_(link), hours_(hours) {}

  // Replaces the offer, puts the link on hold, and starts the first review.
  void OnOffer(v1::ServerMessage message);
  // Records a review. Returns the site's error if it refuses the run.
  absl::Status OnReviewed(session_event::Reviewed event);
  // Call it for each new connection, on which nothing has been accepted yet.
  void OnDial() { offer_.accepted = false; }

  // Starts the next review if it is due, and returns what the latest one
  // requires. Call it in every step. Follow either kAwait value with Hold.
  Decision Poll(bool has_task);
  absl::Time wake_at() const { return offer_.next_review; }
  // Leaves the run temporarily, unless the coordinator already knows the
  // reason or has made no offer on this connection.
  void Hold();
  // Accepts the offer that the link holds, by registering again.
  void Accept(v1::Register registration);

  // Returns false if a task of `round` would begin a round outside the site's
  // hours. The site finishes a round that it has begun.
  bool AdmitTask(int64_t round);
  // Returns whether a Registered or a Survey describes the offered run.
  bool Matches(const v1::ServerMessage& message) const;
  // Describes a held offer for the log.
  std::string Describe() const;

  bool exists() const { return offer_.number > 0; }
  bool is_accepted() const { return offer_.accepted; }
  const std::string& held_for() const { return offer_.held_for; }
  bool is_outside_hours() const { return offer_.closed_until.has_value(); }
  const v1::ServerMessage& message() const { return offer_.message; }

 private:
  struct Offer {
    v1::ServerMessage message;
    uint64_t number = 0;
    // The result of the latest review, if there has been one.
    std::optional<std::string> awaits = {};
    bool runs_query = false;
    std::optional<absl::Time> closed_until = {};
    absl::Time next_review = absl::InfiniteFuture();
    // The answer that was sent on the current connection.
    bool accepted = false;
    std::string held_for = {};
  };

  void ClearNotices();

  StepContext* const step_;
  const JoinedRun* const run_;
  CoordinatorLink* const link_;
  const TrainingHours* const hours_;
  Offer offer_;
  int64_t last_round_ = 0;  // Of the latest admitted task.
  absl::Time round_ends_by_ = absl::InfinitePast();
};

}  // namespace parley::session_internal

#endif  // PARLEY_CLIENT_SESSION_MACHINE_RUN_OFFER_H_
