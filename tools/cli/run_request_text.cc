#include "tools/cli/run_request_text.h"

#include <algorithm>
#include <set>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "client/session/requested_files.h"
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

// Collects labelled paragraphs. Their lines are always indented, so no text of
// the coordinator's can pass for a label.
class RequestPage {
 public:
  void Add(absl::string_view label, absl::string_view text) {
    std::string line = absl::StrFormat("%-*s", kIndent - 1, label);
    for (absl::string_view word : std::vector<std::string>(absl::StrSplit(
             VisibleText(text), absl::ByAnyChar(" \t"), absl::SkipEmpty()))) {
      if (line.size() >= kIndent && line.size() + word.size() >= kWidth) {
        absl::StrAppend(&text_, line, "\n");
        line.assign(kIndent - 1, ' ');
      }
      absl::StrAppend(&line, " ", word);
    }
    absl::StrAppend(&text_, line, "\n");
  }
  void Heading(absl::string_view text) {
    absl::StrAppend(&text_, "\n", text, "\n");
  }
  const std::string& text() const { return text_; }

 private:
  static constexpr int kIndent = 15;
  static constexpr size_t kWidth = 80;

  std::string text_;
};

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
  } else if (model.has_custom()) {
    absl::StrAppend(&text, ". Your own code would train \"",
                    model.custom().name(), "\".");
  }
  return text;
}

std::string WorkOfRequest(const v1::RunRequest& request) {
  const v1::RunConfig& config = request.config();
  if (DescribesOnly(config)) return "only a description of the data";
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
      return "  Survey";
    case kStatistics:
      return "  Statistics";
    case kDescription:
      return "  Description";
    case kEachRound:
      return "  Each round";
    case kAfterFit:
      return "  After fit";
    case kStrategy:
      return "  Strategy";
    case kEvaluation:
      return "  Evaluation";
    case kPersonal:
      return "  Personal";
    case kMetrics:
      return "  Metrics";
  }
  return "";
}

}  // namespace

std::string RequestedModel(const v1::RunRequest& request) {
  const v1::Model& model = request.config().model();
  return model.kind_case() == v1::Model::KIND_NOT_SET ? "none" : KindOf(model);
}

std::string ExplainRequest(const v1::RunRequest& request) {
  const v1::RunConfig& config = request.config();
  RequestPage page;
  page.Add("Run", config.name());
  page.Add("Submitter", request.submitted_by().empty()
                            ? "unknown"
                            : Printable(request.submitted_by()));
  page.Add("Client", request.client());
  page.Add("Model", ModelOfRequest(request));
  page.Add("Work", WorkOfRequest(request));
  AddRequestedData(request, page);
  AddQuestion(config, page);
  for (const std::string& hold : request.holds()) page.Add("Held", hold);
  page.Heading("What would leave this site:");
  for (const features::Paragraph& paragraph :
       features::WhatLeavesASite({.run = config,
       .surveys = request.survey(),
       .trains = !config.evaluation().only() && !request.evaluate_only(),
       .noised = config.privacy().has_dp(),
       .min_rows = request.site_min_rows()})) {
    page.Add(LabelOfTopic(paragraph.topic), paragraph.text);
  }
  const std::vector<std::string> privacy = PrivacySentences(config);
  page.Add("  Privacy",
           privacy.empty() || config.has_gossip()
               ? "No secure sum and no differential privacy: these values "
                 "arrive unchanged, under this site's name."
               : absl::StrJoin(privacy, " "));
  return page.text();
}

}  // namespace parley
