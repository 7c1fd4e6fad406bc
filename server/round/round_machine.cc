#include "server/round/round_machine.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <optional>

#include "absl/algorithm/container.h"
#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/config/workload.h"
#include "common/features/rules/offered_datasets.h"
#include "common/wire/check_in.h"
#include "server/registry/welcome.h"
#include "server/round/fleet/check_in_desk.h"
#include "server/round/phase.h"
#include "server/round/round_context.h"
#include "server/round/round_flow.h"
#include "server/round/stall_watch.h"
#include "server/round/status_reporter.h"
#include "server/run/farewell.h"
#include "server/run/reception.h"

namespace parley {
namespace {

constexpr char kForeignTask[] =
    "it is about work that was not assigned to this client";

RegistryOptions ToRegistryOptions(
    const RoundMachineOptions& options,
    std::function<absl::Status(const v1::Register&)> admits) {
  const v1::RunConfig& config = options.config;
  RegistryOptions registry =
      RegistryOptionsOf(config, options.run, options.term, options.token_key);
  registry.admits = std::move(admits);
  const bool wide = options.spec.dtype() == DType::kFloat64;
  for (v1::Encoding encoding : {config.wire().down(), config.wire().up()}) {
    if (encoding == v1::ENCODING_UNSPECIFIED) {
      encoding = wide ? v1::ENCODING_FLOAT64 : v1::ENCODING_FLOAT32;
    }
    registry.encodings.push_back(encoding);
  }
  registry.reserved_parts = options.parts;
  // A replay is of those who took part, whoever they are here.
  if (!options.script.empty()) registry.cohort.Clear();
  for (const v1::RoundOpened& round : options.script) {
    for (const v1::CohortMember& member : round.cohort()) {
      if (member.has_part())
        registry.reserved_parts[member.client()] = member.part();
    }
  }
  return registry;
}

v1::ServerMessage WelcomeOf(const RoundMachineOptions& options) {
  v1::ServerMessage welcome =
      MakeWelcome(options.config, options.spec, options.run_id);
  if (options.start_file) {
    *welcome.mutable_registered()->mutable_start_file() = *options.start_file;
  }
  welcome.mutable_registered()->set_submitted_by(options.submitted_by);
  return welcome;
}

}  // namespace

// Brings together those who come (Reception), the rounds (RoundFlow) and what
// people are told.
class RoundMachine::Impl {
 public:
  Impl(const RoundMachineOptions& options, const ProgramFactory& make_program)
      : context_(options, ToRegistryOptions(options,
                                            [this](const v1::Register& client) {
                                              return program_->Admits(client);
                                            })),
        program_(make_program(&context_)),
        out_(context_.out),
        reception_(
            WelcomeOf(context_.options),
            absl::Seconds(context_.options.config.limits().lease_seconds()),
            &context_.registry, &out_,
            [this](Client& client) {
              for (Phase* phase : flow_.phases()) {
                phase->tasks().OnDisconnected(client);
              }
            },
            {options.first_run_id, options.submitted_by}),
        flow_(&context_, program_.get()),
        reporter_(&context_, &flow_),
        stall_(&context_, &flow_) {
    if (!context_.fleet) return;
    desk_.emplace(
        &context_, &reception_, &flow_,
        CheckInDesk::Host{
            std::bind_front(&Impl::OnRegister, this),
            std::bind_front(&Impl::Forget, this),
            [this](const std::string& name, absl::string_view reason) {
              RemoveClient(name, reason, /*lost=*/false);
            }});
    context_.prepare_round = [this] { return desk_->PrepareRound(); };
  }

  std::vector<RoundEffect> Step(RoundEvent event, absl::Time now);

 private:
  void On(event::SessionOpened& e) { reception_.Open(e); }
  void On(event::MessageReceived& e);
  void On(event::SessionClosed& e) {
    if (desk_) desk_->EndWait(e.session);
    reception_.Forget(e.session);
  }
  // Returns the table of a transfer's task, or refuses the transfer.
  TaskTable* Authorize(TransferId transfer, const v1::TaskId& task,
                       const std::string& token);
  void On(event::DownloadRequested& e) {
    if (auto* tasks =
            Authorize(e.transfer, e.request.task(), e.request.token())) {
      tasks->OnDownloadRequested(e.transfer, e.request);
    }
  }
  void On(event::UploadRequested& e) {
    if (auto* tasks =
            Authorize(e.transfer, e.header.task(), e.header.token())) {
      tasks->OnUploadRequested(e.transfer, e.header.task());
    }
  }
  void On(event::TransferEnded& e) { context_.transfers.On(e); }
  void On(event::ChunksStaged& e) { context_.transfers.On(e); }
  void On(event::Aggregated& e) { flow_.On(e); }
  void On(event::CentrallyEvaluated& e) { flow_.On(e); }
  void On(event::Ready& e) { flow_.On(e); }
  void On(event::SumDone& e) { flow_.On(e); }
  void On(event::AppStep& e) { context_.app_steps.push_back(std::move(e)); }
  void On(event::Observed& e) { flow_.On(e); }
  void On(event::TimerFired&) {}
  void On(event::Checkpointed& e) {
    if (desk_) desk_->OnCheckpointed(e.round);
  }
  void On(event::MisfitNoted& e) {
    context_.registry.misfits().Add(e.client, e.reason, /*asked=*/false);
    if (e.cause == v1::Cause::OTHER_APP_VERSION)
      reception_.Warn(
          e.client,
          PublicWarning(
              kSiteLeftOut, "",
              "left out, because it offers another version of the app"));
  }
  void On(event::RunWritten& e);
  void On(event::StopRequested& e) {
    if (ended_) {
      hurries_ = true;
      return reception_.Hurry();
    }
    // The state of an app that sends messages is in no checkpoint.
    if (!flow_.ending()) resumes_ = e.resumes && !has_app();
    flow_.Stop({e.state, e.reason});
  }

  void OnRegister(SessionId id, Session& session, const v1::Register& request);
  void RecordPart(const Client& client);
  void MaybeSortParts();
  void WatchSteps(const Client& client, const v1::ClientMessage& message);
  void WatchProgress(const Client& client);
  void OnLeave(SessionId id, const std::string& name, const v1::Leave& leave);
  // Of a client that is not there. A replay's clients keep theirs.
  void YieldPart(const std::string& name) {
    if (!context_.options.script.empty()) return;
    context_.registry.Yield(name, out_.now + kPartClaim);
  }
  void RemoveClient(const std::string& name, absl::string_view reason,
                    bool lost);
  // Removes a client that has no open task.
  void Forget(const std::string& name);
  bool has_app() const { return WorkloadOf(context_.options.config).has_app; }
  // Fits and descriptions name the sites that they lack in their own results.
  void WarnOfAbsentSites() {
    if (!desk_ && !WorkloadOf(context_.options.config).is_exact_analysis)
      reception_.WarnOfAbsentSites();
  }

  void EndRun();
  void TellWaiting();
  void SetTimer();

  RoundContext context_;
  const std::unique_ptr<RoundProgram> program_;
  Outbox& out_;
  Reception reception_;
  RoundFlow flow_;
  StatusReporter reporter_;
  StallWatch stall_;
  std::optional<CheckInDesk> desk_;

  bool begun_ = false;
  bool ended_ = false;
  bool parts_sorted_ = false;
  bool resumes_ = false;   // it was stopped to be taken up again
  bool was_over_ = false;  // when this coordinator took it up
  bool hurries_ = false;   // nobody is to be waited for

  // Clients repeat the last notice to people by themselves.
  std::string notice_;
  absl::flat_hash_set<SessionId> noticed_;  // have it

  absl::Time timer_ = absl::InfiniteFuture();
};

std::vector<RoundEffect> RoundMachine::Impl::Step(RoundEvent event,
                                                  absl::Time now) {
  out_.now = std::max(out_.now, now);
  if (!begun_) {
    begun_ = true;
    for (const auto& [name, part] : context_.options.parts) YieldPart(name);
    flow_.Begin();
    was_over_ = flow_.ended();
  }
  std::visit([&](auto& e) { On(e); }, event);
  if (ended_) {
    if (reception_.TakeDeserted()) out_.Add(effect::Dismissed{});
    if ((reception_.Lingers() || reception_.Delivers()) &&
        std::exchange(timer_, reception_.linger_until()) !=
            reception_.linger_until()) {
      out_.Add(effect::SetTimer{timer_});
    }
    return out_.Take();
  }
  if (out_.now >= timer_) timer_ = absl::InfiniteFuture();
  reception_.Expire([this](const std::string& name, const std::string& reason) {
    RemoveClient(name, reason, /*lost=*/true);
  });
  if (desk_) desk_->DismissFailing();
  Misfits& misfits = context_.registry.misfits();
  // Whoever is about to come back may fit.
  const bool expects = flow_.wait() != nullptr &&
                       flow_.wait()->expects_return &&
                       out_.now < flow_.wait()->until;
  const std::optional<Fleet>& fleet = context_.fleet;
  const int64_t devices =
      fleet ? fleet->devices.size() - fleet->devices.unfit() : 0;
  misfits.Look(context_.registry.size() + devices + (expects ? 1 : 0),
               out_.now);
  if (out_.now >= misfits.gives_up_at()) {
    flow_.Stop({v1::FAILED, misfits.Text()});
  } else if (!fleet) {
    const v1::Cohort& cohort = context_.options.config.cohort();
    if (auto why = misfits.WhyTooFew(context_.registry.size(), cohort.min(),
                                     cohort.expected()))
      flow_.Stop({v1::FAILED, *std::move(why)});
  }
  MaybeSortParts();
  flow_.Advance();
  if (desk_ && desk_->Poll()) flow_.Advance();
  context_.watch.OnPosition(flow_.round(), out_.now);
  // Without a phase, the coordinator is working or waiting for clients itself.
  if (flow_.running() == nullptr) context_.watch.OnWork(out_.now);
  if (auto end = stall_.Look()) flow_.Stop(*std::move(end));
  reporter_.ReportStatus();
  if (flow_.ended()) {
    EndRun();
  } else {
    TellWaiting();
    SetTimer();
  }
  std::vector<RoundEffect> effects = out_.Take();
  for (RoundEffect& effect : effects) {
    if (auto* const report = std::get_if<effect::ReportRound>(&effect)) {
      WarnOfAbsentSites();
      report->warnings = reception_.TakeWarnings();
    }
    const auto* send = std::get_if<effect::Send>(&effect);
    if (send != nullptr && send->message.has_task()) {
      reception_.PayForTask(send->session);
    }
  }
  return effects;
}

// ------------------------------------------------------------------ sessions

void RoundMachine::Impl::On(event::MessageReceived& e) {
  // A device that waits sends nothing but Leave.
  if (desk_ && desk_->EndWait(e.session)) {
    return reception_.End(e.session, absl::OkStatus());
  }
  const Reception::Heard heard = reception_.Hear(e);
  Session* const session = heard.session;
  Client* const client = heard.client;
  if (session == nullptr) return;
  const v1::ClientMessage& message = e.message;
  if (client == nullptr) {
    const v1::Register& hello = message.register_();
    if (desk_ && desk_->CheckIn(e.session, *session, hello)) return;
    return OnRegister(e.session, *session, hello);
  }
  if (ended_ && !message.has_leave()) return;
  if (client->is_device) desk_->OnMessage(*client, message);
  if (context_.options.config.has_loop()) WatchSteps(*client, message);
  if (!message.has_heartbeat() || message.heartbeat().working())
    context_.watch.OnWork(out_.now);
  const auto owns = [&](const v1::TaskId& task) {
    const bool own = task.client() == client->name &&
                     task.run() == out_.run() && task.term() == out_.term();
    if (!own) reception_.Strike(e.session, *session, kForeignTask);
    return own;
  };
  const auto answered = [&](const v1::TaskId& task) -> TaskTable* {
    if (!owns(task)) return nullptr;
    TaskTable* const tasks = flow_.TasksOf(task);
    if (tasks == nullptr) AnswerLate(out_, *client, task);
    return tasks;
  };
  switch (message.kind_case()) {
    case v1::ClientMessage::kHeartbeat:
      return WatchProgress(*client);
    case v1::ClientMessage::kSurveyed:  // to a question before the run
      break;
    case v1::ClientMessage::kProgress: {
      const v1::TaskProgress& progress = message.progress();
      if (!owns(progress.task())) break;
      if (!(progress.fraction() >= 0 && progress.fraction() <= 1)) {
        reception_.Strike(
            e.session, *session,
            absl::StrCat("the reported progress must be from 0 to 1, got ",
                         progress.fraction()));
      } else if (TaskTable* tasks = flow_.TasksOf(progress.task())) {
        tasks->OnProgress(progress);
      }
      break;
    }
    case v1::ClientMessage::kUpdateReady:
      if (TaskTable* tasks = answered(message.update_ready().task())) {
        tasks->OnUpdateReady(*client,
                             std::move(*e.message.mutable_update_ready()));
      }
      break;
    case v1::ClientMessage::kTaskFailed:
      if (TaskTable* tasks = answered(message.task_failed().task())) {
        tasks->OnTaskFailed(*client, message.task_failed());
      }
      break;
    case v1::ClientMessage::kLeave:
      OnLeave(e.session, client->name, message.leave());
      break;
    case v1::ClientMessage::kRegister:
    case v1::ClientMessage::kPeerReports:
    case v1::ClientMessage::kPeerDone:
    case v1::ClientMessage::kResultPiece:
    case v1::ClientMessage::KIND_NOT_SET:
      reception_.Strike(e.session, *session,
                        "its type is not used in a federated run (is the "
                        "client a different Parley version?)");
      break;
  }
}

// Acts if a client that owes an answer sends heartbeats while nobody works.
// Rounds that lack clients are StallWatch's concern.
void RoundMachine::Impl::WatchProgress(const Client& client) {
  const auto is_awaited = [&client](const Phase* phase) {
    return phase->IsBusy(client);
  };
  if (absl::c_none_of(flow_.phases(), is_awaited)) return;
  const ProgressWatch::Action action = context_.watch.Poll(out_.now);
  if (action == ProgressWatch::Action::kNone) return;
  const std::string idle = context_.watch.Describe(out_.now);
  if (action == ProgressWatch::Action::kGiveUp) {
    return flow_.Stop(
        {v1::FAILED,
         absl::StrCat(idle, " (limits.unfit_seconds): ", flow_.WaitsFor(),
                      HowToResume(context_, flow_.round()))});
  }
  out_.Warn(absl::StrCat(idle, ": ", flow_.WaitsFor()));
  if (action == ProgressWatch::Action::kRemind) return;
  // A round begins with the coordinator's model, so that is the state to go
  // back to. Each client gets its task again when it reconnects.
  std::vector<SessionId> awaited;
  for (const auto& [id, session] : reception_.sessions().all()) {
    const Client* const other = context_.registry.Find(session.client);
    const auto owes = [other](Phase* phase) { return phase->IsBusy(*other); };
    if (other != nullptr && absl::c_any_of(flow_.phases(), owes))
      awaited.push_back(id);
  }
  for (const SessionId id : awaited)
    reception_.End(id, absl::UnavailableError("the run makes no progress"));
}

void RoundMachine::Impl::WatchSteps(const Client& client,
                                    const v1::ClientMessage& message) {
  StepWatch& steps = context_.steps;
  if (message.has_progress()) {
    const v1::TaskProgress& progress = message.progress();
    return steps.OnWorking(
        client.name,
        static_cast<double>(progress.task().round()) + progress.fraction(),
        out_.now);
  }
  if (message.has_leave() || message.has_task_failed())
    return steps.Forget(client.name);
  if (!message.has_heartbeat()) return steps.OnWaiting(client.name, out_.now);
  for (const Phase* const phase : flow_.phases()) {
    const std::optional<size_t> i = phase->tasks().Find(client.name);
    if (!i || phase->tasks()[*i].state != TaskTable::State::kAsked) continue;
    // A site downloads only if its loop has answered the previous task.
    phase->tasks()[*i].lane.download != 0
        ? steps.OnWaiting(client.name, out_.now)
        : steps.OnWorking(client.name, std::nullopt, out_.now);
  }
}

// -------------------------------------------------------------- registration

void RoundMachine::Impl::OnRegister(SessionId id, Session& session,
                                    const v1::Register& request) {
  const auto admission = reception_.Admit(id, session, request);
  if (!admission) return;
  Client& client = *admission->client;
  context_.watch.OnWork(out_.now);
  if (admission->part_is_new) RecordPart(client);
  if (admission->kind != Admission::Kind::kResumed)
    context_.steps.Forget(client.name);
  client.is_device = desk_ && IsDevice(request);
  if (client.Can(v1::TRAIN) || context_.options.config.evaluation().only()) {
    if (!desk_ || !context_.fleet->barred.contains(client.name)) {
      context_.pool.Add(client.name);
    }
    context_.evaluators.erase(client.name);
  } else {
    context_.pool.Remove(client.name);
    context_.evaluators.insert(client.name);
  }
  switch (admission->kind) {
    case Admission::Kind::kNew:
      if (has_app()) out_.Add(effect::Presence{client.name, true});
      if (!client.is_device) {
        out_.Say(absl::StrCat(client.name, " joined, ",
                              context_.registry.size(), " registered"));
      }
      if (const auto untold = context_.untold.find(client.name);
          untold != context_.untold.end()) {
        if (untold->second.first == client.incarnation) {
          client.last_over = std::move(untold->second.second);
          RepeatTaskOver(out_, client);
        }
        context_.untold.erase(untold);
      }
      break;
    case Admission::Kind::kResumed:
      if (client.last_over && !client.last_over_told) {
        RepeatTaskOver(out_, client);
      }
      break;
    case Admission::Kind::kRestarted:
      client.last_over.reset();
      client.answered_version.reset();
      client.excluded_until_round = client.missed_rounds = 0;
      out_.Say(absl::StrCat(client.name, " reconnected after a restart"));
      if (has_app())
        reception_.Warn(client.name,
                        PublicWarning("restarted", "",
                                      "restarted, and lost its context.state"));
      break;
  }
  flow_.OnRegistered(client, admission->kind);
}

void RoundMachine::Impl::RecordPart(const Client& client) {
  v1::JournalRecord record;
  record.mutable_part_given()->set_client(client.name);
  record.mutable_part_given()->set_part(*client.part);
  out_.Add(effect::Record{std::move(record)});
}

// Parts are sorted once, when enough clients are there for the first round. A
// run that has opened a round before, a replay and a fleet keep their parts.
void RoundMachine::Impl::MaybeSortParts() {
  const RoundMachineOptions& options = context_.options;
  if (parts_sorted_ || desk_ || options.committed_rounds > 0 ||
      !options.opened.empty() || !options.script.empty() ||
      std::cmp_less(context_.registry.size(),
                    std::max(1, options.config.cohort().min()))) {
    return;
  }
  parts_sorted_ = true;
  for (const Client* client : reception_.SortParts()) RecordPart(*client);
}

void RoundMachine::Impl::OnLeave(SessionId id, const std::string& name,
                                 const v1::Leave& leave) {
  const std::string reason = absl::StrCat(
      "left", leave.reason().empty() ? "" : ": ", Printable(leave.reason()));
  RemoveClient(std::string(name), reason, /*lost=*/false);
  reception_.OnLeave(id, leave);
}

void RoundMachine::Impl::Forget(const std::string& name) {
  context_.registry.Remove(name);
  YieldPart(name);
  context_.pool.Remove(name);
  context_.steps.Forget(name);
  context_.evaluators.erase(name);
  if (has_app()) out_.Add(effect::Presence{name, false});
  context_.gone_at = out_.now;
}

void RoundMachine::Impl::RemoveClient(const std::string& name,
                                      absl::string_view reason, bool lost) {
  Forget(name);
  out_.Say(absl::StrCat(name, " ", reason, "; ", context_.registry.size(),
                        " registered"));
  for (Phase* phase : flow_.phases()) phase->tasks().OnGone(name, reason, lost);
}

// ----------------------------------------------------------------- transfers

TaskTable* RoundMachine::Impl::Authorize(TransferId transfer,
                                         const v1::TaskId& task,
                                         const std::string& token) {
  const bool known =
      context_.registry.FindByToken(task.client(), token) != nullptr;
  TaskTable* const tasks = known && !ended_ ? flow_.TasksOf(task) : nullptr;
  if (tasks != nullptr) return tasks;
  context_.transfers.Refuse(
      transfer, known ? absl::AbortedError("the coordinator is no longer "
                                           "waiting for work from this client")
                      : absl::PermissionDeniedError(
                            "the coordinator does not recognize this client's "
                            "session token; the client must register again"));
  return nullptr;
}

// -------------------------------------------------------------------- people

void RoundMachine::Impl::EndRun() {
  ended_ = true;
  const bool well = flow_.end().state == v1::FINISHED;
  out_.Say(absl::StrCat("the run ended: ", flow_.end().reason),
           well ? LogLevel::kInfo : LogLevel::kWarning);
  reception_.HoldBack();
  timer_ = absl::InfiniteFuture();
  out_.Add(effect::SetTimer{absl::InfiniteFuture()});
  out_.Add(
      effect::EndRun{flow_.end().state, flow_.end().reason, flow_.end().cause});
}

void RoundMachine::Impl::On(event::RunWritten& e) {
  const bool waits = e.state != v1::STOPPED && !hurries_;
  v1::Goodbye goodbye = FarewellOf(e.state, e.cause, resumes_);
  if (goodbye.run_over() && !has_app()) {
    goodbye.set_final_model(
        context_.options.config.checkpoints().withhold_final_model()
            ? v1::Goodbye::WITHHELD
            : v1::Goodbye::OFFERED);
  }
  Linger linger = {waits ? context_.options.linger : absl::ZeroDuration(),
                   /*anybody=*/was_over_};
  // Absent devices learn of the end only if all of them return soon enough.
  if (const absl::Duration all_return = absl::Seconds(
          context_.options.config.cohort().check_in_seconds() + 1);
      desk_ && all_return <= linger.time) {
    linger = {all_return, /*anybody=*/true};
  }
  if (desk_ && goodbye.run_over()) {
    linger.fleet = FinishedFleetOf(context_.options.config);
  }
  if (linger.fleet && linger.time > absl::ZeroDuration() && !linger.anybody) {
    out_.Say(
        "devices that are away do not get the final model, because this "
        "coordinator exits; one with a queue would keep offering it");
  }
  linger.model_bytes = context_.options.spec.bytes();
  reception_.Close(std::move(goodbye), linger);
  if (reception_.Delivers()) {
    out_.Say("waiting for the sites to download the final model");
  }
  if (!reception_.Lingers()) return;
  out_.Say(
      absl::StrCat("waiting up to ", absl::FormatDuration(linger.time),
                   " to notify disconnected clients that the run has ended"));
}

void RoundMachine::Impl::TellWaiting() {
  const std::string text = reporter_.ReportWaiting();
  if (text.empty()) return;
  auto had = std::exchange(noticed_, {});
  if (std::exchange(notice_, text) != text) had.clear();
  v1::ServerMessage notice;
  notice.mutable_notice()->set_text(text);
  for (const auto& [id, session] : reception_.sessions().all()) {
    const Client* client = context_.registry.Find(session.client);
    const auto busy = [client](Phase* phase) { return phase->IsBusy(*client); };
    if (client == nullptr || absl::c_any_of(flow_.phases(), busy)) continue;
    if (!had.contains(id)) out_.Send(id, notice);
    noticed_.insert(id);
  }
}

void RoundMachine::Impl::SetTimer() {
  absl::Time next = std::min(flow_.NextTimer(), reporter_.NextTimer());
  next = std::min({next, reception_.NextTimer(),
                   context_.registry.misfits().gives_up_at()});
  if (desk_) next = std::min(next, desk_->NextTimer());
  // One that fires too early does no harm; moving it at each message would.
  if (next >= timer_) return;
  timer_ = next;
  out_.Add(effect::SetTimer{next});
}

RoundMachine::RoundMachine(const RoundMachineOptions& options,
                           const ProgramFactory& make_program)
    : impl_(std::make_unique<Impl>(options, make_program)) {}

RoundMachine::~RoundMachine() = default;

std::vector<RoundEffect> RoundMachine::Step(RoundEvent event, absl::Time now) {
  return impl_->Step(std::move(event), now);
}

}  // namespace parley
