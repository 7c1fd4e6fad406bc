#include "modules/governance/program/site_view.h"

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <functional>
#include <map>
#include <optional>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "client/privacy/dp_request.h"
#include "client/session/hooks.h"
#include "client/session/session_board.h"
#include "client/session/site.h"
#include "client/session/site_results.h"
#include "client/state/ledger.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/base/shell_word.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "modules/governance/client/record_csv.h"
#include "modules/governance/client/request_text.h"
#include "modules/governance/client/run_recorder.h"
#include "modules/governance/client/site_record.h"
#include "modules/tables/client/datasets.h"

namespace parley {
namespace {

constexpr size_t kShownEntries = 50;
constexpr size_t kShownResults = 200;

ApprovalFolder ApprovalsOf(const SessionDriverOptions& client) {
  return ApprovalFolder(
      client.site.has_approval()
          ? client.site.approval().folder()
          : absl::StrCat(client.state_folder, "/", kApprovalsFolder));
}

std::string SignatureOnPage(const std::string& name) {
  const std::string by = Printable(absl::StripAsciiWhitespace(name), 100);
  return (by.empty() ? "unknown" : by) + " (on the page)";
}

struct FiledRequest {
  ApprovalFolder::Entry entry;
  v1::RunRequest request;
};

// Clients may share the folder. This one replaces its own damaged requests.
absl::StatusOr<std::vector<FiledRequest>> RequestsOf(
    const SessionDriverOptions& client, Decision decision) {
  std::vector<FiledRequest> found;
  if (!HoldsRuns(client.site)) return found;
  const ApprovalFolder folder = ApprovalsOf(client);
  PARLEY_ASSIGN_OR_RETURN(const auto entries, folder.List());
  for (const ApprovalFolder::Entry& entry : entries) {
    if (entry.decision != decision) continue;
    absl::StatusOr<v1::RunRequest> request = folder.Read(entry);
    if (request.ok() && request->client() == client.name) {
      found.push_back({entry, *std::move(request)});
    }
  }
  return found;
}

Json WithText(Json object, const v1::RequestText& text) {
  const auto pairs = [](const auto& lines) {
    Json list = Json::Array();
    for (const v1::RequestText::Line& line : lines) {
      list.Add(Json::Array().Add(line.label()).Add(line.text()));
    }
    return list;
  };
  object.Set("summary", pairs(text.summary()))
      .Set("facts", pairs(text.facts()))
      .Set("leaves", pairs(text.leaves()));
  return object;
}

Json ViewChoices(const v1::RunRequest& request) {
  Json list = Json::Array();
  if (request.differences().empty()) return list;
  for (const ChoiceWords& words : kDifferenceChoices)
    list.Add(Json::Array().Add(words.name).Add(words.consequence));
  return list;
}

Json ViewRequests(const SessionDriverOptions& client, Json& problems) {
  Json list = Json::Array();
  const auto pending = RequestsOf(client, Decision::kPending);
  if (!pending.ok()) {
    problems.Add(pending.status().message());
    return list;
  }
  for (const auto& [entry, request] : *pending) {
    list.Add(WithText(Json::Object()
                          .Set("id", entry.id)
                          .Set("run", Printable(request.config().name()))
                          .Set("plan", request.plan())
                          .Set("choices", ViewChoices(request))
                          .Set("received", absl::ToUnixSeconds(entry.received))
                          .Set("outside_budget", request.outside_budget()),
                      DescribeRequest(request)));
  }
  return list;
}

// Returns the most recently approved version of each study's plan.
absl::StatusOr<std::vector<FiledRequest>> PlansInForce(
    const SessionDriverOptions& client) {
  PARLEY_ASSIGN_OR_RETURN(auto approved,
                          RequestsOf(client, Decision::kApproved));
  std::map<std::string, std::vector<ApprovalFolder::Entry>> versions;
  for (const auto& [entry, request] : approved) {
    if (request.plan()) versions[request.config().name()].push_back(entry);
  }
  const ApprovalFolder folder = ApprovalsOf(client);
  std::erase_if(approved, [&](const FiledRequest& filed) {
    return !filed.request.plan() ||
           folder.LastApproved(versions[filed.request.config().name()])->id !=
               filed.entry.id;
  });
  return approved;
}

Json ViewStudies(const SessionDriverOptions& client, Json& problems) {
  Json list = Json::Array();
  const auto approved = PlansInForce(client);
  if (!approved.ok()) {
    problems.Add(approved.status().message());
    return list;
  }
  for (const auto& [entry, request] : *approved) {
    const v1::Approval approval = ApprovalsOf(client).ApprovalOf(entry);
    list.Add(WithText(
        Json::Object()
            .Set("id", entry.id)
            .Set("study", Printable(request.config().name()))
            .Set("choices", ViewChoices(request))
            .Set("differences", WordsOfChoice(approval.differences()).name)
            .Set("outside_budget", request.outside_budget())
            .Set("approved_by", approval.by())
            .Set("approved", approval.unix_seconds()),
        DescribeRequest(request)));
  }
  return list;
}

// The latest come first.
Json ViewResults(const std::string& state, Json& problems) {
  namespace fs = std::filesystem;
  const std::string folder = ResultsFolder(state);
  std::vector<std::pair<fs::file_time_type, std::string>> indexes;
  std::error_code error, ignored;
  for (fs::directory_iterator file(folder, error), end; !error && file != end;
       file.increment(error)) {
    if (!file->path().string().ends_with(kResultIndexEnding)) continue;
    indexes.emplace_back(file->last_write_time(ignored), file->path());
  }
  if (error && error != std::errc::no_such_file_or_directory) {
    problems.Add(absl::StrCat("cannot list ", folder, ": ", error.message()));
  }
  std::ranges::sort(indexes, std::greater());
  const size_t shown = std::min(indexes.size(), kShownResults);
  Json runs = Json::Array();
  for (size_t i = 0; i < shown; ++i) {
    const auto& [time, path] = indexes[i];
    absl::StatusOr<Json> index = Json::Parse(ReadWhole(path).value_or(""));
    if (index.ok() && index->Find("files") != nullptr) {
      runs.Add(
          index->Set("received", std::chrono::system_clock::to_time_t(
                                     std::chrono::file_clock::to_sys(time))));
    } else {
      problems.Add(path + " is damaged or cannot be read");
    }
  }
  Json downloads = Json::Object();
  for (const auto& [ending, title] : HooksOf<SessionHooks>().result_kinds) {
    if (title != nullptr) downloads.Set(ending, title);
  }
  return Json::Object()
      .Set("runs", std::move(runs))
      .Set("downloads", std::move(downloads))
      .Set("omitted", indexes.size() - shown)
      .Set("folder", fs::absolute(folder, ignored).string());
}

Json ViewSessions(const SessionBoard& board) {
  Json list = Json::Array();
  for (const SessionStatus& session : board.Get()) {
    list.Add(Json::Object()
                 .Set("server", session.server)
                 .Set("connected", session.connected)
                 .Set("run", Printable(session.run))
                 .Set("activity", Printable(session.activity, 1000)));
  }
  return list;
}

Json ViewDatasets(const SessionDriverOptions& client) {
  Json list = Json::Array();
  const auto add = [&list](const std::string& name, const std::string& data,
                           Json columns) {
    list.Add(Json::Object()
                 .Set("name", name)
                 .Set("data", data)
                 .Set("columns", std::move(columns)));
  };
  for (const v1::SiteDataset& dataset : client.site.dataset()) {
    if (dataset.hidden()) continue;
    add(dataset.name(), DefinitionOf(dataset), Json::Array(dataset.columns()));
  }
  for (const v1::SiteApp& app : client.site.app())
    add(app.resolved().name(),
        "whatever the Flower app in " + app.folder() + " reads", Json::Array());
  if (!HasOnlyDatasets(client)) {
    add("",
        client.wants_part         ? "a partition of the data that a run names"
        : client.own_data.empty() ? "whatever your own code reads"
                                  : client.own_data,
        Json::Array());
  }
  return list;
}

Json ViewBudgets(const SessionDriverOptions& client, Json& problems) {
  Json list = Json::Array();
  const auto add = [&](const std::string& dataset,
                       const std::optional<PrivacySetup>& setup) {
    if (!setup || !setup->site.has_max_epsilon()) return;
    const Ledger::Options options = LedgerOptionsOf(*setup);
    const auto ledger = Ledger::ReadWithEarlier(options);
    Json budget = Json::Object();
    budget.Set("dataset", dataset)
        .Set("max_epsilon", options.budget.max_epsilon());
    if (ledger.ok()) {
      double share = 0;
      for (const LedgerAccounts::Account& account : ledger->accounts()) {
        share += ledger->CostOf(options.budget, account).share;
      }
      budget.Set("used_epsilon", ledger->UsedEpsilon(options.budget))
          .Set("used_share", share)
          .Set("outside_budget", ledger->exceptions().size());
    } else {
      problems.Add(ledger.status().message());
    }
    list.Add(std::move(budget));
  };
  PrivacySetup setup = {client.name, client.site, client.state_folder};
  add("", setup);
  for (const v1::SiteDataset& dataset : client.site.dataset()) {
    setup.site.clear_dataset();
    *setup.site.add_dataset() = dataset;
    add(dataset.name(), DatasetSetupOf(setup));
  }
  return list;
}

Json ViewRecord(const std::string& state, Json& problems) {
  absl::StatusOr<SiteRecord> record =
      ReadSiteRecord(RecordFolder(state), kShownEntries);
  if (!record.ok()) {
    record = SiteRecord{.problems = {std::string(record.status().message())}};
  }
  for (const std::string& problem : record->problems) problems.Add(problem);
  std::error_code ignored;
  Json entries = Json::Array();
  for (const RecordEntry& entry : record->entries) {
    entries.Add(
        WithText(RecordRow(entry).Set("plan", entry.run.request().plan()),
                 entry.run.text()));
  }
  return Json::Object()
      .Set("entries", std::move(entries))
      .Set("omitted", record->omitted)
      .Set("export", "parley record --csv --dir " +
                         ShellWord(std::filesystem::absolute(state, ignored)));
}

}  // namespace

Json ViewSite(const SessionDriverOptions& client) {
  Json problems = Json::Array();
  Json view = Json::Object();
  view.Set("client", client.name)
      .Set("holds_runs", HoldsRuns(client.site))
      .Set("sessions", ViewSessions(*client.board))
      .Set("datasets", ViewDatasets(client))
      .Set("requests", ViewRequests(client, problems))
      .Set("studies", ViewStudies(client, problems))
      .Set("results", ViewResults(client.state_folder, problems))
      .Set("budgets", ViewBudgets(client, problems))
      .Set("record", ViewRecord(client.state_folder, problems));
  view.Set("problems", std::move(problems));
  return view;
}

absl::Status DecideOnPage(const SessionDriverOptions& client,
                          const PageDecision& decision) {
  const bool approves = decision.decision == Decision::kApproved;
  if (approves && absl::StripAsciiWhitespace(decision.by).empty()) {
    return absl::InvalidArgumentError("an approval needs your name");
  }
  PARLEY_ASSIGN_OR_RETURN(const DifferenceChoice choice,
                          ChoiceNamed(approves ? decision.differences : ""));
  PARLEY_ASSIGN_OR_RETURN(auto open, RequestsOf(client, Decision::kPending));
  if (approves && !decision.differences.empty()) {
    PARLEY_ASSIGN_OR_RETURN(const auto plans, PlansInForce(client));
    open.insert(open.end(), plans.begin(), plans.end());
  }
  for (const auto& [entry, request] : open) {
    if (entry.id != decision.id) continue;
    if (approves && request.outside_budget() && !decision.outside_budget) {
      return absl::InvalidArgumentError(
          "this run must be approved as outside the privacy budget");
    }
    const absl::Status decided = DecideAndRecord(
        ApprovalsOf(client), entry, decision.decision,
        SignatureOnPage(decision.by), client.state_folder, choice);
    if (absl::IsNotFound(decided)) break;
    PARLEY_RETURN_IF_ERROR(decided);
    LogInfo(request.plan() ? "the plan of study " : "run ",
            Printable(request.config().name()), " was ",
            DecisionName(decision.decision), " on the site's page");
    return absl::OkStatus();
  }
  return absl::NotFoundError(
      "the run has changed, ended or been decided since it was shown, so "
      "nothing was decided");
}

absl::Status WithdrawOnPage(const SessionDriverOptions& client,
                            const std::string& id, const std::string& by) {
  PARLEY_ASSIGN_OR_RETURN(const auto approved,
                          RequestsOf(client, Decision::kApproved));
  const auto shown =
      std::ranges::find_if(approved, [&](const FiledRequest& filed) {
        return filed.entry.id == id && filed.request.plan();
      });
  if (shown == approved.end()) {
    return absl::NotFoundError(
        "this plan is no longer approved, so nothing was withdrawn");
  }
  PARLEY_RETURN_IF_ERROR(
      DecideAndRecord(ApprovalsOf(client), shown->entry, Decision::kPending,
                      SignatureOnPage(by), client.state_folder));
  LogInfo("the approval of study ", Printable(shown->request.config().name()),
          " was withdrawn on the site's page");
  return absl::OkStatus();
}

absl::StatusOr<std::string> DownloadOnPage(const SessionDriverOptions& client,
                                           const std::string& name) {
  if (name == "record.csv") {
    PARLEY_ASSIGN_OR_RETURN(const SiteRecord record,
                            ReadSiteRecord(RecordFolder(client.state_folder)));
    if (record.problems.empty()) return RecordCsv(record.entries);
    return absl::DataLossError(
        record.problems.front() +
        "; parley record --csv exports the other entries");
  }
  for (const auto& [ending, title] : HooksOf<SessionHooks>().result_kinds) {
    if (name.ends_with(ending)) {
      return ReadWhole(ResultsStem(client.state_folder, name));
    }
  }
  return absl::NotFoundError("there is no such file");
}

}  // namespace parley
