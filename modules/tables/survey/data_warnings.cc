#include "modules/tables/survey/data_warnings.h"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/data/csv/codes.h"
#include "common/data/spelling.h"
#include "common/features/outliers.h"
#include "common/files/file_io.h"
#include "common/setup/own_data_form.h"
#include "common/setup/sources.h"
#include "modules/tables/csv/csv_rows.h"
#include "modules/tables/prepare/foreign_values.h"
#include "modules/tables/prepare/site_checks.h"
#include "modules/tables/survey/bad_values.h"
#include "modules/tables/survey/response.h"
#include "modules/tables/survey/table_summarizer.h"
#include "modules/tables/survey/table_warnings.h"

namespace parley {
namespace {

constexpr size_t kMostDataWarnings = 20;
// A file's check reads the first rows of its first sites, so that it is quick.
constexpr int64_t kRowsCheckedPerSite = 10'000;
constexpr size_t kSitesChecked = 50;

// Appends a warning for each of `texts`. The other fields are those of `kind`.
void AddEach(const std::vector<std::string>& texts, Warning kind,
             Warnings& warnings) {
  for (const std::string& text : texts) {
    kind.text = text;
    warnings.push_back(kind);
  }
}

Warnings Shortened(Warnings warnings) {
  if (warnings.size() <= kMostDataWarnings) return warnings;
  std::stable_partition(
      warnings.begin(), warnings.end(),
      [](const Warning& warning) { return warning.code == kSitesDisagree; });
  const size_t more = warnings.size() - kMostDataWarnings;
  warnings.resize(kMostDataWarnings);
  warnings.push_back(PublicWarning(
      "more_warnings", "", more, " more warnings about columns are not shown"));
  return warnings;
}

// Summarizes a file by the values of its group column, or else as one site.
absl::StatusOr<std::vector<ClientSummary>> SummarizeSites(
    const CsvOptions& csv, const std::string& name,
    const v1::RunConfig& config) {
  const v1::Prepare all =
      AutomaticPreparation(config.data().prepare().min_rows());
  PARLEY_ASSIGN_OR_RETURN(CsvRows rows, CsvRows::Open(csv));
  const CsvLayout& layout = rows.layout();
  const TableSummarizer::Options options = {
      .response = ResponseColumns(config, layout)};
  std::map<std::string, TableSummarizer> sites;
  while (true) {
    PARLEY_ASSIGN_OR_RETURN(const bool more, rows.Next());
    if (!more) break;
    const std::string key =
        layout.group ? ComposedText(rows.row().field(*layout.group)) : name;
    if (sites.size() == kSitesChecked && !sites.contains(key)) continue;
    TableSummarizer& site =
        sites.try_emplace(key, layout, all, options).first->second;
    if (site.rows() < kRowsCheckedPerSite) {
      site.Add(rows.row());
    } else if (!layout.group) {
      break;
    }
  }
  std::vector<ClientSummary> summaries;
  for (auto& [key, site] : sites) {
    summaries.push_back({key, {}});
    PARLEY_ASSIGN_OR_RETURN(summaries.back().summary, site.Finish());
  }
  return summaries;
}

Warnings CheckFile(const CsvOptions& csv, const std::string& name,
                   const v1::RunConfig& config, bool takes_options) {
  const ColumnOrigins origins(config.data(), takes_options);
  const v1::Prepare& prepare = config.data().prepare();
  const auto sites = SummarizeSites(csv, name, config);
  if (!sites.ok() || sites->empty()) return {};
  // Only a site's own file takes options; data.train is the coordinator's.
  const bool is_public = !takes_options;
  Warnings warnings = CheckResponses(*sites, config.model(), origins);
  for (int i = 0; i < sites->front().summary.column_size(); ++i) {
    std::vector<ClientColumn> columns;
    bool text = false;
    for (const ClientSummary& site : *sites) {
      columns.push_back({site.client, &site.summary.column(i)});
      text = text || site.summary.column(i).texts() > 0;
    }
    const auto way = WayOf(prepare, columns[0].summary->name());
    if (!way) continue;
    v1::PreparedColumn as;
    if (text || way->has_text()) as.mutable_text();
    std::ranges::move(CheckSites(as, columns, origins),
                      std::back_inserter(warnings));
  }
  for (Warning& warning : warnings) warning.is_public = is_public;
  return Shortened(std::move(warnings));
}

// Returns how the run reads the data, if it is a CSV file that it prepares.
std::optional<CsvOptions> PreparedCsv(const std::string& spec,
                                      const v1::RunConfig& config) {
  const auto form = ReadOwnDataForm(spec);
  if (config.data().prepare().prepared().empty() || !form.ok() ||
      !std::holds_alternative<CsvOptions>(*form)) {
    return std::nullopt;
  }
  CsvOptions csv = std::get<CsvOptions>(*form);
  csv.maker = MakerOf(config);
  ReadOutcomes(config, csv);
  return csv;
}

// Returns what it has found if the file cannot be read to its end.
ForeignValues FindForeignValues(const CsvOptions& csv, const v1::Data& data,
                                bool takes_options,
                                int64_t most_rows = INT64_MAX) {
  ForeignValues foreign(data, takes_options);
  absl::StatusOr<CsvRows> rows = CsvRows::Open(csv);
  if (!rows.ok()) return foreign;
  const CsvLayout& layout = rows->layout();
  while (most_rows-- > 0 && rows->Next().value_or(false)) {
    for (size_t i = 0; i < layout.features.size(); ++i) {
      foreign.Add(i, rows->row()[layout.features[i]]);
    }
  }
  return foreign;
}

// No survey shows how a file spells the numbers among declared categories.
Warnings DeclaredCodeWarnings(const CsvOptions& csv, const v1::Data& data,
                              bool takes_options) {
  const v1::Prepare& prepare = data.prepare();
  const bool declares =
      std::ranges::any_of(prepare.column(), [](const auto& way) {
        return std::ranges::any_of(
            way.text().categories(),
            [](const auto& text) { return ValueOfCode(text).has_value(); });
      });
  if (!declares || prepare.prepared().empty()) return {};
  Warnings warnings;
  AddEach(FindForeignValues(csv, data, takes_options).CodeWarnings(),
          {"foreign_values", "", "", !takes_options}, warnings);
  return Shortened(std::move(warnings));
}

}  // namespace

Warnings ReadDataWarnings(const std::string& folder) {
  const auto text = ReadWhole(folder + "/data_warnings.txt");
  if (!text.ok()) return {};
  Warnings warnings;
  AddEach(absl::StrSplit(*text, '\n', absl::SkipEmpty()), {.is_public = true},
          warnings);
  return warnings;
}

Warnings SurveyWarnings(const std::vector<ClientSummary>& clients,
                        const v1::RunConfig& config) {
  std::map<absl::string_view, std::vector<ClientColumn>> columns;
  for (const ClientSummary& client : clients) {
    for (const v1::ColumnSummary& column : client.summary.column()) {
      columns[column.name()].push_back({client.client, &column});
    }
  }
  const ColumnOrigins origins(config.data());
  Warnings warnings = CheckResponses(clients, config.model(), origins);
  for (const v1::PreparedColumn& as : config.data().prepare().prepared()) {
    std::ranges::move(CheckSites(as, columns[as.name()], origins),
                      std::back_inserter(warnings));
  }
  return Shortened(std::move(warnings));
}

Warnings TrainWarnings(const v1::RunConfig& config) {
  const v1::Data& data = config.data();
  if (!data.train().has_csv() || !data.has_prepare()) return {};
  CsvOptions csv =
      std::get<CsvOptions>(SourceOf(config, data.train(), "train").kind);
  csv.group = data.partition().by_column().column();
  Warnings warnings = DeclaredCodeWarnings(csv, data, /*takes_options=*/false);
  if (config.privacy().has_dp()) return warnings;
  for (Warning& warning :
       CheckFile(csv, "data.train", config, /*takes_options=*/false))
    warnings.push_back(std::move(warning));
  return warnings;
}

absl::Status CheckRowsToPredict(const CsvOptions& csv, v1::RunConfig trained) {
  if (trained.data().prepare().prepared().empty()) return absl::OkStatus();
  trained.mutable_data()->clear_train();  // This file takes options.
  absl::StatusOr<CsvRows> rows = CsvRows::Open(csv);
  if (!rows.ok()) return absl::OkStatus();
  CsvLayout layout = rows->layout();
  if (csv.without_target) layout.target.reset();  // It need not be known yet.
  ForeignValues foreign(trained.data());
  BadValues values(csv, layout, trained);
  while (rows->Next().value_or(false)) {
    values.Add(rows->row());
    for (size_t i = 0; i < layout.features.size(); ++i)
      foreign.Add(i, rows->row()[layout.features[i]]);
  }
  Warnings signs =
      foreign.Signs(ForeignValues::Table::kToPredict, csv.confirmed);
  for (Warning& sign : values.Finish()) {
    if (std::ranges::count(signs, sign.subject, &Warning::subject) == 0)
      signs.push_back(std::move(sign));
  }
  if (const absl::Status refusal = RefuseBadData(signs); !refusal.ok()) {
    return absl::FailedPreconditionError(
        absl::StrCat(csv.path, ": ", refusal.message()));
  }
  for (const std::string& doubt : foreign.Doubts())
    LogWarning(csv.path, ": ", doubt);
  return absl::OkStatus();
}

absl::Status CheckRowsToEvaluate(const std::string& spec,
                                 const v1::RunConfig& trained) {
  const std::optional<CsvOptions> csv = PreparedCsv(spec, trained);
  return csv ? CheckRowsToPredict(*csv, trained) : absl::OkStatus();
}

absl::Status CheckOwnAgainstPooled(const std::string& spec,
                                   const v1::RunConfig& config) {
  const std::optional<CsvOptions> csv = PreparedCsv(spec, config);
  const bool is_summed = config.privacy().has_secure_sum();
  // A device has too few rows, and too special ones, for such a comparison.
  const bool is_device = ChecksIn(config) && !is_summed;
  if (!csv || is_device || config.privacy().has_dp()) return absl::OkStatus();
  // A run that starts from a model, or has data.train, has not pooled the site.
  const bool is_pooled = is_summed && !config.data().has_train() &&
                         !config.start().has_run() &&
                         !config.start().has_file();
  const ForeignValues foreign = FindForeignValues(
      *csv, config.data(), /*takes_options=*/true, kRowsCheckedPerSite);
  const Warnings signs =
      foreign.Signs(is_pooled ? ForeignValues::Table::kInSecureSum
                              : ForeignValues::Table::kOfSite,
                    csv->confirmed);
  const auto factor = CommonUnitFactor(foreign.SizeRatios());
  if (!factor || !is_summed || !ComparesUnits(config))
    return RefuseBadData(signs);
  return absl::FailedPreconditionError(absl::StrCat(
      "the sites have different units in most columns; the secure sum hides "
      "which is the odd one, so it need not be this site; ",
      UnitAdvice(/*gossips=*/false)));
}

Warnings OwnDataWarnings(const std::string& spec, const v1::RunConfig& config) {
  const bool unsurveyed = config.has_privacy() || config.start().has_run() ||
                          config.start().has_file() ||
                          config.data().has_train();
  const std::optional<CsvOptions> csv = PreparedCsv(spec, config);
  if (!csv) return {};
  if (!unsurveyed)
    return DeclaredCodeWarnings(*csv, config.data(), /*takes_options=*/true);
  Warnings warnings =
      CheckFile(*csv, "this site", config, /*takes_options=*/true);
  AddEach(
      FindForeignValues(*csv, config.data(), /*takes_options=*/true).Doubts(),
      PrivateWarning("foreign_values", ""), warnings);
  return Shortened(std::move(warnings));
}

}  // namespace parley
