#include "client/session/site.h"

#include <algorithm>
#include <atomic>
#include <cmath>
#include <utility>

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/sdk/forwarding_trainer.h"
#include "client/sdk/sum_trainer.h"
#include "client/session/hooks.h"
#include "client/session/personal_model_file.h"
#include "client/session/site_workload.h"
#include "client/tasks/failure_marks.h"
#include "client/tasks/loop_model.h"
#include "common/base/name_pattern.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/complaints.h"
#include "common/config/ranges.h"
#include "common/config/run_queries.h"
#include "common/config/weights_column.h"
#include "common/config/workload.h"
#include "common/costs/gossip_costs.h"
#include "common/features/aggregation_traits.h"
#include "common/features/compression.h"
#include "common/features/fragments.h"
#include "common/features/gossip_algorithm.h"
#include "common/features/rules/validate.h"
#include "common/model/local_solver.h"
#include "common/setup/hooks.h"
#include "common/wire/encoding.h"
#include "common/wire/protocol.h"
#include "common/wire/spec.h"

namespace parley {
namespace {

constexpr double kBytesPerMegabit = 1e6 / 8;

absl::Status OverLimit(absl::string_view what, absl::string_view field,
                       absl::string_view limit) {
  return RefusedBySite(absl::StrCat(what, "; this site's limit is ", limit),
                       field);
}

int64_t UpdateBytes(const ParameterSpec& spec, v1::Encoding encoding) {
  return TravellingSpec(spec).elements() * EncodedSize(encoding);
}

// Refuses a run whose transfers would time out under the bandwidth cap.
absl::Status AllowsTransfers(const v1::Site& site, const v1::RunConfig& config,
                             const ParameterSpec& spec) {
  if (!site.has_max_megabits_per_second()) return absl::OkStatus();
  const bool gossip = config.has_gossip();
  // A transfer must complete a chunk within kStallLeases leases, and may have
  // to wait for another run's.
  int64_t bytes = WorkloadOf(config).answers == Workload::Answers::kOpaque
                      ? kChunkBytes
                      : std::min(TravellingSpec(spec).bytes(), kChunkBytes);
  // A neighbour waits while the peer exchanges models with the others.
  if (RunCosts costs; gossip && CheckRun(config).ok() &&
                      CountGossip(config, spec.bytes(), &costs).ok()) {
    bytes = std::max(bytes, costs.bytes_per_peer);
  }
  const double seconds =
      gossip ? config.gossip().edge_seconds() : config.limits().lease_seconds();
  const double needed = static_cast<double>(bytes) / MaxBytesPerSecond(site);
  if (needed <= seconds) return absl::OkStatus();
  return RefusedBySite(
      absl::StrCat("the run's transfers would time out at this site's ",
                   FormatNumber(site.max_megabits_per_second()),
                   " Mbit/s; set ",
                   gossip ? "gossip.edge_seconds" : "limits.lease_seconds",
                   " to at least ", FormatNumber(std::ceil(needed))),
      "max_megabits_per_second");
}

// Calls `end` when the site's time for a task is over, unless this is gone.
class TimeLimit {
 public:
  TimeLimit(const v1::Site& site, Clock* clock, Closure end)
      : site_(site), clock_(clock) {
    if (!site.has_max_task_minutes()) return;
    timer_ = clock->RunAt(clock->Now() + absl::Minutes(site.max_task_minutes()),
                          [this, end = std::move(end)]() mutable {
                            passed_ = true;
                            std::move(end)();
                          });
  }
  ~TimeLimit() {
    if (timer_ != 0) clock_->Cancel(timer_);
  }
  TimeLimit(const TimeLimit&) = delete;
  TimeLimit& operator=(const TimeLimit&) = delete;

  absl::Status Check() const {
    if (!passed_) return absl::OkStatus();
    return OverLimit(
        "training or evaluation was stopped because it took too long",
        "max_task_minutes",
        absl::StrCat(FormatNumber(site_.max_task_minutes()), " minutes"));
  }

 private:
  const v1::Site& site_;
  Clock* const clock_;
  std::atomic<bool> passed_ = false;
  TimerId timer_ = 0;
};

class LimitedTrainer final : public ForwardingTrainer {
 public:
  LimitedTrainer(v1::Site site, Clock* clock, std::unique_ptr<Trainer> trainer)
      : ForwardingTrainer(std::move(trainer)),
        site_(std::move(site)),
        clock_(clock) {}

  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    ParameterVector& parameters) override {
    std::atomic<bool> late = false;
    TrainTask own = task;
    own.cancelled = &late;
    // The default weights make up for steps that the site's limit forbids.
    if (const auto steps = own.values.find(kEqualStepsValue);
        steps != own.values.end() && site_.has_max_local_steps()) {
      steps->second =
          std::min(steps->second, static_cast<double>(site_.max_local_steps()));
    }
    const TimeLimit time(site_, clock_, [&late] { late = true; });
    absl::StatusOr<TrainResult> result =
        ForwardingTrainer::Train(own, parameters);
    PARLEY_RETURN_IF_ERROR(time.Check());
    if (result.ok()) {
      PARLEY_RETURN_IF_ERROR(AllowsSteps(site_, result->local_steps));
    }
    return result;
  }

 private:
  const v1::Site site_;
  Clock* const clock_;
};

bool IsExactAnalysis(const v1::RunConfig& config) {
  return !config.privacy().has_dp() && !config.has_gossip() &&
         WorkloadOf(config).is_exact_analysis && !config.evaluation().only();
}

}  // namespace

absl::Status RefusedBySite(absl::string_view why, absl::string_view field) {
  absl::Status status = absl::FailedPreconditionError(
      absl::StrCat(why, " (", field, " in its site file)"));
  status.SetPayload(kOverLimitMark, absl::Cord());
  return status;
}

absl::Status AllowsUpdate(const v1::Site& site, int64_t bytes) {
  if (!site.has_max_update_bytes() || bytes <= site.max_update_bytes()) {
    return absl::OkStatus();
  }
  return OverLimit(absl::StrCat("each round would upload ", bytes, " bytes"),
                   "max_update_bytes", absl::StrCat(site.max_update_bytes()));
}

bool HoldsRuns(const v1::Site& site) {
  return site.has_approval() || site.similar_rows() == v1::Site::HOLD ||
         site.approve_exact_analyses() ||
         std::ranges::any_of(site.app(), HoldsRuns, &v1::SiteApp::limits) ||
         std::ranges::any_of(site.dataset(), HoldsRuns,
                             &v1::SiteDataset::limits);
}

bool IsOutsideBudget(const v1::Site& site, const v1::RunConfig& config) {
  return (site.approve_exact_analyses() && IsExactAnalysis(config)) ||
         std::ranges::any_of(site.dataset(), [&](const auto& dataset) {
           return IsOutsideBudget(dataset.limits(), config);
         });
}

bool ReviewsRuns(const v1::Site& site) {
  return HoldsRuns(site) || !site.submitters().empty() ||
         !site.hours().empty() ||
         std::ranges::any_of(site.app(), ReviewsRuns, &v1::SiteApp::limits) ||
         std::ranges::any_of(site.dataset(), ReviewsRuns,
                             &v1::SiteDataset::limits);
}

double MaxBytesPerSecond(const v1::Site& site) {
  return site.max_megabits_per_second() * kBytesPerMegabit;
}

bool IsOverLimit(const absl::Status& status) {
  return status.GetPayload(kOverLimitMark).has_value();
}

absl::Status AllowsModel(const v1::Site& site, const v1::Model& model) {
  if (site.models().empty() || model.kind_case() == v1::Model::KIND_NOT_SET) {
    return absl::OkStatus();
  }
  const std::string kind = KindOf(model);
  const auto& models = site.models();
  if (std::find(models.begin(), models.end(), kind) != models.end()) {
    return absl::OkStatus();
  }
  return OverLimit(
      absl::StrCat("the run's model is ", kind, ", which is not allowed"),
      "models", absl::StrCat("the list [", absl::StrJoin(models, ", "), "]"));
}

namespace {

// An epsilon for single rows does not hold for a person who has several.
absl::Status ProtectsPersons(const std::string& unit_column,
                             const v1::RunConfig& config) {
  const v1::Dp& dp = config.privacy().dp();
  if (!config.privacy().has_dp() || unit_column.empty() ||
      dp.unit() == v1::Dp::CLIENT || dp.unit_column() == unit_column)
    return absl::OkStatus();
  return RefusedBySite(
      absl::StrCat("this site protects all rows of a person together, so the "
                   "run must set privacy.dp.unit_column to \"",
                   unit_column, "\" or privacy.dp.unit to CLIENT"),
      "unit_column");
}

// `site` may also be the limits of a data set.
absl::Status HasProtections(const v1::Site& site, const v1::RunConfig& config) {
  const v1::Privacy& privacy = config.privacy();
  const bool gossip = config.has_gossip();
  if (site.has_secure_sum() && (gossip || !privacy.has_secure_sum()) &&
      !(gossip && site.gossip().with_pinned_sites() && !Describes(config) &&
        WorkloadOf(config).answers == Workload::Answers::kUpdates) &&
      !WaivesSecureSum(site, config)) {
    return RefusedBySite(
        absl::StrCat(
            "this site requires secure aggregation",
            gossip
                ? ", which gossip runs do not support"
                : ", but the run has no privacy.secure_sum; add --secure-sum",
            !gossip && config.has_study()
                ? ", or for results by site, FIT_BY_SITE or EVALUATION to the "
                  "plan"
                : "",
            gossip && !site.secure_sum().sites().empty()
                ? "; its administrator can set gossip.with_pinned_sites"
                : ""),
        "secure_sum");
  }
  if (site.gossip().keep_result() && config.gossip().send_result()) {
    return RefusedBySite(
        "this site does not let a gossip run's result reach the coordinator; "
        "set gossip { send_result: false }",
        "gossip.keep_result");
  }
  // OfferReview holds such a run.
  if (site.approve_exact_analyses() && IsExactAnalysis(config)) {
    return absl::OkStatus();
  }
  if (site.has_max_epsilon() && !privacy.has_dp()) {
    return RefusedBySite(
        "this site requires differential privacy, but the run has no "
        "privacy.dp",
        "max_epsilon");
  }
  if (site.has_max_epsilon())
    PARLEY_RETURN_IF_ERROR(ProtectsPersons(site.unit_column(), config));
  // Whether the limit is reached would reveal how many rows the run selects.
  if (site.has_max_local_steps() && privacy.has_dp() && !ProtectsRows(config) &&
      config.local().has_sgd() && !config.local().sgd().has_steps() &&
      HasQuestion(config.data())) {
    return RefusedBySite(
        "this site limits the local steps, so a run that protects whole "
        "clients and chooses its rows or outcome must set local.sgd.steps "
        "instead of epochs",
        "max_local_steps");
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status AllowsPrivacy(const v1::Site& site, const v1::RunConfig& config) {
  if (const auto allows = SiteWorkloadOf(WorkloadOf(config)).allows_settings) {
    PARLEY_RETURN_IF_ERROR(allows(site, config));
  }
  for (const v1::SiteDataset& dataset : site.dataset()) {
    PARLEY_RETURN_IF_ERROR(HasProtections(dataset.limits(), config));
  }
  PARLEY_RETURN_IF_ERROR(HasProtections(site, config));
  return ProtectsPersons(UnitColumnOf(site), config);
}

absl::Status AllowsSubmitter(const v1::Site& site,
                             const std::string& submitter) {
  for (const v1::SiteDataset& dataset : site.dataset()) {
    PARLEY_RETURN_IF_ERROR(AllowsSubmitter(dataset.limits(), submitter));
  }
  if (site.submitters().empty()) return absl::OkStatus();
  if (submitter.empty()) {
    return RefusedBySite(
        "this site accepts runs only from certain people, but the run's "
        "submitter is unknown; use parley submit with a certificate",
        "submitters");
  }
  for (const std::string& pattern : site.submitters()) {
    if (MatchesPattern(submitter, pattern)) return absl::OkStatus();
  }
  return RefusedBySite(absl::StrCat("this site does not accept runs from ",
                                    Printable(submitter)),
                       "submitters");
}

absl::Status AllowsSettings(const v1::Site& site, const v1::RunConfig& config) {
  if (config.has_gossip() && !site.hours().empty()) {
    return RefusedBySite(
        "this site trains only at certain hours, but a gossip run needs its "
        "peers from start to end",
        "hours");
  }
  PARLEY_RETURN_IF_ERROR(AllowsPrivacy(site, config));
  for (const v1::DerivedColumn& column : config.data().derive()) {
    if (column.model().empty() ||
        (site.models().empty() && !site.has_max_parameters()))
      continue;
    PARLEY_RETURN_IF_ERROR(
        HooksOf<SessionHooks>().tables.allows_model(site, column));
  }
  return AllowsModel(site, config.model());
}

absl::Status AllowsRun(const v1::Site& site, const v1::RunConfig& config,
                       const ParameterSpec& spec) {
  PARLEY_RETURN_IF_ERROR(AllowsSettings(site, config));
  PARLEY_RETURN_IF_ERROR(AllowsTransfers(site, config, spec));
  PARLEY_RETURN_IF_ERROR(AllowsParameters(site, spec.elements()));
  // The size of such a model says nothing about its sums; see AllowsSums.
  if (WorkloadModelOf(config).make_model != nullptr) return absl::OkStatus();
  if (const int64_t coded = MaxCodedBytes(UploadCodecs(config, spec))) {
    return AllowsUpdate(site, coded);
  }
  if (!config.has_gossip()) {
    const v1::Encoding up = config.wire().up();
    return AllowsUpdate(
        site,
        TraitsOf(config.aggregation()).payloads *
            LargestFragment(FragmentsOf(config, spec)) *
            EncodedSize(CheckEncoding(up).ok() ? up
                                               : NativeEncoding(spec.dtype())));
  }
  // As it is in the exact average at the end, whatever shortens it before.
  const AlgorithmTraits traits = TraitsOf(AlgorithmOptionsOf(config));
  return AllowsUpdate(
      site, spec.bytes() * std::max(traits.sent_models, traits.copied_models));
}

absl::Status RefusedSplit(const DisclosureRules& rules) {
  return RefusedBySite(
      absl::StrCat("data.held_out leaves ", rules.TooFew(),
                   " at this site for training or for evaluation; choose a "
                   "share nearer to 0.5, or none"),
      "min_rows");
}

absl::Status AllowsSteps(const v1::Site& site, int64_t local_steps) {
  if (!site.has_max_local_steps() || local_steps <= site.max_local_steps()) {
    return absl::OkStatus();
  }
  return Marked(
      OverLimit(absl::StrCat("a round takes ", local_steps, " local steps"),
                "max_local_steps", absl::StrCat(site.max_local_steps())),
      kStepsMark);
}

absl::Status AllowsSums(const v1::Site& site, const v1::RunConfig& config,
                        Trainer& trainer) {
  SumTrainer* const sums = trainer.AsSums();
  if (sums == nullptr || config.evaluation().only() ||
      WorkloadOf(config).answers != Workload::Answers::kSums) {
    return absl::OkStatus();
  }
  const DisclosureRules rules = RulesFor(site, config);
  if (!WeightsColumnOf(config).empty() &&
      sums->rows() < static_cast<double>(rules.min_persons)) {
    return RefusedBySite(
        absl::StrCat("the run's weights leave this site fewer than ",
                     rules.min_persons, " effective rows"),
        "min_rows");
  }
  PARLEY_RETURN_IF_ERROR(sums->CheckLimits(site));
  // The gate has counted them exactly if the data is CSV, which has named
  // columns.
  if (const double share = config.data().held_out();
      rules.apply && share > 0 && config.data().columns().empty() &&
      sums->rows() * share / (1 - share) <
          static_cast<double>(rules.min_persons))
    return RefusedSplit(rules);
  if (!rules.lifted && sums->rows() < static_cast<double>(site.min_rows())) {
    return RefusedBySite(absl::StrCat("the run leaves this site fewer than ",
                                      site.min_rows(), " training rows"),
                         "min_rows");
  }
  return AllowsUpdate(
      site,
      WorkloadModelOf(config).traffic(config, /*model_bytes=*/0).bytes_up);
}

absl::StatusOr<v1::UpdateReady> WorkWithin(const v1::Site& site, Clock* clock,
                                           TaskJob& job, Workbench& bench) {
  const v1::Task& task = job.task();
  // AllowsRun has checked the size of compressed updates.
  if (task.kind() == v1::TRAIN && !bench.compresses_uploads &&
      CheckEncoding(task.update_encoding()).ok()) {
    PARLEY_RETURN_IF_ERROR(AllowsUpdate(
        site, bench.loop
                  ? LargestFragment(bench.loop->fragments()) *
                        EncodedSize(task.update_encoding())
                  : task.payloads_size() *
                        UpdateBytes(bench.spec, task.update_encoding())));
  }
  if (task.best_round() > 0 && !bench.personal.path.empty()) {
    // The run does not need the copy, and its end reports one that is missing.
    KeepBestPersonalModel(bench.personal.path, task.best_round()).IgnoreError();
  }
  const TimeLimit time(site, clock, [&job] { job.Cancel(); });
  absl::StatusOr<v1::UpdateReady> result = job.Work(bench);
  PARLEY_RETURN_IF_ERROR(time.Check());
  if (result.ok()) {
    PARLEY_RETURN_IF_ERROR(AllowsSteps(site, job.local_steps()));
  }
  if (result.ok() && task.kind() == v1::MESSAGE) {
    const auto bytes = static_cast<int64_t>(BytesOf(result->payloads()));
    PARLEY_RETURN_IF_ERROR(AllowsUpdate(site, bytes));
    // Only the size of an app's reply is known. A secure sum sends doubles.
    if (const int64_t room = bytes / (task.has_secure() ? 8 : 4);
        !AllowsParameters(site, room).ok()) {
      return OverLimit(absl::StrCat("the reply's ", bytes, " bytes count as ",
                                    room, " parameters"),
                       "max_parameters", absl::StrCat(site.max_parameters()));
    }
  }
  return result;
}

void TrainAheadWithin(const v1::Site& site, Clock* clock, AheadJob& job,
                      Workbench& bench) {
  const TimeLimit time(site, clock, [&job] { job.cancelled = true; });
  if (bench.overlap) bench.overlap->TrainAhead(job, bench);
}

std::unique_ptr<Trainer> TrainWithin(v1::Site site, Clock* clock,
                                     std::unique_ptr<Trainer> trainer) {
  return std::make_unique<LimitedTrainer>(std::move(site), clock,
                                          std::move(trainer));
}

absl::Status AllowsParameters(const v1::Site& site, int64_t parameters) {
  if (!site.has_max_parameters() || parameters <= site.max_parameters())
    return absl::OkStatus();
  return OverLimit(
      absl::StrCat("the run's model has ", parameters, " parameters"),
      "max_parameters", absl::StrCat(site.max_parameters()));
}

}  // namespace parley
