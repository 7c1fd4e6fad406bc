#include "modules/tables/survey/survey_provenance.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <limits>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/data/csv/codes.h"
#include "common/data/csv/csv_number.h"
#include "common/data/spelling.h"
#include "common/setup/build.h"
#include "common/setup/positive_class.h"
#include "common/setup/sources.h"
#include "common/wire/warnings.h"
#include "modules/tables/prepare/categories.h"
#include "modules/tables/prepare/declared.h"
#include "modules/tables/survey/bad_values.h"
#include "modules/tables/survey/data_warnings.h"
#include "modules/tables/survey/provenance.h"
#include "modules/tables/survey/survey.h"
#include "modules/tables/survey/table_warnings.h"

namespace parley {
namespace {

constexpr char kUncountedWithDp[] =
    "exact counts would not be differentially private";

bool AddsUp(const v1::RowFlow& flow) {
  int64_t sum = 0;
  for (const int64_t rows :
       {flow.filtered_out(), flow.incomplete(), flow.held_out(), flow.used()}) {
    if (rows >> 40 != 0) return false;
    sum += rows;
  }
  return sum == flow.offered();
}

void AddSitesAndFlow(const AppliedSurvey& survey, v1::Provenance& provenance) {
  const bool secret = survey.asked.has_privacy();
  std::map<std::string, std::string> outcomes;  // The first spelling of each.
  std::vector<std::string> silent;
  for (const auto& [client, summary] : survey.clients) {
    v1::Provenance::Site& site = *provenance.add_sites();
    site.set_name(client);
    // With data.outcome, the run itself has named it.
    const std::string& outcome =
        provenance.outcome().empty() ? summary.outcome() : provenance.outcome();
    site.set_outcome(outcomes.emplace(NameKey(outcome), outcome).first->second);
    if (!summary.has_flow() || !AddsUp(summary.flow())) {
      silent.push_back(client);
    } else if (!secret) {
      *site.mutable_flow() = summary.flow();
    }
  }
  const v1::RowFlow* const sum =
      survey.answered == nullptr ? nullptr : survey.answered->Flow();
  if (sum != nullptr && AddsUp(*sum)) {
    *provenance.mutable_flow() = *sum;
  } else if (survey.asked.privacy().has_dp()) {
    provenance.set_flow_unknown(kUncountedWithDp);
  } else if (ComparesColumns(survey.asked)) {
    provenance.set_flow_unknown(
        "the run states its model's size, and asks only for column names");
  } else {
    provenance.set_flow_unknown(absl::StrCat(
        silent.empty() ? "a site" : ListNames(silent), " did not report them"));
  }
  CombineSites(&provenance);
}

// Adds the spellings of labels that stand for 0 and 1, such as no and yes.
void AddWrittenLabels(const AppliedSurvey& survey, v1::Provenance& provenance) {
  const v1::Model& model = survey.completed.model();
  if (TargetKindOf(model) == TargetKind::kReal || model.classes() > 2 ||
      (!model.class_names().empty() &&
       !IsSameLabel(PositiveClassOf(model), "1"))) {
    return;
  }
  std::array<std::set<std::string>, 2> labels;
  const auto add = [&labels](const v1::DataSummary& summary) {
    for (const std::string& text : summary.label_text()) {
      labels[TruthOf(text).value_or(false) ? 1 : 0].insert(text);
    }
    for (const double label : summary.label()) {
      const auto written =
          std::ranges::find(summary.label_written(), label, ValueOfCode);
      labels[label == 1 ? 1 : 0].insert(written == summary.label_written().end()
                                            ? UsualDigits(label)
                                            : *written);
    }
  };
  for (const ClientSummary& client : survey.clients) add(client.summary);
  if (survey.answered != nullptr && survey.answered->Labels() != nullptr) {
    add(*survey.answered->Labels());
  }
  if (labels[0].empty() || labels[1].empty()) return;
  for (const auto& all : labels) {
    provenance.add_labels(absl::StrJoin(all, " or "));
  }
}

// Also adds the other notes as warnings.
void AddDroppedColumns(const AppliedSurvey& survey,
                       v1::Provenance& provenance) {
  const v1::Data& asked = survey.asked.data();
  std::vector<std::string> wanted(asked.columns().begin(),
                                  asked.columns().end());
  if (wanted.empty() && !survey.clients.empty()) {
    for (const v1::ColumnSummary& column : survey.clients[0].summary.column()) {
      if (WayOf(asked.prepare(), column.name()))
        wanted.push_back(column.name());
    }
  }
  std::set<std::string> kept;
  for (const auto& column : survey.completed.data().prepare().prepared()) {
    kept.insert(NameKey(column.name()));
  }
  for (const std::string& name : wanted) {
    if (kept.empty() || kept.contains(NameKey(name))) continue;
    v1::Provenance::Omission& dropped = *provenance.add_dropped_columns();
    dropped.set_name(name);
    if (const auto reason = survey.notes.dropped.find(name);
        reason != survey.notes.dropped.end()) {
      dropped.set_reason(reason->second);
    } else if (WayOf(asked.prepare(), name)) {
      dropped.set_reason("its values could not be measured; declare them");
    } else {
      dropped.set_reason("data.prepare does not list it, and has no auto {}");
    }
  }
  Warnings others = survey.notes.warnings;
  std::erase_if(others, [&provenance](const Warning& warning) {
    return warning.code == kColumnDropped &&
           std::ranges::count(provenance.dropped_columns(), warning.subject,
                              &v1::Provenance::Omission::name) > 0;
  });
  AddPublicWarnings(others, provenance.mutable_warnings());
}

// Returns the categories of a column if all that sites report had a feature.
v1::PreparedText ReportedCategories(const AppliedSurvey& survey,
                                    v1::PrepareColumn way) {
  way.mutable_text()->set_most(std::numeric_limits<int32_t>::max());
  std::vector<ClientColumn> told;
  for (const auto& [client, summary] : survey.clients) {
    for (const v1::ColumnSummary& column : summary.column()) {
      if (column.name() == way.name()) told.push_back({client, &column});
    }
  }
  return (survey.answered == nullptr ? FitColumn(way, told)
                                     : survey.answered->Fit(way))
      .value_or(FittedColumn())
      .prepared.text();
}

void AddMergedCategories(const AppliedSurvey& survey,
                         v1::Provenance& provenance) {
  const v1::Prepare& asked = survey.asked.data().prepare();
  for (const auto& column : survey.completed.data().prepare().prepared()) {
    const v1::PreparedText& kept = column.text();
    if (!kept.others()) continue;
    const auto add = [&](const char* reason) -> v1::Provenance::Merge& {
      v1::Provenance::Merge& merge = *provenance.add_merged_categories();
      merge.set_column(column.name());
      merge.set_into("(other)");
      merge.set_reason(reason);
      return merge;
    };
    const std::optional<v1::PrepareColumn> way = WayOf(asked, column.name());
    if (!asked.prepared().empty() || !way || IsDeclared(*way)) {
      add("the run does not list them");
      continue;
    }
    const v1::PreparedText reported = ReportedCategories(survey, *way);
    std::set<std::string> merged(reported.text().begin(),
                                 reported.text().end());
    merged.erase(kept.reference());
    for (const std::string& text : kept.text()) merged.erase(text);
    if (!merged.empty()) {
      v1::Provenance::Merge& merge =
          add("only the most frequent ones have a feature (see text { most })");
      for (const std::string& text : merged) {
        merge.add_categories(ShownCategory(text));
      }
    }
    if (merged.empty() || reported.others()) {
      add(survey.asked.data().formula().empty()
              ? "they are too rare to be reported (see data.prepare.min_rows)"
          : survey.asked.has_study()
              ? "they are too rare to be reported; to keep them apart, amend "
                "the plan with a derived column factor(x, levels = c(...))"
              : "they are too rare to be reported; to keep them apart, list "
                "all levels with factor(x, levels = c(...))");
    }
  }
}

// Counts the rows of data.train by what its parts do with them.
absl::StatusOr<v1::RowFlow> FlowOfParts(const v1::RunConfig& config,
                                        v1::RowFlow flow) {
  PARLEY_ASSIGN_OR_RETURN(const DataPlan plan, DataPlanOf(config));
  PARLEY_ASSIGN_OR_RETURN(const PlannedData planned, PlannedDataOf(config));
  flow.set_used(0);
  flow.set_held_out(0);
  for (int64_t part = 0; part < std::ssize(planned.partition); ++part) {
    const RowSplit split = SplitPart(plan, planned, part);
    flow.set_used(flow.used() + std::ssize(split.first));
    flow.set_held_out(flow.held_out() + std::ssize(split.second));
  }
  const int64_t rows = std::ssize(planned.targets);
  if (flow.offered() == 0) flow.set_offered(rows);
  // A partition may leave out rows.
  flow.set_filtered_out(flow.filtered_out() + rows - flow.used() -
                        flow.held_out());
  return flow;
}

}  // namespace

v1::Provenance SurveyProvenance(const AppliedSurvey& survey) {
  v1::Provenance provenance = ProvenanceOf(survey.completed);
  AddSitesAndFlow(survey, provenance);
  AddWrittenLabels(survey, provenance);
  AddDroppedColumns(survey, provenance);
  AddMergedCategories(survey, provenance);
  return provenance;
}

v1::Provenance TrainProvenance(const v1::RunConfig& config,
                               const v1::Data& written) {
  // The preparation is fitted again, for its notes. That cannot be done with
  // noise, or if the run has taken it from an earlier model.
  v1::RunConfig asked = config;
  const bool dp = config.privacy().has_dp();
  const bool inherits =
      !written.prepare().prepared().empty() ||
      (!written.has_prepare() && config.data().has_prepare()) ||
      config.start().has_run() || config.start().has_file();
  if (config.data().has_prepare() && !inherits) {
    asked.mutable_data()->mutable_prepare()->clear_prepared();
    *asked.mutable_data()->mutable_columns() = written.columns();
  }
  std::vector<ClientSummary> all = {{"data.train", {}}};
  absl::StatusOr<v1::DataSummary> summary = v1::DataSummary();
  if (config.data().train().has_csv()) summary = SummarizeTrain(asked);
  all[0].summary = summary.value_or(v1::DataSummary());
  v1::RunConfig again = asked;
  const SurveyNotes notes =
      dp ? SurveyNotes()
         : StateColumns(all, &again, nullptr).value_or(SurveyNotes());

  v1::Provenance provenance =
      SurveyProvenance({all, nullptr, asked, config, notes});
  provenance.clear_sites();
  AddPublicWarnings(TrainWarnings(config), provenance.mutable_warnings());
  if (dp) return provenance;
  if (const v1::Source& train = config.data().train(); train.has_csv()) {
    Warnings warnings = TableWarnings(
        std::get<CsvOptions>(SourceOf(config, train, "train").kind), config,
        {});
    std::erase_if(warnings, IsFactAboutTimes);
    for (Warning& warning : warnings) warning.text.insert(0, "data.train: ");
    AddPublicWarnings(warnings, provenance.mutable_warnings());
  }
  const absl::StatusOr<v1::RowFlow> flow =
      summary.ok() ? FlowOfParts(config, summary->flow()) : summary.status();
  if (flow.ok()) {
    *provenance.mutable_flow() = *flow;
    provenance.clear_flow_unknown();
  } else {
    provenance.set_flow_unknown(
        absl::StrCat("data.train cannot be read: ", flow.status().message()));
  }
  return provenance;
}

}  // namespace parley
