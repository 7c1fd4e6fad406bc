// Starts a client's record, page and notifier, and oversees a listed gossip
// peer.
#include "client/program/hooks.h"

#include <unistd.h>

#include <cstdio>
#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_format.h"
#include "client/session/disclosure_rules.h"
#include "client/session/session_board.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/base/shell_word.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/setup/own_data_form.h"
#include "modules/governance/client/gate/gate.h"
#include "modules/governance/client/gate/person_column.h"
#include "modules/governance/client/offer_review.h"
#include "modules/governance/client/requested_files.h"
#include "modules/governance/client/row_history.h"
#include "modules/governance/client/run_recorder.h"
#include "modules/governance/client/site_record.h"
#include "modules/governance/program/request_notifier.h"
#include "modules/governance/program/site_page.h"
#include "modules/tables/client/dataset_copy.h"
#include "modules/tables/sources/table_file.h"
#include "tools/modules/table.h"

namespace parley {
namespace {

std::shared_ptr<RowHistory> RowHistoryOf(const ClientSettings& settings) {
  return std::make_shared<RowHistory>(
      RowHistoryPath(settings.state, settings.site_file));
}

void NoteMissingRecord(const ClientSettings& settings) {
  if (!settings.state.empty() || settings.site_file.empty()) return;
  LogInfo(
      "this client keeps no record of what it sends, because it has no "
      "--state");
}

// The gate refuses each run until then. The checks only say so, because they
// run while `parley join` sets up the site file that needs the line.
absl::Status AskForColumnOfPersons(const ClientSettings& settings) {
  const v1::Site& site = settings.session.site;
  const auto form = ReadOwnDataForm(settings.own_data);
  const auto* const csv = form.ok() ? std::get_if<CsvOptions>(&*form) : nullptr;
  const bool has_rules = site.has_disclosure() || StatesDisclosureRule(site);
  if (!settings.check || !has_rules || !site.unit_column().empty() ||
      site.min_rows() == 1 || csv == nullptr || !IsStoredTable(csv->path)) {
    return absl::OkStatus();
  }
  const std::string column = Printable(FindRecurringPersons(settings.own_data));
  if (column.empty()) return absl::OkStatus();
  LogWarning(csv->path,
             " seems to have several rows for each person, so this site "
             "refuses every run; add unit_column: \"",
             column, "\" to the site file, or confirm=", column,
             " to --data if that column is no person's");
  return absl::OkStatus();
}

absl::Status PrepareRecord(const ClientSettings& settings) {
  if (settings.state.empty()) return absl::OkStatus();
  const absl::Status made = MakeFolders(RecordFolder(settings.state));
  // There may be room by the time that it has something to send.
  return IsDiskFull(made) ? absl::OkStatus() : made;
}

// Both return null if the site does not ask for it.
std::unique_ptr<RequestNotifier> StartNotifier(ClientSettings& settings) {
  const v1::Site& site = settings.session.site;
  if (site.notify().empty()) return nullptr;
  const auto flag = [](const char* name, const std::string& path) {
    std::error_code ignored;
    return path.empty()
               ? ""
               : name + ShellWord(
                            std::filesystem::absolute(path, ignored).string());
  };
  auto notifier = std::make_unique<RequestNotifier>(
      std::vector(site.notify().begin(), site.notify().end()),
      "parley approve" + flag(" --site-file ", settings.site_file) +
          flag(" --dir ", settings.state));
  settings.session.on_request =
      std::bind_front(&RequestNotifier::Notify, notifier.get());
  return notifier;
}

absl::StatusOr<std::unique_ptr<SitePage>> StartPage(ClientSettings& settings) {
  if (settings.http.empty()) return nullptr;
  settings.session.board = std::make_shared<SessionBoard>();
  PARLEY_ASSIGN_OR_RETURN(auto page,
                          SitePage::Start(settings.http, settings.session));
  // The token stays out of the log, which others may read.
  LogInfo("serving the site's page; its link is in ", settings.state, "/",
          kPageLinkFile);
  // A service's standard output is a log too.
  if (isatty(STDOUT_FILENO) != 0) {
    absl::PrintF("The site's page: %s\n", page->link());
    std::fflush(stdout);
  }
  return page;
}

absl::Status StartServices(ClientSettings& settings,
                           ProgramHooks::Services& services) {
  settings.session.row_history = RowHistoryOf(settings);
  settings.session.keeps_record = !settings.state.empty();
  PARLEY_RETURN_IF_ERROR(PrepareRecord(settings));
  NoteMissingRecord(settings);
  PARLEY_ASSIGN_OR_RETURN(auto page, StartPage(settings));
  std::pair both(std::move(page), StartNotifier(settings));
  services = std::make_shared<decltype(both)>(std::move(both));
  return absl::OkStatus();
}

struct OverseenPeer {
  std::optional<DatasetCopy> copy;
  SessionDriverOptions options;
  RunRecorder recorder{&options};
};

absl::Status OverseePeer(const ClientSettings& settings, const RunData& data,
                         GossipPart& part, TrainerFactory& factory,
                         ProgramHooks::Services& services) {
  const auto owner = std::make_shared<OverseenPeer>();
  services = owner;
  OverseenPeer& peer = *owner;
  if (!data.copy_folder.empty())
    PARLEY_RETURN_IF_ERROR(peer.copy.emplace(data).Make());
  PARLEY_RETURN_IF_ERROR(PrepareRecord(settings));
  factory = [&, make = std::move(factory)](const v1::RunConfig& config,
                                           std::optional<int32_t> data_part)
      -> absl::StatusOr<std::unique_ptr<Trainer>> {
    Gate gate(RowHistoryOf(settings));
    PARLEY_RETURN_IF_ERROR(
        gate.Admit(data, config, RowReader::kTrainer, "").status());
    return gate.Guard(make(config, data_part));
  };
  peer.options = settings.session;
  peer.options.name = part.membership.peers[part.index].name;
  peer.options.own_data = settings.own_data;
  peer.options.state_folder = settings.state;
  peer.options.keeps_record = !settings.state.empty();
  part.record_start = [&](const v1::Registered& run) {
    NoteMissingRecord(settings);  // The log is open by now.
    v1::RunRequest request = RequestFor(peer.options, run);
    if (peer.options.keeps_record) DescribeFiles(request);
    peer.recorder.Serve(std::move(request));
    return peer.recorder.RecordGossip(0);
  };
  part.record_round = [&peer](uint64_t bytes) {
    peer.recorder.RecordGossip(bytes).IgnoreError();
  };
  return absl::OkStatus();
}

}  // namespace

void GovernanceModule::AddTo(ProgramHooks& hooks) {
  hooks.configure.push_back(AskForColumnOfPersons);
  hooks.start = StartServices;
  hooks.oversee_peer = OverseePeer;
}

}  // namespace parley
