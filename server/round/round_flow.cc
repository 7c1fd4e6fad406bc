#include "server/round/round_flow.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/base/map_lookup.h"
#include "common/config/goals.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "common/features/client_state.h"
#include "common/wire/failure.h"
#include "server/round/cohort_phase.h"
#include "server/round/round_summary.h"
#include "server/round/totals.h"

namespace parley {
namespace {

// Long rounds get checkpoints more often than checkpoints.every asks for.
constexpr absl::Duration kMostUnsaved = absl::Minutes(1);
constexpr char kMeasuringSection[] = "evaluate";

}  // namespace

RoundFlow::RoundFlow(RoundContext* context, RoundProgram* program)
    : context_(*context),
      program_(*program),
      config_(context->options.config),
      committed_(context->options.committed_rounds),
      watch_(context->options.watch) {
  round_.model_hash = context->options.model_hash;
  wait_.reason = context->options.preparing;
  wait_.expects_return = true;
  if (config_.has_loop()) catch_up_ = std::make_unique<CatchUpPhase>(context);
  NextRound();
}

void RoundFlow::Begin() {
  context_.begun_at = context_.gone_at = context_.out.now;
  if (config_.stop().wall_seconds() > 0 && !IsReplay()) {
    wall_end_ = context_.out.now - context_.options.elapsed +
                absl::Seconds(config_.stop().wall_seconds());
  }
  // A run that only describes has no `stop`.
  if (!IsReplay() && config_.has_stop() && IsLastRound(config_, committed_)) {
    EndRun({v1::FINISHED, "all rounds are already done"});
  } else if (!context_.options.finished.empty()) {
    EndRun({v1::FINISHED, context_.options.finished});
  } else if (const auto reason = watch_.OutOfPatience()) {
    EndRun({v1::FINISHED, *reason});
  } else if (!wait_.reason.empty()) {
    context_.out.Say(wait_.reason);
  }
}

void RoundFlow::On(const event::Ready& ready) {
  if (stage_ != Stage::kWaiting) return;
  if (!ready.status.ok()) {
    return EndRun({v1::FAILED, std::string(ready.status.message())});
  }
  ready_ = true;
  BeginProgram();
  if (wait() != nullptr) context_.out.Say(wait_.reason);
}

absl::InlinedVector<Phase*, 2> RoundFlow::phases() const {
  absl::InlinedVector<Phase*, 2> all;
  if (phase_ != nullptr) all.push_back(phase_);
  if (buffered_ != nullptr && buffered_.get() != phase_) {
    all.push_back(buffered_.get());
  }
  if (catch_up_ != nullptr) all.push_back(catch_up_.get());
  return all;
}

void RoundFlow::OnRegistered(Client& client, Admission::Kind kind) {
  for (Phase* phase : phases()) {
    // The round may just have taken the client as a replacement.
    if (phase == catch_up_.get()) catch_up_->SetCurrentPhase(phase_);
    phase->tasks().OnRegistered(client, kind);
  }
}

TaskTable* RoundFlow::TasksOf(const v1::TaskId& task) const {
  for (Phase* phase : phases()) {
    if (phase->spec().task.task().phase() == task.phase()) {
      return &phase->tasks();
    }
  }
  return nullptr;
}

void RoundFlow::Advance() {
  if (context_.out.now >= wall_end_) {
    Stop({v1::FINISHED, kOutOfTime});
  }
  while (!ended() && AdvanceOnce()) {
  }
}

bool RoundFlow::AdvanceOnce() {
  context_.transfers.Pump();
  for (Phase* phase : phases()) phase->Pump();
  if (stage_ == Stage::kWaiting && ready_) {
    BeginProgram();
    return stage_ != Stage::kWaiting;
  }
  if (stage_ == Stage::kPhase && phase_->out_of_space()) {
    Stop({v1::FAILED, absl::StrCat(phase_->spec().title, ": ",
                                   phase_->tasks().last_failure(),
                                   HowToResume(context_, round_.number))});
    return true;
  }
  if (stage_ == Stage::kPhase && phase_->verdict() != Phase::Verdict::kOpen) {
    ClosePhase();
    return true;
  }
  if (stage_ == Stage::kMeasuring && !progress_.test_set_pending &&
      !progress_.observers_pending) {
    Commit();
    return true;
  }
  return false;
}

void RoundFlow::BeginProgram() {
  if (context_.prepare_round && !context_.prepare_round()) {
    return Follow(step::Wait{.reason = "waiting for the checkpoint"});
  }
  Follow(program_.Begin(round_));
}

void RoundFlow::Follow(ProgramStep step) {
  std::visit([this](auto& taken) { Take(taken); }, step);
}

void RoundFlow::Take(step::Wait& wait) {
  stage_ = Stage::kWaiting;
  wait_ = std::move(wait);
  phase_ = nullptr;
}

void RoundFlow::Take(step::RunPhase& spec) {
  if (progress_.phases == 0) OpenRound(spec.serves ? *spec.serves : spec);
  v1::TaskId& id = *spec.task.mutable_task();
  id.set_run(context_.options.run);
  id.set_term(context_.options.term);
  id.set_round(round_.number);
  id.set_phase(progress_.phases++);
  stage_ = Stage::kPhase;
  if (!spec.buffering) {
    cohort_phase_ = std::make_unique<CohortPhase>(std::move(spec), &context_);
    phase_ = cohort_phase_.get();
    if (catch_up_ != nullptr) catch_up_->SetCurrentPhase(phase_);
    return;
  }
  if (buffered_ == nullptr) {
    buffered_ = std::make_unique<BufferedPhase>(std::move(spec), &context_);
  } else {
    buffered_->Continue(std::move(spec));
  }
  phase_ = buffered_.get();
}

void RoundFlow::Take(step::ContinuePhase& standing) {
  phase_ = standing.phase;
  if (progress_.phases++ == 0) OpenRound(phase_->spec());
  stage_ = Stage::kPhase;
}

void RoundFlow::OpenRound(const step::RunPhase& first) {
  if (round_.number == 0) return;
  if (catch_up_ != nullptr) catch_up_->Continue(first, round_.number);
  v1::RoundOpened& opened = progress_.report.opened;
  opened.set_round(round_.number);
  opened.set_needed(first.policy.needed);
  opened.set_restarts_states(first.restarts_states);
  for (const std::string& name : first.members) {
    v1::CohortMember& member = *opened.add_cohort();
    member.set_client(name);
    const Client* client = context_.registry.Find(name);
    if (client != nullptr && client->part) member.set_part(*client->part);
    member.set_device(client != nullptr && client->is_device);
  }
  v1::JournalRecord record;
  *record.mutable_round_opened() = opened;
  context_.out.Add(effect::Record{std::move(record)});
  progress_.section_start = context_.out.now;
  unsaved_since_ = std::min(unsaved_since_, context_.out.now);
}

void RoundFlow::ClosePhase() {
  const PhaseOutcome outcome = {
      .complete = phase_->verdict() == Phase::Verdict::kComplete,
      .hopeless = phase_->Hopeless(),
      .last_failure = phase_->tasks().last_failure(),
      .last_cause = phase_->tasks().last_cause(),
      .asked = phase_->counts().asked,
      .answered = phase_->counts().answered,
      .failing = phase_->Failing(),
      .refusals = phase_->refusals(),
      .timed_out = context_.out.now >= phase_->continues_at()};
  if (outcome.complete) {
    phase_->Close(round_.record);
    EndSection(phase_->spec().name);
  } else {
    AbandonPhase("too few other clients responded");
  }
  stage_ = Stage::kMeasuring;  // No phase is running any more.
  ProgramStep next = program_.AfterPhase(round_, outcome);
  // Updates have counted only once the new model exists.
  progress_.untold = std::holds_alternative<step::UpdateModel>(next);
  if (outcome.complete && !progress_.untold) phase_->TellCounted();
  Follow(std::move(next));
}

void RoundFlow::AbandonPhase(absl::string_view reason) {
  phase_->Abandon(reason, round_.record);
  if (!phase_->spec().payloads.empty()) {
    context_.out.Add(effect::DiscardAggregate{});
  }
  EndSection(phase_->spec().name);
}

void RoundFlow::Take(step::UpdateModel& update) {
  stage_ = Stage::kAggregating;
  if (catch_up_ != nullptr) catch_up_->Close(round_.record);
  const bool in_use = buffered_ != nullptr ||
                      (catch_up_ != nullptr && catch_up_->tasks().open() > 0);
  context_.out.Add(effect::Aggregate{
      round_.number, std::move(update.rules), in_use, std::move(update.factors),
      std::move(update.values), update.first_value});
}

void RoundFlow::Take(step::SealSum& seal) {
  stage_ = Stage::kSumming;
  context_.out.Add(std::move(seal));
}

void RoundFlow::Take(step::OpenSum& open) {
  stage_ = Stage::kSumming;
  context_.out.Add(std::move(open));
}

void RoundFlow::On(const event::SumDone& done) {
  if (stage_ != Stage::kSumming) return;
  EndSection(kSecureSumSection);
  Follow(program_.AfterSum(round_, done.result));
}

void RoundFlow::On(const event::Aggregated& aggregated) {
  if (stage_ != Stage::kAggregating) return;
  EndSection("aggregate");
  if (!aggregated.status.ok()) {
    step::End end = {
        v1::FAILED,
        absl::StrCat("round ", round_.number,
                     ": aggregation failed: ", aggregated.status.message()),
        CauseOf(aggregated.status).code()};
    if (end_ && IsInterruption(aggregated.status)) end = *end_;
    return EndRun(std::move(end), /*checkpoint=*/aggregated.unchanged);
  }
  round_.model_hash = aggregated.model_hash;
  if (CompressesDownloads(config_)) {
    context_.history->Add({round_.number, aggregated.step});
  }
  progress_.changed = true;
  if (progress_.untold) phase_->TellCounted();
  stage_ = Stage::kMeasuring;
  if (end_) return Commit();
  StartMeasuring();
  Follow(program_.AfterUpdate(round_));
}

void RoundFlow::Take(step::Commit&) {
  stage_ = Stage::kMeasuring;
  StartMeasuring();
}

// The coordinator's measurements run beside the round's remaining phases.
void RoundFlow::StartMeasuring() {
  if (std::exchange(progress_.measuring, true) || IsReplay()) return;
  if (context_.options.observed) {
    progress_.observers_pending = true;
    context_.out.Add(effect::Observe{round_.number, progress_.changed});
  }
  if (EvaluatesCentrally(config_) &&
      EvaluationIsDue(config_, round_, progress_.changed)) {
    progress_.test_set_pending = true;
    context_.out.Add(effect::EvaluateCentrally{round_.number});
  }
}

void RoundFlow::On(const event::CentrallyEvaluated& evaluated) {
  if (ended() || !std::exchange(progress_.test_set_pending, false)) return;
  if (!evaluated.metrics.ok()) {
    return Stop(
        {v1::FAILED, absl::StrCat("round ", round_.number,
                                  config_.evaluation().custom()
                                      ? ": central evaluation failed: "
                                      : ": evaluation on the test set failed: ",
                                  evaluated.metrics.status().message())});
  }
  progress_.report.test_set = *evaluated.metrics;
  progress_.report.test_set_confusion = evaluated.confusion;
  round_.record.mutable_central()->insert(evaluated.metrics->begin(),
                                          evaluated.metrics->end());
}

void RoundFlow::On(const event::Observed& observed) {
  if (ended() || !std::exchange(progress_.observers_pending, false)) return;
  if (!observed.status.ok()) {
    return Stop({v1::FAILED, absl::StrCat("round ", round_.number, ": ",
                                          observed.status.message())});
  }
  round_.record.MergeFrom(observed.findings);
  if (observed.findings.ByteSizeLong() > 0) EndSection(kMeasuringSection);
}

void RoundFlow::Commit() {
  effect::ReportRound& report = progress_.report;
  const bool repeat = MustRepeatEvaluation();
  if (report.test_set) {
    EndSection(kMeasuringSection);
    round_.measures = *report.test_set;
  }
  for (const auto& [name, value] : round_.measures) {
    latest_measures_[name] = value;
  }
  round_.record.set_round(round_.number);
  round_.record.set_model_hash(round_.model_hash);
  v1::JournalRecord record;
  *record.mutable_round_committed() = round_.record;
  context_.out.Add(effect::Record{std::move(record)});

  report.round = std::move(round_.record);
  report.skipped = round_.skipped;
  report.has_loop = config_.has_loop();
  report.held_out_confusion = std::move(round_.confusion);
  report.bytes_up = context_.transfers.bytes_up() - report.bytes_up;
  report.bytes_down = context_.transfers.bytes_down() - report.bytes_down;
  report.registered = static_cast<int32_t>(context_.registry.size());
  if (config_.has_loop() && !EvaluatesCentrally(config_)) {
    // The training loss is all that such a run knows.
    if (const auto loss = Summarize(report, 0).train_loss)
      latest_measures_["loss"] = *loss;
  } else if (!HasEvaluation(config_)) {
    const auto means = WeightedMeans(report.round, v1::TRAIN);
    if (const auto loss = FinalLossOf(report.round)) {
      latest_measures_["loss"] = *loss;
    } else if (const auto local = FindValue(means, "loss")) {
      latest_measures_[kLocalLoss] = *local;
    }
  }
  if (watch_.needs_rounds()) {
    watch_.Add(Summarize(
        report, absl::ToDoubleSeconds(context_.options.elapsed +
                                      (context_.out.now - context_.begun_at))));
  }
  if (!watch_.sites().complete() && !warned_of_goal_) {
    if (const MeasureKind* goal =
            ReachedGoal(config_.stop(), round_.measures)) {
      warned_of_goal_ = true;
      context_.out.Warn(absl::StrCat(
          "round ", round_.number, ": stop.", goal->name,
          " does not end the run yet, because a site is missing from the "
          "evaluation"));
    }
  }
  context_.out.Add(std::move(report));
  committed_ = round_.number;
  if (context_.fleet) context_.fleet->devices.OnRoundCommitted();

  if (std::optional<step::End> end = end_ ? end_ : StopCondition()) {
    return EndRun(*std::move(end), /*checkpoint=*/!repeat);
  }
  const int64_t every = config_.checkpoints().every();
  if (every > 0 && (committed_ % every == 0 ||
                    context_.out.now >= unsaved_since_ + kMostUnsaved)) {
    WriteCheckpoint(/*last=*/false);
  }
  NextRound();
}

void RoundFlow::NextRound() {
  stage_ = Stage::kWaiting;
  phase_ = nullptr;
  if (catch_up_ != nullptr) catch_up_->SetCurrentPhase(nullptr);
  cohort_phase_.reset();
  const uint64_t model_hash = round_.model_hash;
  round_ = {};
  round_.number = committed_ + 1;
  round_.model_hash = model_hash;
  progress_ = {};
  // Commit turns these two into the round's own traffic.
  progress_.report.bytes_up = context_.transfers.bytes_up();
  progress_.report.bytes_down = context_.transfers.bytes_down();
}

// A resumed run would never evaluate the round of its checkpoint, and might
// then stop elsewhere or keep another best model. So a round whose evaluation
// was cut short gets no checkpoint, unless the run has no others.
bool RoundFlow::MustRepeatEvaluation() const {
  if (!end_ || end_->state == v1::FINISHED ||
      config_.checkpoints().every() == 0 ||
      !(watch_.active() || config_.evaluation().custom()) ||
      !EvaluationIsDue(config_, round_, progress_.changed)) {
    return false;
  }
  if (PrefersHeldOut(config_) && round_.measures.empty()) return true;
  return EvaluatesCentrally(config_) ? !progress_.report.test_set
                                     : round_.measures.empty();
}

std::optional<step::End> RoundFlow::StopCondition() const {
  if (IsReplay()) return std::nullopt;
  const bool last = IsLastRound(config_, committed_);
  if (const auto error = watch_.Missing();
      error && (last || !round_.measures.empty())) {
    return step::End{v1::FAILED, *error};
  }
  if (std::string reached =
          watch_.sites().Reached(config_.stop(), committed_, round_.measures);
      !reached.empty()) {
    return step::End{v1::FINISHED, std::move(reached)};
  }
  if (!round_.finished.empty()) return step::End{v1::FINISHED, round_.finished};
  if (last) return step::End{v1::FINISHED, "all rounds are done"};
  if (const auto reason = watch_.OutOfPatience()) {
    return step::End{v1::FINISHED, *reason};
  }
  return std::nullopt;
}

void RoundFlow::WriteCheckpoint(bool last) {
  if (WorkloadOf(config_).has_app) return;
  unsaved_since_ = absl::InfiniteFuture();
  effect::WriteCheckpoint checkpoint{committed_, last};
  program_.Save(checkpoint.head);
  if (context_.fleet) context_.fleet->devices.Save(checkpoint.head);
  context_.out.Add(std::move(checkpoint));
}

void RoundFlow::Take(step::HandOver& hand_over) {
  stage_ = Stage::kHandingOver;
  phase_ = nullptr;
  v1::JournalRecord record;
  *record.mutable_surveyed() = round_.record;
  context_.out.Add(effect::Record{std::move(record)});
  context_.out.Add(std::move(hand_over));
}

void RoundFlow::Take(step::End& end) { Stop(std::move(end)); }

void RoundFlow::Stop(step::End end) {
  if (end_) return;
  end_ = std::move(end);
  if (stage_ == Stage::kAggregating) return;  // Its end commits the round.
  if (stage_ == Stage::kPhase) AbandonPhase("the run ended");
  progress_.measuring ? Commit() : EndRun(*end_);
}

void RoundFlow::EndRun(step::End end, bool checkpoint) {
  if (buffered_ != nullptr) buffered_->Abandon("the run ended", round_.record);
  if (catch_up_ != nullptr) catch_up_->Abandon("the run ended", round_.record);
  stage_ = Stage::kEnded;
  if (committed_ == round_.number) phase_ = nullptr;
  if (committed_ > 0 && checkpoint) WriteCheckpoint(/*last=*/true);
  end_ = std::move(end);
}

void RoundFlow::EndSection(const std::string& name) {
  auto& sections = progress_.report.phase_seconds;
  auto section = absl::c_find_if(
      sections, [&name](const auto& known) { return known.first == name; });
  if (section == sections.end()) {
    section = sections.emplace(section, name, 0);
  }
  section->second += absl::ToDoubleSeconds(
      context_.out.now -
      std::exchange(progress_.section_start, context_.out.now));
}

absl::Time RoundFlow::NextTimer() const {
  absl::Time next = std::min(end_ ? absl::InfiniteFuture() : wall_end_,
                             context_.transfers.NextTimer());
  for (const Phase* phase : phases()) next = std::min(next, phase->NextTimer());
  const bool wakes = wait() != nullptr && wait_.until > context_.out.now;
  return wakes ? std::min(next, wait_.until) : next;
}

std::string RoundFlow::WaitsFor() const {
  switch (stage_) {
    case Stage::kWaiting:
      return wait_.reason;
    case Stage::kPhase:
      return phase_->WaitsFor();
    case Stage::kSumming:
      return "waiting for the secure sum to be stored or opened";
    case Stage::kAggregating:
      return absl::StrCat("round ", round_.number,
                          ": waiting for aggregation to complete");
    case Stage::kMeasuring:
      return absl::StrCat("round ", round_.number, ": waiting for the ",
                          progress_.test_set_pending
                              ? "evaluation on the test set"
                              : "diagnostics");
    case Stage::kHandingOver:
      return "starting the run";
    case Stage::kEnded:
      break;
  }
  return "";
}

v1::RunStatus RoundFlow::Status() const {
  v1::RunStatus status;
  status.set_run(context_.options.run);
  status.set_round(committed_);
  status.set_rounds(
      IsReplay() ? std::ssize(context_.options.script)
                 : std::max<int64_t>(config_.stop().rounds(),
                                     EndsItself(config_) ? committed_ : 0));
  if (ended()) {
    status.set_state(end_->state);
    status.set_detail(end_->reason);
    // The answers to a round that was never committed have used budget too.
    if (committed_ < round_.number && round_.record.has_epsilon()) {
      status.set_epsilon(round_.record.epsilon());
    }
  } else if (stage_ == Stage::kWaiting || round_.number == 0) {
    status.set_state(v1::WAITING);
    status.set_detail(WaitsFor());
    status.set_awaited(wait() != nullptr ? wait_.awaited : 0);
  } else {
    status.set_state(v1::RUNNING);
    status.set_round(round_.number);
    status.set_phase(stage_ == Stage::kPhase         ? phase_->spec().name
                     : stage_ == Stage::kSumming     ? kSecureSumSection
                     : stage_ == Stage::kAggregating ? "aggregate"
                                                     : kMeasuringSection);
  }
  // Only the app knows how many rounds there will be.
  if (WorkloadOf(config_).has_app) status.set_rounds(status.round());
  if (phase_ != nullptr && !ended()) {
    const Phase::Counts counts = phase_->counts();
    status.set_asked(counts.asked);
    status.set_done(counts.answered);
    status.set_awaited(counts.awaited);
  }
  for (const auto& [name, value] : latest_measures_) {
    if (name == "loss") {
      status.set_loss(value);
    } else if (name == "accuracy") {
      status.set_accuracy(value);
    } else {
      (*status.mutable_measures())[name] = value;
    }
  }
  status.set_bytes_up(context_.transfers.bytes_up());
  status.set_bytes_down(context_.transfers.bytes_down());
  status.set_clients(static_cast<int32_t>(context_.registry.size()));
  status.set_lost(context_.registry.lost());
  if (const std::optional<Fleet>& fleet = context_.fleet) {
    status.mutable_fleet()->set_known(fleet->devices.size());
    status.mutable_fleet()->set_waiting(ended() ? 0 : fleet->waiting);
    status.mutable_fleet()->set_check_ins(fleet->check_ins);
  }
  return status;
}

}  // namespace parley
