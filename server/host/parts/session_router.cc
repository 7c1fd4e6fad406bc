#include "server/host/parts/session_router.h"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/printable.h"
#include "common/wire/check_in.h"
#include "common/wire/final_model.h"
#include "server/access/run_viewer.h"
#include "server/registry/registry.h"
#include "server/run/dismissal.h"
#include "server/run/farewell.h"

namespace parley {
namespace {

// The most that a driver is told of. Its status shows fewer.
constexpr size_t kMaxMisfits = 100;

v1::Goodbye GoodbyeOfEnded(const HostedRun& run) {
  v1::Goodbye goodbye = FarewellOf(
      run.status.state(), run.status.cause().code(), /*resumes=*/false);
  goodbye.set_reason(
      absl::StrCat("run ", run.name, " has ended: ", goodbye.reason()));
  goodbye.set_more_runs(true);
  if (goodbye.run_over()) goodbye.set_final_model(v1::Goodbye::OFFERED);
  goodbye.set_results(goodbye.run_over());
  return goodbye;
}

bool Excepts(const v1::Register& client, const HostedRun& run) {
  return absl::c_linear_search(client.except_runs(), run.name);
}

}  // namespace

SessionRouter::SessionRouter(const RunHostOptions* options,
                             const RunTable* runs, Callbacks callbacks)
    : options_(options),
      runs_(runs),
      callbacks_(std::move(callbacks)),
      lobby_(static_cast<size_t>(options->max_clients) *
             (options->at_once + 1)) {}

SessionId SessionRouter::Open(PeerIdentity peer,
                              std::shared_ptr<SessionSink> sink, Answers* out) {
  const SessionId id = ++last_session_;
  if (runs_->closed()) {
    const v1::Goodbye goodbye =
        Farewell("the coordinator is shutting down", /*retry=*/true);
    out->SendAway(std::move(sink), goodbye,
                  absl::UnavailableError(goodbye.reason()));
  } else if (options_->has_queue()) {
    lobby_.Open(id, std::move(peer), std::move(sink), options_->clock->Now(),
                out);
  } else {
    Enter(id, {std::move(peer), std::move(sink), {}}, runs_->all().front());
  }
  return id;
}

bool SessionRouter::Receive(SessionId id, v1::ClientMessage message,
                            Answers* out) {
  const auto it = routes_.find(id);
  if (it == routes_.end()) {
    const Guest* const guest =
        lobby_.Receive(id, std::move(message), options_->clock->Now(), out);
    if (guest == nullptr) return true;
    OfferLatestModel(*guest, out);
    if (!Place(id, out)) SendNotice(id, out);
    return true;
  }
  Route& route = it->second;
  // After a survey, the session registers again with the run's own driver.
  if (message.has_register_()) route.guest.hello = message;
  if (message.leave().temporary()) {
    route.guest.hello.set_run(route.run->name);
  } else if (message.has_leave()) {
    route.guest.hello.Clear();
  }
  route.run->driver->Receive(route.id, std::move(message));
  return false;
}

void SessionRouter::Close(SessionId id, const absl::Status& why) {
  lobby_.Close(id);
  const auto it = routes_.find(id);
  if (it == routes_.end()) return;
  it->second.run->driver->CloseSession(it->second.id, why);
  routes_.erase(it);
}

bool SessionRouter::Release(SessionId id, const Guest* back, Answers* out) {
  if (routes_.erase(id) == 0 || back == nullptr) return false;
  lobby_.Return(id, *back, options_->clock->Now(), out);
  if (lobby_.Find(id) != nullptr && !Place(id, out)) SendNotice(id, out);
  return true;
}

void SessionRouter::CloseAll(const std::string& reason, Answers* out) {
  const v1::Goodbye goodbye = Farewell(reason, /*retry=*/true);
  lobby_.CloseAll(goodbye, out);
  for (auto& [id, route] : routes_) {
    route.run->driver->CloseSession(route.id, absl::CancelledError());
    out->SendAway(std::move(route.guest.sink), goodbye, Dismissal(reason));
  }
  routes_.clear();
}

void SessionRouter::OnTimer(Answers* out) {
  const absl::Time now = options_->clock->Now();
  lobby_.Tick(now, out);
  if (!lobby_.TakeNotice(now)) return;
  for (const RunPtr& run : runs_->all()) NoteOffers(*run);
  for (const SessionId id : lobby_.guests()) SendNotice(id, out);
}

void SessionRouter::OnRunActive(HostedRun& run, Answers* out) {
  NoteOffers(run);
  PlaceAll(out);
}

void SessionRouter::OnRunStatus(HostedRun& run, int32_t clients_before) {
  if (run.status.clients() > 0) {
    misfits_[run.name].names.clear();
    if (clients_before == 0) NoteOffers(run);
  } else if (clients_before > 0 && run.stage == RunStage::kActive) {
    ScreenLobby(run);
  }
}

void SessionRouter::OnDriverReplaced(const HostedRun& run) {
  for (const auto& [id, route] : routes_) {
    if (route.run.get() == &run) Enter(id, route.guest, route.run);
  }
}

void SessionRouter::OnRunEnded(const HostedRun& run, Answers* out) {
  misfits_.erase(run.name);
  PlaceAll(out);
}

void SessionRouter::LeaveStuckSurveys(Answers* out) {
  for (auto it = routes_.begin(); it != routes_.end() && !runs_->closed();) {
    const Route& route = it->second;
    const bool held =
        route.run->IsStuckInSurvey() && route.guest.hello.run().empty();
    const RunPtr other = held ? RunFor(route.guest) : nullptr;
    if (other == nullptr || other == route.run ||
        (other->IsStuck() && !(other->surveying && CouldGather(*other)))) {
      ++it;
      continue;
    }
    const std::string reason = absl::StrCat(
        "run ", route.run->name,
        " cannot start yet, so the client should reconnect to join run ",
        other->name);
    route.run->driver->CloseSession(route.id, absl::CancelledError());
    out->SendAway(route.guest.sink, Farewell(reason, /*retry=*/true),
                  absl::OkStatus());
    it = routes_.erase(it);
  }
}

int32_t SessionRouter::CountEligible(const v1::Cohort& cohort,
                                     const std::string& dataset,
                                     bool trains) const {
  std::set<std::string> names;
  for (const v1::Register* client : Eligible(cohort, dataset)) {
    if (!trains || absl::c_linear_search(client->kinds(), v1::TRAIN))
      names.insert(client->name());
  }
  return static_cast<int32_t>(names.size());
}

bool SessionRouter::Place(SessionId id, Answers* out) {
  const Guest& guest = *lobby_.Find(id);
  const std::string& name = guest.hello.run();
  if (name.empty()) {
    const RunPtr run = RunFor(guest);
    if (run == nullptr) return false;
    Enter(id, lobby_.Take(id), run);
    // With this client, a stuck survey may have enough if the others follow.
    if (run->IsStuckInSurvey()) callbacks_.on_joined_stuck_survey();
    return true;
  }
  const RunPtr run = runs_->Find(name);
  if (run == nullptr ||
      !RunViewer{guest.hello.register_().name()}.Knows(run->status)) {
    v1::Goodbye goodbye = Farewell(
        absl::StrCat("this coordinator has no run '", Printable(name), "'"),
        /*retry=*/false);
    goodbye.set_more_runs(true);
    lobby_.SendAway(id, std::move(goodbye),
                    absl::NotFoundError("there is no such run"), out);
  } else if (run->stage == RunStage::kEnded) {
    lobby_.SendAway(id, GoodbyeOfEnded(*run), absl::OkStatus(), out);
  } else if (run->stage == RunStage::kActive) {
    Enter(id, lobby_.Take(id), run);
  } else {
    return false;
  }
  return true;
}

void SessionRouter::PlaceAll(Answers* out) {
  for (const SessionId id : lobby_.guests()) Place(id, out);
}

void SessionRouter::Enter(SessionId id, Guest guest, const RunPtr& run) {
  Route& route = routes_[id];
  route.run = run;
  route.guest = guest;
  route.id = run->driver->OpenSession(
      route.guest.peer, std::make_shared<HostedSink>(
                            run, run->ref, options_->has_queue(),
                            std::move(guest), [this, id](const Guest* back) {
                              callbacks_.on_closed_by_run(id, back);
                            }));
  const v1::ClientMessage& hello = route.guest.hello;
  if (hello.has_register_()) run->driver->Receive(route.id, hello);
}

void SessionRouter::SendNotice(SessionId id, Answers* out) const {
  const v1::ClientMessage& hello = lobby_.Find(id)->hello;
  if (!hello.run().empty()) {
    return lobby_.Notify(
        id, absl::StrCat("waiting for run ", hello.run(), " to resume"), out);
  }
  int active = 0, others = 0, excepted = 0;
  for (const RunPtr& run : runs_->all()) {
    if (run->stage != RunStage::kActive) continue;
    if (!CheckAsked(run->cohort, run->dataset, hello.register_()).ok()) {
      ++others;
    } else {
      ++(Excepts(hello.register_(), *run) ? excepted : active);
    }
  }
  std::string text = absl::StrCat("waiting for a run: ", active, " active, ",
                                  runs_->Count(RunStage::kQueued), " queued");
  if (others > 0) {
    absl::StrAppend(&text, ", ", others, " restricted to other clients");
  }
  if (excepted > 0) {
    absl::StrAppend(&text, ", ", excepted,
                    " that this client has joined or left");
  }
  lobby_.Notify(id, text, out,
                /*idle=*/active == 0 && runs_->Count(RunStage::kQueued) == 0);
}

void SessionRouter::OfferLatestModel(const Guest& guest, Answers* out) const {
  const v1::Register& client = guest.hello.register_();
  if (!IsDevice(client) ||
      !absl::c_linear_search(client.features(), kFinalModelFeature)) {
    return;
  }
  const HostedRun* last = nullptr;
  for (auto it = runs_->all().rbegin(); it != runs_->all().rend(); ++it) {
    const HostedRun& run = **it;
    if (run.stage == RunStage::kEnded && run.status.state() == v1::FINISHED &&
        (last == nullptr || run.status.end_time() > last->status.end_time()) &&
        CheckAsked(run.cohort, run.dataset, client).ok()) {
      last = &run;
    }
  }
  if (last == nullptr || !last->fleet) return;
  // The end is known only to the second, and is in calendar time.
  const absl::Time end = absl::FromUnixSeconds(last->status.end_time() + 1);
  out->Send(guest.sink,
            OfferFinalModel(last->name, *last->fleet, absl::Now() - end));
}

RunPtr SessionRouter::RunFor(const Guest& guest) {
  RunPtr stuck, possible;
  for (const RunPtr& run : runs_->all()) {
    if (run->stage != RunStage::kActive ||
        Excepts(guest.hello.register_(), *run) || !Screen(*run, guest)) {
      continue;
    }
    if (!run->IsStuckInSurvey()) return run;
    if (stuck == nullptr) stuck = run;
    if (possible == nullptr && CouldGather(*run)) possible = run;
  }
  return possible != nullptr ? possible : stuck;
}

bool SessionRouter::Screen(HostedRun& run, const Guest& guest) {
  const v1::Register& client = guest.hello.register_();
  const absl::Status accepted = CheckAsked(run.cohort, run.dataset, client);
  if (accepted.ok()) return true;
  Misfits& misfits = misfits_[run.name];
  const bool reports =
      run.status.clients() == 0 ? !misfits.has_offer : !run.dataset.empty();
  if (reports && misfits.names.size() < kMaxMisfits &&
      misfits.names.insert(client.name()).second) {
    run.driver->NoteMisfit(client.name(), accepted);
  }
  return false;
}

void SessionRouter::ScreenLobby(HostedRun& run) {
  for (const SessionId id : lobby_.guests()) Screen(run, *lobby_.Find(id));
}

void SessionRouter::NoteOffers(HostedRun& run) {
  if (run.dataset.empty() || run.stage != RunStage::kActive) return;
  misfits_[run.name].has_offer = !Eligible(run.cohort, run.dataset).empty();
  ScreenLobby(run);
}

bool SessionRouter::CouldGather(const HostedRun& run) const {
  std::set<std::string> willing, inside, excepting;
  for (const v1::Register* client : Eligible(run.cohort, run.dataset)) {
    (Excepts(*client, run) ? excepting : willing).insert(client->name());
  }
  for (const auto& [id, route] : routes_) {
    if (route.run.get() == &run) {
      inside.insert(route.guest.hello.register_().name());
    }
  }
  for (const std::string& name : excepting) willing.erase(name);
  // A client that reviews runs also excepts one that it has accepted.
  const auto outside = std::ranges::count_if(
      willing, [&](const std::string& name) { return !inside.contains(name); });
  // One that has been released keeps its lease for a while.
  const auto joined =
      std::min<std::ptrdiff_t>(run.status.clients(), std::ssize(inside));
  return std::max(std::ssize(willing), outside + joined) >= run.cohort.min();
}

std::vector<const v1::Register*> SessionRouter::Eligible(
    const v1::Cohort& cohort, const std::string& dataset) const {
  std::vector<const v1::Register*> clients;
  const auto add = [&](const Guest& guest) {
    const v1::Register& client = guest.hello.register_();
    if (CheckAsked(cohort, dataset, client).ok()) clients.push_back(&client);
  };
  for (const SessionId id : lobby_.guests()) add(*lobby_.Find(id));
  for (const auto& [id, route] : routes_) add(route.guest);
  return clients;
}

}  // namespace parley
