#include "modules/governance/client/request_text.h"

#include <algorithm>
#include <map>
#include <set>
#include <variant>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/time/time.h"
#include "client/session/disclosure_rules.h"
#include "client/session/site_workload.h"
#include "common/base/printable.h"
#include "common/base/visible_text.h"
#include "common/config/complaints.h"
#include "common/config/privacy_text.h"
#include "common/config/question_text.h"
#include "common/config/run_queries.h"
#include "common/config/survey_needs.h"
#include "common/config/weights_column.h"
#include "common/data/csv/syntax.h"
#include "common/features/descriptors/feature.h"
#include "common/setup/own_data_form.h"
#include "common/wire/checksum.h"
#include "modules/governance/client/approvals.h"
#include "modules/governance/client/plan_text.h"
#include "modules/governance/client/request_summary.h"
#include "modules/governance/rules/field_classes.h"
#include "modules/governance/rules/run_needs.h"
#include "modules/tables/question/column_model.h"

namespace parley {
namespace {

using RequestLines = google::protobuf::RepeatedPtrField<v1::RequestText::Line>;

// Appends escaped paragraphs to a list, which it borrows.
class RequestPage {
 public:
  explicit RequestPage(RequestLines* lines) : lines_(lines) {}
  void Add(const char* label, absl::string_view text) {
    if (text.empty()) return;
    v1::RequestText::Line& line = *lines_->Add();
    line.set_label(label);
    line.set_text(VisibleText(text));
  }

  // Keeps the lines apart, because the end of a line ends a comment in SQL.
  void AddLines(const char* label, absl::string_view text) {
    for (const absl::string_view line : absl::StrSplit(text, '\n'))
      Add(label, absl::StripAsciiWhitespace(line));
  }

 private:
  RequestLines* const lines_;
};

// A paragraph's lines are always indented, so no text of the coordinator's can
// pass for a label.
std::string FormatParagraphs(const RequestLines& paragraphs,
                             const std::string& margin) {
  constexpr int kIndent = 15;
  constexpr size_t kWidth = 80;
  std::string text;
  for (const v1::RequestText::Line& paragraph : paragraphs) {
    std::string line =
        absl::StrFormat("%-*s", kIndent - 1, margin + paragraph.label());
    for (const absl::string_view word : absl::StrSplit(
             paragraph.text(), absl::ByAnyChar(" \t"), absl::SkipEmpty())) {
      if (line.size() >= kIndent && line.size() + word.size() >= kWidth) {
        absl::StrAppend(&text, line, "\n");
        // The rest of a comment must not pass for SQL.
        line =
            absl::StrFormat("%-*s", kIndent - 1,
                            paragraph.label() == "SQL" ? "  (same line)" : "");
      }
      absl::StrAppend(&line, " ", word);
    }
    absl::StrAppend(&text, line, "\n");
  }
  return text;
}

// Removes the paragraphs with these labels, or all, and returns them as one
// cell. Only those with the first label go without it.
std::string TakeCell(RequestLines& lines,
                     const std::vector<std::string>& labels = {}) {
  std::vector<std::string> parts;
  for (auto line = lines.begin(); line != lines.end();) {
    const auto label = std::ranges::find(labels, line->label());
    if (!labels.empty() && label == labels.end()) {
      ++line;
      continue;
    }
    const bool plain = !labels.empty() && label == labels.begin();
    parts.push_back((plain ? "" : line->label() + ": ") + line->text());
    line = lines.erase(line);
  }
  return absl::StrJoin(parts, " | ");
}

std::string RecordTime(int64_t unix_seconds) {
  if (unix_seconds == 0) return "";
  return absl::FormatTime("%Y-%m-%dT%H:%M:%SZ",
                          absl::FromUnixSeconds(unix_seconds),
                          absl::UTCTimeZone());
}

std::string ModelOfRequest(const v1::RunRequest& request) {
  const v1::Model& model = request.config().model();
  std::string text = RequestedModel(request);
  if (request.parameters() > 0) {
    absl::StrAppend(&text, ", ", request.parameters(), " parameters");
  }
  if (model.has_exported()) {
    absl::StrAppend(&text,
                    ". This client would run the submitter's ONNX file (",
                    model.exported().bytes(), " bytes, hash ",
                    model.exported().hash(), ").");
  } else if (WorkloadOf(request.config()).has_app) {
    absl::StrAppend(&text, ". This site's own copy of the app \"",
                    model.custom().name(), "\" would run.");
  } else if (model.has_custom()) {
    absl::StrAppend(&text, ". Your own code would train \"",
                    model.custom().name(), "\".");
  }
  return text;
}

std::string WorkOfRequest(const v1::RunRequest& request) {
  const v1::RunConfig& config = request.config();
  if (const char* work = SiteWorkloadOf(WorkloadOf(config)).work) return work;
  const bool evaluates = config.evaluation().only() || request.evaluate_only();
  return absl::StrCat("up to ", config.stop().rounds(), " rounds of ",
                      evaluates             ? "evaluation"
                      : config.has_gossip() ? "gossip"
                      : WorkloadOf(config).is_exact_analysis
                          ? "an exact fit"
                          : "federated training");
}

// Returns the columns of the site's file that the run reads.
std::string ColumnsOfRequest(const v1::RunRequest& request) {
  const v1::Data& data = request.config().data();
  std::set<std::string> known = {""};
  std::vector<std::string> read;
  const auto add = [&](const auto& columns) {
    for (const std::string& name : columns) {
      if (known.insert(name).second) read.push_back(name);
    }
  };
  for (const v1::DerivedColumn& column : data.derive()) {
    add(ColumnsOf(ParseOrName(column.expression())));
    known.insert(column.name());
  }
  const bool all = ListedColumns(data).empty();
  if (all && !request.files().empty()) add(request.files(0).columns());
  for (const ColumnUse& use : NeedsOf(request.config()).uses)
    add(ColumnsOf(use.value));
  add(ColumnsOf(ParseOrName(data.where())));
  return absl::StrCat(!all           ? ""
                      : read.empty() ? "all"
                                     : "all: ",
                      absl::StrJoin(read, ", "));
}

void AddRequestedData(const v1::RunRequest& request, RequestPage& page) {
  const v1::RunConfig& config = request.config();
  const v1::Data& data = config.data();
  page.Add("Data set", data.dataset());
  for (const std::string& source : request.sources())
    page.AddLines("Source", source);
  // A data set's spec ends with all the columns that it offers.
  const std::string spec = request.data().substr(
      0, data.dataset().empty() ? std::string::npos
                                : request.data().find(",use="));
  page.Add("Data", !spec.empty()      ? spec
                   : data.has_train() ? "a partition of data.train"
                                      : "whatever your own code reads");
  for (const v1::RequestedFile& file : request.files()) {
    if (spec.find(file.path()) == spec.npos) page.Add("File", file.path());
  }
  if (config.has_gossip() &&
      (data.has_test() || config.start().has_file() ||
       config.diagnostics().average_direction().has_probe())) {
    page.Add("File",
             "A gossip peer may also read the paths in the settings on this "
             "machine.");
  }
  page.Add("Columns", ColumnsOfRequest(request));
  const auto form = ReadOwnDataForm(request.data());
  const auto* csv = form.ok() ? std::get_if<CsvOptions>(&*form) : nullptr;
  // A description of all columns includes the site's own target.
  if (csv != nullptr &&
      (data.outcome().empty() ||
       (ListedColumns(data).empty() && ClientsDescribe(config) &&
        csv->target != data.outcome()))) {
    page.Add("Target", csv->target);
  }
}

const char* LabelOfTopic(features::Topic topic) {
  using enum features::Topic;
  switch (topic) {
    case kSurvey:
      return "Survey";
    case kStatistics:
      return "Statistics";
    case kDescription:
      return "Description";
    case kEachRound:
      return "Each round";
    case kAfterFit:
      return "After fit";
    case kStrategy:
      return "Strategy";
    case kEvaluation:
      return "Evaluation";
    case kPersonal:
      return "Personal";
    case kMetrics:
      return "Metrics";
  }
  return "";
}

std::vector<features::Paragraph> WhatLeaves(const v1::RunRequest& request,
                                            const v1::RunConfig& run) {
  return features::WhatLeavesASite(
      {.run = run,
       .surveys = request.survey() || request.plan(),
       .trains = !run.evaluation().only() && !request.evaluate_only(),
       .noised = run.privacy().has_dp(),
       .min_rows = request.site_min_rows(),
       .pools = request.pools()});
}

void AddParties(const v1::RunRequest& request, RequestPage& page) {
  page.Add("Submitter", request.submitted_by().empty()
                            ? "unknown"
                            : Printable(request.submitted_by()));
  if (request.config().checkpoints().withhold_final_model())
    page.Add("Withheld", "The sites get only the model of each round.");
  page.Add("Client", request.client());
}

// Adds what the administrator must weigh besides the summary.
void AddWarnings(const v1::RunRequest& request, RequestPage& page) {
  std::set<std::string> said;
  for (const v1::SmallDifference& difference : request.differences()) {
    if (said.insert(difference.text()).second)
      page.Add("Difference", difference.text());
  }
  for (const std::string& text : request.obstacles())
    page.Add("Cannot work", text);
  for (const std::string& hold : request.holds())
    page.AddLines(hold == kSecureSumWaiver ? "Caution"
                  : request.plan()         ? "Amendment"
                                           : "Held",
                  hold);
  // The gate's holds begin so. Approvals store their text, which must not
  // change.
  if (std::ranges::any_of(request.holds(), [](const std::string& hold) {
        return absl::StartsWith(hold, "Its ");
      }))
    page.Add("Held",
             "By subtracting the results, an analyst could learn the values of "
             "those few patients.");
  for (const std::string& share : request.budget_shares())
    page.Add("Budget", share);
  if (request.outside_budget()) {
    page.Add("Budget",
             "OUTSIDE THE PRIVACY BUDGET. The results are exact, so "
             "max_epsilon neither limits nor counts what they reveal.");
  }
}

v1::RequestText DescribePlan(const v1::RunRequest& request) {
  const v1::StudyPlan& plan = request.config().study();
  v1::RequestText text;
  RequestPage page(text.mutable_facts());
  const bool names_analysts = SummarizeRequest(request, text);
  AddWarnings(request, page);
  page.Add("Study",
           plan.name() +
               ". An approval covers any number of runs within this plan.");
  for (const auto& [label, items] : TermsOfPlan(plan)) {
    // The summary has these.
    if (absl::string_view(label) == "Secure sum" ||
        (names_analysts && absl::string_view(label) == "Analysts"))
      continue;
    if (absl::string_view(label) != "SQL") {
      page.Add(label, absl::StrJoin(items, "; "));
    } else if (!items.empty()) {
      page.AddLines(label, absl::StrJoin(items, ""));
      page.Add("Caution",
               "This site's checks see only the result of the SQL. Make sure "
               "that it neither selects single persons nor copies their values "
               "into other rows.");
    }
  }
  page.Add("Data", request.data());
  AddParties(request, page);
  RequestPage leaves(text.mutable_leaves());
  std::set<std::string> said;
  for (v1::RunConfig run : ExampleRunsOf(plan)) {
    if (Describes(run))
      run.mutable_describe()->set_min_rows(request.site_min_rows());
    run.mutable_cohort()->set_min(plan.sites_size());
    if (request.pools() &&
        (std::ranges::count(request.holds(), kSecureSumWaiver) == 0 ||
         !MayWaiveSecureSum(run)))
      run.mutable_privacy()->mutable_secure_sum();
    for (const auto& [topic, words] : WhatLeaves(request, run)) {
      if (!said.insert(words).second) continue;
      leaves.Add(topic == features::Topic::kEachRound ? run.name().c_str()
                                                      : LabelOfTopic(topic),
                 words);
    }
  }
  return text;
}

}  // namespace

std::string RequestedModel(const v1::RunRequest& request) {
  const v1::Model& model = request.config().model();
  if (request.plan()) return "(study plan)";
  return model.kind_case() == v1::Model::KIND_NOT_SET ? "none" : KindOf(model);
}

v1::RequestText DescribeRequest(const v1::RunRequest& request) {
  if (request.plan()) return DescribePlan(request);
  const v1::RunConfig& config = request.config();
  v1::RequestText text;
  RequestPage page(text.mutable_facts());
  const bool names_analysts = SummarizeRequest(request, text);
  AddWarnings(request, page);
  page.Add("Question", QuestionOf(config));
  page.Add("Purpose", config.purpose().empty() && !config.has_study()
                          ? "not stated"
                          : config.purpose());
  if (config.has_study())
    page.Add("Study", absl::StrCat(config.study().name(), ": ",
                                   config.study().purpose()));
  page.Add("Filter", config.data().where());
  for (const v1::DerivedColumn& column : config.data().derive()) {
    page.Add("Derived",
             absl::StrCat(column.name(), " = ", DefinitionOf(column)));
    if (column.model().empty()) continue;
    page.Add(
        "Caution",
        absl::StrCat("The submitter supplies that model (checksum ",
                     absl::Hex(Checksum(column.model())),
                     "). This site cannot check where it is from, and treats "
                     "it like any other expression of those columns."));
  }
  page.Add("Weights", WeightsColumnOf(config));
  page.Add("Run", config.name());
  AddParties(request, page);
  if (!names_analysts)
    page.Add("Analysts", absl::StrJoin(config.study().analysts(), ", "));
  page.Add("Sites", absl::StrJoin(config.cohort().clients(), ", "));
  // The question names the kind of model.
  if (const std::string model = ModelOfRequest(request);
      model != RequestedModel(request))
    page.Add("Model", model);
  page.Add("Work", WorkOfRequest(request));
  const auto& params = config.model().custom().params();
  for (const auto& [key, value] :
       std::map<std::string, std::string>(params.begin(), params.end())) {
    page.Add("App settings", absl::StrCat(key, " = ", value));
  }
  AddRequestedData(request, page);
  page.Add("Settings", ListedSettings(config));
  RequestPage leaves(text.mutable_leaves());
  for (const auto& [topic, words] : WhatLeaves(request, config))
    leaves.Add(LabelOfTopic(topic), words);
  const std::vector<std::string> privacy = PrivacySentences(config);
  const std::string why = WhyNoSecureSum(config);
  leaves.Add(
      "Privacy",
      !config.has_privacy() ||
              (config.has_gossip() && !config.privacy().has_dp())
          ? absl::StrCat(
                "No secure sum and no differential privacy: these values "
                "arrive unchanged, under this site's name.",
                why.empty() ? "" : " The stated reason: ", why)
          : absl::StrJoin(privacy, " "));
  return text;
}

std::string FormatRequest(const v1::RequestText& text,
                          absl::string_view heading) {
  std::string summary;
  for (const v1::RequestText::Line& line : text.summary())
    absl::StrAppendFormat(&summary, "%-8s%s\n", line.label(), line.text());
  return absl::StrCat(summary, summary.empty() ? "" : "\n",
                      FormatParagraphs(text.facts(), ""), "\n", heading, "\n",
                      FormatParagraphs(text.leaves(), "  "));
}

Json RecordRow(const RecordEntry& entry) {
  const v1::RunRequest& request = entry.run.request();
  const v1::Approval& approval = entry.run.approval();
  RequestLines facts = entry.run.text().facts();
  RequestLines leaves = entry.run.text().leaves();
  const bool answered = entry.counts.answers > 0;
  if (!answered) leaves.Clear();
  if (answered || request.plan()) facts.MergeFrom(entry.run.text().summary());
  if (!entry.run.holds().empty()) TakeCell(facts, {"Held"});
  const std::string privacy = TakeCell(leaves, {"Privacy"});
  const std::string decision = TakeCell(facts, {"Decision"});
  const std::string model = TakeCell(facts, {"Model"});
  const v1::Approval& rejection = entry.run.rejection();
  Json row = Json::Object();
  row.Set("first_sent", RecordTime(entry.counts.first_seconds))
      .Set("last_sent", RecordTime(entry.counts.last_seconds))
      .Set("run", request.plan() ? VisibleText(request.config().name())
                                 : TakeCell(facts, {"Run"}))
      .Set("run_id",
           absl::StrCat(absl::Hex(request.run_id(), absl::kZeroPad16)))
      .Set("submitter", TakeCell(facts, {"Submitter"}))
      .Set("client", TakeCell(facts, {"Client"}))
      .Set("model", model.empty() ? RequestedModel(request) : model)
      .Set("work", TakeCell(facts, {"Work"}))
      .Set("dataset", TakeCell(facts, {"Data set"}))
      .Set("data", TakeCell(facts, {"Data", "Source", "File", "Test data",
                                    "Probe data"}))
      .Set("columns",
           TakeCell(facts, {"Columns", "Target", "Also reads", "Columns used"}))
      .Set("filter", TakeCell(facts, {"Filter"}))
      .Set("details", TakeCell(facts))
      .Set("values", TakeCell(leaves))
      .Set("privacy", privacy)
      .Set("outside_budget", answered && request.outside_budget())
      .Set("answers", entry.counts.answers)
      .Set("bytes", entry.counts.bytes)
      .Set("approved_by", entry.run.has_approval() && approval.by().empty()
                              ? "unknown"
                              : approval.by())
      .Set("approved_at", RecordTime(approval.unix_seconds()))
      .Set("request_id", approval.request_id())
      .Set("errors", absl::StrJoin(entry.run.errors(), " | "))
      .Set("question", request.plan()
                           ? decision
                           : VisibleText(QuestionOf(request.config())))
      .Set("study", VisibleText(request.config().study().name()))
      .Set("within_plan", approval.of_plan())
      .Set("rejected_by", entry.run.has_rejection() && rejection.by().empty()
                              ? "unknown"
                              : rejection.by())
      .Set("rejected_at", RecordTime(rejection.unix_seconds()))
      .Set("held", VisibleText(absl::StrJoin(entry.run.holds(), " | ")))
      .Set("differences",
           approval.of_plan() || (request.plan() && entry.run.has_approval())
               ? WordsOfChoice(approval.differences()).name
               : "");
  return row;
}

}  // namespace parley
