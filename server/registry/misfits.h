// Tracks the clients that cannot take part in a run, and decides when the run
// fails for lack of a compatible client.
#ifndef PARLEY_SERVER_REGISTRY_MISFITS_H_
#define PARLEY_SERVER_REGISTRY_MISFITS_H_

#include <cstddef>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

// Not thread-safe.
class Misfits {
 public:
  // The run fails after `patience` without a compatible client. `wanted`
  // describes the clients that the run requires (see WantedText). With
  // `lists_unasked`, Explain also lists the clients that it has not asked for.
  explicit Misfits(absl::Duration patience, std::string wanted = "",
                   bool lists_unasked = false)
      : patience_(patience),
        wanted_(std::move(wanted)),
        lists_unasked_(lists_unasked) {}

  // Records why `client` cannot take part. A client that the run has not
  // `asked` for does not start the timeout, because others may still connect.
  void Add(const std::string& client, absl::string_view reason,
           bool asked = true);
  // The same for a client that has left the run as unfit.
  void Add(const std::string& client, const v1::Leave& leave);
  // Restarts the timeout, after a client has left for another reason.
  void Restart() { since_ = absl::InfiniteFuture(); }
  // Forgets the reasons, after a client has proved compatible.
  void Clear();
  bool has_compatible_client() const { return has_compatible_client_; }
  // Makes the run fail now, because its clients do not fit each other.
  void FailWith(std::string conflict, absl::Time now);
  void OnAdmitted(const std::string& client) {
    refusals_.erase(client);
    exhausted_.erase(client);
    without_rows_.erase(client);
    holders_.erase(client);
    unasked_.erase(client);
  }
  // Records that a connected client holds the run until later. This counts as a
  // refusal, but the run does not fail meanwhile.
  void Hold(const std::string& client, const v1::Leave& leave);
  // Ends the client's hold, if it has one.
  void Release(const std::string& client);
  // Updates the state. Call it after the methods above.
  void Look(size_t registered, absl::Time now);

  absl::Duration patience() const { return patience_; }
  // Returns true if no client is registered and some could not take part, or
  // after FailWith.
  bool nobody_fits() const { return nobody_fits_; }
  // Returns when the run fails, or InfiniteFuture if no timeout is running.
  absl::Time gives_up_at() const;
  // Returns a message for users that lists the first few reasons.
  std::string Text() const;
  // The reasons of the clients that the run asks for, but that refused it or
  // were refused and have not been admitted since.
  const std::map<std::string, std::string>& refusals() const {
    return refusals_;
  }
  // Those of them that have no updates left in their privacy budget.
  const std::set<std::string>& exhausted() const { return exhausted_; }
  // Returns why the run cannot get the `needed` clients, if too many of the
  // `expected` ones have no rows that they could use. Waiting would not help,
  // because their rows stay as they are.
  std::optional<std::string> WhyTooFew(size_t registered, int64_t needed,
                                       int64_t expected) const;
  bool Holds(const std::string& client) const {
    return holders_.contains(client);
  }
  // Lists the first few holds as "reason (a, b)", or returns "" if none.
  std::string HoldsText() const;
  // Whether the client holds the run only until its query has finished.
  bool IsQuerying(const std::string& client) const {
    return Holds(client) && holders_.at(client) == v1::Cause::RUNNING_QUERY;
  }
  int64_t Querying() const;
  // Counts all other refusals.
  int64_t Unwilling() const { return std::ssize(refusals_) - Querying(); }
  // Adds the holds and the other refusals to what the run is waiting for.
  std::string Explain(const std::string& waits_for) const;
  // Lists the first few as "a: reason; b: reason".
  static std::string List(const std::map<std::string, std::string>& reasons);

 private:
  const absl::Duration patience_;
  const std::string wanted_;
  const bool lists_unasked_;
  std::map<std::string, std::string> reasons_;  // the latest, by client
  std::map<std::string, std::string> refusals_;
  std::map<std::string, std::string> unasked_;
  std::set<std::string> exhausted_;
  std::map<std::string, std::string> without_rows_;
  // The causes of the holds. Their reasons are in refusals_.
  std::map<std::string, v1::Cause::Code> holders_;
  bool asked_ = false;  // whether the run asked for any of them
  absl::Time since_ = absl::InfiniteFuture();
  bool nobody_fits_ = false;
  bool has_compatible_client_ = false;
  std::string conflict_;
  absl::Time conflict_at_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_REGISTRY_MISFITS_H_
