#include <optional>
#include <set>
#include <string>

#include "absl/algorithm/container.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_format.h"
#include "common/base/flags.h"
#include "common/base/status_macros.h"
#include "common/config/goals.h"
#include "common/config/workload.h"
#include "common/setup/load.h"
#include "modules/statistics/cli/analysis_sites.h"
#include "modules/statistics/cli/ask_sites.h"
#include "modules/statistics/cli/commands.h"
#include "modules/statistics/cli/cross_validation.h"
#include "modules/statistics/cli/fit_flags.h"
#include "modules/statistics/cli/fit_output.h"
#include "modules/statistics/cli/saved_model.h"
#include "modules/statistics/fit/fit_notes.h"
#include "tools/shared/command.h"

namespace parley {
namespace {

absl::StatusOr<v1::RunConfig> ReadRunToFit(const std::string& path,
                                           const FitFlags& what) {
  if (what.HasRegressionFlags() || what.trees ||
      !(what.family + what.weights + what.cluster).empty()) {
    return absl::InvalidArgumentError(
        "a run file states its own model; change that with --set");
  }
  PARLEY_ASSIGN_OR_RETURN(const WrittenRun run, ReadWrittenRun(path));
  if (!run.written.has_model() || run.written.has_gossip() ||
      run.written.data().has_train()) {
    return absl::InvalidArgumentError(
        path + " must have a model, and neither gossip nor data.train");
  }
  v1::RunConfig config = run.written;
  config.clear_site_files();  // The arguments name the sites.
  return config;
}

// Returns the run file that the command line stands for.
absl::StatusOr<v1::RunConfig> FittingRun(const Flags& flags,
                                         const FitFlags& what,
                                         const CrossValidationOptions& folds,
                                         AnalysisSites& sites) {
  const bool has_folds = !folds.folds.empty();
  PARLEY_RETURN_IF_ERROR(flags.CheckNotEmpty(
      {"family", "weights", "cluster", "lacking", "hazards-test", "folds"}));
  const std::string& model = flags.arguments()[0];
  const bool is_file =
      model.ends_with(".textproto") && !IsFormulaArgument(model);
  v1::RunConfig config;
  if (is_file) {
    PARLEY_ASSIGN_OR_RETURN(config, ReadRunToFit(model, what));
  }
  PARLEY_RETURN_IF_ERROR(sites.Open(flags, config));
  if (!is_file) {
    PARLEY_RETURN_IF_ERROR(what.Apply(model, config));
    // The files are the user's own, so rare categories need not be merged.
    if (sites.are_files())
      config.mutable_data()->mutable_prepare()->set_min_rows(1);
  }
  if (is_file || has_folds || what.trees)
    PARLEY_RETURN_IF_ERROR(sites.ApplySets(config));
  if (!what.trees) return config;

  v1::Data& data = *config.mutable_data();
  if (config.stop().has_patience() ||
      absl::c_any_of(folds.grid, [](const std::string& axis) {
        return axis.starts_with("stop.patience=");
      })) {
    if (data.held_out() == 0) data.set_held_out(0.2);
    if (!ChoosesBest(config))
      config.mutable_checkpoints()->set_best_by(v1::Checkpoints::LOSS);
  }
  if (what.cluster.empty()) return config;
  if (data.held_out() > 0) {
    data.set_held_out_by_column(what.cluster);
  } else if (!has_folds) {
    return absl::InvalidArgumentError(
        "with --trees, --cluster only keeps a person's rows together in "
        "--folds or in early stopping");
  }
  return config;
}

// Only a fit shows that its weights are not frequencies, or that the sites have
// several rows for one person. Returns whether it has changed `config` to the
// standard errors that such a fit needs.
bool AskForValidErrors(const AnsweredFit& answered, v1::RunConfig& config) {
  const v1::Fit& fit = answered.fit;
  if (fit.ridge() > 0 || fit.imputed_rows() > 0) return false;
  v1::Newton& newton = *config.mutable_local()->mutable_newton();
  const std::set<std::string> persons =
      UnclusteredPersons(fit, answered.provenance);
  if (persons.size() == 1 && config.data().held_out() == 0) {
    newton.set_cluster(*persons.begin());
    return true;
  }
  if (!fit.sampling_weights() || fit.robust()) return false;
  newton.set_robust(true);
  return true;
}

absl::Status FitAndPrint(v1::RunConfig config, const AnalysisSites& sites,
                         const CrossValidationOptions& folds,
                         const FitOutput& output) {
  const v1::Data asked = config.data();
  PARLEY_RETURN_IF_ERROR(AttachModels(sites.queue(), config));
  sites.factors().AddLevelsOfModels(asked, config);
  Json cross_validation;
  PARLEY_ASSIGN_OR_RETURN(
      const RunPlace place,
      folds.folds.empty()
          ? sites.Run(config)
          : CrossValidate(folds, sites, config, cross_validation));
  if (WorkloadOf(config).is_exact_analysis) {
    PARLEY_ASSIGN_OR_RETURN(AnsweredFit fit, FindFit(place.target, place.run));
    const v1::RunConfig first = config;
    if (folds.grid.empty() && AskForValidErrors(fit, config)) {
      sites.events().Progress("fitting again, with robust standard errors");
      PARLEY_RETURN_IF_ERROR(sites.DiscardResult());
      const absl::StatusOr<RunPlace> again = sites.Run(config);
      if (again.ok()) {
        PARLEY_ASSIGN_OR_RETURN(fit, FindFit(again->target, again->run));
      } else if (absl::IsCancelled(again.status())) {
        return again.status();
      } else {
        // The coefficients of the first fit remain valid.
        if (sites.are_files()) {
          PARLEY_RETURN_IF_ERROR(sites.DiscardResult());
          PARLEY_RETURN_IF_ERROR(sites.Run(first).status());
        }
        sites.events().Warn(PublicWarning(
            "intervals", "",
            "the fit with robust errors failed: ", again.status().message()));
      }
    }
    PrintFit(fit, output, cross_validation);
  } else {
    PARLEY_RETURN_IF_ERROR(PrintTrainedModel(place, output, cross_validation));
    if (!sites.keeps_result())
      sites.events().Warn(PrivateWarning(
          "setting", "", "the model is not kept; add --dir FOLDER to use it"));
  }
  return absl::OkStatus();
}

}  // namespace

int FitCommand(int argc, const char* const* argv) {
  if (AsksForChoice(argc, argv)) return ChooseCommand("parley fit", argc, argv);
  FitFlags what;
  CrossValidationOptions folds;
  AnalysisSites sites;
  FitOutput output;
  Flags flags(
      {"parley fit", "FORMULA FILE... | FORMULA HOST:PORT",
       "Fits a regression to the rows of several sites, and prints its\n"
       "summary. The result equals that of the pooled rows, but sites send\n"
       "only sums. FORMULA is as in R. Each file (CSV, Parquet, Excel,\n"
       "SQLite, SPSS, Stata or SAS) is one site, and may be given as\n"
       "table:FILE,OPTIONS as for parley-client --data. Given the\n"
       "address or folder of a queue (parley-server --queue), it asks the\n"
       "connected sites, and fails if one of them refuses.\n"
       "For another model of a table, FORMULA may be a run file.\n",
       "Examples:\n"
       "  $ parley fit \"died ~ age + sex\" --family binomial a.csv b.csv\n"
       "  $ parley fit \"Surv(months, died) ~ age + sex * treatment\" \\\n"
       "  >   localhost:7070 --dataset cohort --where \"age >= 18\"\n"
       "  $ parley fit \"falls ~ age + offset(log(years))\" --family poisson "
       "\\\n"
       "  >   --kit alice.kit --dataset cohort --robust --csv > rates.csv\n"
       "  $ parley fit \"stay ~ age + ward\" a.csv b.csv --trees 50 \\\n"
       "  >   --folds 5 --tune model.trees.depth=2,4 --dir forest\n"
       "\n"
       "After Ctrl-C, a run stays in its queue; see parley summary --run and\n"
       "parley stop.\n"
       "\n"
       "Exit codes:\n"
       "  0  success\n"
       "  1  the model cannot be fitted, or a site refused the run\n"
       "  2  invalid command line\n"
       "  3  the run was stopped\n",
       1, 1 + kMaxSiteFiles});
  output.AddTo(flags);
  what.AddTo(flags);
  flags.Add("folds", &folds.folds, "K",
            "Cross-validate the model in K folds, or with \"site\" by\n"
            "leaving out one site at a time.");
  flags.Add("tune", &folds.grid, "FIELD=A,B",
            "With --folds, choose the best of these values for a field\n"
            "of the run file; may be repeated.");
  sites.AddTo(flags);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;

  if (const absl::Status s = output.Check(); !s.ok())
    return flags.UsageError(s);
  if (folds.folds.empty() && !folds.grid.empty())
    return flags.UsageError(absl::InvalidArgumentError("--tune needs --folds"));
  const auto config = FittingRun(flags, what, folds, sites);
  if (!config.ok()) return flags.UsageError(config.status());
  for (const std::string& column :
       {config->data().held_out_by_column(), config->local().newton().cluster(),
        what.cluster}) {
    if (!column.empty()) folds.cluster = column;
  }
  output.events = sites.events();
  output.plan = config->study();
  const absl::Status done = FitAndPrint(*config, sites, folds, output);
  return done.ok() ? kExitOk : ComplainOfRun(done, output.plan);
}

}  // namespace parley
