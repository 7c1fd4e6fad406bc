#include "modules/governance/client/plan_obstacles.h"

#include <algorithm>
#include <limits>
#include <set>
#include <variant>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/privacy/key_check.h"
#include "client/session/site.h"
#include "common/config/text_format.h"
#include "common/data/spelling.h"
#include "common/setup/own_data_form.h"
#include "modules/governance/client/plan_text.h"
#include "modules/governance/rules/study_plan.h"
#include "modules/tables/client/datasets.h"
#include "modules/tables/csv/csv_rows.h"
#include "modules/tables/sources/table_file.h"

namespace parley {
namespace {

// Gives an example run the options that the site is most likely to accept.
void SuitToSite(const v1::Site& site, v1::RunConfig& run) {
  run.mutable_privacy()->mutable_secure_sum();
  if (run.model().has_trees()) {
    v1::Trees& trees = *run.mutable_model()->mutable_trees();
    trees.set_min_rows(site.min_rows());
    trees.set_min_child_weight(std::numeric_limits<double>::max());
    return;
  }
  static constexpr const char* kOfFits[] = {"linear_regression", "logistic",
                                            "poisson", "cox"};
  static constexpr const char* kNotTrained[] = {"trees", "custom", "exported"};
  for (const std::string& kind : site.models()) {
    if (run.local().has_newton()
            ? absl::c_linear_search(kOfFits, kind)
            : run.has_model() && !absl::c_linear_search(kNotTrained, kind))
      (void)google::protobuf::TextFormat::ParseFromString(kind + " {}",
                                                          run.mutable_model());
  }
}

absl::Status AllowsAnalysis(const v1::Site& site,
                            v1::StudyPlan::Analysis analysis) {
  v1::StudyPlan plan;
  plan.add_analyses(analysis);
  absl::Status refusal;
  for (v1::RunConfig& run : ExampleRunsOf(plan)) {
    SuitToSite(site, run);
    refusal = AllowsSettings(site, run);
    if (refusal.ok()) break;
    if (!run.has_model() || run.local().has_newton()) continue;
    run.mutable_privacy()->mutable_dp()->set_unit_column(UnitColumnOf(site));
    if (AllowsSettings(site, run).ok()) return absl::OkStatus();
  }
  return refusal;
}

// Returns none if they are unknown, as for a query that has not run yet.
std::vector<std::string> ColumnsOnOffer(const RunData& data) {
  if (!data.site.dataset().empty()) {
    const auto& columns = data.site.dataset(0).columns();
    return {columns.begin(), columns.end()};
  }
  auto form = ReadOwnDataForm(data.spec);
  auto* const csv = form.ok() ? std::get_if<CsvOptions>(&*form) : nullptr;
  // Reading a pipe would take the client's data.
  if (csv == nullptr || !IsStoredTable(csv->path)) return {};
  csv->maker = NoFeatures();
  csv->without_target = true;
  const absl::StatusOr<CsvLayout> layout = FindCsvLayout(*csv);
  std::vector<std::string> names;
  for (size_t i = 0; layout.ok() && i < layout->file_columns; ++i) {
    if (!layout->hidden[i]) names.push_back(layout->names[i]);
  }
  return names;
}

std::string ColumnsNotOnOffer(const RunData& data, const v1::StudyPlan& plan) {
  std::set<std::string> known;
  for (const std::string& name : ColumnsOnOffer(data))
    known.insert(NameKey(name));
  if (known.empty()) return "";
  known.insert(NameKey(UnitColumnOf(data.site)));
  for (const auto& column : plan.derive()) known.insert(NameKey(column.name()));
  std::vector<std::string> lacking;
  for (const auto* names : {&plan.outcomes(), &plan.times(), &plan.covariates(),
                            &plan.weights(), &plan.filter_only()}) {
    for (const std::string& name : *names) {
      if (known.insert(NameKey(name)).second) lacking.push_back(name);
    }
  }
  return absl::StrJoin(lacking, ", ");
}

}  // namespace

std::vector<std::string> ObstaclesToPlan(const SessionDriverOptions& options,
                                         const v1::StudyPlan& plan) {
  std::vector<std::string> obstacles;
  const auto require = [&obstacles](bool holds, const auto&... parts) {
    const std::string text = absl::StrCat(parts..., ".");
    if (!holds && !absl::c_linear_search(obstacles, text))
      obstacles.push_back(text);
  };
  const auto check = [&](absl::string_view what, const absl::Status& status) {
    require(status.ok(), what, ": ", status.message());
  };
  std::vector<std::string> datasets = DatasetsOf(plan);
  if (datasets.empty()) datasets.emplace_back();
  v1::RunConfig run;
  *run.mutable_study() = plan;
  for (const std::string& name : datasets) {
    run.mutable_data()->set_dataset(name);
    const auto data = DataForRun(options.site, options.own_data, run);
    check("Data", data.status());
    if (!data.ok()) continue;
    const v1::Site& site = data->site;
    const std::string in = datasets.size() > 1 ? " in " + name : "";
    const std::string lacking = ColumnsNotOnOffer(*data, plan);
    require(lacking.empty(), "Columns", in, ": this site does not offer ",
            lacking);
    for (const std::string& analyst : plan.analysts())
      check("Analysts", AllowsSubmitter(site, analyst));
    for (int i = 0; i < plan.analyses_size(); ++i) {
      check(absl::StrCat(v1::StudyPlan::Analysis_Name(plan.analyses(i)), in),
            AllowsAnalysis(site, plan.analyses(i)));
    }
    require(plan.weights().empty() ||
                !absl::c_linear_search(plan.analyses(),
                                       v1::StudyPlan::SURVIVAL_CURVES) ||
                site.min_rows() <= 1 || RulesFor(site, run).pools,
            "Weighted curves", in,
            ": this site does not pool its counts with pinned sites");
    if (!plan.secure_sum() && !site.has_secure_sum()) continue;
    const auto& pins = site.secure_sum().sites();
    const int64_t members =
        absl::c_count_if(plan.sites(), [&](const std::string& other) {
          const bool accepted =
              pins.empty() || other == options.name ||
              std::ranges::count(pins, other, &v1::PinnedSite::name) > 0;
          require(accepted, "Secure sums: this site has not pinned ", other);
          return accepted;
        });
    require(members >= RequiredClients(site),
            "Secure sums: this site requires ", RequiredClients(site),
            " sites, but only ", members, " can take part");
  }
  return obstacles;
}

}  // namespace parley
