#include "modules/tables/client/datasets.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <functional>
#include <set>
#include <utility>
#include <variant>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/session/disclosure_rules.h"
#include "client/session/hooks.h"
#include "client/session/site.h"
#include "client/tasks/failure_marks.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/base/shell_word.h"
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/files/file_io.h"
#include "common/setup/own_data_form.h"
#include "common/wire/checksum.h"
#include "common/wire/failure.h"
#include "modules/tables/client/dataset_copy.h"
#include "modules/tables/client/dataset_offers.h"
#include "modules/tables/client/load_datasets.h"
#include "modules/tables/client/survey_job.h"
#include "modules/tables/question/auxiliary_columns.h"
#include "modules/tables/question/column_model.h"
#include "modules/tables/question/question.h"
#include "modules/tables/rules/formula_rules.h"
#include "modules/tables/sources/sql_text.h"
#include "modules/tables/survey/data_warnings.h"
#include "modules/tables/survey/dp_counts.h"
#include "modules/tables/survey/survey.h"
#include "modules/tables/survey/table_warnings.h"
#include "tools/modules/table.h"

namespace parley {
namespace {

// LoadSite has checked that the lists of `own` are subsets of the site's.
void AddLimits(const v1::Site& own, v1::Site& site) {
  const auto lower = [&](auto has, auto get, auto set) {
    if ((own.*has)() && (!(site.*has)() || (own.*get)() < (site.*get)())) {
      (site.*set)((own.*get)());
    }
  };
  using S = v1::Site;
  lower(&S::has_max_parameters, &S::max_parameters, &S::set_max_parameters);
  lower(&S::has_max_local_steps, &S::max_local_steps, &S::set_max_local_steps);
  lower(&S::has_max_task_minutes, &S::max_task_minutes,
        &S::set_max_task_minutes);
  lower(&S::has_max_update_bytes, &S::max_update_bytes,
        &S::set_max_update_bytes);
  lower(&S::has_max_query_minutes, &S::max_query_minutes,
        &S::set_max_query_minutes);
  lower(&S::has_max_query_megabytes, &S::max_query_megabytes,
        &S::set_max_query_megabytes);
  lower(&S::has_max_query_rows, &S::max_query_rows, &S::set_max_query_rows);
  if (own.min_rows() > site.min_rows()) site.set_min_rows(own.min_rows());
  if (own.min_rows_per_term() > site.min_rows_per_term()) {
    site.set_min_rows_per_term(own.min_rows_per_term());
  }
  lower(&S::has_max_leverage, &S::max_leverage, &S::set_max_leverage);
  if (own.has_similar_rows()) {
    site.set_similar_rows(std::max(own.similar_rows(), site.similar_rows()));
  }
  if (own.has_disclosure() &&
      (!site.has_disclosure() || site.disclosure().pool_with_pinned_sites())) {
    *site.mutable_disclosure() = own.disclosure();
  }
  if (!own.models().empty()) *site.mutable_models() = own.models();
  if (own.has_approval() && !site.has_approval()) {
    *site.mutable_approval() = own.approval();
  }
  if (!own.has_secure_sum()) return;
  if (site.has_gossip()) site.mutable_gossip()->clear_with_pinned_sites();
  const v1::SiteSecureSum& own_sum = own.secure_sum();
  v1::SiteSecureSum& sum = *site.mutable_secure_sum();
  if (own_sum.min_other_sites() > sum.min_other_sites()) {
    sum.set_min_other_sites(own_sum.min_other_sites());
  }
  if (!own_sum.sites().empty()) *sum.mutable_sites() = own_sum.sites();
}

// Fills in the defaults of `disclosure`. Nobody reads the runs of an approved
// plan, so all rules apply to them.
void CompleteRules(const v1::RunConfig& config, v1::Site& site) {
  if ((config.has_study() && site.has_approval()) || StatesDisclosureRule(site))
    site.mutable_disclosure();
  if (!site.has_disclosure()) return;
  if (!site.has_min_rows()) site.set_min_rows(kDefaultSiteMinRows);
  if (!site.has_max_leverage()) site.set_max_leverage(kDefaultMaxLeverage);
  if (site.has_approval() && !site.has_similar_rows())
    site.set_similar_rows(v1::Site::HOLD);
}

template <typename... Parts>
absl::Status NoDataForRun(const Parts&... parts) {
  return Marked(absl::FailedPreconditionError(absl::StrCat(parts...)),
                kPublicMark);
}

// Applies the limits of an input to a query's result, so that SQL is no way
// around them. `input` is `stated` with the site's limits and the defaults.
// `own` are the result's limits, and `site` the run's so far.
absl::Status InheritLimits(const v1::Site& stated, v1::Site input,
                           const v1::Site& own, v1::Site& site) {
  if (stated.has_max_epsilon() && stated.ledger() != own.ledger()) {
    return NoDataForRun(
        "the SQL reads a data set with a privacy budget of its own, which only "
        "a data set with the same limits.ledger may do");
  }
  const auto intersect = [](auto& list, const auto& other, auto key) {
    if (list.empty() || other.empty()) return true;
    for (auto it = list.begin(); it != list.end();)
      it = std::ranges::count(other, key(*it), key) > 0 ? it + 1
                                                        : list.erase(it);
    return !list.empty();
  };
  if (!intersect(*input.mutable_models(), site.models(), std::identity()) ||
      (input.has_secure_sum() &&
       !intersect(*input.mutable_secure_sum()->mutable_sites(),
                  site.secure_sum().sites(),
                  std::mem_fn(&v1::PinnedSite::SerializeAsString)))) {
    return NoDataForRun(
        "the SQL reads data sets whose limits have no model or no pinned site "
        "in common");
  }

  AddLimits(input, site);
  return absl::OkStatus();
}

// Returns whether the data set's command is psql with its usual form of NULL.
bool PrintsEmptyNulls(const v1::SiteDataset& dataset) {
  const auto& words = dataset.command();
  const std::string all = absl::AsciiStrToLower(absl::StrJoin(words, " "));
  return std::ranges::any_of(words,
                             [](const std::string& word) {
                               return word == "psql" || word.ends_with("/psql");
                             }) &&
         std::ranges::none_of(
             std::array{"null=", "pset null", "null '", "null as '"},
             [&](const char* setting) {
               return absl::StrContains(all, setting);
             });
}

// Adds `dataset` to data.site, and then its inputs among the site's first
// `count` data sets.
absl::Status AddDataset(const v1::Site& site, const v1::SiteDataset& dataset,
                        int count, const v1::RunConfig& config, RunData& data) {
  const v1::Site general = data.site;
  AddLimits(dataset.limits(), data.site);
  v1::SiteDataset& own = *data.site.add_dataset() = dataset;
  // Each SQL, and whether its result's unit_column comes from its inputs.
  std::vector<std::pair<SqlText, bool>> readers;
  readers.emplace_back(SqlOf(dataset).text,
                       dataset.limits().unit_column().empty());
  std::set<std::string> units;
  bool has_default_min_rows = false, pools = true;
  for (int i = count - 1; i >= 0; --i) {
    const v1::SiteDataset& input = site.dataset(i);
    bool is_read = false, gives_unit = false;
    for (size_t j = data.planned && input.hidden() ? 1 : 0; j < readers.size();
         ++j) {
      if (!readers[j].first.Reads(input.name())) continue;
      is_read = true;
      gives_unit |= readers[j].second;
    }
    if (!is_read) continue;
    const std::string& unit = input.limits().unit_column();
    if (gives_unit) units.insert(unit.empty() ? site.unit_column() : unit);
    readers.emplace_back(SqlOf(input).text, gives_unit && unit.empty());
    *data.site.add_dataset() = input;
    // Each input keeps the defaults that it would have on its own.
    v1::Site alone = general;
    AddLimits(input.limits(), alone);
    CompleteRules(config, alone);
    has_default_min_rows |= !alone.has_min_rows();
    pools &= alone.disclosure().pool_with_pinned_sites();
    PARLEY_RETURN_IF_ERROR(
        InheritLimits(input.limits(), alone, own.limits(), data.site));
  }
  if (has_default_min_rows && data.site.has_min_rows())
    data.site.set_min_rows(std::max(data.site.min_rows(), kDefaultSiteMinRows));
  if (!pools && data.site.has_disclosure())
    data.site.mutable_disclosure()->clear_pool_with_pinned_sites();
  units.erase("");
  if (units.size() > 1)
    return NoDataForRun(
        "the SQL reads data sets with different unit_column; the site can give "
        "them one name with rename=");
  if (!units.empty() && *units.begin() != site.unit_column())
    own.mutable_limits()->set_unit_column(*units.begin());
  for (v1::SiteDataset& each : *data.site.mutable_dataset()) {
    if (!IsQuery(each)) continue;
    each.mutable_data()->replace(
        0, std::strlen(kOutputSpec),
        absl::StrCat("csv:", data.copy_folder, &each == &own ? "/" : "/inputs/",
                     each.name(), ".csv",
                     PrintsEmptyNulls(each) ? ",missing=empty" : ""));
  }
  data.spec = SpecOf(own);
  return absl::OkStatus();
}

}  // namespace

absl::Status UnreadableDataset(const std::string& name,
                               const absl::Status& error) {
  LogError("data set \"", name, "\": ", error.message());
  return Marked(
      {error.code(), absl::StrCat("this site cannot read its data set \"", name,
                                  "\"; the reason is in its own log")},
      kPublicMark);
}

std::string DefinitionOf(const v1::SiteDataset& dataset) {
  if (dataset.command().empty())
    return IsQuery(dataset) ? SqlOf(dataset).text : dataset.data();
  std::string text = "the output of";
  for (const std::string& word : dataset.command())
    absl::StrAppend(&text, " ", ShellWord(word));
  return text;
}

absl::StatusOr<RunData> DataOfDataset(const v1::Site& site, int index,
                                      const std::string& copy_folder) {
  RunData data = {"", site, copy_folder};
  data.site.clear_dataset();
  PARLEY_RETURN_IF_ERROR(
      AddDataset(site, site.dataset(index), index, {}, data));
  return data;
}

namespace {

absl::StatusOr<RunData> ChooseData(const v1::Site& site,
                                   const std::string& own_data,
                                   const v1::RunConfig& config) {
  RunData data = {own_data, site};
  data.site.clear_dataset();
  const std::string& name = config.data().dataset();
  if (name.empty()) {
    CompleteRules(config, data.site);
    return data;
  }
  v1::SiteDataset dataset;
  dataset.set_name(name);
  const SqlSource sql = PlannedSql(config);
  SqlFieldOf(dataset, sql.duckdb) = sql.text;
  dataset.set_data(kOutputSpec);
  // The name becomes that of a file.
  data.planned = IsQuery(dataset) && IsDatasetName(name);
  auto place = site.dataset().end();
  if (!data.planned) {
    place = std::ranges::find(site.dataset(), name, &v1::SiteDataset::name);
    if (place == site.dataset().end() || place->hidden())
      return NoDataForRun("this site does not offer the data set \"",
                          Printable(name), "\"");
    dataset = *place;
  }
  if (IsQuery(dataset)) {
    data.copy_folder = CopyFolder(
        site, Checksum(absl::StrCat(config.name(), "\n", dataset.sql(),
                                    dataset.duckdb().empty() ? "" : "duckdb\n",
                                    dataset.duckdb())));
  }
  // A data set cannot loosen the defaults of the whole site.
  if (site.has_disclosure() || StatesDisclosureRule(data.site))
    CompleteRules(config, data.site);
  PARLEY_RETURN_IF_ERROR(AddDataset(
      site, dataset, static_cast<int>(place - site.dataset().begin()), config,
      data));
  CompleteRules(config, data.site);
  if (data.planned && (!data.site.has_approval() || site.copies().empty())) {
    return NoDataForRun(
        "this site runs a plan's SQL only after approving it, which requires "
        "--state, and approval {} in its site file");
  }
  if (data.planned && data.site.dataset_size() == 1)
    return NoDataForRun("this site offers none of the tables in the SQL of \"",
                        name, "\"; parley sites lists their names");
  return data;
}

absl::StatusOr<RunData> SelectData(const v1::Site& site,
                                   const std::string& own_data,
                                   const v1::RunConfig& config,
                                   const std::string& client) {
  PARLEY_ASSIGN_OR_RETURN(RunData data, ChooseData(site, own_data, config));
  const auto form = ReadOwnDataForm(data.spec);
  if (client.empty() || !form.ok() ||
      !std::holds_alternative<CsvOptions>(*form))
    return data;
  if (CallsFunction(config.data(), "site") || PredictsByGroup(config.data()))
    absl::StrAppend(&data.spec, ",site=", client);
  if (const std::string person = UnitColumnOf(data.site);
      !person.empty() && CallsFunction(config.data(), "fold")) {
    absl::StrAppend(&data.spec, ",person=", person);
  }
  return data;
}

absl::Status AllowsColumnModel(const v1::Site& site,
                               const v1::DerivedColumn& column) {
  PARLEY_ASSIGN_OR_RETURN(const v1::ColumnModel model,
                          DecodeColumnModel(column.model()));
  PARLEY_RETURN_IF_ERROR(AllowsModel(site, model.run().model()));
  return AllowsParameters(site, model.parameters_size());
}

}  // namespace

absl::Status CheckReadable(const v1::Site& site) {
  if (site.dataset().empty()) return absl::OkStatus();
  v1::SiteDataset dataset = site.dataset(0);
  // An error about its header could name any column.
  const absl::Status opened = OpenDataset(site, dataset);
  if (opened.ok()) return opened;
  if (OpenDataset(site, dataset, /*needs_persons=*/false).ok())
    return NoDataForRun(
        "the data set \"", dataset.name(),
        "\" lacks this site's unit_column, so only a query can read it");
  if (IsQuery(dataset))
    RemoveFile(OfferCachePath(site, dataset.name())).IgnoreError();
  return UnreadableDataset(dataset.name(), opened);
}

void TablesModule::AddTo(SessionHooks& hooks) {
  hooks.datasets.check = CheckSiteDatasets;
  hooks.datasets.resolve = ResolveSource;
  hooks.datasets.open = OpenDatasets;
  hooks.datasets.budgets_warning = SeparateBudgetsWarning;
  hooks.datasets.select = SelectData;
  hooks.tables.answer_surveys_from = AnswerSurveysFrom;
  hooks.tables.count_units = CountOnlyUnits;
  hooks.tables.summarize = [](const std::string& spec,
                              const v1::RunConfig& config) {
    return SummarizeOwn(spec, config);
  };
  hooks.tables.warnings =
      [](const std::string& spec,
         const v1::RunConfig& config) -> absl::StatusOr<Warnings> {
    // With this cause, the coordinator ends a run that needs this site.
    const auto stops = [](const absl::Status& sign) {
      return sign.ok()
                 ? sign
                 : WithCause(Marked(sign, kPublicMark), v1::Cause::NO_ROWS);
    };
    PARLEY_RETURN_IF_ERROR(stops(CheckOwnAgainstPooled(spec, config)));
    // A site with a budget has not even started with such a table. Another one
    // would name the sign in any run that is not private. The verdict is of the
    // whole table, and a private run has no SQL, so no run can influence it.
    if (const absl::Status sign =
            config.privacy().has_dp() && config.data().has_prepare()
                ? CheckWholeTable(spec)
                : absl::OkStatus();
        !sign.ok()) {
      LogWarning(sign.message());
      return stops(absl::InvalidArgumentError(
          "this site's table needs a correction before it can take part in "
          "private runs; the site's log has the cause"));
    }
    // No survey has looked at the table of a run that continues a model.
    if ((config.start().has_run() || config.start().has_file()) &&
        !config.privacy().has_dp()) {
      PARLEY_RETURN_IF_ERROR(
          stops(RefuseBadData(TableWarnings(spec, config, {}))));
    }
    // Only a warning: a run that Parley 0.2 began must continue in this order.
    const absl::Status order = CheckOwnColumnOrder(config, spec);
    Warnings warnings = OwnDataWarnings(spec, config);
    if (!order.ok())
      warnings.insert(warnings.begin(),
                      PrivateWarning("column_order", "", order.message()));
    return warnings;
  };
  hooks.tables.check_evaluable = CheckEvaluable;
  hooks.tables.allows_model = AllowsColumnModel;
}

}  // namespace parley
