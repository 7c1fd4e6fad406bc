#include "client/privacy/secure_client.h"

#include <bit>
#include <cmath>
#include <cstring>
#include <map>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/memory/memory.h"
#include "absl/strings/str_cat.h"
#include "client/privacy/key_check.h"
#include "client/tasks/failure_marks.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/features/aggregation_traits.h"
#include "common/features/outliers.h"
#include "common/features/pooled_answer.h"
#include "common/features/step_weights.h"
#include "common/privacy/sum_names.h"
#include "common/wire/checksum.h"
#include "common/wire/failure.h"
#include "google/protobuf/io/coded_stream.h"
#include "google/protobuf/io/zero_copy_stream_impl_lite.h"

namespace parley {
namespace {

// A resumed coordinator may ask again for all sums of one round or survey.
constexpr size_t kKeptSums = 8;

absl::Status KeysLost() {
  return Marked(absl::FailedPreconditionError(
                    "this client does not have the keys of the secure sum, "
                    "because it has restarted or has already used them"),
                kKeysLostMark);
}

absl::Status InvalidSumTask(absl::string_view what) {
  return absl::InvalidArgumentError(absl::StrCat(
      "the run uses privacy.secure_sum, but the coordinator's request ", what,
      "; check that the coordinator and this client use the same Parley "
      "version"));
}

absl::string_view BytesIn(const ParameterVector& values, int64_t elements) {
  return {values.data(), elements * SizeOf(values.dtype())};
}

// The two digests by which a result is tied to its task.
struct TaskDigests {
  std::string model;  // The question and the payloads.
  std::string work;   // Those, the round, and the values of the round.
};

TaskDigests DigestsOf(const v1::Task& task,
                      absl::Span<const ParameterVector> payloads,
                      const std::string& settings) {
  Transcript model("parley model");
  // The question of an app starts with the digest of its model.
  const bool of_app = task.kind() == v1::MESSAGE;
  model.Add(task.kind())
      .Add(of_app ? task.question().substr(0, kKeyBytes) : task.question());
  for (const ParameterVector& payload : payloads) {
    model.Add(BytesIn(payload, payload.elements()));
  }
  TaskDigests digests = {model.Digest(), ""};
  Transcript work("parley work");
  work.Add(settings).Add(digests.model).Add(task.task().round());
  if (of_app) work.Add(task.question());
  for (const auto& [name, value] : std::map<std::string, double>(
           task.values().begin(), task.values().end())) {
    work.Add(name).Add(std::bit_cast<uint64_t>(value));
  }
  digests.work = work.Digest();
  return digests;
}

// Returns the record that ties a series of sums to this client's rows. It holds
// for any set of clients.
OpenedSum RecordOfRows(const TaskOutput& output) {
  const std::string subject =
      Transcript("parley same rows").Add(output.series).Digest();
  return {subject, subject, /*round=*/0, output.rows_hash};
}

// Adds the bytes of the tally's message, without copying its words into one.
// The records of released clients have this hash, so no entry counts as packed.
void HashSerialized(const Tally& tally, ChecksumStream& hash) {
  using google::protobuf::io::CodedOutputStream;
  const auto prefix = [](int field, size_t size) {
    uint8_t bytes[11] = {static_cast<uint8_t>(field << 3 | 2)};
    return std::string(
        bytes, CodedOutputStream::WriteVarint64ToArray(size, bytes + 1));
  };
  for (const auto& [name, entry] : tally.entries()) {
    v1::Tally::Entry fields;
    fields.set_name(name);
    fields.set_width(entry.width);
    std::string head = fields.SerializeAsString();
    const size_t size = entry.words.size() * sizeof(uint64_t);
    if (size > 0) head += prefix(v1::Tally::Entry::kWordsFieldNumber, size);
    hash.Add(prefix(v1::Tally::kEntriesFieldNumber, head.size() + size) + head);
    hash.Add({reinterpret_cast<const char*>(entry.words.data()), size});
  }
}

TaskOutput CopyOf(const TaskOutput& output) {
  TaskOutput copy = {output.answer, {}, output.step_size, output.unit};
  for (const NamedPayload& payload : output.payloads) {
    copy.payloads.push_back({payload.name, payload.values.Clone()});
  }
  return copy;
}

NoiseSharing SharingOf(const SumMember& member) {
  const SumGraph& graph = member.graph();
  // One client, or a twentieth of many, may tell the coordinator its noise.
  const int32_t colluders = graph.complete() ? 1 : graph.size / 20;
  return {graph.survivors - colluders, graph.size, member.keys().mask_key()};
}

// Adds the update's size to the tally, or declines a sum that it would ruin.
absl::Status AddNorms(const v1::SecureTask::Mask& request,
                      const v1::UpdateReady& update, Tally& tally) {
  UpdateSize own =
      SizeOfUpdate(update.norm(), static_cast<double>(update.local_steps()),
                   update.weight());
  UpdateSize others = {};
  std::vector<ExactSum> entry(own.size());
  const bool knows_others = std::cmp_equal(request.norms_size(), own.size());
  for (size_t i = 0; i < own.size(); ++i) {
    // A coordinator that tries many limits learns only these powers of two.
    if (own[i] > 0) own[i] = std::exp2(std::round(std::log2(own[i])));
    entry[i].Add(own[i]);
    if (!knows_others) continue;
    // The others' part of the sum may be too small to show in it.
    others[i] =
        std::max(request.norms(static_cast<int>(i)) - own[i], 0x1p-60 * own[i]);
  }
  tally.SetReals(kNormsEntry, entry);
  const bool stands_out =
      knows_others ? !VouchesFor(others, own) : request.earlier_norm() > 0;
  if (request.purpose() == kRangePurpose || !stands_out ||
      !CouldRuinModel(own[0], update.model_norm(), request.earlier_norm())) {
    return absl::OkStatus();
  }
  return WithCause(absl::FailedPreconditionError(
                       "its update is far larger than all others together; "
                       "check the scale of its data"),
                   v1::Cause::OUTLIER);
}

}  // namespace

absl::StatusOr<std::unique_ptr<SecureClient>> SecureClient::Create(
    PrivacySetup setup) {
  std::string path;
  if (!setup.state_folder.empty()) {
    path = absl::StrCat(setup.state_folder, "/sums-", setup.client, "-",
                        absl::Hex(setup.run_id, absl::kZeroPad16));
  }
  PARLEY_ASSIGN_OR_RETURN(OpenedSums opened, OpenedSums::Open(std::move(path)));
  return absl::WrapUnique(
      new SecureClient(std::move(setup), std::move(opened)));
}

void SecureClient::Configure(const v1::RunConfig& config,
                             const ParameterSpec& spec,
                             absl::string_view model_file) {
  config_ = config;
  whole_ = SumLayoutOf(config, spec);
  fragments_ = FragmentsOf(config, spec);
  // The hash in the sites' records of opened sums leaves this field out.
  v1::RunConfig common = config;
  if (common.has_data()) common.mutable_data()->clear_held_out_by_content();
  std::string bytes;
  {
    google::protobuf::io::StringOutputStream stream(&bytes);
    google::protobuf::io::CodedOutputStream coded(&stream);
    coded.SetSerializationDeterministic(true);
    (void)common.SerializeToCodedStream(&coded);
  }
  settings_ = Transcript("parley settings")
                  .Add(setup_.run)
                  .Add(setup_.run_id)
                  .Add(bytes)
                  .Add(spec.ToString())
                  .Add(model_file)
                  .Digest();
}

absl::StatusOr<TaskOutput> SecureClient::Answer(
    const v1::Task& task, absl::Span<const ParameterVector> payloads,
    Compute compute) {
  const v1::SecureTask& secure = task.secure();
  if (secure.has_mask() == (task.kind() == v1::SECURE_SUM)) {
    return InvalidSumTask("is not part of a secure sum");
  }
  TaskOutput output;
  if (secure.has_mask()) {
    PARLEY_ASSIGN_OR_RETURN(output, Mask(task, payloads, compute));
  }
  output.answer.set_weight(1);
  v1::SecureAnswer& answer = *output.answer.mutable_secure();
  const bool reveals = secure.has_confirm() || secure.has_unmask();
  if (reveals) PARLEY_RETURN_IF_ERROR(Reveal(secure, answer));
  // What is asked ahead for a later sum must not fail this one. The coordinator
  // asks again if it is missing.
  absl::Status ahead;
  if (secure.has_deal()) ahead.Update(Deal(secure.deal(), answer));
  if (secure.wants_keys()) ahead.Update(OfferKeys(answer));
  if (!ahead.ok() && !reveals && !secure.has_mask()) return ahead;
  return output;
}

absl::StatusOr<SecureClient::Sum*> SecureClient::Find(
    absl::string_view roster_id, bool masked) {
  for (Sum& sum : sums_) {
    if (!roster_id.empty() && sum.member.roster_id() == roster_id &&
        sum.member.masked() == masked) {
      return &sum;
    }
  }
  return KeysLost();
}

absl::StatusOr<SecureClient::Sum*> SecureClient::FindToMask(
    const v1::SecureTask::Mask& request) {
  const bool follows_up = request.follow_up() > 0;
  PARLEY_ASSIGN_OR_RETURN(Sum* const sum,
                          Find(request.roster(), /*masked=*/follows_up));
  if (!follows_up) {
    PARLEY_RETURN_IF_ERROR(sum->member.Receive(request));
    return sum;
  }
  if (config_.privacy().has_dp()) {
    return InvalidSumTask("asks for a follow-up sum with privacy.dp");
  }
  // A certificate may have expired or been revoked. New keys then show whether
  // its owner has another one.
  if (!sum->member.CanFollowUp(request.follow_up()) ||
      !CheckRoster(setup_, sum->roster).ok()) {
    return KeysLost();
  }
  return sum;
}

absl::Status SecureClient::OfferKeys(v1::SecureAnswer& answer) {
  if (sums_.size() == kKeptSums) sums_.pop_front();
  const Sum& sum = sums_.emplace_back(RequiredClients(setup_.site));
  PARLEY_ASSIGN_OR_RETURN(*answer.mutable_keys(),
                          SignKeys(setup_, sum.member.keys()));
  return absl::OkStatus();
}

absl::Status SecureClient::Deal(const v1::Roster& roster,
                                v1::SecureAnswer& answer) {
  const auto self = absl::c_find_if(roster.members(), [this](const auto& one) {
    return one.name() == setup_.client;
  });
  if (self == roster.members().end()) {
    return InvalidSumTask("does not list this client");
  }
  const auto sum = absl::c_find_if(sums_, [&self](const Sum& one) {
    return one.member.keys().mask_key() == self->keys().mask_key();
  });
  if (sum == sums_.end()) return KeysLost();
  if (roster.members_size() > 2 * kMaxCompleteClients) {
    return InvalidSumTask("lists too many neighbours");
  }
  if (sum->member.roster_id().empty()) {
    PARLEY_RETURN_IF_ERROR(CheckRoster(setup_, roster));
    sum->roster = roster;
  }
  PARLEY_RETURN_IF_ERROR(sum->member.Join(roster, self->index()));
  const std::vector<v1::Sealed>& dealt = sum->member.dealt();
  answer.mutable_dealt()->Assign(dealt.begin(), dealt.end());
  return absl::OkStatus();
}

absl::StatusOr<TaskOutput> SecureClient::Mask(
    const v1::Task& task, absl::Span<const ParameterVector> payloads,
    Compute compute) {
  const v1::SecureTask::Mask& request = task.secure().mask();
  // Masks cover only the layout, and the rest would be sent as it is.
  for (const ParameterVector& payload : payloads) {
    if (payload.elements() != whole_.elements) {
      return InvalidSumTask("is for another model");
    }
  }
  if (task.task().round() < 0) return InvalidSumTask("has a negative round");
  layout_ = ForRound(fragments_, task.task().round()).Restrict(whole_);
  PARLEY_ASSIGN_OR_RETURN(Sum* const sum, FindToMask(request));
  SumMember& member = sum->member;
  const bool follows_up = request.follow_up() > 0;
  const bool measures = request.purpose() == kRangePurpose;
  const TaskDigests digests = DigestsOf(task, payloads, settings_);
  const std::string work = absl::StrCat(digests.work, task.state_round());

  TaskOutput output;
  if (auto kept = std::exchange(kept_, {}); kept && kept->first == work) {
    output = std::move(kept->second);
  } else {
    kept.reset();
    PARLEY_ASSIGN_OR_RETURN(output, compute(SharingOf(member)));
  }
  const bool is_pooled = config_.aggregation().has_pooled();
  if (task.kind() == v1::TRAIN && (is_pooled || config_.equal_steps())) {
    const double divisor =
        is_pooled
            ? StepDivisor(config_, task, task.task().round(), output.answer)
            : 0;
    output.answer.set_step_divisor(divisor > 0 ? divisor : 1);
  }
  if (follows_up && !output.same_clients && task.kind() != v1::SURVEY) {
    return InvalidSumTask(
        "asks for a follow-up sum that is not a sum over rows");
  }
  if (task.kind() == v1::MESSAGE && !output.payloads.empty()) {
    const ParameterVector& vector = output.payloads[0].values;
    layout_ = {vector.dtype(),
               vector.elements(),
               /*groups=*/1,
               {{0, vector.elements(), /*group=*/0}}};
  }
  std::vector<OpenedSum> rows;
  if (!output.series.empty()) rows.push_back(RecordOfRows(output));
  std::vector<OpenedSum> revealed;
  if (output.same_clients) {  // One entry stands for all such sums of the run.
    revealed.push_back(
        {Transcript("parley same clients").Digest(), "", /*round=*/1});
  }
  TaskOutput masked;
  if (output.answer.has_privacy_use()) {
    *masked.answer.mutable_privacy_use() = output.answer.privacy_use();
  }
  const bool may_void = request.may_void() && !measures;
  // The result is kept for another sum, so it must have no share of noise.
  if ((measures || may_void) && (output.unit != 0 || output.payloads.empty())) {
    return InvalidSumTask(
        "asks for the range of a result that has a fixed range");
  }
  // An invalid weight must not set the range for the other clients either.
  PARLEY_ASSIGN_OR_RETURN(
      Tally tally,
      TallyOfAnswer(config_, output.answer, std::move(output.tally_to_mask)));
  const auto unscaled = static_cast<uint32_t>(
      output.payloads.empty() ? 0 : HashOf(tally, output));
  const bool keeps = !config_.has_loop();  // The repeat stage has the update.
  if (measures) tally = MeasureRange(output);
  if (task.kind() == v1::TRAIN && config_.aggregation().leave_out_outliers()) {
    if (absl::Status declined = AddNorms(request, output.answer, tally);
        !declined.ok()) {
      if (keeps) kept_.emplace(work, std::move(output));  // For a "range" sum.
      return declined;
    }
  }
  if (measures) {
    if (keeps) kept_.emplace(work, std::move(output));
  } else {
    if (may_void && keeps) kept_.emplace(work, CopyOf(output));
    PARLEY_RETURN_IF_ERROR(Encode(request, output, tally));
    masked.payloads = std::move(output.payloads);
  }
  tally.SetCounts(kClientsEntry, {1, 0});
  const bool voids = may_void && tally.Counts(kVoidEntry)[0] != 0;

  // The purpose's text is the coordinator's choice, so it is not in the
  // subject.
  OpenedSum opened = {
      Transcript("parley subject").Add(measures).Add(digests.model).Digest(),
      "", may_void ? -task.task().round() : task.task().round()};
  // With differential privacy, a repeat has new noise and is charged.
  if (!config_.privacy().has_dp()) {
    opened.unscaled = unscaled;
    opened.input = HashOf(tally, masked);
    if (may_void) opened.input = uint64_t{unscaled} << 32 | opened.input >> 32;
  }
  revealed.insert(revealed.begin(), std::move(opened));
  // The others could open the sum without this client's help.
  for (OpenedSum& one : revealed) {
    if (member.graph().complete()) {
      one.survivors =
          follows_up ? member.survivors_digest() : member.DealersDigest();
    }
    PARLEY_RETURN_IF_ERROR(opened_.Allows(one));
  }
  // The sum may be opened after this client has stopped, so this cannot wait.
  if (!rows.empty()) PARLEY_RETURN_IF_ERROR(opened_.Record(rows));
  if (follows_up) {  // The masked answers alone open it, so record it first.
    PARLEY_RETURN_IF_ERROR(opened_.Record(revealed));
    if (Tally::Entry* const entry = FindNarrowEntry(task, tally)) {
      entry->bytes = task.sum_bytes();
    }
  } else {
    sum->opened = std::move(revealed);
  }

  Transcript context("parley context");
  context.Add(digests.work).Add(request.purpose());
  for (const v1::SumScale& scale : request.scales()) {
    context.Add(scale.step()).Add(scale.limit());
  }
  if (may_void) context.Add(kVoidEntry);
  Masks masks = follows_up
                    ? member.MaskFollowUp(request.follow_up(), context.Digest())
                    : member.Mask(context.Digest());
  *masked.answer.mutable_tally() = masks.ToMaskedProto(std::move(tally));
  // Nobody can remove this mask, so the sum of the payloads is pure noise.
  if (voids) masks.AddOwn(RandomKey(), /*subtract=*/false);
  for (NamedPayload& payload : masked.payloads) {
    masks.Apply(payload.name, payload.values, layout_.elements);
  }
  masked.answer.mutable_secure()->set_binding(masks.binding());
  return masked;
}

uint64_t SecureClient::HashOf(const Tally& tally,
                              const TaskOutput& output) const {
  ChecksumStream hash;
  HashSerialized(tally, hash);
  for (const NamedPayload& payload : output.payloads) {
    hash.Add(BytesIn(payload.values, layout_.elements));
  }
  return hash.Value();
}

double SecureClient::WeightOf(const TaskOutput& output, int group) const {
  if (TraitsOf(config_.aggregation()).clients_alike) return 1;
  // Running statistics do not grow with the number of steps.
  const v1::UpdateReady& answer = output.answer;
  const bool divides = group == 0 && answer.step_divisor() > 0;
  return divides ? answer.weight() / answer.step_divisor() : answer.weight();
}

Tally SecureClient::MeasureRange(const TaskOutput& output) const {
  Tally tally;
  int index = 0;
  for (const NamedPayload& payload : output.payloads) {
    for (int group = 0; group < layout_.groups; ++group) {
      const double largest = LargestIn(layout_, group, payload.values);
      tally.SetCounts(ExponentsEntry(index++),
                      CountExponent(WeightOf(output, group), largest, nullptr));
    }
  }
  return tally;
}

absl::Status SecureClient::Encode(const v1::SecureTask::Mask& task,
                                  TaskOutput& output, Tally& tally) const {
  const bool on_grid = output.unit != 0;
  const auto valid = [this](const v1::SumScale& scale) {
    return IsValidScale(scale, layout_.dtype);
  };
  if (task.scales_size() !=
          (on_grid ? 0 : std::ssize(output.payloads) * layout_.groups) ||
      !absl::c_all_of(task.scales(), valid)) {
    return InvalidSumTask("has invalid scales");
  }
  const size_t width = SizeOf(layout_.dtype);
  bool fits = true;
  int index = 0;
  for (NamedPayload& payload : output.payloads) {
    for (const auto& [begin, end, group] : layout_.ranges) {
      if (group != SumLayout::kUnsummed) continue;
      std::memset(payload.values.data() + begin * width, 0,
                  (end - begin) * width);
    }
    for (int group = 0; group < layout_.groups && !on_grid; ++group) {
      const v1::SumScale& scale = task.scales(index);
      const double weight = WeightOf(output, group);
      if (index == 1 && group == 1) {
        const auto remainders =
            RemaindersOf(layout_, scale, weight, payload.values);
        if (!remainders.empty()) tally.SetCounts(kRemaindersEntry, remainders);
      }
      const double largest = LargestIn(layout_, group, payload.values);
      tally.SetCounts(ExponentsEntry(index++),
                      CountExponent(weight, largest, &scale));
      fits &=
          ToIntegers(layout_, group, scale, weight, largest, payload.values);
    }
  }
  tally.SetCounts(task.may_void() ? kVoidEntry : kClippedEntry, {fits ? 0 : 1});
  if (on_grid) {
    ExactSum unit;
    unit.Add(output.unit);
    tally.SetReals(kUnitEntry, {unit});
  }
  return absl::OkStatus();
}

absl::Status SecureClient::Reveal(const v1::SecureTask& task,
                                  v1::SecureAnswer& answer) {
  const v1::SecureTask::Survivors& survivors =
      task.has_confirm() ? task.confirm() : task.unmask();
  PARLEY_ASSIGN_OR_RETURN(Sum* const sum,
                          Find(survivors.roster(), /*masked=*/true));
  PARLEY_RETURN_IF_ERROR(sum->member.Accept(survivors));
  for (OpenedSum& one : sum->opened) one.survivors = survivors.digest();
  PARLEY_RETURN_IF_ERROR(opened_.Record(sum->opened));
  if (task.has_unmask()) return sum->member.Unmask(survivors, answer);
  sum->member.Confirm(answer);
  return absl::OkStatus();
}

}  // namespace parley
