#include "client/page/site_view.h"

#include <filesystem>
#include <optional>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "client/privacy/dp_request.h"
#include "client/session/datasets.h"
#include "client/session/request_text.h"
#include "client/session/session_board.h"
#include "client/session/site.h"
#include "client/state/ledger.h"
#include "client/state/site_record.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/base/shell_word.h"
#include "common/base/status_macros.h"

namespace parley {
namespace {

constexpr size_t kShownEntries = 50;

ApprovalFolder ApprovalsOf(const SessionDriverOptions& client) {
  return ApprovalFolder(
      client.site.has_approval()
          ? client.site.approval().folder()
          : absl::StrCat(client.state_folder, "/", kApprovalsFolder));
}

struct PendingRequest {
  ApprovalFolder::Entry entry;
  v1::RunRequest request;
};

// Clients may share the folder. This one replaces its own damaged requests.
absl::StatusOr<std::vector<PendingRequest>> PendingRequests(
    const SessionDriverOptions& client) {
  std::vector<PendingRequest> pending;
  if (!HoldsRuns(client.site)) return pending;
  const ApprovalFolder folder = ApprovalsOf(client);
  PARLEY_ASSIGN_OR_RETURN(const auto entries, folder.List());
  for (const ApprovalFolder::Entry& entry : entries) {
    if (entry.decision != Decision::kPending) continue;
    absl::StatusOr<v1::RunRequest> request = folder.Read(entry);
    if (request.ok() && request->client() == client.name) {
      pending.push_back({entry, *std::move(request)});
    }
  }
  return pending;
}

Json WithText(Json object, const v1::RequestText& text) {
  const auto pairs = [](const auto& lines) {
    Json list = Json::Array();
    for (const v1::RequestText::Line& line : lines) {
      list.Add(Json::Array().Add(line.label()).Add(line.text()));
    }
    return list;
  };
  object.Set("facts", pairs(text.facts())).Set("leaves", pairs(text.leaves()));
  return object;
}

Json ViewRequests(const SessionDriverOptions& client, Json& problems) {
  Json list = Json::Array();
  const auto pending = PendingRequests(client);
  if (!pending.ok()) {
    problems.Add(pending.status().message());
    return list;
  }
  for (const auto& [entry, request] : *pending) {
    list.Add(WithText(Json::Object()
                          .Set("id", entry.id)
                          .Set("run", Printable(request.config().name()))
                          .Set("received", absl::ToUnixSeconds(entry.received))
                          .Set("outside_budget", request.outside_budget()),
                      DescribeRequest(request)));
  }
  return list;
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
    add(dataset.name(), dataset.data(), Json::Array(dataset.columns()));
  }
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
    entries.Add(WithText(RecordRow(entry), entry.run.text()));
  }
  return Json::Object()
      .Set("entries", std::move(entries))
      .Set("omitted", record->omitted)
      .Set("export", "parley record --csv --state " +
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
      .Set("budgets", ViewBudgets(client, problems))
      .Set("record", ViewRecord(client.state_folder, problems));
  view.Set("problems", std::move(problems));
  return view;
}

absl::Status DecideOnPage(const SessionDriverOptions& client,
                          const PageDecision& decision) {
  const bool approves = decision.decision == Decision::kApproved;
  const std::string by =
      Printable(absl::StripAsciiWhitespace(decision.by), 100);
  if (approves && by.empty()) {
    return absl::InvalidArgumentError("an approval needs your name");
  }
  PARLEY_ASSIGN_OR_RETURN(const auto pending, PendingRequests(client));
  for (const auto& [entry, request] : pending) {
    if (entry.id != decision.id) continue;
    if (approves && request.outside_budget() && !decision.outside_budget) {
      return absl::InvalidArgumentError(
          "this run must be approved as outside the privacy budget");
    }
    const absl::Status decided = ApprovalsOf(client).Decide(
        entry, decision.decision, by + " (on the page)");
    if (absl::IsNotFound(decided)) break;
    PARLEY_RETURN_IF_ERROR(decided);
    LogInfo("run ", Printable(request.config().name()), " was ",
            DecisionName(decision.decision), " on the site's page");
    return absl::OkStatus();
  }
  return absl::NotFoundError(
      "the run has changed, ended or been decided since it was shown, so "
      "nothing was decided");
}

}  // namespace parley
