#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/flags.h"
#include "common/base/json.h"
#include "common/base/printable.h"
#include "modules/governance/cli/commands.h"
#include "modules/governance/client/record_csv.h"
#include "modules/governance/client/request_text.h"
#include "modules/governance/client/site_record.h"
#include "tools/shared/command.h"
#include "tools/shared/progress.h"

namespace parley {
namespace {

// Returns a value of a RecordRow for a terminal.
std::string RecordCell(const Json& row, const char* key, size_t most = 64) {
  const Json& value = *row.Find(key);
  const std::string* const text = value.AsString();
  if (text == nullptr) return value.ToString();
  return text->empty() ? "-" : Printable(*text, most);
}

std::string RecordTable(const std::vector<RecordEntry>& entries) {
  if (entries.empty()) return "the record is empty\n";
  std::vector<std::vector<std::string>> table = {
      {"FIRST SENT", "RUN", "SUBMITTER", "DATA SET", "ANSWERS", "BYTES",
       "APPROVED BY", "NOTE"}};
  for (const RecordEntry& entry : entries) {
    const Json row = RecordRow(entry);
    std::vector<std::string>& cells = table.emplace_back();
    for (const char* const key : {"first_sent", "run", "submitter", "dataset",
                                  "answers", "bytes", "approved_by"}) {
      cells.push_back(RecordCell(row, key));
    }
    cells.push_back(*row.Find("outside_budget")->AsBool() ? "outside the budget"
                    : !entry.run.holds().empty()
                        ? "held: " + RecordCell(row, "held")
                        : RecordCell(row, entry.run.request().plan()
                                              ? "question"
                                              : "errors"));
  }
  return FormatTable(table);
}

std::string RecordInFull(const RecordEntry& entry) {
  const Json row = RecordRow(entry);
  v1::RequestText text = entry.run.text();
  const auto add = [&text](const char* label, const auto&... parts) {
    v1::RequestText::Line& line = *text.add_facts();
    line.set_label(label);
    line.set_text(absl::StrCat(parts...));
  };
  if (entry.run.has_approval()) {
    add("Approved",
        entry.run.approval().of_plan() ? "with the study's plan, by " : "by ",
        RecordCell(row, "approved_by", 300), " at ",
        RecordCell(row, "approved_at"));
  }
  if (entry.run.has_rejection()) {
    add(entry.run.request().plan() ? "Decided" : "Rejected", "by ",
        RecordCell(row, "rejected_by", 300), " at ",
        RecordCell(row, "rejected_at"));
  }
  if (entry.run.request().plan()) return FormatRequest(text);
  if (entry.run.holds().empty()) {
    add("Sent", entry.counts.answers, " answers and ", entry.counts.bytes,
        " bytes, from ", RecordCell(row, "first_sent"), " to ",
        RecordCell(row, "last_sent"));
  } else {
    add("Held at", RecordCell(row, "first_sent"));
  }
  for (const std::string& error : entry.run.errors()) add("Error sent", error);
  if (entry.counts.answers > 0) {
    return FormatRequest(text, "What these answers could contain:");
  }
  text.clear_leaves();
  text.clear_summary();
  return FormatRequest(text, entry.run.holds().empty()
                                 ? "No values have left this site."
                                 : "No values leave this site during a hold.");
}

}  // namespace

int RecordCommand(int argc, const char* const* argv) {
  Flags flags(
      {"parley record", "[RUN]",
       "Lists the runs that a client on this machine has answered or held.\n"
       "Given a run's name, shows its submitter, data, columns and filter, "
       "the\n"
       "kinds of values, their size and privacy, and who approved it when.\n"
       "A client keeps this record if it has joined or has --state. Times\n"
       "are in UTC.\n",
       "Examples:\n"
       "  $ parley record --dir north\n"
       "  $ parley record --dir north clinics-1\n"
       "  $ parley record --dir north --csv > record.csv\n"
       "\n"
       "Exit codes:\n"
       "  0  success\n"
       "  1  the record or the run was not found, or an entry is damaged; the\n"
       "     other entries are still printed\n",
       0, 1});
  std::string state;
  bool csv = false, json = false;
  flags.Add("dir", &state, "DIR",
            "The site's folder: that of `parley join`, or\n"
            "parley-client's --state.");
  flags.Add("csv", &csv, "", "Print all fields as CSV, one row per entry.");
  flags.Add("json", &json, "", "Print one JSON object per entry.");
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  if (state.empty() || (csv && json)) {
    return flags.UsageError(absl::InvalidArgumentError(
        state.empty() ? "give the site's folder with --dir DIR"
                      : "give only one of --csv and --json"));
  }
  absl::StatusOr<SiteRecord> record = ReadSiteRecord(RecordFolder(state));
  if (!record.ok()) {
    return Complain(absl::NotFoundError(absl::StrCat(
        record.status().message(),
        "; a client creates this folder when it starts, so check that --dir "
        "is the site's folder and that you may read it")));
  }
  std::vector<RecordEntry>& entries = record->entries;
  const bool one_run = !flags.arguments().empty();
  if (one_run) {
    const std::string& run = flags.arguments().front();
    std::erase_if(entries, [&run](const RecordEntry& entry) {
      return entry.run.request().config().name() != run;
    });
    if (entries.empty()) {
      record->problems.push_back(
          absl::StrCat("the record has no run \"", Printable(run),
                       "\"; omit the name to list all runs"));
    }
  }
  if (csv) {
    absl::PrintF("%s", RecordCsv(entries));
  } else if (!json && !one_run) {
    absl::PrintF("%s", RecordTable(entries));
  } else {
    for (const RecordEntry& entry : entries) {
      absl::PrintF("%s\n",
                   json ? RecordRow(entry).ToString() : RecordInFull(entry));
    }
  }
  for (const std::string& problem : record->problems) {
    Complain(absl::DataLossError(problem));
  }
  return record->problems.empty() ? kExitOk : kExitFailed;
}

}  // namespace parley
