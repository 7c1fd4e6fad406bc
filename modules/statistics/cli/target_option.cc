// `parley run`, `submit` and `fit` with --target and without a model.
#include <algorithm>
#include <optional>
#include <random>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/status_macros.h"
#include "common/base/visible_text.h"
#include "common/config/run_text.h"
#include "common/files/file_io.h"
#include "common/report/html_report.h"
#include "modules/statistics/cli/ask_sites.h"
#include "modules/statistics/cli/commands.h"
#include "modules/statistics/cli/description_output.h"
#include "modules/statistics/cli/file_sites.h"
#include "modules/statistics/cli/model_chooser.h"
#include "modules/statistics/report/sections.h"

namespace parley {
namespace {

constexpr char kChosenFile[] = "chosen.textproto";
// In the user's own files, only a value of a single row is no category.
constexpr int64_t kMinRowsOfFiles = 2;

struct ChoiceFlags {
  std::string target, family, name;
  std::vector<std::string> tags;
  bool gossip = false, json = false;
};

absl::StatusOr<v1::RunConfig> RunToChooseFor(const Flags& flags,
                                             const ChoiceFlags& what,
                                             AnalysisSites& sites) {
  PARLEY_RETURN_IF_ERROR(flags.CheckNotEmpty({"target", "family", "name"}));
  if (what.target.empty())
    return absl::InvalidArgumentError("missing flag: --target COLUMN");
  if (!what.family.empty() && what.family != "gaussian" &&
      what.family != "binomial") {
    return absl::InvalidArgumentError(
        "with --target, --family must be gaussian or binomial");
  }
  v1::RunConfig config;
  PARLEY_RETURN_IF_ERROR(sites.Open(flags, config, /*has_model=*/false));
  config.set_name(what.name.empty() ? AsClientName(what.target) : what.name);
  config.mutable_tags()->Assign(what.tags.begin(), what.tags.end());
  config.mutable_data()->set_outcome(what.target);
  v1::Prepare& prepare = *config.mutable_data()->mutable_prepare();
  prepare.mutable_auto_();
  if (sites.are_files()) prepare.set_min_rows(kMinRowsOfFiles);
  if (what.gossip) config.mutable_gossip();
  PARLEY_RETURN_IF_ERROR(sites.ApplySets(config));
  if (config.has_gossip()) config.mutable_cohort()->clear_too_few();
  if (config.model().kind_case() != v1::Model::KIND_NOT_SET ||
      config.has_stop() || config.data().held_out() > 0) {
    return absl::InvalidArgumentError(
        "--target chooses the model, `stop` and data.held_out; to set them, "
        "use a run file");
  }
  config.mutable_choice()->set_name(config.name());
  config.mutable_choice()->set_on_own_files(sites.are_files());
  std::random_device random;
  config.mutable_choice()->set_id(uint64_t{random()} << 32 | random());
  return config;
}

absl::Status PrintChosen(const ChosenModel& chosen, const AnalysisSites& sites,
                         bool as_json) {
  const Json& report = chosen.run.report;
  const RunPlace& place = chosen.run.place;
  std::string text;
  for (const std::string& line : chosen.config.choice().findings())
    absl::StrAppend(&text, VisibleText(line), "\n");
  PARLEY_ASSIGN_OR_RETURN(const auto classes, chosen.run.Classes());
  Json json = Json::Object();
  json.Set("run", place.name())
      .Set("model", chosen.config.model().has_trees() ? "trees" : "linear")
      .Set("scores", chosen.scores)
      .Set("classes", Json::Array(classes))
      .Set("text", text);
  for (const char* key : {"provenance", "trees", "warnings"})
    json.Set(key, MemberOrNull(report, key));
  // The survey's warnings are also among the run's.
  std::set<std::string> said;
  for (const Warning& warning : WarningsOfResult(json)) {
    if (said.insert(warning.text).second) sites.events().Warn(warning);
  }
  if (as_json) {
    absl::PrintF("%s\n", json.ToString());
  } else if (sites.are_files()) {
    absl::PrintF(
        "%1$s\n  report   %2$s/%3$s\n  run file %2$s/%4$s\n"
        "  predict  parley predict %2$s FILE\n",
        text, place.name(), kReportFile, kChosenFile);
  } else {
    absl::PrintF("%s\nThe model is in the run %s.\n", text, place.run);
  }
  return absl::OkStatus();
}

absl::Status ChooseAndPrint(v1::RunConfig config, const ChoiceFlags& what,
                            AnalysisSites& sites) {
  PARLEY_ASSIGN_OR_RETURN(const ChoiceOutcome outcome,
                          FindOutcome(sites, what.family, config));
  if (sites.are_files())
    PARLEY_RETURN_IF_ERROR(sites.MakeFolder(config.name()));
  PARLEY_ASSIGN_OR_RETURN(const ChosenModel chosen,
                          ChooseModel(sites, outcome, config));
  if (sites.are_files()) {
    v1::RunConfig written = chosen.config;
    written.clear_choice();
    // Only a choice drops a column that numbers the rows.
    const Json& provenance = MemberOrNull(chosen.run.report, "provenance");
    for (const Json& dropped :
         MemberOrNull(provenance, "dropped_columns").items()) {
      auto& columns = *written.mutable_data()->mutable_columns();
      const auto found = std::ranges::find(columns, dropped.TextOf("name"));
      if (found != columns.end()) columns.erase(found);
    }
    PARLEY_RETURN_IF_ERROR(
        ReplaceFile(absl::StrCat(chosen.run.place.name(), "/", kChosenFile),
                    PrintRun(written)));
  }
  return PrintChosen(chosen, sites, what.json);
}

}  // namespace

bool AsksForChoice(int argc, const char* const* argv) {
  bool has_target = false;
  for (int i = 1; i < argc; ++i) {
    const std::string_view word = argv[i];
    if (word == "--") break;
    const bool is_plan = word.starts_with("--study=") ||
                         std::string_view(argv[i - 1]) == "--study";
    if (word.ends_with(".textproto") && !is_plan) return false;
    has_target |= word == "--target" || word.starts_with("--target=");
  }
  return has_target;
}

int ChooseCommand(const char* program, int argc, const char* const* argv) {
  ChoiceFlags what;
  AnalysisSites sites;
  bool watch = false;
  Flags flags(
      {program, "--target COLUMN [FILE... | HOST:PORT]",
       "Trains a model that predicts a column of the sites' tables from the\n"
       "others. It compares a linear model with boosted trees on held-out\n"
       "rows, and trains the better one on all rows. Each file is one site.\n"
       "Without files, it asks the sites of a queue, and waits for them.\n",
       "Examples:\n"
       "  $ parley run north.csv south.csv --target ill\n"
       "  $ parley run north.csv south.csv --target ill --gossip\n"
       "  $ parley submit --target ill --dataset cohort\n"
       "\n"
       "Exit codes:\n"
       "  0  success\n"
       "  1  no model can be trained, or a site refused\n"
       "  2  invalid command line\n"
       "  3  a run was stopped\n",
       0, kMaxSiteFiles});
  flags.Add("target", &what.target, "COLUMN", "The column to predict.");
  flags.Add("family", &what.family, "FAMILY",
            "gaussian for a quantity, or binomial for classes. Default:\n"
            "classes if it has text, or at most 20 whole numbers.");
  flags.Add("gossip", &what.gossip, "",
            "Train the linear model by gossip between the sites.");
  flags.Add("name", &what.name, "NAME",
            "Name of the run with the chosen model. Default: the target.");
  flags.Add("tag", &what.tags, "TAG",
            "Add a tag to that run; may be repeated.");
  flags.Add("json", &what.json, "", "Print one JSON object.");
  flags.Add("watch", &watch, "", /*help=*/"");  // It always waits.
  sites.AddTo(flags);
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  const auto config = RunToChooseFor(flags, what, sites);
  if (!config.ok()) return flags.UsageError(config.status());
  const absl::Status done = ChooseAndPrint(*config, what, sites);
  return done.ok() ? kExitOk : ComplainOfRun(done, config->study());
}

}  // namespace parley
