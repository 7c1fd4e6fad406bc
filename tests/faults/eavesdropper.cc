#include "tests/faults/eavesdropper.h"

#include <algorithm>
#include <tuple>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/status_macros.h"
#include "common/privacy/masks.h"
#include "common/privacy/packed_numbers.h"
#include "common/privacy/sum_names.h"

namespace parley {
namespace {

template <typename... Parts>
absl::Status Leak(const v1::TaskId& id, const Parts&... parts) {
  return absl::InternalError(
      absl::StrCat(id.run(), ", round ", id.round(), ": ", parts...));
}

SumStep StepOfTask(const v1::Task& task) {
  const v1::SecureTask& secure = task.secure();
  if (task.task().round() == 0) return SumStep::kSurvey;
  if (secure.mask().purpose() == "range") return SumStep::kRange;
  if (task.kind() == v1::TRAIN) return SumStep::kTrain;
  if (task.kind() == v1::EVALUATE) return SumStep::kEvaluate;
  if (secure.has_confirm()) return SumStep::kConfirm;
  if (secure.has_unmask()) return SumStep::kUnmask;
  return secure.has_deal() ? SumStep::kShares : SumStep::kKeys;
}

const v1::UpdateReady* AnswerIn(const v1::ClientMessage& message) {
  if (message.has_update_ready()) return &message.update_ready();
  return message.surveyed().has_answer() ? &message.surveyed().answer()
                                         : nullptr;
}

// An answer may have only the fields that say nothing about a client's data.
absl::Status CheckFields(v1::UpdateReady answer) {
  const v1::TaskId id = answer.task();
  if (answer.weight() == 1) answer.clear_weight();
  answer.clear_task();
  answer.clear_contributors();
  answer.clear_base_version();
  answer.clear_privacy_use();
  answer.clear_secure();
  // These three are masked or noised.
  answer.clear_payloads();
  answer.clear_chunks();
  answer.clear_tally();
  return answer.ByteSizeLong() == 0
             ? absl::OkStatus()
             : Leak(id, id.client(), " has sent ", answer.ShortDebugString());
}

// Counts are small, and most words of an exact real number are 0 or -1. A
// masked word is as small with a probability of 2^-47.
bool HasPlainWord(const v1::Tally& tally) {
  return absl::c_any_of(tally.entries(), [](const v1::Tally::Entry& entry) {
    if (!entry.present().empty() ||
        entry.packed().find(std::string(8, '\0')) != std::string::npos) {
      return true;
    }
    return absl::c_any_of(entry.words(), [](uint64_t word) {
      return word + (1 << 16) < (2 << 16);
    });
  });
}

// A FarmTrainer's update of a custom model has the same number everywhere.
absl::Status TakeChunk(const v1::TaskId& id, const ChunkHeader& header,
                       absl::string_view data, HeardSum::Term& term) {
  if (data.size() >= 12 && data.substr(0, 8) == data.substr(4, 8)) {
    return Leak(id, id.client(), " has sent an update that is not masked");
  }
  std::string& payload = term.payloads[header.payload];
  if (header.offset == payload.size()) payload.append(data.data(), data.size());
  return payload.compare(header.offset, data.size(), data.data(),
                         data.size()) == 0
             ? absl::OkStatus()
             : Leak(id, id.client(), " has masked two updates with one mask");
}

uint32_t IndexOf(const v1::Roster& roster, const std::string& client) {
  return std::ranges::find(roster.members(), client, &v1::Roster::Member::name)
      ->index();
}

// Returns the bytes of the unmasked tally and payloads, or none of a void sum.
absl::StatusOr<std::string> Unmasked(const HeardSum& sum) {
  const HeardSum::Term& any = sum.terms.at(*sum.survivors.begin());
  v1::SealedSum sealed;
  *sealed.mutable_roster() = sum.roster;
  sealed.set_binding(any.answer.secure().binding());
  for (const v1::Roster::Member& member : sum.roster.members()) {
    if (!sum.shares[member.index()].empty()) sealed.add_dealers(member.index());
    if (sum.survivors.contains(member.name())) {
      sealed.add_survivors(member.index());
    }
  }
  PARLEY_ASSIGN_OR_RETURN(
      const Masks masks,
      sum.follows_up() ? Masks("") : Masks::Removing(sealed, sum.shares));
  std::optional<Tally> total;
  for (const std::string& name : sum.survivors) {
    PARLEY_ASSIGN_OR_RETURN(
        Tally tally, Tally::FromProto(sum.terms.at(name).answer.tally()));
    if (total) tally.Add(*total);
    total = std::move(tally);
  }
  masks.Apply(*total);
  for (const v1::Tally::Entry& entry : any.answer.tally().entries()) {
    if (entry.number_bytes() == 0) continue;
    for (uint64_t& x : total->entries()[entry.name()].words) {
      x = SignExtend(x, entry.number_bytes());
    }
  }
  if (const auto voids = total->Counts(kVoidEntry);
      !voids.empty() && voids[0]) {
    return "";
  }
  std::string bytes = total->ToProto().SerializeAsString();
  for (int i = 0; i < any.answer.payloads_size(); ++i) {
    const v1::Payload& payload = any.answer.payloads(i);
    ParameterVector words(DType::kFloat32,
                          static_cast<int64_t>(payload.elements()));
    for (const std::string& name : sum.survivors) {
      AddIntegers(words.dtype(), words.elements(),
                  sum.terms.at(name).payloads.at(i).data(), words.data());
    }
    masks.Apply(payload.name(), words, words.elements());
    bytes.append(words.data(), words.bytes());
  }
  return bytes;
}

absl::Status CheckSameSum(const HeardSum& a, const HeardSum& b,
                          bool repeatable) {
  const v1::TaskId& id = b.task.task();
  const std::string& purpose = b.task.secure().mask().purpose();
  if (a.survivors != b.survivors) {
    return Leak(id, "the sum \"", purpose, "\" can be opened for ",
                absl::StrJoin(a.survivors, " "), " and for ",
                absl::StrJoin(b.survivors, " "));
  }
  // After a skipped round, the same clients train the same model anew.
  if (a.task.task().round() != id.round()) return absl::OkStatus();
  const auto forgot = [&](const std::string& client) {
    return a.terms.at(client).memory != b.terms.at(client).memory;
  };
  const bool needs_state = b.task.payloads_size() > 1 ||
                           b.terms.begin()->second.answer.has_privacy_use();
  if (needs_state && absl::c_any_of(a.survivors, forgot)) {
    return absl::OkStatus();
  }
  // A client records its result only if it helps to open the sum.
  const auto unbound = [&](const std::string& client) {
    return forgot(client) || !a.holders.contains(IndexOf(a.roster, client)) ||
           !b.holders.contains(IndexOf(b.roster, client));
  };
  if (!repeatable && absl::c_any_of(a.survivors, unbound)) {
    return absl::OkStatus();
  }
  PARLEY_ASSIGN_OR_RETURN(const std::string first, Unmasked(a));
  PARLEY_ASSIGN_OR_RETURN(const std::string second, Unmasked(b));
  return first == second || first.empty() || second.empty()
             ? absl::OkStatus()
             : Leak(id, "the sum \"", purpose,
                    "\" can be opened with two different results");
}

}  // namespace

std::optional<SumStep> Eavesdropper::OnReceive(
    const VirtualPort& port, const v1::ServerMessage& message) {
  if (!message.has_task() && !message.survey().has_task()) return std::nullopt;
  const v1::Task& task =
      message.has_task() ? message.task() : message.survey().task();
  tasks_[{&port, task.task().SerializeAsString()}] = task;
  if (const v1::Roster& roster = task.secure().deal(); roster.size() > 0) {
    HeardSum& sum = sums_[roster.id()];
    sum.roster = roster;
    sum.shares.resize(roster.size());
  }
  return StepOfTask(task);
}

const v1::Task* Eavesdropper::TaskOf(const VirtualPort& port,
                                     const v1::TaskId& id) const {
  const auto task = tasks_.find({&port, id.SerializeAsString()});
  return task == tasks_.end() ? nullptr : &task->second;
}

std::optional<SumStep> Eavesdropper::StepOf(
    const VirtualPort& port, const v1::ClientMessage& message) const {
  const v1::UpdateReady* answer = AnswerIn(message);
  const v1::Task* task = answer ? TaskOf(port, answer->task()) : nullptr;
  return task == nullptr ? std::nullopt : std::optional(StepOfTask(*task));
}

void Eavesdropper::OnTrained(const VirtualPort& port, const std::string& run,
                             Training training) {
  trained_[{&port, run}] = std::move(training);
}

absl::Status Eavesdropper::OnSend(const VirtualPort& port,
                                  const v1::ClientMessage& message) {
  const v1::DataSummary& summary = message.surveyed().summary();
  if (summary.rows() != 0 || !summary.label().empty()) {
    return absl::InternalError("a client has sent its row count or labels");
  }
  const v1::UpdateReady* answer = AnswerIn(message);
  if (answer == nullptr) return absl::OkStatus();
  const v1::TaskId& id = answer->task();
  const v1::Task* task = TaskOf(port, id);
  if (task == nullptr) return Leak(id, id.client(), " answers unasked");
  PARLEY_RETURN_IF_ERROR(CheckFields(*answer));
  if (!task->has_secure()) return absl::OkStatus();
  if (task->secure().has_mask()) return OnMasked(port, *task, *answer);
  if (answer->has_tally() || !answer->payloads().empty() ||
      (!task->secure().has_unmask() && !answer->secure().shares().empty())) {
    return Leak(id, id.client(), " has sent more than it was asked for");
  }
  return task->secure().has_unmask() ? OnShares(*task, answer->secure())
                                     : absl::OkStatus();
}

absl::Status Eavesdropper::OnMasked(const VirtualPort& port,
                                    const v1::Task& task,
                                    const v1::UpdateReady& answer) {
  const v1::TaskId& id = task.task();
  if (HasPlainWord(answer.tally())) {
    return Leak(id, id.client(), " has sent a tally that is not masked");
  }
  const v1::SecureTask::Mask& mask = task.secure().mask();
  HeardSum& keyed = sums_.at(mask.roster());
  HeardSum& sum = mask.follow_up() > 0
                      ? sums_[absl::StrCat(mask.roster(), mask.follow_up())]
                      : keyed;
  sum.task = task;
  if (sum.follows_up()) {
    sum.roster = keyed.roster;
    sum.survivors = keyed.survivors;
    sum.shares.resize(sum.roster.size());
    sum.holders.insert(IndexOf(sum.roster, id.client()));
  }
  const auto [place, first] = sum.terms.try_emplace(id.client());
  HeardSum::Term& term = place->second;
  if (first) {
    term.answer = answer;
    term.memory = &port;
    if (state_folders_) term.memory = port.machine;
    if (task.kind() == v1::TRAIN) term.training = trained_[{&port, id.run()}];
  } else if (term.answer.tally().SerializeAsString() !=
             answer.tally().SerializeAsString()) {
    return Leak(id, id.client(), " has masked two tallies with one mask");
  }
  for (const v1::Chunk& chunk : answer.chunks()) {
    PARLEY_RETURN_IF_ERROR(
        TakeChunk(id, {chunk.payload(), chunk.offset()}, chunk.data(), term));
  }
  return absl::OkStatus();
}

absl::Status Eavesdropper::OnChunk(const VirtualPort& port,
                                   const v1::TaskId& task,
                                   const ChunkView& chunk) {
  const v1::SecureTask& secure = TaskOf(port, task)->secure();
  if (!secure.has_mask() || port.dead) return absl::OkStatus();
  return TakeChunk(task, chunk.header, chunk.data,
                   sums_.at(secure.mask().roster()).terms.at(task.client()));
}

absl::Status Eavesdropper::OnShares(const v1::Task& task,
                                    const v1::SecureAnswer& answer) {
  const v1::TaskId& id = task.task();
  const v1::SecureTask::Survivors& list = task.secure().unmask();
  HeardSum& sum = sums_.at(list.roster());
  const uint32_t holder = IndexOf(sum.roster, id.client());
  sum.holders.insert(holder);
  for (const v1::SecureAnswer::Share& share : answer.shares()) {
    const auto& owner = sum.roster.members(static_cast<int>(share.owner()));
    const std::string& key = owner.keys().mask_key();
    const bool survived = absl::c_linear_search(list.members(), share.owner());
    if (survived_.try_emplace(key, survived).first->second != survived ||
        released_[key].try_emplace(id.client(), share.value()).first->second !=
            share.value()) {
      return Leak(id, "shares of both secrets of ", owner.name(), " were sent");
    }
    if (survived) sum.survivors.insert(owner.name());
    sum.shares[share.owner()][holder] = share.value();
  }
  return absl::OkStatus();
}

std::string Eavesdropper::NoiseOf(const VirtualPort& port,
                                  const v1::ClientMessage& message) const {
  const v1::UpdateReady& answer = message.update_ready();
  if (answer.payloads().empty()) return "";
  const v1::Task& task = *TaskOf(port, answer.task());
  if (!task.has_secure()) {
    return answer.chunks().empty() ? "" : answer.chunks(0).data();
  }
  std::set<std::string> names;
  for (const auto& member :
       sums_.at(task.secure().mask().roster()).roster.members()) {
    names.insert(member.name());
  }
  return absl::StrCat(task.task().round(), " ", task.model_hash(), " ",
                      absl::StrJoin(names, " "));
}

absl::Status Eavesdropper::CheckOpenedSums(bool repeatable, bool fleet) const {
  // The run, the purpose, and the model or question.
  using Subject = std::tuple<std::string, std::string, uint64_t, std::string>;
  std::map<Subject, std::vector<const HeardSum*>> opened;
  for (const auto& [id, sum] : sums_) {
    if (!sum.opened()) continue;
    auto& earlier =
        opened[{sum.task.task().run(), sum.task.secure().mask().purpose(),
                sum.task.model_hash(), sum.task.question()}];
    for (const HeardSum* other : earlier) {
      const auto is_common = [other](const std::string& name) {
        return other->survivors.contains(name);
      };
      if (fleet && absl::c_none_of(sum.survivors, is_common)) continue;
      // Devices may have the budget for a repeat, which has new shared noise.
      if (fleet && sum.survivors == other->survivors &&
          sum.terms.begin()->second.answer.has_privacy_use()) {
        continue;
      }
      PARLEY_RETURN_IF_ERROR(CheckSameSum(*other, sum, repeatable));
    }
    earlier.push_back(&sum);
  }
  return absl::OkStatus();
}

}  // namespace parley
