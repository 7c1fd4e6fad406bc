#include "client/session/site.h"

#include <algorithm>
#include <atomic>
#include <cmath>
#include <filesystem>
#include <map>
#include <set>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "client/sdk/likelihood_trainer.h"
#include "client/state/identity.h"
#include "client/tasks/failure_marks.h"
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

constexpr int kFewestOtherSites = 2;
constexpr double kDefaultSiteDelta = 1e-5;

absl::Status RefusedBySite(absl::string_view why, absl::string_view field) {
  absl::Status status = absl::FailedPreconditionError(
      absl::StrCat(why, " (", field, " in its --site file)"));
  status.SetPayload(kOverLimitMark, absl::Cord());
  return status;
}

absl::Status OverLimit(absl::string_view what, absl::string_view field,
                       absl::string_view limit) {
  return RefusedBySite(absl::StrCat(what, "; this site's limit is ", limit),
                       field);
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

bool IsKeyFingerprint(absl::string_view text) {
  return absl::ConsumePrefix(&text, "sha256:") && text.size() == 64 &&
         text.find_first_not_of("0123456789abcdef") == text.npos;
}

void CheckSiteSecureSum(const v1::SiteSecureSum& sum, Complaints& complaints) {
  const int others =
      sum.has_min_other_sites() ? sum.min_other_sites() : kFewestOtherSites;
  if (others < kFewestOtherSites) {
    complaints.Value(
        "secure_sum.min_other_sites",
        absl::StrCat("is ", others, ": must be >= ", kFewestOtherSites,
                     ", because a single other site could "
                     "subtract its own update from the sum"));
  }
  std::set<std::string> names;
  std::map<std::string, std::string> owners;  // by key
  for (int i = 0; i < sum.sites_size(); ++i) {
    const v1::PinnedSite& pin = sum.sites(i);
    const std::string path = absl::StrCat("secure_sum.sites[", i, "]");
    names.insert(pin.name());
    if (const absl::Status name = CheckClientName(pin.name()); !name.ok()) {
      complaints.Value(path + ".name",
                       absl::StrCat("is invalid: ", name.message()));
    }
    const std::string& owner =
        owners.emplace(pin.key(), pin.name()).first->second;
    if (!IsKeyFingerprint(pin.key())) {
      complaints.Value(
          path + ".key",
          absl::StrCat("is \"", pin.key(),
                       "\": must be \"sha256:\" and 64 lower-case hexadecimal "
                       "digits, as `parley certs fingerprint` prints them"));
    } else if (owner != pin.name()) {
      complaints.Value(path + ".key",
                       absl::StrCat("is also the key of ", owner,
                                    ": each site must have its own key"));
    }
  }
  if (!names.empty() && std::ssize(names) < others) {
    complaints.Conflict(
        "secure_sum.sites[0]",
        absl::StrCat("begins a list of only ", names.size(),
                     names.size() == 1 ? " site" : " sites",
                     ", but min_other_sites is ", others,
                     ", so no run could be accepted; pin more sites"));
  }
}

void CheckSiteBudget(const v1::Site& site, Complaints& complaints) {
  const double epsilon = site.max_epsilon();
  if (site.has_max_epsilon() && !(epsilon > 0 && std::isfinite(epsilon))) {
    complaints.Value("max_epsilon",
                     absl::StrCat("is ", FormatNumber(epsilon),
                                  ": must be > 0; omit it for no limit"));
  }
  if (site.has_delta() && !(site.delta() > 0 && site.delta() < 1)) {
    complaints.Value("delta", absl::StrCat("is ", FormatNumber(site.delta()),
                                           ": must be > 0 and < 1"));
  }
  if (site.has_max_epsilon()) return;
  constexpr char kNoEffect[] =
      "has no effect without max_epsilon; set max_epsilon, or remove it";
  if (site.has_delta()) complaints.Conflict("delta", kNoEffect);
  if (!site.unit_column().empty()) {
    complaints.Conflict("unit_column", kNoEffect);
  }
}

// `path` is that of the site's file.
absl::Status ResolveBudget(const std::string& path, v1::Site* site) {
  if (site->has_max_epsilon() && !site->has_delta()) {
    site->set_delta(kDefaultSiteDelta);
  }
  if (!site->has_max_epsilon() && site->ledger().empty()) {
    return absl::OkStatus();
  }
  std::error_code error;
  const std::filesystem::path file = std::filesystem::absolute(path, error);
  if (error) {
    return absl::FailedPreconditionError(absl::StrCat(
        path, ": cannot determine the ledger's path: ", error.message()));
  }
  site->set_ledger(site->ledger().empty()
                       ? file.string() + ".ledger"
                       : (file.parent_path() / site->ledger()).string());
  return absl::OkStatus();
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
  if (const double rows = site.min_rows_per_term();
      site.has_min_rows_per_term() && !(rows > 0 && std::isfinite(rows))) {
    complaints.Value("min_rows_per_term",
                     absl::StrCat("is ", FormatNumber(rows),
                                  ": must be > 0; omit it for no limit"));
  }
  CheckSiteSecureSum(site.secure_sum(), complaints);
  CheckSiteBudget(site, complaints);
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
  PrivateTrainer* AsPrivate() override { return trainer_->AsPrivate(); }
  LikelihoodTrainer* AsLikelihood() override {
    return trainer_->AsLikelihood();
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
  PARLEY_RETURN_IF_ERROR(ResolveBudget(path, &site));
  return site;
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

absl::Status AllowsPrivacy(const v1::Site& site, const v1::RunConfig& config) {
  const v1::Privacy& privacy = config.privacy();
  // Gossip peers apply neither protection, whatever the run's `privacy` says.
  const bool gossip = config.has_gossip();
  const auto lacks = [gossip](absl::string_view what, absl::string_view field) {
    return absl::StrCat("this site requires ", what,
                        gossip ? ", which gossip runs do not support"
                               : absl::StrCat(", but the run has no ", field));
  };
  if (site.has_secure_sum() && (gossip || !privacy.has_secure_sum())) {
    return RefusedBySite(lacks("secure aggregation", "privacy.secure_sum"),
                         "secure_sum");
  }
  if (site.has_max_epsilon() && (gossip || !privacy.has_dp())) {
    return RefusedBySite(lacks("differential privacy", "privacy.dp"),
                         "max_epsilon");
  }
  if (!site.unit_column().empty() && privacy.dp().unit() != v1::Dp::CLIENT &&
      privacy.dp().unit_column() != site.unit_column()) {
    return RefusedBySite(
        absl::StrCat("this site protects all rows of a person together, so the "
                     "run must set privacy.dp.unit_column to \"",
                     site.unit_column(), "\" or privacy.dp.unit to CLIENT"),
        "unit_column");
  }
  return absl::OkStatus();
}

absl::Status AllowsRun(const v1::Site& site, const v1::RunConfig& config,
                       const ParameterSpec& spec) {
  PARLEY_RETURN_IF_ERROR(AllowsPrivacy(site, config));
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
  return Marked(
      OverLimit(absl::StrCat("a round takes ", local_steps, " local steps"),
                "max_local_steps", absl::StrCat(site.max_local_steps())),
      kStepsMark);
}

absl::Status AllowsFit(const v1::Site& site, Trainer& trainer) {
  const LikelihoodTrainer* const fit = trainer.AsLikelihood();
  if (fit == nullptr) return absl::OkStatus();
  const FitShape& shape = fit->shape();
  const int64_t coefficients =
      shape.features + (shape.intercept == FitShape::Intercept::kNone ? 0 : 1);
  // The coordinator hears this, so it does not state the number of rows.
  if (static_cast<double>(fit->rows()) <
      site.min_rows_per_term() * static_cast<double>(coefficients)) {
    return RefusedBySite(
        absl::StrCat("the fit has ", coefficients,
                     " coefficients, and this site has too few training rows "
                     "for that many: it requires ",
                     FormatNumber(site.min_rows_per_term()), " for each"),
        "min_rows_per_term");
  }
  return AllowsUpdate(site, DerivativesBytes(shape.terms()));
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
    PARLEY_RETURN_IF_ERROR(AllowsSteps(site, job.local_steps()));
  }
  return result;
}

std::unique_ptr<Trainer> TrainWithin(v1::Site site, Clock* clock,
                                     std::unique_ptr<Trainer> trainer) {
  return std::make_unique<LimitedTrainer>(std::move(site), clock,
                                          std::move(trainer));
}

}  // namespace parley
