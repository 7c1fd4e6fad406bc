#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <iostream>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "client/session/site.h"
#include "common/base/flags.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/base/visible_text.h"
#include "common/config/run_text.h"
#include "common/files/file_io.h"
#include "modules/governance/cli/commands.h"
#include "modules/governance/client/approvals.h"
#include "modules/governance/client/request_text.h"
#include "modules/governance/client/requested_files.h"
#include "modules/governance/client/row_history.h"
#include "modules/governance/client/run_recorder.h"
#include "tools/shared/command.h"
#include "tools/shared/progress.h"

namespace parley {
namespace {

struct FiledRequest {
  ApprovalFolder::Entry entry;
  v1::RunRequest request;
};

struct ApproveFlags {
  std::string state;
  std::string site;
  DifferenceChoice differences = v1::SmallDifference::ASK;
  bool all = false;
  bool json = false;
  bool similar = false;
  bool settings = false;
  bool yes = false;
  bool outside_budget = false;
  bool reject = false;
  bool withdraw = false;
};

// Names the user who runs this command, for the record.
std::string ApprovingUser() {
  const passwd* const account = getpwuid(geteuid());
  const std::string user =
      account != nullptr ? account->pw_name : absl::StrCat("user ", geteuid());
  const char* const caller = std::getenv("SUDO_USER");
  return caller == nullptr ? user : absl::StrCat(caller, " (as ", user, ")");
}

// Errors are usage errors.
absl::StatusOr<std::string> FolderOfApprovals(const ApproveFlags& flags) {
  if (!flags.site.empty()) {
    PARLEY_ASSIGN_OR_RETURN(const v1::Site site, LoadSite(flags.site));
    if (!HoldsRuns(site)) {
      return absl::InvalidArgumentError(
          absl::StrCat(flags.site,
                       " does not set `approval`, `approve_exact_analyses` or "
                       "`similar_rows: HOLD`, so "
                       "no run waits for approval at this site"));
    }
    if (!site.approval().folder().empty()) return site.approval().folder();
  }
  if (flags.state.empty()) {
    return absl::InvalidArgumentError(
        "give the site's folder with --dir DIR, or its --site-file if that "
        "file sets approval.folder");
  }
  return absl::StrCat(flags.state, "/", kApprovalsFolder);
}

absl::StatusOr<std::vector<FiledRequest>> ReadRequests(
    const ApprovalFolder& folder) {
  const auto entries = folder.List();
  if (absl::IsNotFound(entries.status())) {
    return absl::NotFoundError(
        absl::StrCat(entries.status().message(),
                     "; either the site file does not set `approval`, so that "
                     "no run waits for it, or --dir is not the site's folder"));
  }
  PARLEY_RETURN_IF_ERROR(entries.status());
  std::vector<FiledRequest> requests;
  for (const ApprovalFolder::Entry& entry : *entries) {
    absl::StatusOr<v1::RunRequest> request = folder.Read(entry);
    if (request.ok()) {
      requests.push_back({entry, *std::move(request)});
    } else {
      LogWarning(request.status().message());
    }
  }
  return requests;
}

std::string TimeOfRequest(absl::Time time) {
  return absl::FormatTime("%Y-%m-%d %H:%M", time, absl::LocalTimeZone());
}

void ListRequests(const std::vector<FiledRequest>& requests, bool json) {
  std::vector<std::vector<std::string>> rows = {
      {"RUN", "STATUS", "SUBMITTER", "MODEL", "CLIENT", "RECEIVED", "ID"}};
  for (const auto& [entry, request] : requests) {
    const std::string status(DecisionName(entry.decision));
    const std::string& submitter = request.submitted_by();
    if (json) {
      const Json line =
          Json::Object()
              .Set("run", request.config().name())
              .Set("status", status)
              .Set("submitted_by", submitter)
              .Set("model", RequestedModel(request))
              .Set("client", request.client())
              .Set("received", absl::ToUnixSeconds(entry.received))
              .Set("outside_budget", request.outside_budget())
              .Set("id", entry.id)
              .Set("study", request.config().study().name())
              .Set("plan", request.plan());
      absl::PrintF("%s\n", line.ToString());
    }
    rows.push_back({Printable(request.config().name()), status,
                    submitter.empty() ? "-" : Printable(submitter, 64),
                    RequestedModel(request), Printable(request.client()),
                    TimeOfRequest(entry.received), entry.id});
  }
  if (json) return;
  absl::PrintF("%s", requests.empty() ? "no run is waiting for approval\n"
                                      : FormatTable(rows));
}

absl::Status ListSimilarRuns(const ApproveFlags& flags) {
  // A mistyped path must not look like a clean record.
  const std::string& given = flags.state.empty() ? flags.site : flags.state;
  if (access(given.c_str(), F_OK) != 0) return FileError("open", given);
  const std::string path = RowHistoryPath(flags.state, flags.site);
  PARLEY_ASSIGN_OR_RETURN(const v1::RowHistory history,
                          RowHistory(path).Read());
  std::vector<std::vector<std::string>> rows = {
      {"RUN", "STATUS", "SUBMITTER", "DATA SET", "RECEIVED", "REASON"}};
  const auto cell = [](const std::string& text) {
    return text.empty() ? "-" : Printable(text, 64);
  };
  for (const v1::SimilarRun& run : history.similar()) {
    const std::string status = run.refused() ? "refused"
                               : run.held()  ? "held"
                                             : "admitted";
    const std::string reason = absl::StrJoin(run.differences(), " ");
    if (flags.json) {
      const Json line = Json::Object()
                            .Set("run", run.run())
                            .Set("status", status)
                            .Set("submitted_by", run.submitted_by())
                            .Set("dataset", run.dataset())
                            .Set("received", run.time())
                            .Set("reason", reason);
      absl::PrintF("%s\n", line.ToString());
    }
    rows.push_back({Printable(run.run()), status, cell(run.submitted_by()),
                    cell(run.dataset()),
                    TimeOfRequest(absl::FromUnixSeconds(run.time())),
                    VisibleText(reason)});
  }
  if (flags.json) return absl::OkStatus();
  absl::PrintF("%s", history.similar().empty()
                         ? path + " lists no run with similar rows\n"
                         : FormatTable(rows));
  return absl::OkStatus();
}

absl::Status DecideRequest(
    const ApprovalFolder& folder, const FiledRequest& filed, Decision decision,
    const std::string& state,
    DifferenceChoice differences = v1::SmallDifference::ASK) {
  umask(022);  // The client must be able to read what root has written.
  const absl::Status decided = DecideAndRecord(
      folder, filed.entry, decision, ApprovingUser(), state, differences);
  const std::string run = Printable(filed.request.config().name());
  if (absl::IsNotFound(decided)) {
    return absl::NotFoundError(absl::StrCat(
        "run ", run,
        " has changed or ended since it was shown, so nothing was decided; run "
        "`parley approve` again to see the current requests"));
  }
  PARLEY_RETURN_IF_ERROR(decided);
  const bool has_left = filed.entry.decision == Decision::kRejected &&
                        decision != Decision::kRejected;
  absl::PrintF("%s %s is %s%s\n",
               filed.request.plan() ? "this plan of study" : "run", run,
               decision == Decision::kPending ? "waiting for approval again"
                                              : DecisionName(decision),
               has_left ? "; restart the client if it has left the run" : "");
  if (decision == Decision::kApproved && !filed.request.differences().empty())
    absl::PrintF("%s\n", WordsOfChoice(differences).consequence);
  if (differences != v1::SmallDifference::ASK &&
      !filed.request.has_thresholds())
    absl::PrintF(
        "Parley 0.5 filed this request. The choice for the differences takes "
        "effect only once the client is upgraded.\n");
  return absl::OkStatus();
}

std::string TypedAnswer() {
  std::fflush(stdout);
  std::string answer;
  std::getline(std::cin, answer);
  return absl::AsciiStrToLower(absl::StripAsciiWhitespace(answer));
}

DifferenceChoice AskAboutDifferences() {
  while (true) {
    absl::PrintF("Your choice for the differences? [accept/leave-out/ASK] ");
    if (const auto choice = ChoiceNamed(TypedAnswer()); choice.ok())
      return *choice;
  }
}

void ListChoices() {
  v1::RequestText text;
  for (const ChoiceWords& words : kDifferenceChoices) {
    v1::RequestText::Line& line = *text.add_leaves();
    line.set_label(words.name);
    line.set_text(words.consequence);
  }
  absl::PrintF("%s\n", FormatRequest(text,
                                     "The choices for the differences above "
                                     "(--differences; --yes alone means ask):")
                           .substr(1));
}

bool AdministratorAgrees(const v1::RunRequest& request) {
  absl::PrintF("Approve this %s%s? [y/N] ", request.plan() ? "plan" : "run",
               request.outside_budget() ? " outside the privacy budget" : "");
  const std::string answer = TypedAnswer();
  return answer == "y" || answer == "yes";
}

// `matches` are the requests that the command line names.
absl::Status ReviewRequest(const ApprovalFolder& folder,
                           std::vector<FiledRequest> matches,
                           const ApproveFlags& flags) {
  const auto is_decided = [](const FiledRequest& filed) {
    return filed.entry.decision != Decision::kPending;
  };
  if (!std::all_of(matches.begin(), matches.end(), is_decided)) {
    std::erase_if(matches, is_decided);
  }
  if (matches.size() > 1) {
    ListRequests(matches, /*json=*/false);
    return absl::FailedPreconditionError(
        "several requests have this name; choose one by its ID");
  }
  const FiledRequest& filed = matches.front();
  v1::RunRequest shown = filed.request;
  // A client of Parley 0.3 records no files.
  if (shown.files().empty()) DescribeFiles(shown);
  absl::PrintF("%s\n", FormatRequest(DescribeRequest(shown)));
  if (flags.settings) {
    absl::PrintF("%s\n", VisibleText(PrintRun(filed.request.config()), "\n"));
  }
  const Decision decision = filed.entry.decision;
  if (flags.yes && shown.outside_budget() && !flags.outside_budget) {
    return absl::FailedPreconditionError(
        "this run is an exact analysis outside the site's privacy budget; to "
        "approve it, add --outside-budget");
  }
  const bool asks =
      !flags.yes && decision == Decision::kPending && isatty(STDIN_FILENO);
  DifferenceChoice choice = flags.differences;
  if (!flags.yes && !shown.differences().empty()) {
    ListChoices();
    if (asks) choice = AskAboutDifferences();
    if (decision == Decision::kApproved)
      absl::PrintF(
          "The choice in force is %s.\n",
          WordsOfChoice(folder.ApprovalOf(filed.entry).differences()).name);
  }
  if (flags.yes || (asks && AdministratorAgrees(shown))) {
    return DecideRequest(folder, filed, Decision::kApproved, flags.state,
                         choice);
  }
  absl::PrintF("Request %s is %s.%s\n", filed.entry.id, DecisionName(decision),
               decision == Decision::kPending
                   ? "\nTo decide, give this ID with --yes or --reject."
                   : "");
  return absl::OkStatus();
}

// If the data of a pending request has new columns, a running client replaces
// the request within a second. This waits for that, to show the current one.
void AwaitCurrentRequest(const ApprovalFolder& folder, const std::string& run) {
  const auto is_outdated = [&](const ApprovalFolder::Entry& entry) {
    if (entry.decision != Decision::kPending) return false;
    const absl::StatusOr<v1::RunRequest> filed = folder.Read(entry);
    if (!filed.ok() || filed->config().name() != run ||
        filed->files().empty()) {
      return false;
    }
    v1::RunRequest current = *filed;
    DescribeFiles(current);
    return !CoversFiles(*filed, current);
  };
  for (int tries = 0; tries < 50; ++tries) {
    const auto entries = folder.List();
    if (!entries.ok() || std::ranges::none_of(*entries, is_outdated)) return;
    absl::SleepFor(absl::Milliseconds(100));
  }
}

// `name` is empty to list the requests.
absl::Status RunApprove(const ApprovalFolder& folder, const std::string& name,
                        const ApproveFlags& flags) {
  if (!name.empty()) AwaitCurrentRequest(folder, name);
  PARLEY_ASSIGN_OR_RETURN(auto requests, ReadRequests(folder));
  // The record still has the plans that an amendment has replaced.
  std::map<std::pair<uint64_t, std::string>, std::vector<ApprovalFolder::Entry>>
      versions;
  for (const auto& [entry, request] : requests)
    versions[{entry.run_id, request.client()}].push_back(entry);
  std::erase_if(requests, [&](const FiledRequest& filed) {
    const auto& [entry, request] = filed;
    return request.plan() && entry.decision == Decision::kApproved &&
           folder.LastApproved(versions[{entry.run_id, request.client()}])
                   ->id != entry.id;
  });
  // A run with such a name must not pass for another request.
  const bool is_id = IsRequestId(name);
  std::erase_if(requests, [&](const FiledRequest& filed) {
    if (name.empty()) {
      return !flags.all && filed.entry.decision != Decision::kPending;
    }
    return name != (is_id ? filed.entry.id : filed.request.config().name());
  });
  if (name.empty()) {
    ListRequests(requests, flags.json);
    return absl::OkStatus();
  }
  if (requests.empty()) {
    return absl::NotFoundError(
        absl::StrCat("there is no request for \"", Printable(name),
                     "\"; to list all requests, replace the name with --all"));
  }
  if (!flags.reject && !flags.withdraw) {
    return ReviewRequest(folder, std::move(requests), flags);
  }
  // Rejecting an amendment leaves the approved plan in force, and withdrawing
  // from a study leaves its rejected plans alone.
  const auto is_meant = [&flags](const FiledRequest& filed) {
    return filed.request.plan() &&
           filed.entry.decision ==
               (flags.reject ? Decision::kPending : Decision::kApproved);
  };
  if (std::ranges::any_of(requests, is_meant))
    std::erase_if(requests, std::not_fn(is_meant));
  for (const FiledRequest& filed : requests) {
    PARLEY_RETURN_IF_ERROR(DecideRequest(
        folder, filed, flags.reject ? Decision::kRejected : Decision::kPending,
        flags.state));
  }
  return absl::OkStatus();
}

}  // namespace

int ApproveCommand(int argc, const char* const* argv) {
  ApproveFlags options;
  Flags flags(
      {"parley approve", "[RUN|STUDY|ID]",
       "Lists the runs and study plans that a client on this machine holds\n"
       "because its site file sets `approval`, `approve_exact_analyses` or\n"
       "`similar_rows: HOLD`. Given a name or a request's ID, shows the\n"
       "question, who asks it, and what would leave the site, and asks for\n"
       "your approval if the input is a terminal. An approved plan covers all\n"
       "runs within it. The client acts on a decision within a second, and\n"
       "records the name of your account.\n",
       "Examples:\n"
       "  $ parley approve --dir north\n"
       "  $ parley approve --dir north clinics-1\n"
       "  $ parley approve --dir north clinics-1 --withdraw\n"
       "\n"
       "Exit codes:\n"
       "  0  success, including a run that was only shown\n"
       "  1  the request was not found, or could not be decided\n",
       0, 1});
  flags.Add("dir", &options.state, "DIR",
            "The site's folder: that of `parley join`, or\n"
            "parley-client's --state.");
  flags.Add("site-file", &options.site, "FILE",
            "The site file, if it sets approval.folder.");
  flags.Add("all", &options.all, "", "List decided requests too.");
  flags.Add("similar", &options.similar, "",
            "List the runs whose rows differed by only a few from\n"
            "an earlier run's or from the whole data set.");
  flags.Add("json", &options.json, "", "List one JSON object per line.");
  flags.Add("settings", &options.settings, "",
            "Also show all of the run's settings.");
  flags.Add("yes", &options.yes, "", "Approve the run or plan without asking.");
  std::string differences;
  flags.Add("differences", &differences, "CHOICE",
            "Approve a plan, with this choice for the small\n"
            "differences that it lists: accept, leave-out or ask.\n"
            "--yes alone means ask.");
  flags.Add("outside-budget", &options.outside_budget, "",
            "Let --yes approve an exact analysis that the site's\n"
            "privacy budget does not cover.");
  flags.Add("reject", &options.reject, "",
            "Reject the run or plan. The client leaves it.");
  flags.Add("withdraw", &options.withdraw, "",
            "Undo the decision. The client stops its work on the\n"
            "run or study, and holds it again.");
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  const std::string name =
      flags.arguments().empty() ? "" : flags.arguments().front();
  const absl::StatusOr<DifferenceChoice> choice = ChoiceNamed(differences);
  if (!choice.ok()) return flags.UsageError(choice.status());
  options.differences = *choice;
  options.yes |= !differences.empty();
  const int decisions = options.yes + options.reject + options.withdraw;
  const char* wrong =
      decisions > 1
          ? "give only one of --yes (or --differences), --reject and --withdraw"
      : options.outside_budget && !options.yes
          ? "--outside-budget requires --yes"
      : name.empty() && (decisions > 0 || options.settings)
          ? "give the name of a run, or the ID of a request"
      : !name.empty() && (options.all || options.json || options.similar)
          ? "--all, --json and --similar apply only to the list; omit the run"
      : options.similar && options.state.empty() && options.site.empty()
          ? "give the site's folder with --dir DIR, or its --site-file if the "
            "client runs without --state"
          : nullptr;
  if (wrong != nullptr) {
    return flags.UsageError(absl::InvalidArgumentError(wrong));
  }
  if (options.similar) {
    const absl::Status listed = ListSimilarRuns(options);
    return listed.ok() ? kExitOk : Complain(listed);
  }
  const absl::StatusOr<std::string> folder = FolderOfApprovals(options);
  if (!folder.ok()) return flags.UsageError(folder.status());
  const absl::Status status =
      RunApprove(ApprovalFolder(*folder), name, options);
  return status.ok() ? kExitOk : Complain(status);
}

}  // namespace parley
