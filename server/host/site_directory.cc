#include "server/host/site_directory.h"

#include <algorithm>
#include <tuple>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "common/config/hooks.h"
#include "common/config/run_queries.h"
#include "common/features/rules/offered_datasets.h"
#include "common/report/run_status.h"
#include "common/report/site_status.h"
#include "common/wire/check_in.h"
#include "common/wire/protocol.h"
#include "server/registry/registry.h"
#include "server/run/dismissal.h"

namespace parley {
namespace {

constexpr size_t kMaxSiteNameBytes = 128;
constexpr size_t kMaxSoftwareBytes = 80;
constexpr size_t kMaxReasonBytes = 1200;
// The list of all sites must fit into one message.
constexpr size_t kMaxListedColumnBytes = 4 << 20;
// The state of a hidden site. It appears only in snapshots.
constexpr char kSiteForgotten[] = "forgotten";
// The sessions of a site that exits end within this time of each other.
constexpr absl::Duration kExitTime = absl::Seconds(10);

// Such a client has no table that a fit could read. Clients without modules may
// have one, although they answer no survey either.
bool HasOwnTrainer(const v1::Register& hello) {
  return std::ranges::count(hello.features(), kSurveyFeature) == 0 &&
         std::ranges::count(hello.features(), kNoModulesFeature) == 0;
}

// Shortens the last data sets until all fit. Details go before any column does.
void LimitListedColumns(v1::ListSitesReply& reply) {
  std::vector<v1::OfferedDataset*> datasets;
  size_t bytes = 0;
  for (v1::SiteStatus& site : *reply.mutable_site()) {
    for (v1::OfferedDataset& dataset : *site.mutable_datasets()) {
      datasets.push_back(&dataset);
      bytes += dataset.ByteSizeLong();
    }
  }
  for (const bool details : {true, false}) {
    for (size_t i = datasets.size();
         i-- > 0 && bytes > kMaxListedColumnBytes;) {
      bytes -= datasets[i]->ByteSizeLong();
      details ? datasets[i]->clear_details() : datasets[i]->clear_columns();
      bytes += datasets[i]->ByteSizeLong();
    }
  }
}

// Follows the rule for a program's own certificate, in key_material.cc.
bool CertificateExpiresSoon(const v1::SiteStatus& site, absl::Time now) {
  const absl::Time end = absl::FromUnixSeconds(site.certificate_end());
  const absl::Time begin = absl::FromUnixSeconds(site.certificate_begin());
  return site.certificate_end() > 0 &&
         end - now <= std::min(absl::Hours(24 * 30), (end - begin) / 3);
}

void SetCertificate(const SiteDirectory::Certificate& certificate,
                    v1::SiteStatus& site) {
  site.set_certificate_begin(certificate.begin);
  site.set_certificate_end(certificate.end);
}

// Returns the failure that the message reports, or null.
const std::string* FailureIn(const v1::ClientMessage& message) {
  if (message.has_task_failed() && !message.task_failed().unable()) {
    return &message.task_failed().reason();
  }
  if (message.leave().unfit() && !message.leave().temporary()) {
    return &message.leave().reason();
  }
  const v1::Surveyed& surveyed = message.surveyed();
  if (surveyed.has_failure()) return &surveyed.failure();
  return surveyed.has_failed() ? &surveyed.failed().reason() : nullptr;
}

}  // namespace

bool SiteDirectory::LineCount::HasRoom(absl::Time now, int limit) {
  if (absl::AbsDuration(now - since) >= absl::Minutes(1)) {
    since = now;
    lines = 0;
  }
  return lines < limit;
}

SiteDirectory::Id SiteDirectory::Open(Certificate certificate) {
  MutexLock lock(mu_);
  sessions_[++last_id_].certificate = std::move(certificate);
  return last_id_;
}

SiteDirectory::Site& SiteDirectory::SiteNamed(const std::string& name) {
  const auto [it, added] = sites_.try_emplace(name);
  if (added) {
    it->second.status.set_name(name);
    it->second.status.set_first_contact(absl::ToUnixSeconds(options_.now()));
  }
  return it->second;
}

void SiteDirectory::OnRegister(Id id, Session& session,
                               const v1::Register& hello) {
  if (!CheckIdentity(hello, session.certificate.name).ok()) return;
  session.site = hello.name();
  Site& site = SiteNamed(session.site);
  site.sessions.insert(id);
  site.notices.KeepSessions(site.sessions);
  site.returns = false;
  site.other_version.clear();
  site.is_device = hello.returning() || hello.once();
  session.may_check_in = IsDevice(hello);
  session.once = hello.once();
  site.status.set_state(kSiteDisconnected);
  site.status.clear_detail();
  site.status.set_software(SiteText(hello.software(), kMaxSoftwareBytes));
  *site.status.mutable_datasets() = hello.datasets();
  site.status.set_only_datasets(hello.only_datasets() || HasOwnTrainer(hello));
  *site.status.mutable_apps() = hello.apps();
  SetCertificate(session.certificate, site.status);
  ++version_;
}

bool SiteDirectory::OnOtherVersion(Id id, const v1::Register& hello,
                                   absl::string_view why) {
  MutexLock lock(mu_);
  const auto session = sessions_.find(id);
  // A session that has been admitted ends through Close.
  if (session == sessions_.end() || !session->second.site.empty()) return true;
  const Certificate certificate = std::move(session->second.certificate);
  sessions_.erase(session);
  const std::string name =
      SiteText(certificate.name.empty() ? hello.name() : certificate.name,
               kMaxSiteNameBytes);
  const absl::Time now = options_.now();
  Site& site = SiteNamed(name);
  const bool is_news =
      std::exchange(site.other_version, std::string(why)) != why;
  if (site.sessions.empty()) {
    site.is_device = false;
    site.status.set_state(kSiteRefused);
    site.status.set_detail(absl::StrCat("must upgrade: ", why));
    site.status.set_software(SiteText(hello.software(), kMaxSoftwareBytes));
    site.status.set_last_contact(absl::ToUnixSeconds(now));
    SetCertificate(certificate, site.status);
  }
  if (is_news && lines_.HasRoom(now, kTotalLines)) {
    ++lines_.lines;
    options_.log(LogLevel::kWarning,
                 absl::StrCat("site ", name, " was refused: ", why));
  }
  if (is_news) ++version_;
  DropExcess();
  return is_news;
}

void SiteDirectory::OnReceived(Id id, const v1::ClientMessage& message) {
  MutexLock lock(mu_);
  const auto it = sessions_.find(id);
  if (it == sessions_.end()) return;
  Session& session = it->second;
  session.last_message = options_.now();
  if (session.site.empty() && message.has_register_()) {
    OnRegister(id, session, message.register_());
  } else if (session.holds && message.has_register_()) {
    session.holds = false;
    v1::SiteNotice over;
    over.set_run(session.run);
    OnNotice(id, SiteNamed(session.site), over);
  }
  const std::string* const failure = FailureIn(message);
  if (session.site.empty() ||
      !(failure != nullptr || message.has_notice() || message.has_leave())) {
    return;
  }
  Site& site = SiteNamed(session.site);
  if (failure != nullptr) SetError(site, session.run, *failure);
  if (message.has_notice()) OnNotice(id, site, message.notice());
  if (message.has_leave()) {
    const bool held = std::exchange(session.holds, message.leave().temporary());
    session.left = !session.holds;
    if (session.left) {
      session.farewell = SiteText(message.leave().reason(), kMaxReasonBytes);
      v1::SiteNotice over;  // The site no longer holds the run.
      over.set_run(session.run);
      if (held) OnNotice(id, site, over);
      session.unfit = message.leave().unfit();
    }
  }
}

void SiteDirectory::OnSent(Id id, const v1::ServerMessage& message) {
  const bool joins = message.has_registered() || message.has_survey();
  const bool rejects = message.has_verdict() && !message.verdict().accepted();
  const bool paces =
      message.notice().check_in_ms() > 0 || message.goodbye().check_in_ms() > 0;
  if (!joins && !rejects && !paces && !message.has_goodbye()) return;
  MutexLock lock(mu_);
  const auto it = sessions_.find(id);
  if (it == sessions_.end()) return;
  Session& session = it->second;
  if (message.registered().more_runs() || message.goodbye().more_runs()) {
    session.more_runs = true;
  }
  if (message.has_goodbye() && !session.left) {
    session.farewell = SiteText(message.goodbye().reason(), kMaxReasonBytes);
    const v1::Goodbye& goodbye = message.goodbye();
    // After a short run, the site may not yet have its session for the next.
    const bool has_finished = goodbye.run_over() && session.once;
    session.retry = goodbye.retry() || (goodbye.more_runs() && !has_finished);
    if (session.run.empty()) session.run = message.run();
  }
  if (session.site.empty()) return;
  Site& site = SiteNamed(session.site);
  session.joined = session.joined || joins;
  if (joins || paces) {
    site.is_device = paces || (session.may_check_in &&
                               ChecksIn(message.registered().config()));
  }
  if (message.goodbye().run_over()) OnFinished(session);
  if (rejects) {
    SetError(site, session.run,
             absl::StrCat("update refused: ", message.verdict().reason()));
  } else if (joins && session.run != message.run()) {
    session.run = message.run();
    site.notices.OnJoined(id, session.run);
  }
}

void SiteDirectory::Close(Id id, const absl::Status& why) {
  MutexLock lock(mu_);
  const auto node = sessions_.extract(id);
  if (node.empty()) return;
  const Session& session = node.mapped();
  const bool timed_out = absl::IsDeadlineExceeded(why);
  const bool refused = !why.ok() && !timed_out && !absl::IsCancelled(why) &&
                       !absl::IsAborted(why) && !IsDismissal(why);
  const bool registered = !session.site.empty();
  if (!registered &&
      (!refused || session.retry || session.certificate.name.empty())) {
    return;
  }
  Site& site = SiteNamed(
      registered ? session.site
                 : SiteText(session.certificate.name, kMaxSiteNameBytes));
  v1::SiteStatus& status = site.status;
  if (status.state() == kSiteForgotten) return;

  site.sessions.erase(id);
  if (site.is_device) {
    if (site.sessions.empty()) sites_.erase(std::string(status.name()));
    return;
  }
  const absl::Time now = options_.now();
  const std::string reason = session.farewell.empty()
                                 ? SiteText(why.message(), kMaxReasonBytes)
                                 : session.farewell;
  if (refused || timed_out) SetError(site, session.run, reason);
  // The other sessions of a site that has timed out take longer to break.
  const bool was_lost = registered && status.state() == kSiteLost;
  if (!was_lost) {
    status.set_last_contact(
        absl::ToUnixSeconds(timed_out ? session.last_message : now));
  }
  if (!registered && site.sessions.empty()) {
    SetCertificate(session.certificate, status);
  }
  // A site that refuses one run of a queue reconnects for the next.
  const bool reconnects =
      session.left ? session.unfit && session.more_runs : session.retry;
  // A connection that merely ends does not replace the reason that another
  // session of the site has just given.
  if (refused && registered && session.more_runs &&
      absl::IsFailedPrecondition(why)) {
    // It lacks something that this run needs, and returns for the next.
    status.set_state(kSiteDisconnected);
    status.clear_detail();
  } else if (refused || timed_out) {
    status.set_state(refused ? kSiteRefused : kSiteLost);
    status.set_detail(reason);
  } else if (!reconnects &&
             (session.left || (why.ok() && site.sessions.empty()))) {
    status.set_state(kSiteLeft);
    status.set_detail(reason);
  } else if (!was_lost && now - site.closed_at > kExitTime) {
    status.set_state(kSiteDisconnected);
    status.clear_detail();
  }
  site.closed_at = now;
  site.returns = session.holds && why.ok() && session.farewell.empty();
  if (!site.returns) site.notices.KeepSessions(site.sessions);
  ++version_;
  DropExcess();
}

void SiteDirectory::SetError(Site& site, absl::string_view run,
                             absl::string_view text) {
  const std::string error = SiteText(text, kMaxReasonBytes);
  site.status.set_last_error(
      run.empty() ? error : absl::StrCat("run ", run, ": ", error));
  site.status.set_last_error_run(std::string(run));
  site.status.set_last_error_time(absl::ToUnixSeconds(options_.now()));
  site.runs_at_error = {std::string(run)};
  for (const Id id : site.sessions) {
    site.runs_at_error.insert(sessions_[id].run);
  }
  ++version_;
}

void SiteDirectory::OnFinished(const Session& session) {
  if (!session.joined) return;
  Site& site = SiteNamed(session.site);
  if (!site.runs_at_error.contains(session.run)) ClearError(site);
}

void SiteDirectory::ClearError(Site& site) {
  if (site.status.last_error().empty()) return;
  site.status.clear_last_error();
  site.status.clear_last_error_time();
  site.status.clear_last_error_run();
  ++version_;
}

void SiteDirectory::OnNotice(Id id, Site& site, const v1::SiteNotice& notice) {
  if (!site.notices.Take(id, notice)) return;
  const absl::Time now = options_.now();
  if (notice.kind() == v1::SiteNotice::KIND_UNSPECIFIED) {
    site.unlogged = "its previous notice no longer applies";
  } else {
    const SiteNotices::Notice& taken = site.notices.all().back();
    site.unlogged = taken.ToString(now);
    if (taken.IsError()) SetError(site, "", site.unlogged);
  }
  LogNotice(site, now);
}

// A line that exceeds a limit waits for Tick, unless a newer one replaces it.
void SiteDirectory::LogNotice(Site& site, absl::Time now) {
  if (site.unlogged == site.logged) site.unlogged.clear();
  if (site.unlogged.empty() || !site.lines.HasRoom(now, kSiteLines) ||
      !lines_.HasRoom(now, kTotalLines)) {
    return;
  }
  ++site.lines.lines;
  ++lines_.lines;
  site.logged = std::exchange(site.unlogged, "");
  const auto& notices = site.notices.all();
  options_.log(!notices.empty() && notices.back().IsError() ? LogLevel::kWarning
                                                            : LogLevel::kInfo,
               absl::StrCat("site ", site.status.name(), ": ", site.logged));
}

void SiteDirectory::DropExcess() {
  if (sites_.size() <= options_.max_absent + sessions_.size()) return;
  // By the time in contact; among equals, the newest go first.
  std::vector<std::tuple<int64_t, int64_t, std::string>> absent;
  for (const auto& [name, site] : sites_) {
    if (!site.sessions.empty()) continue;
    const int64_t first = site.status.first_contact();
    absent.emplace_back(site.status.last_contact() - first, -first, name);
  }
  std::ranges::sort(absent);
  // Dropping a tenth at once makes this rare.
  absent.resize(absent.size() - options_.max_absent * 9 / 10);
  for (const auto& entry : absent) sites_.erase(std::get<std::string>(entry));
  if (!lines_.HasRoom(options_.now(), kTotalLines)) return;
  ++lines_.lines;
  options_.log(LogLevel::kWarning,
               absl::StrCat("more than ", options_.max_absent,
                            " known sites are not connected; dropped the ",
                            absent.size(),
                            " that were in contact for the shortest time"));
}

v1::SiteStatus SiteDirectory::Describe(const Site& site, absl::Time now) {
  v1::SiteStatus status = site.status;
  status.set_connected(!site.sessions.empty() && status.state() != kSiteLost);
  status.set_certificate_expiring(CertificateExpiresSoon(status, now));
  std::set<std::string> runs;
  for (const Id id : site.sessions) runs.insert(sessions_[id].run);
  runs.erase("");
  if (status.connected()) {
    status.set_state(runs.empty() ? kSiteIdle : kSiteActive);
    status.clear_detail();
    status.set_last_contact(absl::ToUnixSeconds(now));
  } else if (status.state() == kSiteDisconnected &&
             now - site.closed_at >= kLostAfter) {
    status.set_state(kSiteLost);
  }
  const bool present =
      status.connected() || (site.returns && status.state() == kSiteLeft);
  if (present && !site.notices.all().empty()) {
    if (site.notices.Has(v1::SiteNotice::AWAITING_APPROVAL)) {
      status.set_state(kSiteAwaitingApproval);
    } else if (site.notices.Has(v1::SiteNotice::OUTSIDE_HOURS)) {
      status.set_state(kSiteOutsideHours);
    }
    std::vector<std::string> phrases;
    for (const SiteNotices::Notice& notice : site.notices.all()) {
      phrases.push_back(notice.ToString(now));
      if (!notice.run.empty()) runs.insert(notice.run);
    }
    status.set_detail(SiteText(absl::StrJoin(phrases, "; "), kMaxReasonBytes));
  }
  if (status.state() == kSiteLost && status.detail().empty()) {
    status.set_detail("its connection ended, and it has not reconnected");
  }
  // The handshake of such a site fails before its name is known.
  if (status.state() == kSiteLost && status.certificate_end() > 0 &&
      status.certificate_end() <= absl::ToUnixSeconds(now)) {
    status.set_detail("its certificate has expired");
  }
  for (const std::string& run : runs) status.add_runs(run);
  return status;
}

SiteDirectory::Site SiteDirectory::Restricted(Site site,
                                              const std::set<std::string>& seen,
                                              bool in_hidden_study) {
  site.notices.KeepRuns(seen);
  v1::SiteStatus& status = site.status;
  // A stored error of Parley 0.6 does not name its run.
  const bool hides_error = !status.has_last_error_run()
                               ? !status.last_error().empty() || in_hidden_study
                           : status.last_error_run().empty()
                               ? in_hidden_study
                               : !seen.contains(status.last_error_run());
  if (hides_error || in_hidden_study) status.clear_detail();
  if (hides_error) {
    status.clear_last_error();
    status.clear_last_error_time();
    status.clear_last_error_run();
  }
  return site;
}

v1::ListSitesReply SiteDirectory::List(const RunViewer& viewer) {
  const std::vector<v1::RunStatus> runs = options_.runs();
  std::set<std::string> seen, in_hidden_studies;
  for (const v1::RunStatus& run : runs) {
    if (viewer.Sees(run)) {
      seen.insert(run.run());
    } else {
      in_hidden_studies.insert(run.study().sites().begin(),
                               run.study().sites().end());
    }
  }
  v1::ListSitesReply reply;
  const absl::Time now = options_.now();
  reply.set_now(absl::ToUnixSeconds(now));
  reply.set_certificate_end(options_.certificate_end());
  {
    MutexLock lock(mu_);
    for (const auto& [name, site] : sites_) {
      if (site.is_device || site.status.state() == kSiteForgotten) continue;
      v1::SiteStatus& status = *reply.add_site();
      if (viewer.is_operator) {
        status = Describe(site, now);
      } else {
        status = Describe(
            Restricted(site, seen, in_hidden_studies.contains(name)), now);
        for (const std::string& run :
             std::exchange(*status.mutable_runs(), {})) {
          if (seen.contains(run)) status.add_runs(run);
        }
      }
    }
  }
  LimitListedColumns(reply);
  AddSiteTasks(runs, &reply);
  SortSites(&reply);
  return reply;
}

absl::Status SiteDirectory::Forget(const std::string& name) {
  MutexLock lock(mu_);
  const auto it = sites_.find(name);
  if (it == sites_.end() || it->second.status.state() == kSiteForgotten) {
    return absl::NotFoundError(absl::StrCat(
        "this coordinator knows no site '", SiteText(name, kMaxSiteNameBytes),
        "'; list its sites with parley sites"));
  }
  if (!it->second.sessions.empty()) {
    return absl::FailedPreconditionError(
        absl::StrCat("site '", name,
                     "' is connected; stop its client or revoke its "
                     "certificate first"));
  }
  Site hidden;
  hidden.status.set_name(name);
  hidden.status.set_state(kSiteForgotten);
  hidden.status.set_first_contact(it->second.status.first_contact());
  hidden.status.set_last_contact(it->second.status.last_contact());
  it->second = std::move(hidden);
  ++version_;
  return absl::OkStatus();
}

void SiteDirectory::Tick() {
  std::set<std::string> active;
  std::map<std::string, v1::RunState> ended;
  // A run that is submitted after this call is too new to have notices.
  for (const v1::RunStatus& run : options_.runs()) {
    if (HasEnded(run.state())) {
      ended[run.run()] = run.state();
    } else {
      active.insert(run.run());
    }
  }
  const absl::Time now = options_.now();
  MutexLock lock(mu_);
  // If a run ends in its survey, as a description does, its sessions return to
  // the lobby without a Goodbye.
  for (auto& [id, session] : sessions_) {
    const auto run = ended.find(session.run);
    if (run == ended.end()) continue;
    if (run->second == v1::FINISHED) OnFinished(session);
    session.run.clear();
    session.joined = false;
  }
  for (auto& [name, site] : sites_) {
    site.notices.KeepRuns(active);
    LogNotice(site, now);
    if (now - absl::FromUnixSeconds(site.status.last_error_time()) >=
        kErrorLasts) {
      ClearError(site);
    }
    if ((site.sessions.empty() && site.status.state() == kSiteRefused) ||
        !CertificateExpiresSoon(site.status, now) ||
        now - site.warned_at < absl::Hours(24) ||
        !lines_.HasRoom(now, kTotalLines)) {
      continue;
    }
    ++lines_.lines;
    site.warned_at = now;
    const absl::Time end = absl::FromUnixSeconds(site.status.certificate_end());
    options_.log(LogLevel::kWarning,
                 absl::StrCat("site ", name, ": its certificate ",
                              end <= now ? "expired" : "expires", " on ",
                              absl::FormatTime("%Y-%m-%d %H:%M UTC", end,
                                               absl::UTCTimeZone()),
                              "; renew it and send it to the site"));
  }
}

std::vector<v1::SiteStatus> SiteDirectory::Snapshot() {
  const int64_t now = absl::ToUnixSeconds(options_.now());
  std::vector<v1::SiteStatus> sites;
  MutexLock lock(mu_);
  for (const auto& [name, site] : sites_) {
    if (site.is_device) continue;
    v1::SiteStatus& status = sites.emplace_back(site.status);
    if (site.sessions.empty() || status.state() == kSiteLost) continue;
    status.set_state(kSiteDisconnected);
    status.clear_detail();
    status.set_last_contact(now);
  }
  return sites;
}

void SiteDirectory::Restore(const std::vector<v1::SiteStatus>& sites) {
  const auto time = [](int64_t seconds) {
    return std::clamp<int64_t>(seconds, 0, 253402300799);  // The end of 9999.
  };
  MutexLock lock(mu_);
  for (const v1::SiteStatus& saved : sites) {
    Site& site = SiteNamed(SiteText(saved.name(), kMaxSiteNameBytes));
    v1::SiteStatus& status = site.status;
    const std::string& state = saved.state();
    const bool lasts = state == kSiteForgotten || state == kSiteRefused ||
                       state == kSiteLeft || state == kSiteLost;
    status.set_state(lasts ? state : kSiteDisconnected);
    status.set_detail(
        lasts ? SiteText(saved.detail(), kMaxReasonBytes)
              : "it has not connected since the coordinator started");
    status.set_software(SiteText(saved.software(), kMaxSoftwareBytes));
    status.set_last_error(SiteText(saved.last_error(), kMaxReasonBytes));
    status.set_last_error_time(time(saved.last_error_time()));
    if (saved.has_last_error_run())
      status.set_last_error_run(
          SiteText(saved.last_error_run(), kMaxReasonBytes));
    status.set_first_contact(time(saved.first_contact()));
    status.set_last_contact(time(saved.last_contact()));
    status.set_certificate_begin(time(saved.certificate_begin()));
    status.set_certificate_end(time(saved.certificate_end()));
    if (CheckOfferedApps(saved.apps()).ok())
      *status.mutable_apps() = saved.apps();
    if (CheckOfferedDatasets(saved.datasets()).ok()) {
      *status.mutable_datasets() = saved.datasets();
      status.set_only_datasets(saved.only_datasets());
    }
    site.closed_at = options_.now();
  }
  DropExcess();
}

uint64_t SiteDirectory::version() {
  MutexLock lock(mu_);
  return version_;
}

}  // namespace parley
