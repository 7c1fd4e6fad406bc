#include "client/privacy/dp_client.h"

#include <algorithm>
#include <atomic>
#include <bit>
#include <cmath>
#include <cstring>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/memory/memory.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "client/privacy/dp_update.h"
#include "client/sdk/private_trainer.h"
#include "client/tasks/failure_marks.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/files/file_io.h"
#include "common/wire/encoding.h"
#include "common/wire/protocol.h"
#include "common/wire/spec.h"

namespace parley {
namespace {

constexpr char kNoiseLabel[] = "dp noise";

absl::string_view AllBytes(const ParameterVector& values) {
  return {values.data(), static_cast<size_t>(values.bytes())};
}

uint64_t BitsOfNumber(double number) { return std::bit_cast<uint64_t>(number); }

absl::Status Unplanned(absl::string_view what) {
  return Marked(absl::FailedPreconditionError(
                    absl::StrCat("the run's privacy.dp does not allow ", what)),
                kOverLimitMark);
}

// Whatever keeps the ledger from recording a charge is a limit of the site.
absl::Status OfLedger(absl::Status status) {
  return Marked(std::move(status), kOverLimitMark);
}

v1::LedgerCharge ChargeFor(v1::LedgerCharge::Kind kind, double share = 0) {
  v1::LedgerCharge charge;
  charge.set_kind(kind);
  charge.set_share(share);
  return charge;
}

std::string UpdateDigest(const TaskOutput& output) {
  return Transcript("parley dp update")
      .Add(AllBytes(output.payloads[0].values))
      .Add(BitsOfNumber(output.unit))
      .Digest();
}

// Returns the client's update without its LOCAL tensors. An error could depend
// on the data, so a trainer that fails gives zeros.
absl::StatusOr<ParameterVector> UpdateOrZeros(const v1::Site& site,
                                              const ParameterSpec& sent,
                                              TaskInput& input,
                                              TaskStage::Earlier earlier) {
  ParameterVector update(sent.dtype(), sent.elements());
  absl::StatusOr<TaskOutput> exact = earlier();
  if (exact.ok()) {
    // The answer will state no steps, so the session cannot check them.
    if (site.has_max_local_steps() &&
        exact->answer.local_steps() > site.max_local_steps()) {
      return Marked(absl::FailedPreconditionError(
                        "a round takes more local steps than this site allows "
                        "(max_local_steps in its site file)"),
                    kOverLimitMark);
    }
    ParameterVector& values = exact->payloads[0].values;
    std::copy_n(values.data(), update.bytes(), update.data());
    input.spares.Keep(std::move(values));
  } else if (!*input.for_trainer.cancelled) {
    LogError("round ", input.for_trainer.round, ": ", exact.status().message(),
             "; with privacy.dp, this client sends only noise instead");
  }
  return update;
}

void WarnOfNoLedger() {
  static std::atomic<bool> warned = false;
  if (warned.exchange(true)) return;
  LogWarning(
      "this client keeps its privacy ledger only in memory, so a restart "
      "during the run spends extra privacy budget; use --state DIR to keep the "
      "ledger on disk");
}

void WarnOfUnpinnedSharers(const v1::Site& site) {
  static std::atomic<bool> warned = false;
  if (!site.has_max_epsilon() || site.secure_sum().sites_size() > 0 ||
      warned.exchange(true)) {
    return;
  }
  LogWarning(
      "the sites of this run share their noise, so max_epsilon holds only if "
      "the coordinator has not invented the other sites; pin their keys in "
      "secure_sum.sites of the site file");
}

}  // namespace

absl::StatusOr<std::unique_ptr<DpClient>> DpClient::Create(PrivacySetup setup) {
  std::optional<PrivacySetup> own = DatasetSetupOf(setup);
  if (!own) return Open(std::move(setup));
  if (!own->state_folder.empty()) {
    PARLEY_RETURN_IF_ERROR(OfLedger(MakeFolders(own->state_folder)));
  }
  PARLEY_ASSIGN_OR_RETURN(auto client, Open(*std::move(own)));
  setup.may_restart = false;  // The data set's ledger makes repeats free.
  PARLEY_ASSIGN_OR_RETURN(client->site_, Open(std::move(setup)));
  return client;
}

absl::StatusOr<std::unique_ptr<DpClient>> DpClient::Open(PrivacySetup setup) {
  Ledger::Options options = LedgerOptionsOf(setup);
  if (options.path.empty() && setup.site.has_max_epsilon()) {
    return OfLedger(absl::FailedPreconditionError(
        "this site sets max_epsilon, but has no ledger file to enforce it; "
        "start the client with --state DIR, or set ledger in its site file"));
  }
  if (options.path.empty() && setup.may_restart) WarnOfNoLedger();
  absl::StatusOr<std::unique_ptr<Ledger>> ledger =
      Ledger::Open(std::move(options));
  if (!ledger.ok()) return OfLedger(ledger.status());
  return absl::WrapUnique(new DpClient(std::move(setup), *std::move(ledger)));
}

DpClient::DpClient(PrivacySetup setup, std::unique_ptr<Ledger> ledger)
    : setup_(std::move(setup)), ledger_(std::move(ledger)) {}

absl::Status DpClient::Configure(const v1::RunConfig& config, Trainer* trainer,
                                 absl::string_view model_file) {
  const std::lock_guard lock(peer_mu_);
  request_.reset();
  const bool survey = trainer == nullptr;
  if (!survey && ProtectsRows(config) && trainer->AsPrivate() == nullptr) {
    return Unplanned(
        "this client's trainer, which cannot clip each row's gradient; use a "
        "built-in model with parley-client, parley.torch.client, or "
        "privacy.dp.unit: CLIENT");
  }
  return Admit(config, survey ? Stage::kSurvey : Stage::kRounds, model_file);
}

absl::Status DpClient::ConfigureComposedSurvey(const v1::RunConfig& config) {
  return Admit(config, Stage::kComposedSurvey, "");
}

void DpClient::ReleaseBudget() {
  const std::lock_guard lock(peer_mu_);
  hold_.reset();
  if (site_) site_->ReleaseBudget();
}

absl::Status DpClient::Admit(const v1::RunConfig& config, Stage stage,
                             absl::string_view model_file) {
  if (!site_) return AdmitOwn(config, stage, model_file);
  request_.reset();
  absl::Status status = site_->AdmitOwn(config, stage, model_file);
  if (status.ok()) {
    status = AdmitOwn(config, stage, model_file);
    if (status.ok()) return status;
    status = OfLedger({status.code(), absl::StrCat("for the data set \"",
                                                   config.data().dataset(),
                                                   "\", ", status.message())});
  }
  hold_.reset();
  site_->hold_.reset();
  return status;
}

absl::Status DpClient::AdmitOwn(const v1::RunConfig& config, Stage stage,
                                absl::string_view model_file) {
  request_.reset();
  absl::StatusOr<LedgerRequest> request = RequestOf(setup_, config, stage);
  if (!request.ok()) return Marked(request.status(), kOverLimitMark);
  plan_ = {.survey = SurveyBudgetOf(config), .updates = 0};
  if (stage == Stage::kRounds) {
    PARLEY_ASSIGN_OR_RETURN(plan_, PlanDp(config));
  }
  if (setup_.site.has_max_epsilon()) {
    // A run that this site has accepted does not give way to a later one.
    const bool accepted =
        hold_ != nullptr || ledger_->accounts().HasBegun(request->plan);
    hold_ = BudgetHold::Take(LedgerOptionsOf(setup_).path, *request);
    if (!accepted) request->others = hold_->OtherPlans();
  }
  if (absl::Status fits = ledger_->Admit(*request, absl::Now()); !fits.ok()) {
    hold_.reset();
    return OfLedger(std::move(fits));
  }
  request->others.clear();
  if (request->plan.shares_noise()) WarnOfUnpinnedSharers(setup_.site);
  classifies_ = config.model().has_custom() ||
                TargetKindOf(config.model()) != TargetKind::kReal;
  waits_for_disk_ = !config.has_gossip();
  settings_ = SettingsDigest(setup_, config, model_file);
  request_ = *std::move(request);
  return absl::OkStatus();
}

bool DpClient::HasSentUpdates() const {
  return request_ &&
         ledger_->accounts().SentIn(request_->plan.run()).updates > 0;
}

int32_t DpClient::RenyiOrder() const {
  if (!request_) return 0;
  if (!setup_.site.has_max_epsilon()) return site_ ? site_->RenyiOrder() : 0;
  const v1::LedgerBudget budget = LedgerOptionsOf(setup_).budget;
  const auto admission = ledger_->accounts().Admit(budget, *request_);
  if (!admission.ok()) return 0;
  // The cost for another unit depends on the divergence of twice the order.
  const bool same_unit = request_->plan.unit_column() == budget.unit_column();
  return admission->order() * (same_unit ? 1 : 2);
}

absl::StatusOr<TaskOutput> DpClient::Run(TaskInput& input, Earlier earlier) {
  const std::lock_guard lock(peer_mu_);
  if (!request_ || plan_.updates == 0) return Unplanned("tasks at this point");
  input.noised = true;
  const NoiseSharing shared =
      plan_.shares_noise ? input.sharing : NoiseSharing();
  const TaskHandler::Result result = input.handler.result;
  absl::StatusOr<TaskOutput> output = Unplanned("this kind of task");
  if (result == TaskHandler::Result::kEvaluation && plan_.evaluations > 0 &&
      !plan_.per_client) {
    output = Evaluate(input, input.sharing);
  } else if (input.bench.trainer->AsSums() != nullptr) {
    if (result == TaskHandler::Result::kSums && !plan_.per_client) {
      output = NoiseSums(input, earlier, shared);
    }
  } else if (result == TaskHandler::Result::kUpdate) {
    PARLEY_RETURN_IF_ERROR(CheckEncoding(input.task.update_encoding()));
    output = plan_.per_client ? TrainClient(input, earlier, shared)
                              : TrainRows(input, shared);
  }
  if (!output.ok()) return output;
  output->answer.set_weight(1);
  const AnswerCounts sent = ledger_->accounts().SentIn(request_->plan.run());
  v1::PrivacyUse& use = *output->answer.mutable_privacy_use();
  uint64_t record;
  const std::string name = absl::StrCat("parley dp record ", setup_.run_id);
  std::memcpy(&record, DeriveKey(ledger_->secret(), name).data(), 8);
  use.set_record(record);
  use.set_updates(sent.updates);
  use.set_evaluations(sent.evaluations);
  return output;
}

absl::StatusOr<TaskOutput> DpClient::TrainRows(TaskInput& input,
                                               const NoiseSharing& sharing) {
  for (const TensorSpec& tensor : input.bench.spec.tensors()) {
    if (tensor.merge != MergeRule::kMean) {
      return Unplanned(
          "LOCAL or COPY tensors unless privacy.dp.unit is CLIENT");
    }
  }
  PrivateTrainer& trainer = *input.bench.trainer->AsPrivate();
  const ParameterVector& model = input.payloads[0];
  PrivateSteps steps = {
      {plan_.clip_norm, plan_.noise_multiplier, plan_.batch_size, sharing},
      plan_.sampling_rate,
      plan_.steps};
  Transcript work = DescribeTask(steps.mechanism, input);
  work.Add(trainer.RowsDigest());
  TaskOutput output;
  output.payloads.push_back(
      {kModelPayload, input.spares.Take(model.dtype(), model.elements())});
  ParameterVector& update = output.payloads[0].values;
  const auto draw = [&](const std::string& key) -> absl::StatusOr<std::string> {
    steps.key = key;
    if (plan_.shares_noise) {
      PARLEY_ASSIGN_OR_RETURN(
          output.unit,
          trainer.ShareStep(input.for_trainer, steps, model, update));
      return UpdateDigest(output);
    }
    std::copy_n(model.data(), model.bytes(), update.data());
    PARLEY_RETURN_IF_ERROR(
        trainer.TrainPrivately(input.for_trainer, steps, update));
    // An error would tell something about the noised steps without a charge.
    if (!SubtractOrZero(model, update)) {
      LogError("round ", input.for_trainer.round,
               ": training diverged, so this client sends no change; a smaller "
               "step size may help");
    }
    return UpdateDigest(output);
  };
  PARLEY_RETURN_IF_ERROR(DrawAndCharge(
      work.Digest(), ChargeFor(v1::LedgerCharge::UPDATE), &input, draw));
  return output;
}

absl::StatusOr<TaskOutput> DpClient::TrainClient(TaskInput& input,
                                                 Earlier earlier,
                                                 const NoiseSharing& sharing) {
  const ParameterSpec spec = TravellingSpec(input.bench.spec);
  const GaussianMechanism mechanism = {plan_.clip_norm, plan_.noise_multiplier,
                                       1, sharing};
  PARLEY_ASSIGN_OR_RETURN(
      const std::string noise,
      StartClientUpdate(DescribeTask(mechanism, input).Digest()));
  PARLEY_ASSIGN_OR_RETURN(ParameterVector exact,
                          UpdateOrZeros(setup_.site, spec, input, earlier));
  SetCopyTensors(spec, nullptr, exact);
  ClipUpdate(plan_.clip_norm, exact);
  TaskOutput output;
  output.payloads.push_back(
      {kModelPayload, input.spares.Take(spec.dtype(), spec.elements())});
  ParameterVector& update = output.payloads[0].values;
  const auto draw = [&](const std::string& key) {
    KeyStream random(DeriveKey(key, Sha256(AllBytes(exact))), kNoiseLabel);
    std::copy_n(exact.data(), exact.bytes(), update.data());
    if (plan_.shares_noise) {
      output.unit = NoiseToIntegers(mechanism, random, update);
    } else {
      AddUpdateNoise(mechanism, random, update);
    }
    SetCopyTensors(spec, plan_.shares_noise ? nullptr : &input.payloads[0],
                   update);
    return UpdateDigest(output);
  };
  PARLEY_RETURN_IF_ERROR(
      DrawAndCharge(noise, ChargeFor(v1::LedgerCharge::UPDATE), &input, draw));
  interrupted_ = false;
  return output;
}

// A trainer may keep state, so a task in between could make the result of a
// repeat depend on any fact about the data. Whether the answer is the same
// would then reveal that fact without noise. So only the last update may be
// repeated, and a task that would be refused does not reach the trainer.
absl::StatusOr<std::string> DpClient::StartClientUpdate(
    const std::string& task) {
  const LedgerAccounts& accounts = ledger_->accounts();
  const int64_t sent = accounts.SentIn(request_->plan.run()).updates;
  const auto noise_of = [&task](int64_t update) {
    return Transcript("parley dp task").Add(task).Add(update).Digest();
  };
  const bool repeats =
      !interrupted_ && accounts.AnswerWith(noise_of(sent)) != nullptr;
  if (repeats) return noise_of(sent);
  PARLEY_RETURN_IF_ERROR(OfLedger(ledger_->Allows(
      *request_, ChargeFor(v1::LedgerCharge::UPDATE), absl::Now())));
  interrupted_ = true;
  return noise_of(sent + 1);
}

absl::StatusOr<TaskOutput> DpClient::Evaluate(TaskInput& input,
                                              const NoiseSharing& sharing) {
  if (input.payloads[0].elements() != input.bench.spec.elements()) {
    return Unplanned("LOCAL tensors unless privacy.dp.unit is CLIENT");
  }
  PrivateTrainer& trainer = *input.bench.trainer->AsPrivate();
  PARLEY_ASSIGN_OR_RETURN(
      const UnitEvaluation sums,
      trainer.EvaluateUnits(input.for_trainer, input.payloads[0]));
  Tally exact;
  exact.SetCounts("evaluation",
                  {sums.units, classifies_ ? sums.correct : 0, sums.loss});
  const GaussianMechanism mechanism = {std::sqrt(classifies_ ? 3.0 : 2.0),
                                       plan_.evaluation_noise_multiplier, 1,
                                       sharing};
  Transcript work = DescribeTask(mechanism, input);
  work.Add(trainer.RowsDigest());
  PARLEY_ASSIGN_OR_RETURN(
      const Tally noised,
      ReleaseCounts(std::move(work), ChargeFor(v1::LedgerCharge::EVALUATION),
                    &input, mechanism, exact));
  TaskOutput output;
  *output.answer.mutable_tally() = noised.ToProto();
  return output;
}

absl::StatusOr<TaskOutput> DpClient::NoiseSums(TaskInput& input,
                                               Earlier earlier,
                                               const NoiseSharing& sharing) {
  PARLEY_ASSIGN_OR_RETURN(const TaskOutput sums, earlier());
  if (sums.sensitivity == 0) return Unplanned("sums without a bound");
  PARLEY_ASSIGN_OR_RETURN(const Tally exact,
                          Tally::FromProto(sums.answer.tally()));
  const GaussianMechanism mechanism = {sums.sensitivity, plan_.noise_multiplier,
                                       1, sharing};
  PARLEY_ASSIGN_OR_RETURN(const Tally noised,
                          ReleaseCounts(DescribeTask(mechanism, input),
                                        ChargeFor(v1::LedgerCharge::UPDATE),
                                        &input, mechanism, exact));
  TaskOutput output;
  *output.answer.mutable_tally() = noised.ToProto();
  return output;
}

absl::StatusOr<Tally> DpClient::Release(SurveyCounts exact,
                                        const NoiseSharing& sharing) {
  const bool counts = absl::c_all_of(exact.counts.entries(), [](auto& entry) {
    return entry.second.width == 1;
  });
  if (!request_ || request_->plan.survey_noise_multiplier() == 0 || !counts ||
      !(exact.share > 0 && exact.share <= 1) ||
      !(exact.clip_norm > 0 && std::isfinite(exact.clip_norm))) {
    return Unplanned("this question of the survey");
  }
  const GaussianMechanism mechanism = {
      exact.clip_norm, plan_.survey.noise_multiplier / std::sqrt(exact.share),
      1, sharing};
  Transcript work = DescribeWork(mechanism);
  work.Add(v1::SURVEY).Add(exact.question);
  return ReleaseCounts(std::move(work),
                       ChargeFor(v1::LedgerCharge::SURVEY, exact.share),
                       nullptr, mechanism, exact.counts);
}

absl::StatusOr<Tally> DpClient::ReleaseCounts(
    Transcript work, v1::LedgerCharge charge, const TaskInput* input,
    const GaussianMechanism& mechanism, const Tally& exact) {
  work.Add(exact.ToProto().SerializeAsString());
  Tally noised;
  const auto draw = [&](const std::string& key) {
    KeyStream random(key, kNoiseLabel);
    for (const auto& [name, entry] : exact.entries()) {
      std::vector<int64_t> counts = exact.Counts(name);
      NoiseCounts(mechanism, random, absl::MakeSpan(counts));
      noised.SetCounts(name, counts);
    }
    return Sha256(noised.ToProto().SerializeAsString());
  };
  PARLEY_RETURN_IF_ERROR(
      DrawAndCharge(work.Digest(), std::move(charge), input, draw));
  return noised;
}

Transcript DpClient::DescribeWork(const GaussianMechanism& mechanism) const {
  const NoiseSharing& sharing = mechanism.sharing;
  Transcript work("parley dp work");
  work.Add(settings_)
      .Add(BitsOfNumber(mechanism.clip_norm))
      .Add(BitsOfNumber(mechanism.noise_multiplier))
      .Add(sharing.sharers)
      .Add(sharing.clients)
      .Add(sharing.sum);
  return work;
}

Transcript DpClient::DescribeTask(const GaussianMechanism& mechanism,
                                  const TaskInput& input) const {
  const TrainTask& task = input.for_trainer;
  Transcript work = DescribeWork(mechanism);
  work.Add(input.task.kind())
      .Add(task.round)
      .Add(task.client)
      .Add(input.bench.spec.ToString())
      .Add(input.payloads.empty() ? input.task.question()
                                  : AllBytes(input.payloads[0]))
      .Add(task.values.size());
  for (const auto& [name, value] : task.values) {
    work.Add(name).Add(BitsOfNumber(value));
  }
  return work;
}

absl::Status DpClient::DrawAndCharge(std::string noise, v1::LedgerCharge charge,
                                     const TaskInput* input, Draw draw) {
  // If the same work gives another answer, as it may on another CPU, that
  // answer is discarded and drawn again with the next noise of a chain.
  for (;; noise = Sha256(noise)) {
    if (ledger_->accounts().AnswerWith(Sha256(noise)) != nullptr) continue;
    charge.set_noise(noise);
    PARLEY_ASSIGN_OR_RETURN(*charge.mutable_answer(),
                            draw(DeriveKey(ledger_->secret(), noise)));
    if (input != nullptr && *input->for_trainer.cancelled) {
      return absl::CancelledError("the task was cancelled");
    }
    PARLEY_ASSIGN_OR_RETURN(Ledger::Outcome outcome, Charge(charge, input));
    if (outcome == Ledger::Outcome::kNoiseUsed) continue;
    // The site's ledger may know this noise from another secret, and then
    // records the answer further down the chain. A repeat is charged too,
    // because the client may have died between the two charges.
    while (site_) {
      PARLEY_ASSIGN_OR_RETURN(outcome, site_->Charge(charge, input));
      if (outcome != Ledger::Outcome::kNoiseUsed) break;
      charge.set_noise(Sha256(charge.noise()));
    }
    return absl::OkStatus();
  }
}

absl::StatusOr<Ledger::Outcome> DpClient::Charge(const v1::LedgerCharge& charge,
                                                 const TaskInput* input) {
  absl::StatusOr<Ledger::Outcome> outcome;
  PARLEY_RETURN_IF_ERROR(OfLedger(WriteWhenThereIsRoom(
      [&] {
        outcome = ledger_->Charge(*request_, charge, absl::Now());
        return outcome.status();
      },
      [&] {
        return waits_for_disk_ && input != nullptr &&
               WaitForDiskSpace(input->for_trainer);
      })));
  return outcome;
}

}  // namespace parley
