#include "common/report/html_report.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "common/base/flags.h"
#include "common/base/json.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/report/direction_facts.h"
#include "common/report/hooks.h"
#include "common/report/page.h"

namespace parley {

namespace {

Json LabelsOf(const ReportRun& run) {
  Json counts = Json::Array();
  for (const std::vector<int64_t>& part : run.labels.counts) {
    counts.Add(Json::Array(part));
  }
  Json names = Json::Array();
  for (size_t i = 0; i < run.labels.labels.size(); ++i) {
    const bool named = i < run.label_classes.size() &&
                       run.label_classes[i] < run.classes.size();
    names.Add(named ? Json(run.classes[run.label_classes[i]])
                    : Json(run.labels.labels[i]));
  }
  Json json = Json::Object();
  json.Set("names", std::move(names))
      .Set("counts", std::move(counts))
      .Set("parts", run.parts)
      .Set("why", run.labels_why);
  return json;
}

// Returns a member for each workload's result. All but the run's own are null.
std::string ResultMembers(const ReportRun& run) {
  std::string members;
  for (const Workload& workload : AllWorkloads()) {
    const char* const name = WorkloadReportOf(workload).name;
    if (name == nullptr) continue;
    absl::StrAppend(&members, ",\"", name, "\":",
                    name == run.result_name ? run.result.ToString() : "null");
  }
  return members;
}

std::string EscapedForHtml(absl::string_view json) {
  // No character may mean anything to HTML. These stand within strings only,
  // where an escape means the same.
  return absl::StrReplaceAll(
      json, {{"<", "\\u003c"}, {">", "\\u003e"}, {"&", "\\u0026"}});
}

}  // namespace

std::string ReportJson(absl::Span<const ReportRun> runs) {
  std::string json =
      absl::StrCat("{\"version\":", Json(kVersion).ToString(), ",\"runs\":[");
  const char* separator = "";
  for (const ReportRun& run : runs) {
    absl::StrAppend(
        &json, separator, "{\"name\":", Json(run.name).ToString(),
        ",\"state\":", Json(run.state).ToString(),
        ",\"reason\":", Json(run.reason).ToString(),
        ",\"planned\":", run.planned_rounds,
        ",\"run_file\":", Json(run.run_file).ToString(),
        ",\"classes\":", Json::Array(run.classes).ToString(),
        ",\"labels\":", LabelsOf(run).ToString(),
        ",\"direction\":", Json::Array(run.direction).ToString(),
        ",\"findings\":", Json::Array(run.findings).ToString(),
        ",\"privacy\":", Json::Array(run.privacy).ToString(),
        ",\"warnings\":", WarningsToJson(run.warnings).ToString(),
        ",\"loop\":", run.loop.ToString(),
        ",\"description\":", run.description.ToString(), ResultMembers(run),
        ",\"chosen\":", run.chosen.ToString(), ",\"provenance\":",
        run.provenance
            ? HooksOf<ReportHooks>().provenance_json(*run.provenance).ToString()
            : "null",
        ",\"gossip\":", run.gossip ? ToJsonText(*run.gossip) : "null", ",",
        run.history.ToJsonMembers(), "}");
    separator = ",";
  }
  json += "]}";
  return EscapedForHtml(json);
}

std::string ReportOfJson(absl::string_view json) {
  const std::string data =
      absl::StrCat("<script type=\"application/json\" id=\"data\">",
                   EscapedForHtml(json), "</script>");
  return absl::StrReplaceAll(kReportHtml, {{"/* css */", kPageCss},
                                           {"<!-- body -->", kBodyHtml},
                                           {"<!-- data -->", data},
                                           {"/* chart */", kChartJs},
                                           {"/* page */", kPageJs},
                                           {"/* report */", kReportJs}});
}

absl::StatusOr<Json> DataOfReport(absl::string_view page) {
  constexpr absl::string_view kStart = "id=\"data\">";
  const size_t start = page.find(kStart);
  if (start == page.npos) {
    return absl::InvalidArgumentError("this is not a report of Parley");
  }
  page.remove_prefix(start + kStart.size());
  // ReportJson escapes this character.
  return Json::Parse(page.substr(0, page.find('<')));
}

absl::Status WriteHtmlReport(absl::Span<const ReportRun> runs,
                             const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileReplacer::Create(path));
  PARLEY_RETURN_IF_ERROR(file->Write(ReportOfJson(ReportJson(runs))));
  return file->Commit();
}

}  // namespace parley
