#include "client/session/site.h"

#include <algorithm>
#include <atomic>
#include <cmath>
#include <utility>
#include <vector>

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/nearest.h"
#include "common/base/status_macros.h"
#include "common/config/aggregation_traits.h"
#include "common/config/complaints.h"
#include "common/config/config_errors.h"
#include "common/config/config_text.h"
#include "common/config/gossip_algorithm.h"
#include "common/config/ranges.h"
#include "common/wire/encoding.h"
#include "common/wire/spec.h"

namespace parley {
namespace {

constexpr char kOverLimit[] = "parley/over-limit";  // a status's payload

absl::Status OverLimit(absl::string_view what, absl::string_view field,
                       absl::string_view limit) {
  absl::Status status = absl::FailedPreconditionError(
      absl::StrCat(what, "; this site's limit is ", limit, " (", field,
                   " in its --site file)"));
  status.SetPayload(kOverLimit, absl::Cord());
  return status;
}

std::vector<std::string> KnownModels() {
  const google::protobuf::OneofDescriptor& kind =
      *v1::Model::descriptor()->FindOneofByName("kind");
  std::vector<std::string> names;
  for (int i = 0; i < kind.field_count(); ++i) {
    names.push_back(kind.field(i)->name());
  }
  return names;
}

std::vector<Problem> CheckSite(const v1::Site& site) {
  std::vector<Problem> problems;
  Complaints complaints(&problems);
  const std::vector<std::string> known = KnownModels();
  for (int i = 0; i < site.models_size(); ++i) {
    const std::string& name = site.models(i);
    if (std::find(known.begin(), known.end(), name) == known.end()) {
      complaints.Value(
          absl::StrCat("models[", i, "]"),
          absl::StrCat("is unknown: ", NoSuch("Model", "kind", name, known)));
    }
  }
  const auto at_least_1 = [&](const char* field, bool given, int64_t value) {
    if (!given || value >= 1) return;
    complaints.Value(
        field,
        absl::StrCat("is ", value, ": must be >= 1; omit it for no limit"));
  };
  at_least_1("max_parameters", site.has_max_parameters(),
             site.max_parameters());
  at_least_1("max_local_steps", site.has_max_local_steps(),
             site.max_local_steps());
  at_least_1("max_update_bytes", site.has_max_update_bytes(),
             site.max_update_bytes());
  at_least_1("min_rows", site.has_min_rows(), site.min_rows());
  const double minutes = site.max_task_minutes();
  if (site.has_max_task_minutes() && !(minutes > 0 && std::isfinite(minutes))) {
    complaints.Value("max_task_minutes",
                     absl::StrCat("is ", FormatNumber(minutes),
                                  ": must be > 0; omit it for no limit"));
  }
  return problems;
}

absl::Status AllowsUpdate(const v1::Site& site, int64_t bytes) {
  if (!site.has_max_update_bytes() || bytes <= site.max_update_bytes()) {
    return absl::OkStatus();
  }
  return OverLimit(absl::StrCat("each round would upload ", bytes, " bytes"),
                   "max_update_bytes", absl::StrCat(site.max_update_bytes()));
}

int64_t UpdateBytes(const ParameterSpec& spec, v1::Encoding encoding) {
  return TravellingSpec(spec).elements() * EncodedSize(encoding);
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

class LimitedTrainer final : public Trainer {
 public:
  LimitedTrainer(v1::Site site, Clock* clock, std::unique_ptr<Trainer> trainer)
      : site_(std::move(site)), clock_(clock), trainer_(std::move(trainer)) {}

  absl::Status Accepts(const ParameterSpec& spec) const override {
    return trainer_->Accepts(spec);
  }
  absl::Status Begin(const TrainerStart& start) override {
    return trainer_->Begin(start);
  }
  int64_t PlannedSteps() const override { return trainer_->PlannedSteps(); }
  absl::StatusOr<TrainResult> Train(const TrainTask& task,
                                    ParameterVector& parameters) override {
    std::atomic<bool> late = false;
    TrainTask own = task;
    own.cancelled = &late;
    const TimeLimit time(site_, clock_, [&late] { late = true; });
    absl::StatusOr<TrainResult> result = trainer_->Train(own, parameters);
    PARLEY_RETURN_IF_ERROR(time.Check());
    if (result.ok()) {
      PARLEY_RETURN_IF_ERROR(AllowsSteps(site_, result->local_steps));
    }
    return result;
  }
  absl::StatusOr<TrainResult> Evaluate(
      const TrainTask& task, const ParameterVector& parameters) override {
    return trainer_->Evaluate(task, parameters);
  }

 private:
  const v1::Site site_;
  Clock* const clock_;
  const std::unique_ptr<Trainer> trainer_;
};

}  // namespace

absl::StatusOr<v1::Site> LoadSite(const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(const std::string text, ReadConfigFile(path));
  PARLEY_RETURN_IF_ERROR(CheckConfigText(text, path));
  const ConfigText parsed =
      ConfigText::Parse(text, v1::Site::default_instance());
  v1::Site site;
  site.CopyFrom(parsed.message());
  ConfigErrors errors(path, parsed);
  for (const Problem& problem : CheckSite(site)) errors.AddProblem(problem);
  PARLEY_RETURN_IF_ERROR(errors.ToStatus());
  return site;
}

bool IsOverLimit(const absl::Status& status) {
  return status.GetPayload(kOverLimit).has_value();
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

absl::Status AllowsRun(const v1::Site& site, const v1::RunConfig& config,
                       const ParameterSpec& spec) {
  PARLEY_RETURN_IF_ERROR(AllowsModel(site, config.model()));
  if (site.has_max_parameters() && spec.elements() > site.max_parameters()) {
    return OverLimit(
        absl::StrCat("the run's model has ", spec.elements(), " parameters"),
        "max_parameters", absl::StrCat(site.max_parameters()));
  }
  if (!config.has_gossip()) {
    const v1::Encoding up = config.wire().up();
    return AllowsUpdate(
        site, TraitsOf(config.aggregation()).payloads *
                  UpdateBytes(spec, CheckEncoding(up).ok()
                                        ? up
                                        : NativeEncoding(spec.dtype())));
  }
  // As it is in the exact average at the end, whatever shortens it before.
  return AllowsUpdate(
      site, spec.bytes() * TraitsOf(AlgorithmOptionsOf(config)).sent_models);
}

v1::RunConfig AsAsked(const v1::Site& site, v1::RunConfig config) {
  if (config.data().has_prepare()) {
    v1::Prepare* const prepare = config.mutable_data()->mutable_prepare();
    prepare->set_min_rows(std::max(prepare->min_rows(), site.min_rows()));
  }
  return config;
}

absl::Status AllowsSteps(const v1::Site& site, int64_t local_steps) {
  if (!site.has_max_local_steps() || local_steps <= site.max_local_steps()) {
    return absl::OkStatus();
  }
  return OverLimit(absl::StrCat("a round takes ", local_steps, " local steps"),
                   "max_local_steps", absl::StrCat(site.max_local_steps()));
}

absl::StatusOr<v1::UpdateReady> WorkWithin(const v1::Site& site, Clock* clock,
                                           TaskJob& job, Workbench& bench) {
  const v1::Task& task = job.task();
  if (task.kind() == v1::TRAIN && CheckEncoding(task.update_encoding()).ok()) {
    PARLEY_RETURN_IF_ERROR(AllowsUpdate(
        site, task.payloads_size() *
                  UpdateBytes(bench.spec, task.update_encoding())));
  }
  const TimeLimit time(site, clock, [&job] { job.Cancel(); });
  absl::StatusOr<v1::UpdateReady> result = job.Work(bench);
  PARLEY_RETURN_IF_ERROR(time.Check());
  if (result.ok()) {
    PARLEY_RETURN_IF_ERROR(AllowsSteps(site, result->local_steps()));
  }
  return result;
}

std::unique_ptr<Trainer> TrainWithin(v1::Site site, Clock* clock,
                                     std::unique_ptr<Trainer> trainer) {
  return std::make_unique<LimitedTrainer>(std::move(site), clock,
                                          std::move(trainer));
}

}  // namespace parley
