// Manages the client sessions of any run: admission, rate limits and leases.
#ifndef PARLEY_SERVER_RUN_RECEPTION_H_
#define PARLEY_SERVER_RUN_RECEPTION_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "server/registry/registry.h"
#include "server/run/absentees.h"
#include "server/run/outbox.h"
#include "server/run/run_events.h"
#include "server/run/session_table.h"
#include "server/run/site_warnings.h"

namespace parley {

// How a run that has ended waits for disconnected clients.
struct Linger {
  absl::Duration time;
  bool anybody = false;     // Wait even for clients that never registered.
  int64_t model_bytes = 0;  // Of the final model that they may download.
  std::optional<v1::FinishedFleet> fleet = {};  // Offers it to every client.
  bool delivers = false;  // Wait for downloads even if `time` is zero.
};

// What an offer says about a run besides its welcome.
struct RunOrigin {
  uint64_t first_run_id = 0;
  std::string submitted_by = {};
};

// A pure part of a machine, whose registry and outbox must outlive it. Not
// thread-safe.
class Reception {
 public:
  // `welcome` is a Registered message without its per-client fields.
  // `on_disconnected` is called if a client's session ends; it may be null.
  Reception(v1::ServerMessage welcome, absl::Duration lease, Registry* registry,
            RunOutbox* out, std::function<void(Client&)> on_disconnected,
            RunOrigin origin = {});

  const SessionTable& sessions() const { return sessions_; }
  absl::Duration lease() const { return lease_; }

  void Open(event::SessionOpened& e);
  // Removes a session that the transport has already closed.
  void Forget(SessionId id);
  void PayForTask(SessionId id) { sessions_.PayForTask(id); }
  // Returns null if there is no such session.
  Session* Find(SessionId id) { return sessions_.Find(id); }
  // Keeps a session from timing out although its client is not registered.
  void Identify(Session& session, const v1::Register& hello);

  // Leaves a registration unanswered, and tells the client why. Returns when to
  // call it again, so that neither side times out.
  absl::Time Defer(SessionId id, absl::string_view reason);

  struct Heard {
    Session* session = nullptr;  // Null if the message needs no more handling.
    Client* client = nullptr;    // Null if the message is a Register.
  };
  // Validates a received message, and renews its client's lease.
  Heard Hear(const event::MessageReceived& e);
  // Registers and welcomes a client, ending its earlier session. Refuses it and
  // returns nullopt if `fits` is an error or the registry does not admit it.
  // Also returns nullopt if the client reviews runs and gets an offer instead.
  std::optional<Admission> Admit(SessionId id, Session& session,
                                 const v1::Register& request,
                                 const absl::Status& fits = absl::OkStatus());
  // Ends the session of a client that has left, or keeps it if the client is to
  // return. Call it after removing the client from the registry.
  void OnLeave(SessionId id, const v1::Leave& leave);
  // Calls Registry::SortParts, tells the clients whose part has changed, and
  // returns them. Must be called before the first round begins.
  std::vector<Client*> SortParts();
  // Logs an invalid message, and ends a session that has sent too many.
  void Strike(SessionId id, Session& session, absl::string_view what);
  // Closes the session with this status.
  void End(SessionId id, absl::Status why);

  // Ends sessions that did not register in time, and those whose lease has
  // expired. `lose` must remove the clients of the latter from the registry.
  void Expire(absl::FunctionRef<void(const std::string& name,
                                     const std::string& reason)>
                  lose);
  // Returns a time no later than the next expiry.
  absl::Time NextTimer() const;

  // Leaves new registrations unanswered until Close.
  void HoldBack() { holds_back_ = true; }
  // Sends `goodbye` to all current and future sessions, but its `final_model`
  // only to the clients that want one. If `linger` has a time, those clients
  // end their sessions themselves, once they have downloaded the model.
  void Close(v1::Goodbye goodbye, Linger linger = {});
  // Returns whether it is still waiting for disconnected clients.
  bool Lingers() const {
    return out_->now < linger_until_ && (awaits_anybody_ || !awaited_.empty());
  }
  // Returns whether it is still waiting for downloads of the final model.
  bool Delivers() const {
    return out_->now < deliver_until_ && !downloading_.empty();
  }
  // Stops waiting for either.
  void Hurry() { linger_until_ = deliver_until_ = absl::InfinitePast(); }
  // After Close, returns true once, as soon as no client is waited for.
  bool TakeDeserted();
  // Returns the time at which to call it again, if nothing else happens.
  absl::Time linger_until() const {
    return Lingers() ? linger_until_ : deliver_until_;
  }

  Warnings TakeWarnings() { return warnings_.Take(); }
  void Warn(const std::string& site, const Warning& warning) {
    warnings_.Warn(site, warning);
  }
  // Warns of each site that the run asks for, but that has declined it. The
  // other sites get the report's warnings, so these must not have the reasons.
  void WarnOfAbsentSites() {
    for (const auto& [name, reason] : registry_->misfits().refusals())
      Warn(name, PublicWarning(
                     kSiteLeftOut, "",
                     "absent from some or all rounds; the run's log says why"));
  }

 private:
  // `name` is the name that the client requested, if any.
  void Refuse(SessionId id, const Session& session, const absl::Status& why,
              const std::string& name = "");
  void SendWelcome(const Client& client);
  // Sends the offer, or returns why the client gets none.
  absl::Status Offer(SessionId id, Session& session,
                     const v1::Register& request);
  // Handles a message of a session in `undecided_`, other than Register.
  Heard HearUndecided(const event::MessageReceived& e, Session& session);
  bool IsUndecided(SessionId id, const Session& session) const;
  // Adds the session to `undecided_`, ending the client's earlier one there.
  void SetUndecided(SessionId id, const Session& session);
  // Removes it from there, if it is there.
  void SetDecided(SessionId id, const Session& session);
  void Dismiss(SessionId id, bool wants_final_model);
  void DismissAll();

  const v1::ServerMessage welcome_;
  const RunOrigin origin_;
  const absl::Duration lease_;
  Registry* const registry_;
  RunOutbox* const out_;
  const std::function<void(Client&)> on_disconnected_;
  SessionTable sessions_;
  SiteWarnings warnings_;
  // By client, the sessions that have an offer and are not admitted. They have
  // no lease.
  std::map<std::string, SessionId> undecided_;
  Absentees absentees_;
  bool holds_back_ = false;
  std::optional<v1::Goodbye> closed_;  // Set by Close.
  absl::Time linger_until_ = absl::InfinitePast();
  std::optional<v1::FinishedFleet> fleet_;  // Set by Close.
  std::set<std::string> awaited_;           // Set by Close.
  absl::Time deliver_until_ = absl::InfinitePast();
  std::set<SessionId> downloading_;  // They are not in `sessions_`.
  bool awaits_anybody_ = false;
  bool deserted_ = false;
};

}  // namespace parley

#endif  // PARLEY_SERVER_RUN_RECEPTION_H_
