#include "server/round/task_table.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/features/client_state.h"
#include "common/wire/coded_payload.h"
#include "common/wire/encoding.h"
#include "common/wire/failure.h"
#include "common/wire/protocol.h"
#include "common/wire/spec.h"
#include "server/round/update_check.h"

namespace parley {
namespace {

constexpr absl::Duration kFirstBackOff = absl::Seconds(1);
constexpr absl::Duration kMaxBackOff = absl::Seconds(30);

void Blame(Client& client, v1::Cause::Code cause, absl::Time now) {
  client.divergences =
      cause == v1::Cause::DIVERGED ? client.divergences + 1 : 0;
  const int doublings = std::min(client.failures++, 5);
  client.not_before =
      now + std::min(kMaxBackOff, kFirstBackOff * (int64_t{1} << doublings));
}

// Chunks in messages may take as much memory as all permitted transfers would.
bool FitsInline(size_t slot, uint64_t bytes, const RoundContext& context) {
  const uint64_t most = context.options.config.wire().inline_bytes();
  return bytes > 0 && bytes <= most &&
         slot < context.transfers.permits() * kMaxChunkBytes / bytes;
}

// Returns the fragments of the task's model that have changed since version
// `base`, or none if all of them have.
google::protobuf::RepeatedPtrField<v1::Payload> FragmentsSince(
    int64_t base, const v1::Task& task, const RoundContext& context) {
  google::protobuf::RepeatedPtrField<v1::Payload> payloads;
  if (task.model_version() - base >= std::ssize(context.fragments))
    return payloads;
  for (int64_t round = base + 1; round <= task.model_version(); ++round) {
    const Fragment& fragment = ForRound(context.fragments, round);
    v1::Payload& payload = *payloads.Add();
    payload = PayloadFor(fragment.payload, fragment.spec,
                         task.payloads(0).encoding());
    payload.clear_spec();
    payload.set_base_version(base);
  }
  return payloads;
}

}  // namespace

TaskTable::TaskTable(step::RunPhase spec, RoundContext* context,
                     Listener* listener)
    : context_(*context),
      transfers_(context->transfers),
      listener_(*listener),
      spec_(std::move(spec)),
      task_(std::make_shared<v1::Task>(spec_.task)) {}

void TaskTable::SetState(Slot& slot, State state) {
  --counts_[static_cast<size_t>(slot.state)];
  ++counts_[static_cast<size_t>(state)];
  slot.state = state;
}

std::optional<size_t> TaskTable::Find(absl::string_view client) const {
  const auto it = slot_of_.find(client);
  return it == slot_of_.end() ? std::nullopt : std::optional(it->second);
}

v1::TaskId TaskTable::IdOf(size_t i) const {
  v1::TaskId id = slots_[i].task->task();
  id.set_client(slots_[i].client);
  id.set_attempt(slots_[i].attempt);
  return id;
}

std::optional<size_t> TaskTable::Match(const v1::TaskId& task) const {
  const std::optional<size_t> i = Find(task.client());
  return i && SameTask(IdOf(*i), task) ? i : std::nullopt;
}

v1::Task TaskTable::TaskFor(size_t i) const {
  v1::Task task = *slots_[i].task;
  *task.mutable_task() = IdOf(i);
  if (!slots_[i].fragments.empty()) {
    *task.mutable_payloads() = slots_[i].fragments;
  }
  if (spec_.customize) spec_.customize(slots_[i].client, task);
  return task;
}

v1::TaskOutcome TaskTable::OutcomeOf(size_t i) const {
  const Slot& slot = slots_[i];
  v1::TaskOutcome outcome;
  outcome.set_client(slot.client);
  outcome.set_kind(task_->kind());
  outcome.set_counted(slot.state == State::kComplete);
  outcome.set_reason(slot.reason);
  if (!slot.reason.empty()) outcome.mutable_cause()->set_code(slot.cause);
  outcome.set_weight(slot.answer.weight());
  outcome.set_local_steps(slot.answer.local_steps());
  outcome.set_norm(slot.answer.norm());
  outcome.set_seconds(slot.answer.seconds());
  *outcome.mutable_scalars() = slot.answer.scalars();
  outcome.set_staleness(task_->task().round() - slot.task->task().round());
  outcome.set_state_lost(slot.answer.state_lost());
  return outcome;
}

void TaskTable::Add(const std::string& client) { AskOrHold(NewSlot(client)); }

size_t TaskTable::Assign(const std::string& client, v1::Task task,
                         SharedBytes body) {
  const std::optional<size_t> used = Find(client);
  const size_t i = used ? *used : NewSlot(client);
  Slot& slot = slots_[i];
  slot.task = std::make_shared<const v1::Task>(std::move(task));
  slot.message = std::move(body);
  slot.reason.clear();
  slot.answer.Clear();
  used ? Restart(i) : AskOrHold(i);
  return i;
}

size_t TaskTable::NewSlot(const std::string& client) {
  if (free_.empty()) {
    free_.push_back(slots_.size());
    slots_.emplace_back();
  }
  const size_t i = free_.back();
  free_.pop_back();
  slots_[i].client = client;
  slot_of_[client] = i;
  transfers_.Open(slots_[i].lane, this, i);
  return i;
}

void TaskTable::Free(size_t i) {
  Slot& slot = slots_[i];
  Reset(slot);
  SetState(slot, State::kFree);
  slot_of_.erase(slot.client);
  slot = Slot();
  free_.push_back(i);
}

void TaskTable::AskOrHold(size_t i) {
  Slot& slot = slots_[i];
  SetState(slot, State::kHeld);
  slot.progress.reset();
  if (slot.task != task_ && !slot.message) {
    slot.task = task_;
    slot.attempt = 1;
  }
  const Client* client = context_.registry.Find(slot.client);
  if (holding_ || client == nullptr || client->session == 0) return;
  if (client->not_before > context_.out.now) {
    due_.insert({client->not_before, i});
    return;
  }
  SetState(slot, State::kAsked);
  slot.incarnation = client->incarnation;
  slot.asked_at = context_.out.now;
  PlanTransfers(i, *client);
  Send(i, *client, /*first=*/true);
}

void TaskTable::PlanTransfers(size_t i, const Client& client) {
  Slot& slot = slots_[i];
  const v1::Task& task = *slot.task;
  slot.base_version.reset();
  slot.fragments.Clear();
  slot.with_chunks = slot.downloads = false;
  if (task.payloads().empty()) return;
  const auto fits = [&](uint64_t bytes) {
    return client.reads_inline && FitsInline(i, bytes, context_);
  };
  uint64_t whole = BytesOf(task.payloads());
  if (slot.message) {  // The size of the reply is not known.
    slot.with_chunks = fits(context_.options.config.wire().inline_bytes());
    slot.downloads = !fits(whole);
    return;
  }
  const uint64_t answer = context_.max_coded_update > 0
                              ? context_.max_coded_update
                              : task.payloads_size() *
                                    (context_.fragments.size() > 1
                                         ? LargestFragment(context_.fragments)
                                         : context_.options.spec.elements()) *
                                    EncodedSize(task.update_encoding());
  if (context_.history) slot.base_version = context_.history->BaseOf(client);
  if (slot.base_version && *slot.base_version < task.model_version() &&
      !CompressesDownloads(context_.options.config)) {
    slot.fragments = FragmentsSince(*slot.base_version, task, context_);
    slot.base_version.reset();
    if (!slot.fragments.empty()) whole = BytesOf(slot.fragments);
  }
  if (slot.base_version) {
    slot.chain_bytes =
        context_.history->ChainSince(*slot.base_version).bytes.size();
    slot.with_chunks = fits(answer);
    slot.downloads = slot.chain_bytes > 0 && !fits(slot.chain_bytes);
    return;
  }
  // With update_inline, the driver adds a whole model if it is this small.
  const bool small =
      std::cmp_less_equal(whole, context_.options.config.wire().inline_bytes());
  const bool separate = context_.max_coded_update > 0 && !small;
  slot.with_chunks = fits(separate ? answer : std::max(whole, answer));
  slot.downloads = separate || !slot.with_chunks;
  if (!slot.downloads) NoteHeld(slot);
}

void TaskTable::NoteHeld(const Slot& slot) {
  if (!context_.history || slot.task->payloads().empty()) return;
  if (const Client* client = context_.registry.Find(slot.client)) {
    context_.history->SetHeld(*client, slot.task->model_version());
  }
}

void TaskTable::Send(size_t i, const Client& client, bool first) {
  const Slot& slot = slots_[i];
  v1::ServerMessage message;
  v1::Task& task = *message.mutable_task() = TaskFor(i);
  task.set_update_inline(first && slot.with_chunks);
  const bool with_model = first && !slot.downloads;
  if (slot.base_version) {
    MarkCoded(slot.chain_bytes, *task.mutable_payloads(0));
    task.mutable_payloads(0)->set_base_version(*slot.base_version);
    if (with_model) {
      const auto source = CodedSource::Create(
          context_.history->ChainSince(*slot.base_version), /*offset=*/0);
      *task.mutable_chunks() = ReadAll(**source);
    }
  }
  if (slot.message && with_model) {
    *task.mutable_chunks() =
        ReadAll(**CodedSource::Create(*slot.message, /*offset=*/0));
  }
  if (with_model) transfers_.CountInlineDownload(BytesOf(task.payloads()));
  if (!task.history().empty()) {  // With the question, it replaces the model.
    transfers_.CountInlineDownload(task.history().size() +
                                   task.question().size());
  }
  const absl::Duration left = spec_.policy.deadline - context_.out.now;
  if (left > absl::ZeroDuration() && left < absl::InfiniteDuration()) {
    task.set_deadline_ms(std::max<int64_t>(1, absl::ToInt64Milliseconds(left)));
  }
  context_.out.Send(client, std::move(message));
}

void TaskTable::Reset(Slot& slot) {
  transfers_.Reset(slot.lane);
  transfers_.WakeStarved();
}

void TaskTable::Restart(size_t i) {
  Slot& slot = slots_[i];
  Reset(slot);
  slot.lost_in.reset();
  slot.closed = false;
  ++slot.attempt;
  AskOrHold(i);
}

void TaskTable::TakeBack(Slot& slot) {
  SetState(slot, std::exchange(slot.lost_in, {}).value_or(slot.state));
  slot.reason.clear();
  transfers_.Unpause(slot.lane);
}

void TaskTable::Close(size_t i) {
  slots_[i].closed = true;
  Reset(slots_[i]);
}

void TaskTable::Hold() {
  holding_ = true;
  for (size_t i = 0; i < slots_.size(); ++i) {
    Slot& slot = slots_[i];
    if (slot.state == State::kAsked && slot.lane.download != 0 &&
        !slot.lane.download_runs) {
      ++slot.missed_models;
      Restart(i);
    }
  }
}

void TaskTable::Resume(step::RunPhase spec) {
  spec_ = std::move(spec);
  task_ = std::make_shared<v1::Task>(spec_.task);
  holding_ = false;
  failures_ = 0;
  for (size_t i = 0; i < slots_.size(); ++i) {
    if (slots_[i].state == State::kHeld) AskOrHold(i);
  }
}

void TaskTable::Pump() {
  while (NextTimer() <= context_.out.now) {
    const size_t i = due_.extract(due_.begin()).value().second;
    if (slots_[i].state == State::kHeld) AskOrHold(i);
  }
}

absl::Time TaskTable::NextTimer() const {
  return due_.empty() ? absl::InfiniteFuture() : due_.begin()->first;
}

void TaskTable::OnRegistered(Client& client, Admission::Kind kind) {
  const std::optional<size_t> i = Find(client.name);
  if (!i) return listener_.OnAvailable(client, i);
  Slot& slot = slots_[*i];
  const bool same_process = client.incarnation == slot.incarnation;
  if (same_process && slot.lost_in && !slot.closed) TakeBack(slot);
  switch (slot.state) {
    case State::kHeld:
      return AskOrHold(*i);
    case State::kAsked:
      // Inline chunks could break a slow link again and again, whereas a
      // download continues where it stopped.
      return same_process ? Send(*i, client, /*first=*/false) : Restart(*i);
    case State::kAnnounced:
      return same_process ? transfers_.OnReconnected(slot.lane) : Restart(*i);
    case State::kComplete:
      if (kind == Admission::Kind::kResumed && same_process) {
        SendVerdict(context_.out, client, IdOf(*i), true, "");
      }
      return;
    case State::kFailed:
    case State::kFree:
      return listener_.OnAvailable(client, i);
  }
}

void TaskTable::OnDisconnected(const Client& client) {
  if (const auto i = Find(client.name)) {
    transfers_.OnDisconnected(slots_[*i].lane);
  }
}

void TaskTable::OnGone(const std::string& name, absl::string_view reason,
                       bool lost) {
  const std::optional<size_t> i = Find(name);
  if (i && slots_[*i].state < State::kComplete) {
    // The reason of a loss has no subject, as in "is lost: no heartbeat".
    Fail(*i, absl::StrCat(lost ? "the client " : "", reason),
         v1::Cause::CLIENT_GONE, lost);
  }
}

void TaskTable::OnDownloadRequested(TransferId transfer,
                                    const v1::DownloadRequest& request) {
  const std::optional<size_t> i = Match(request.task());
  const bool asked = i && slots_[*i].state == State::kAsked;
  if (asked && slots_[*i].message) {
    Slot& slot = slots_[*i];
    return transfers_.RequestDownload(slot.lane, transfer, *slot.task,
                                      slot.message, request.offset());
  }
  if (asked && slots_[*i].task == task_ && !holding_) {
    Slot& slot = slots_[*i];
    std::optional<SharedBytes> chain;
    if (slot.base_version) {
      chain = context_.history->ChainSince(*slot.base_version);
    } else if (slot.fragments.empty()) {
      NoteHeld(slot);  // Even a client that is always late gets chains.
    }
    return transfers_.RequestDownload(
        slot.lane, transfer, slot.fragments.empty() ? *task_ : TaskFor(*i),
        std::move(chain), request.offset());
  }
  transfers_.Refuse(
      transfer,
      absl::AbortedError("the coordinator has ended or restarted this work"));
  if (!asked) return;
  ++slots_[*i].missed_models;  // The task's model no longer exists.
  Restart(*i);
}

void TaskTable::OnUploadRequested(TransferId transfer, const v1::TaskId& task) {
  const std::optional<size_t> i = Match(task);
  if (i && slots_[*i].state == State::kAnnounced) {
    return transfers_.RequestUpload(slots_[*i].lane, transfer);
  }
  transfers_.Refuse(
      transfer,
      absl::AbortedError("the coordinator is not waiting for this upload"));
}

absl::Status TaskTable::Check(const Slot& slot, v1::UpdateReady& update) const {
  if (update.chunks_size() > 0 && !slot.with_chunks) {
    return absl::InvalidArgumentError(
        "protocol error (a bug or a Parley version mismatch): the client sent "
        "its update as inline chunks instead of uploading it");
  }
  PARLEY_RETURN_IF_ERROR(
      CheckUpdate(update, *slot.task,
                  ForRound(context_.fragments, slot.task->task().round()).spec,
                  context_.options.config.limits().max_weight(), spec_.payloads,
                  spec_.max_blob_bytes, context_.max_coded_update));
  if (task_->kind() == v1::MESSAGE && !spec_.payloads.empty() &&
      BytesOf(update.payloads()) != spec_.serves->summed_bytes) {
    return absl::InvalidArgumentError(
        "the masked reply does not have the size that the app expects");
  }
  if (spec_.check) PARLEY_RETURN_IF_ERROR(spec_.check(update));
  if (spec_.observe) spec_.observe(update);
  if (spec_.accumulator == nullptr) return absl::OkStatus();
  PARLEY_RETURN_IF_ERROR(spec_.accumulator->Accumulate(update));
  update.clear_blobs();
  update.clear_tally();
  return absl::OkStatus();
}

void TaskTable::OnUpdateReady(Client& client, v1::UpdateReady update) {
  const std::optional<size_t> i = Match(update.task());
  if (!i || slots_[*i].state == State::kFailed ||
      slots_[*i].state == State::kHeld) {
    return AnswerLate(context_.out, client, update.task());
  }
  Slot& slot = slots_[*i];
  if (slot.state == State::kComplete) {
    return SendVerdict(context_.out, client, update.task(), true, "");
  }
  if (slot.state == State::kAnnounced) return;  // A repeated announcement.
  NoteHeld(slot);
  // A tally, such as an exact fit's Hessian, travels within the message.
  transfers_.CountInlineUpload(update.tally().ByteSizeLong());
  if (const absl::Status valid = Check(slot, update); !valid.ok()) {
    return Refuse(*i, valid);
  }
  InlineChunks chunks;
  chunks.Swap(update.mutable_chunks());
  slot.answer = std::move(update);
  if (BytesOf(slot.answer.payloads()) == 0) return OnUploaded(*i);
  SetState(slot, State::kAnnounced);
  transfers_.Expect(slot.lane, &slot.answer, std::move(chunks));
}

void TaskTable::OnUploaded(size_t i) {
  Slot& slot = slots_[i];
  if (slot.lost_in) TakeBack(slot);
  SetState(slot, State::kComplete);
  if (Client* client = context_.registry.Find(slot.client)) {
    if (!slot.task->payloads().empty()) {
      client->answered_version = slot.task->model_version();
    }
    client->failures = client->divergences = 0;
    client->not_before = absl::InfinitePast();
    SendVerdict(context_.out, *client, IdOf(i), true, "");
  }
  listener_.OnComplete(i);
}

void TaskTable::Refuse(size_t i, const absl::Status& error) {
  const absl::string_view reason = error.message();
  if (Client* client = context_.registry.Find(slots_[i].client)) {
    SendVerdict(context_.out, *client, IdOf(i), false, reason);
    Blame(*client, CauseOf(error).code(), context_.out.now);
  }
  ++failures_;
  Fail(i, absl::StrCat("its response was rejected: ", reason),
       CauseOf(error).code());
}

void TaskTable::OnTaskFailed(Client& client, const v1::TaskFailed& failure) {
  const std::optional<size_t> i = Match(failure.task());
  if (!i || (slots_[*i].state != State::kAsked &&
             slots_[*i].state != State::kAnnounced)) {
    return AnswerLate(context_.out, client, failure.task());
  }
  if (failure.model_missing() && context_.history) {
    context_.history->ForgetHeld(client);
    // The report may be about an earlier attempt whose work was taken over.
    Slot& slot = slots_[*i];
    if (slot.base_version || !slot.fragments.empty() ||
        !std::exchange(slot.reported_missing, true)) {
      return Restart(*i);
    }
  }
  if (listener_.Excuse(*i, client, failure)) return;
  Blame(client, failure.cause().code(), context_.out.now);
  ++failures_;
  Fail(*i, absl::StrCat("the client failed: ", Printable(failure.reason())),
       failure.cause().code());
}

void TaskTable::Fail(size_t i, absl::string_view reason, v1::Cause::Code cause,
                     bool lost) {
  Slot& slot = slots_[i];
  if (lost && slot.state != State::kHeld) {
    transfers_.Pause(slot.lane);
    transfers_.WakeStarved();
    slot.lost_in = slot.state;
  } else {
    Reset(slot);
  }
  SetState(slot, State::kFailed);
  slot.reason = last_failure_ = std::string(reason);
  slot.cause = last_cause_ = cause;
  slot.left = cause == v1::Cause::CLIENT_GONE && !lost;
  // Dropouts are routine in a fleet, and the log has a line for each already.
  if (!lost || !context_.fleet) {
    context_.out.Warn(
        absl::StrCat(spec_.title, ": ", slot.client, ": ", reason));
  }
  if (Client* client = context_.registry.Find(slot.client)) {
    SendTaskOver(context_.out, *client, IdOf(i), false, reason);
  }
  listener_.OnFailed(i);
}

void TaskTable::Cancel(size_t i, absl::string_view reason) {
  Slot& slot = slots_[i];
  Close(i);
  if (slot.state >= State::kFailed) return;
  const bool was_asked = slot.state != State::kHeld;
  SetState(slot, State::kFailed);
  slot.reason = std::string(reason);
  slot.cause = v1::Cause::OTHER;
  slot.left = false;
  Client* client = context_.registry.Find(slot.client);
  if (client != nullptr && was_asked) {
    SendTaskOver(context_.out, *client, IdOf(i), false, reason);
  }
}

void TaskTable::Evict(size_t i) {
  Slot& slot = slots_[i];
  transfers_.Evict(slot.lane);
  if (slot.lost_in) return;
  SetState(slot, State::kAnnounced);
  const Client* client = context_.registry.Find(slot.client);
  if (client == nullptr) {
    Fail(i, "the client was lost before its update was aggregated",
         v1::Cause::OTHER);
  } else if (client->incarnation != slot.incarnation) {
    Restart(i);
  }
}

void TaskTable::Fold(size_t i, double scale) {
  Slot& slot = slots_[i];
  if (const UpdateId update = transfers_.Release(slot.lane)) {
    context_.out.Add(effect::Fold{update, task_->task().round(), scale});
  }
  Reset(slot);
}

void TaskTable::TellCounted(size_t i) {
  if (Client* client = context_.registry.Find(slots_[i].client)) {
    return SendTaskOver(context_.out, *client, IdOf(i), true, "");
  }
  context_.untold[slots_[i].client] = {slots_[i].incarnation,
                                       MakeTaskOver(IdOf(i), true, "")};
}

void TaskTable::OnProgress(const v1::TaskProgress& progress) {
  const std::optional<size_t> i = Match(progress.task());
  if (!i || slots_[*i].state != State::kAsked) return;
  slots_[*i].progress = progress.fraction();
  ++progress_reports_;
}

}  // namespace parley
