#include "modules/papers/study/cross_site/cross_site.h"

#include <cmath>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "common/base/status_macros.h"
#include "common/config/goals.h"
#include "common/config/run_queries.h"
#include "common/measures/row_shares.h"
#include "common/wire/checksum.h"
#include "modules/papers/study/cross_site/run_record.h"

namespace parley {
namespace {

constexpr size_t kMostCrossSites = 100;  // The limit of cohort.clients.

// Returns what all models have in common if they see the same rows.
std::vector<double> MarksOfRows(const ClientEvaluation& evaluation) {
  std::vector<double> marks = {evaluation.examples};
  for (const char* name : {kRarestClassShare, kEventShare}) {
    const auto share = evaluation.measures.find(name);
    if (share != evaluation.measures.end()) marks.push_back(share->second);
  }
  return marks;
}

// A site's split depends only on the seed, the held-out settings and the rows
// that it reads, so a model's evaluation has the split of its training. The
// rows differ between models only if the data changes, or if skip_missing
// looks at other columns because a model has dropped one.
void RequireSameRows(const CrossSiteModel& federated, CrossSiteModel& model) {
  for (const auto& [site, expected] : federated.at) {
    const auto found = model.at.find(site);
    if (model.failure.empty() &&
        (found == model.at.end() ||
         MarksOfRows(found->second) != MarksOfRows(expected))) {
      model.failure = absl::StrCat(
          "its held-out rows at ", site,
          " differ from the federated model's: either the site's data has "
          "changed, or skip_missing keeps other rows because this model has "
          "other columns");
    }
  }
  if (!model.failure.empty()) model.at.clear();
}

class CrossSiteStudy {
 public:
  CrossSiteStudy(const WrittenRun& run, SiteRunner& runner, RunRecord record,
                 const CrossSiteOptions& options)
      : run_(run),
        runner_(runner),
        record_(std::move(record)),
        options_(options) {}

  absl::StatusOr<CrossSiteMatrix> Run() {
    PARLEY_ASSIGN_OR_RETURN(const CrossSiteModel federated, Federated());
    CrossSiteMatrix matrix = {.sites = sites_, .models = {}};
    for (size_t i = 0; i < sites_.size(); ++i) {
      PARLEY_ASSIGN_OR_RETURN(matrix.models.emplace_back(),
                              OfSomeSites(CrossSiteModel::kOwn, i));
    }
    matrix.models.push_back(federated);
    for (size_t i = 0; i < sites_.size(); ++i) {
      // Leaving out one of two sites yields the other's own model.
      CrossSiteModel model = matrix.models[sites_.size() - 1 - i];
      if (sites_.size() > 2) {
        PARLEY_ASSIGN_OR_RETURN(model,
                                OfSomeSites(CrossSiteModel::kWithout, i));
      }
      model.kind = CrossSiteModel::kWithout;
      model.site = sites_[i];
      matrix.models.push_back(std::move(model));
    }
    for (auto& model : matrix.models) RequireSameRows(federated, model);
    return matrix;
  }

 private:
  // Sets run.key, which also depends on the key that it had.
  absl::StatusOr<SiteRunResult> Once(SiteRun& run, const std::string& title,
                                     bool essential) {
    run.written.set_name(
        absl::StrCat(run_.config.name().substr(0, 24), "-", run.name));
    if (!run.sites.empty()) {
      v1::Cohort& cohort = *run.written.mutable_cohort();
      cohort.clear_clients();
      cohort.clear_min_to_continue();
      cohort.set_min(static_cast<int32_t>(run.sites.size()));
      if (cohort.too_few() == v1::Cohort::TOO_FEW_UNSPECIFIED) {
        cohort.set_too_few(v1::Cohort::WAIT);
      }
    }
    run.key = absl::StrFormat(
        "%016x", Checksum(absl::StrCat(
                     run.key, record_.id(), runner_.DataVersion(),
                     absl::StrJoin(run.sites, "\n"), PrintRun(run.written))));
    const std::optional<SiteRunResult> known = record_.Find(run);
    if (known && (known->failure.empty() || !options_.retry)) return *known;
    options_.on_run(title);
    PARLEY_ASSIGN_OR_RETURN(SiteRunResult result, runner_.Run(run));
    if (essential && !result.failure.empty()) {
      return absl::FailedPreconditionError(
          absl::StrCat(title, " failed: ", result.failure));
    }
    PARLEY_RETURN_IF_ERROR(record_.Keep(run, result));
    return result;
  }

  absl::StatusOr<CrossSiteModel> Federated() {
    SiteRun run = {.name = "federated", .written = run_.written};
    PARLEY_ASSIGN_OR_RETURN(const SiteRunResult trained,
                            Once(run, "training: federated", true));
    sites_ = {trained.sites.begin(), trained.sites.end()};
    if (sites_.size() < 2 || sites_.size() > kMostCrossSites) {
      return absl::FailedPreconditionError(
          absl::StrCat("a cross-site study needs 2 to ", kMostCrossSites,
                       " sites, but the federated run had ", sites_.size(),
                       ": set cohort.min to the number of sites"));
    }
    classes_ = trained.model;
    return Evaluate({CrossSiteModel::kFederated}, run, trained);
  }

  absl::StatusOr<CrossSiteModel> OfSomeSites(CrossSiteModel::Kind kind,
                                             size_t site) {
    const bool own = kind == CrossSiteModel::kOwn;
    SiteRun run = {.name = absl::StrCat(own ? "only" : "without", site + 1),
                   .written = run_.written};
    for (size_t i = 0; i < sites_.size(); ++i) {
      if ((i == site) == own) run.sites.push_back(sites_[i]);
    }
    run.written.clear_describe();
    // A model must know the classes that only other sites have.
    v1::Model& model = *run.written.mutable_model();
    *model.mutable_class_names() = classes_.class_names();
    if (classes_.has_classes()) model.set_classes(classes_.classes());
    const CrossSiteModel which = {kind, sites_[site]};
    PARLEY_ASSIGN_OR_RETURN(const SiteRunResult trained,
                            Once(run, "training: " + which.Label(), false));
    return Evaluate(which, run, trained);
  }

  absl::StatusOr<CrossSiteModel> Evaluate(CrossSiteModel model,
                                          const SiteRun& training,
                                          const SiteRunResult& trained) {
    model.failure = trained.failure;
    if (!model.failure.empty()) return model;
    SiteRun run = {training.name + "-evaluation", {}, sites_, training.key};
    v1::RunConfig& config = run.written;
    *config.mutable_model() = training.written.model();
    *config.mutable_data() = training.written.data();
    *config.mutable_limits() = training.written.limits();
    *config.mutable_tags() = training.written.tags();
    *config.mutable_cohort()->mutable_label() = run_.written.cohort().label();
    if (run_.config.has_study()) *config.mutable_study() = run_.config.study();
    config.set_purpose(run_.config.purpose());
    config.set_seed(run_.config.seed());
    config.set_precision(run_.config.precision());
    config.mutable_evaluation()->set_only(true);
    config.mutable_evaluation()->set_test_set(false);
    config.mutable_start()->set_run(trained.folder);
    if (config.data().has_prepare()) {  // The model's own replaces it.
      config.mutable_data()->mutable_prepare()->clear_column();
      config.mutable_data()->mutable_prepare()->mutable_auto_();
    }
    PARLEY_ASSIGN_OR_RETURN(const SiteRunResult evaluated,
                            Once(run, "evaluating: " + model.Label(),
                                 model.kind == CrossSiteModel::kFederated));
    if (!evaluated.failure.empty()) {
      model.failure = "its evaluation failed: " + evaluated.failure;
    }
    for (const auto& one : evaluated.evaluations) model.at[one.client] = one;
    return model;
  }

  const WrittenRun& run_;
  SiteRunner& runner_;
  RunRecord record_;
  const CrossSiteOptions& options_;
  // These two are those of the federated run.
  std::vector<std::string> sites_;
  v1::Model classes_;
};

}  // namespace

std::string CrossSiteModel::Label() const {
  if (kind == kFederated) return "federated";
  return absl::StrCat(kind == kOwn ? "only " : "without ", site);
}

absl::Status CheckCrossSite(const v1::RunConfig& config) {
  const bool stops_by_score =
      config.stop().has_patience() || !GoalsOf(config.stop()).empty();
  const v1::Evaluation& evaluation = config.evaluation();
  const bool tests = evaluation.has_test_set() ? evaluation.test_set()
                                               : config.data().has_test();
  const std::pair<bool, const char*> refusals[] = {
      {config.privacy().has_dp(),
       "privacy.dp: every model and evaluation would spend the sites' budget "
       "again, and exact scores by site are not private"},
      {config.has_privacy(),
       "privacy.secure_sum: a site's own model and its scores are what a "
       "secure sum hides from the coordinator"},
      {config.has_gossip(), "gossip: it has no runs of a single site"},
      {!HasModel(config) || evaluation.only(), "a run that trains no model"},
      {config.model().has_custom(),
       "model.custom: Parley does not know which rows its trainers hold out"},
      {config.start().has_run(),
       "start.run: every model would begin with what other sites have taught "
       "it, perhaps from the held-out rows"},
      {stops_by_score && !tests,
       "stop.patience or a stop goal, unless there is data.test: the held-out "
       "rows would choose the model that they are to judge"}};
  for (const auto& [refused, what] : refusals) {
    if (!refused) continue;
    return absl::InvalidArgumentError(
        absl::StrCat("a cross-site study cannot be made with ", what));
  }
  return absl::OkStatus();
}

absl::StatusOr<CrossSiteMatrix> RunCrossSite(const WrittenRun& run,
                                             SiteRunner& runner,
                                             const CrossSiteOptions& options) {
  PARLEY_ASSIGN_OR_RETURN(RunRecord record, RunRecord::Open(options.folder));
  return CrossSiteStudy(run, runner, std::move(record), options).Run();
}

}  // namespace parley
