#include "tools/cli/site/privacy_ledger.h"

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <system_error>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/strip.h"
#include "absl/time/time.h"
#include "client/privacy/dp_request.h"
#include "client/session/abandoned_ledgers.h"
#include "client/session/site.h"
#include "client/state/ledger.h"
#include "common/base/flags.h"
#include "common/base/json.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "modules/tables/client/load_datasets.h"
#include "tools/cli/command.h"

namespace parley {
namespace {

struct Receipt {
  std::string path;
  v1::LedgerBudget budget;
  LedgerAccounts accounts;
  std::string dataset = {};  // Empty for the ledger of a whole site.

  double Used() const { return accounts.UsedEpsilon(budget); }
  double Left() const { return std::max(budget.max_epsilon() - Used(), 0.0); }
  double UsedShare() const {
    double share = 0;
    for (const LedgerAccounts::Account& account : accounts.accounts()) {
      share += accounts.CostOf(budget, account).share;
    }
    return share;
  }
};

std::string ReceiptTime(int64_t unix_seconds) {
  return absl::FormatTime("%Y-%m-%dT%H:%M:%SZ",
                          absl::FromUnixSeconds(unix_seconds),
                          absl::UTCTimeZone());
}

const char* ReceiptUnit(bool per_client, const std::string& column) {
  return per_client ? "client" : column.empty() ? "row" : "person";
}

std::string ReceiptUnitText(bool per_client, const std::string& column) {
  return absl::StrCat(
      "each ", ReceiptUnit(per_client, column),
      column.empty() ? "" : absl::StrCat(" (", Printable(column), ")"));
}

std::string ReceiptRunId(const v1::LedgerRun& run) {
  return absl::StrCat(absl::Hex(run.id(), absl::kZeroPad16));
}

Json ReceiptRunJson(const v1::LedgerRun& run) {
  Json json = Json::Object();
  json.Set("name", run.name())
      .Set("id", ReceiptRunId(run))
      .Set("submitted_by", run.submitted_by())
      .Set("client", run.client());
  return json;
}

Json ReceiptJson(const Receipt& receipt) {
  const v1::LedgerBudget& budget = receipt.budget;
  const auto if_limited = [&budget](double value) {
    return budget.max_epsilon() > 0 ? Json(value) : Json();
  };
  Json runs = Json::Array(), refused = Json::Array();
  for (const LedgerAccounts::Account& account : receipt.accounts.accounts()) {
    const v1::LedgerPlan& plan = account.admission.plan();
    const LedgerAccounts::Cost cost = receipt.accounts.CostOf(budget, account);
    runs.Add(
        ReceiptRunJson(plan.run())
            .Set("first", ReceiptTime(account.first_seconds))
            .Set("last", ReceiptTime(account.last_seconds))
            .Set("unit", ReceiptUnit(plan.per_client(), plan.unit_column()))
            .Set("unit_column", plan.unit_column())
            .Set("shares_noise", plan.shares_noise())
            .Set("survey_answers", account.sent.questions)
            .Set("updates", account.sent.updates)
            .Set("evaluations", account.sent.evaluations)
            .Set("reserved", account.admission.order() == 0)
            .Set("epsilon", cost.epsilon)
            .Set("share", if_limited(cost.share)));
  }
  for (const v1::LedgerEntry& entry : receipt.accounts.refusals()) {
    refused.Add(ReceiptRunJson(entry.refusal().run())
                    .Set("time", ReceiptTime(entry.unix_seconds()))
                    .Set("reason", entry.refusal().reason()));
  }
  Json outside = Json::Array();
  for (const v1::LedgerEntry& entry : receipt.accounts.exceptions()) {
    outside.Add(ReceiptRunJson(entry.exception().run())
                    .Set("time", ReceiptTime(entry.unix_seconds()))
                    .Set("approved_by", entry.exception().approved_by()));
  }
  Json json = Json::Object();
  json.Set("ledger", receipt.path);
  if (!receipt.dataset.empty()) json.Set("dataset", receipt.dataset);
  json.Set("max_epsilon", if_limited(budget.max_epsilon()))
      .Set("delta", budget.delta() > 0 ? Json(budget.delta()) : Json())
      .Set("unit", ReceiptUnit(false, budget.unit_column()))
      .Set("unit_column", budget.unit_column())
      .Set("used_epsilon", receipt.Used())
      .Set("left_epsilon", if_limited(receipt.Left()))
      .Set("used_share", if_limited(receipt.UsedShare()))
      .Set("runs", std::move(runs))
      .Set("outside_budget", std::move(outside))
      .Set("refused", std::move(refused));
  return json;
}

void PrintReceiptLine(absl::string_view label, absl::string_view text) {
  absl::PrintF("%-16s%s\n", label, text);
}

void PrintReceiptRun(absl::string_view heading, const v1::LedgerRun& run) {
  absl::PrintF("\n%s %s (id %s, client %s)\n", heading, Printable(run.name()),
               ReceiptRunId(run), Printable(run.client()));
  PrintReceiptLine("  submitted by",
                   run.submitted_by().empty()
                       ? "not stated"
                       : absl::StrCat(Printable(run.submitted_by()),
                                      ", according to the coordinator"));
}

std::string SentAnswersText(const LedgerAccounts::Account& account) {
  const v1::LedgerPlan& plan = account.admission.plan();
  const AnswerCounts& sent = account.sent;
  if (sent.questions > 0) {
    return absl::StrCat(sent.questions,
                        sent.questions == 1 ? " answer" : " answers",
                        " to the survey");
  }
  std::string text =
      absl::StrCat(sent.updates, " of ", plan.updates(), " planned updates");
  if (plan.evaluations() > 0) {
    absl::StrAppend(&text, ", ", sent.evaluations, " of ", plan.evaluations(),
                    " planned evaluations");
  }
  return text;
}

void PrintReceipt(const Receipt& receipt) {
  const v1::LedgerBudget& budget = receipt.budget;
  const bool limited = budget.max_epsilon() > 0;
  const auto share = [limited](double part) {
    return limited ? absl::StrFormat(", %.1f %% of the budget", 100 * part)
                   : "";
  };
  const std::string terms =
      absl::StrFormat(" at delta %g for %s", budget.delta(),
                      ReceiptUnitText(false, budget.unit_column()));
  PrintReceiptLine("Ledger", Printable(receipt.path, 4096));
  if (!receipt.dataset.empty()) {
    PrintReceiptLine("Data set", Printable(receipt.dataset));
  }
  if (budget.delta() == 0) return PrintReceiptLine("Used", "nothing");
  PrintReceiptLine(
      "Budget", limited ? absl::StrCat("epsilon ", budget.max_epsilon(), terms)
                        : "no limit");
  PrintReceiptLine(
      "Used", absl::StrFormat("epsilon %.4g%s", receipt.Used(),
                              limited ? share(receipt.UsedShare()) : terms));
  if (limited) {
    PrintReceiptLine(
        "Left", absl::StrFormat("epsilon %.4g%s", receipt.Left(),
                                share(std::max(1 - receipt.UsedShare(), 0.0))));
  }
  for (const v1::LedgerEntry& entry : receipt.accounts.exceptions()) {
    const std::string& by = entry.exception().approved_by();
    PrintReceiptRun("Exact analysis", entry.exception().run());
    PrintReceiptLine("  when", ReceiptTime(entry.unix_seconds()));
    PrintReceiptLine("  approved by", by.empty() ? "unknown" : Printable(by));
    PrintReceiptLine("  cost", "outside the budget: no epsilon covers it");
  }
  for (const LedgerAccounts::Account& account : receipt.accounts.accounts()) {
    const v1::LedgerPlan& plan = account.admission.plan();
    const LedgerAccounts::Cost cost = receipt.accounts.CostOf(budget, account);
    PrintReceiptRun(account.sent.questions > 0 ? "Survey of run" : "Run",
                    plan.run());
    PrintReceiptLine("  when",
                     absl::StrCat(ReceiptTime(account.first_seconds), " to ",
                                  ReceiptTime(account.last_seconds)));
    PrintReceiptLine(
        "  protects",
        absl::StrCat(
            ReceiptUnitText(plan.per_client(), plan.unit_column()),
            plan.shares_noise() ? ", with noise that the sites share" : ""));
    PrintReceiptLine("  sent", SentAnswersText(account));
    PrintReceiptLine(
        "  cost",
        account.admission.prepaid()
            ? "included in that of its survey"
            : absl::StrFormat(
                  "epsilon %.4g %s%s", cost.epsilon,
                  account.admission.order() == 0
                      ? absl::StrFormat("and delta %g for its whole plan",
                                        plan.delta())
                      : "by itself",
                  share(cost.share)));
  }
  for (const v1::LedgerEntry& entry : receipt.accounts.refusals()) {
    PrintReceiptRun("Refused run", entry.refusal().run());
    PrintReceiptLine("  when", ReceiptTime(entry.unix_seconds()));
    PrintReceiptLine("  reason", Printable(entry.refusal().reason(), 1000));
  }
}

absl::StatusOr<Receipt> ReadReceipt(const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(LedgerAccounts accounts, Ledger::Read(path));
  return Receipt{path, accounts.budget(), std::move(accounts)};
}

// Returns the names of the clients that have a ledger or a link in `folder`.
std::set<std::string> ClientsWithLedgers(const std::string& folder) {
  std::set<std::string> clients;
  for (const std::string& file : RegularFilesIn(folder)) {
    const std::filesystem::path path =
        std::string(absl::StripSuffix(file, kLinkSuffix));
    if (path.extension() == kLedgerSuffix) clients.insert(path.stem());
  }
  return clients;
}

absl::StatusOr<Receipt> ReceiptWithEarlier(const Ledger::Options& options) {
  PARLEY_ASSIGN_OR_RETURN(LedgerAccounts accounts,
                          Ledger::ReadWithEarlier(options));
  return Receipt{options.path, options.budget, std::move(accounts)};
}

absl::StatusOr<std::vector<Receipt>> ReceiptsIn(const std::string& folder) {
  std::map<std::string, Receipt> by_path;  // Clients may share a ledger.
  for (const std::string& client : ClientsWithLedgers(folder)) {
    const std::string own = absl::StrCat(folder, "/", client, kLedgerSuffix);
    PARLEY_ASSIGN_OR_RETURN(const LedgerLink link,
                            ReadLedgerLink(own + kLinkSuffix));
    const std::string& path = link.path.empty() ? own : link.path;
    PARLEY_ASSIGN_OR_RETURN(Receipt receipt, ReadReceipt(path));
    if (!link.path.empty()) {
      Ledger::Options options = LedgerOptionsOf({.client = client});
      if (receipt.budget.delta() > 0) options.budget = receipt.budget;
      options.path = path;
      options.state_folder = folder;
      options.client_path = own;
      PARLEY_ASSIGN_OR_RETURN(receipt, ReceiptWithEarlier(options));
    }
    by_path.emplace(path, std::move(receipt));
  }
  std::vector<Receipt> receipts;
  for (auto& [path, receipt] : by_path) receipts.push_back(std::move(receipt));
  return receipts;
}

// The site's file may have another budget than the ledger last recorded.
absl::StatusOr<std::vector<Receipt>> ReceiptsOf(
    const v1::Site& site, const std::string& state,
    std::vector<std::string> earlier) {
  if (site.ledger().empty()) return ReceiptsIn(state);
  const std::set<std::string> clients = ClientsWithLedgers(state);
  Ledger::Options options =
      LedgerOptionsOf({.client = clients.empty() ? "" : *clients.begin(),
                       .site = site,
                       .state_folder = state});
  options.earlier = std::move(earlier);
  for (const std::string& client : clients) {
    const std::string own = absl::StrCat(state, "/", client, kLedgerSuffix);
    // The client's latest name is the one with a link.
    if (std::error_code error;
        std::filesystem::exists(own + kLinkSuffix, error)) {
      options.client_path = own;
    }
  }
  PARLEY_ASSIGN_OR_RETURN(Receipt receipt, ReceiptWithEarlier(options));
  return std::vector{std::move(receipt)};
}

// Returns the receipts of the site, and then those of its data sets.
absl::StatusOr<std::vector<Receipt>> ReceiptsOfSite(const std::string& path,
                                                    const std::string& state) {
  v1::Site site;
  if (!path.empty()) {
    PARLEY_ASSIGN_OR_RETURN(site, LoadSite(path));
  }
  PARLEY_ASSIGN_OR_RETURN(
      auto receipts, ReceiptsOf(site, state, FindAbandonedLedgers(path, site)));
  const std::string folder =
      state.empty() ? "" : absl::StrCat(state, "/", kDatasetsFolder, "/");
  std::map<std::string, v1::Site> datasets;
  std::error_code error;
  for (std::filesystem::directory_iterator entry(folder, error), end;
       !error && entry != end; entry.increment(error)) {
    datasets[entry->path().filename()];
  }
  for (const v1::SiteDataset& dataset : site.dataset()) {
    datasets[dataset.name()] = dataset.limits();
  }
  for (const auto& [name, limits] : datasets) {
    PARLEY_ASSIGN_OR_RETURN(
        auto own, ReceiptsOf(limits, state.empty() ? "" : folder + name, {}));
    for (Receipt& receipt : own) {
      receipt.dataset = name;
      receipts.push_back(std::move(receipt));
    }
  }
  if (receipts.empty()) {
    return absl::NotFoundError(
        state.empty() ? absl::StrCat(path,
                                     " has neither max_epsilon nor ledger; "
                                     "give the site's folder with --dir")
                      : absl::StrCat("cannot find a privacy ledger in ", state,
                                     "; if the site file has max_epsilon, name "
                                     "it with --site-file"));
  }
  if (const std::string warning =
          SeparateBudgetsWarning(site, /*has_other_data=*/false);
      !warning.empty()) {
    absl::FPrintF(stderr, "warning: %s\n", warning);
  }
  return receipts;
}

absl::StatusOr<std::vector<Receipt>> FindReceipts(const Flags& flags,
                                                  const std::string& site,
                                                  const std::string& state) {
  if (!site.empty() || !state.empty()) return ReceiptsOfSite(site, state);
  PARLEY_ASSIGN_OR_RETURN(Receipt receipt, ReadReceipt(flags.arguments()[0]));
  return std::vector{std::move(receipt)};
}

}  // namespace

int PrivacyLedger(int argc, const char* const* argv) {
  Flags flags(
      {"parley privacy ledger", "[FILE]",
       "Prints a site's privacy ledger: its budget, what each run has used of\n"
       "it, the exact analyses outside it, and the runs that were refused.\n"
       "Name the ledger's FILE, or give --site-file, --dir or both\n"
       "to include its earlier ledgers and those of its data sets.\n"
       "The runs' shares of the budget add up, but their epsilons do not.\n",
       "Example:\n  $ parley privacy ledger --site-file site.textproto\n", 0,
       1});
  std::string site, state;
  bool json = false;
  flags.Add("site-file", &site, "FILE", "The site file.");
  flags.Add("dir", &state, "DIR",
            "The site's folder: that of `parley join`, or\n"
            "parley-client's --state.");
  flags.Add("json", &json, "", "Print one JSON object for each ledger.");
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  if (flags.arguments().size() + !(site.empty() && state.empty()) != 1) {
    return flags.UsageError(absl::InvalidArgumentError(
        "give exactly one FILE, or else --site-file, --dir or both"));
  }
  const auto receipts = FindReceipts(flags, site, state);
  if (!receipts.ok()) return Complain(receipts.status());
  for (const Receipt& receipt : *receipts) {
    if (json) {
      absl::PrintF("%s\n", ReceiptJson(receipt).ToString());
    } else {
      if (&receipt != receipts->data()) absl::PrintF("\n");
      PrintReceipt(receipt);
    }
  }
  return kExitOk;
}

}  // namespace parley
