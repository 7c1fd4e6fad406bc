#include "client/session/request_text.h"

#include <algorithm>
#include <set>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/time/time.h"
#include "client/session/requested_files.h"
#include "client/session/workloads/site_workload.h"
#include "common/base/printable.h"
#include "common/base/visible_text.h"
#include "common/config/complaints.h"
#include "common/config/privacy_text.h"
#include "common/config/run_queries.h"
#include "common/config/text_format.h"
#include "common/expressions/syntax.h"
#include "common/features/descriptors/feature.h"
#include "common/setup/own_data_form.h"

namespace parley {
namespace {

// What a Flower app's run changes in the app's pyproject.toml.
constexpr char kAppSettingsParam[] = "flower.run_config";

using RequestLines = google::protobuf::RepeatedPtrField<v1::RequestText::Line>;

// Appends escaped paragraphs to a list, which it borrows.
class RequestPage {
 public:
  explicit RequestPage(RequestLines* lines) : lines_(lines) {}
  void Add(const char* label, absl::string_view text) {
    v1::RequestText::Line& line = *lines_->Add();
    line.set_label(label);
    line.set_text(VisibleText(text));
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
        line.assign(kIndent - 1, ' ');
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
                                            : "federated training");
}

// Adds what the analyst has written, and the file's columns that it reads.
void AddQuestion(const v1::RunConfig& config, RequestPage& page) {
  const v1::Data& data = config.data();
  std::set<std::string> known;
  std::vector<std::string> read;
  const auto reads = [&](const std::string& column) {
    if (known.insert(column).second) read.push_back(column);
  };
  const auto reads_all = [&](const std::string& expression) {
    const absl::StatusOr<Syntax> syntax = ParseSyntax(expression);
    if (syntax.ok()) std::ranges::for_each(ColumnsOf(*syntax), reads);
  };
  const auto add = [&](const char* label, const std::string& text, auto scan) {
    if (text.empty()) return;
    page.Add(label, text);
    scan(text);
  };
  for (const v1::DerivedColumn& column : data.derive()) {
    page.Add("Derived",
             absl::StrCat(column.name(), " = ", column.expression()));
    reads_all(column.expression());
    known.insert(column.name());
  }
  add("Filter", data.where(), reads_all);
  add("Formula", data.formula(), reads_all);
  add("Outcome", data.outcome(), reads);
  add("Weights", config.local().newton().weights(), reads);
  add("Grouped by", config.describe().by(), reads);
  if (!read.empty()) page.Add("Columns used", absl::StrJoin(read, ", "));
}

void AddRequestedData(const v1::RunRequest& request, RequestPage& page) {
  const v1::RunConfig& config = request.config();
  const v1::Data& data = config.data();
  if (!data.dataset().empty()) page.Add("Data set", data.dataset());
  page.Add("Data", !request.data().empty() ? request.data()
                   : data.has_train()      ? absl::StrCat("a partition of ",
                                                          OneLineText(data.train()))
                                           : "whatever your own code reads");
  if (config.has_gossip() && data.has_test()) {
    page.Add("Test data", OneLineText(data.test()));
  }
  const auto& direction = config.diagnostics().average_direction();
  if (direction.has_probe()) {
    page.Add("Probe data", OneLineText(direction.probe()));
  }
  if (config.has_gossip() && !config.start().file().empty()) {
    page.Add("Start", absl::StrCat(config.start().file(),
                                   ", read on this machine unless the "
                                   "coordinator sends it"));
  }
  for (const v1::RequestedFile& file : request.files()) {
    page.Add("File", file.path());
  }
  const auto form = ReadOwnDataForm(request.data());
  const auto* csv = form.ok() ? std::get_if<CsvOptions>(&*form) : nullptr;
  std::vector<std::string> columns = ListedColumns(data);
  const bool all = columns.empty();
  if (all && !request.files().empty()) {
    const auto& header = request.files(0).columns();
    columns.assign(header.begin(), header.end());
  }
  page.Add("Columns", absl::StrCat(!all              ? ""
                                   : columns.empty() ? "all"
                                                     : "all: ",
                                   absl::StrJoin(columns, ", ")));
  if (csv != nullptr && !csv->target.empty() && data.outcome().empty()) {
    page.Add("Target", csv->target);
  }
  std::vector<std::string> others = {config.model().cox().time(),
                                     config.model().poisson().exposure(),
                                     config.describe().by(),
                                     config.describe().survival().time(),
                                     config.describe().survival().by(),
                                     data.held_out_by_column(),
                                     config.privacy().dp().unit_column()};
  // A description of all columns includes the site's own target.
  if (csv != nullptr && all && ClientsDescribe(config) &&
      !data.outcome().empty() && csv->target != data.outcome()) {
    others.push_back(csv->target);
  }
  std::erase(others, "");
  if (!others.empty()) page.Add("Also reads", absl::StrJoin(others, ", "));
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

}  // namespace

std::string RequestedModel(const v1::RunRequest& request) {
  const v1::Model& model = request.config().model();
  return model.kind_case() == v1::Model::KIND_NOT_SET ? "none" : KindOf(model);
}

v1::RequestText DescribeRequest(const v1::RunRequest& request) {
  const v1::RunConfig& config = request.config();
  v1::RequestText text;
  RequestPage page(text.mutable_facts());
  page.Add("Run", config.name());
  page.Add("Submitter", request.submitted_by().empty()
                            ? "unknown"
                            : Printable(request.submitted_by()));
  page.Add("Client", request.client());
  page.Add("Model", ModelOfRequest(request));
  page.Add("Work", WorkOfRequest(request));
  if (const auto& params = config.model().custom().params();
      params.contains(kAppSettingsParam)) {
    page.Add("App settings", params.at(kAppSettingsParam));
  }
  AddRequestedData(request, page);
  AddQuestion(config, page);
  for (const std::string& hold : request.holds()) page.Add("Held", hold);
  if (request.outside_budget()) {
    page.Add(
        "Budget",
        "OUTSIDE THE PRIVACY BUDGET. The results are exact, so max_epsilon "
        "neither limits nor counts what they reveal.");
  }
  RequestPage leaves(text.mutable_leaves());
  for (const features::Paragraph& paragraph :
       features::WhatLeavesASite({.run = config,
       .surveys = request.survey(),
       .trains = !config.evaluation().only() && !request.evaluate_only(),
       .noised = config.privacy().has_dp(),
       .min_rows = request.site_min_rows()})) {
    leaves.Add(LabelOfTopic(paragraph.topic), paragraph.text);
  }
  const std::vector<std::string> privacy = PrivacySentences(config);
  leaves.Add("Privacy",
             privacy.empty() || config.has_gossip()
                 ? "No secure sum and no differential privacy: these values "
                   "arrive unchanged, under this site's name."
                 : absl::StrJoin(privacy, " "));
  return text;
}

std::string FormatRequest(const v1::RequestText& text,
                          absl::string_view heading) {
  return absl::StrCat(FormatParagraphs(text.facts(), ""), "\n", heading, "\n",
                      FormatParagraphs(text.leaves(), "  "));
}

Json RecordRow(const RecordEntry& entry) {
  const v1::RunRequest& request = entry.run.request();
  const v1::Approval& approval = entry.run.approval();
  RequestLines facts = entry.run.text().facts();
  RequestLines leaves = entry.run.text().leaves();
  const bool answered = entry.counts.answers > 0;
  if (!answered) leaves.Clear();
  const std::string privacy = TakeCell(leaves, {"Privacy"});
  Json row = Json::Object();
  row.Set("first_sent", RecordTime(entry.counts.first_seconds))
      .Set("last_sent", RecordTime(entry.counts.last_seconds))
      .Set("run", TakeCell(facts, {"Run"}))
      .Set("run_id",
           absl::StrCat(absl::Hex(request.run_id(), absl::kZeroPad16)))
      .Set("submitter", TakeCell(facts, {"Submitter"}))
      .Set("client", TakeCell(facts, {"Client"}))
      .Set("model", TakeCell(facts, {"Model"}))
      .Set("work", TakeCell(facts, {"Work"}))
      .Set("dataset", TakeCell(facts, {"Data set"}))
      .Set("data", TakeCell(facts, {"Data", "File", "Test data", "Probe data"}))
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
      .Set("errors", absl::StrJoin(entry.run.errors(), " | "));
  return row;
}

}  // namespace parley
