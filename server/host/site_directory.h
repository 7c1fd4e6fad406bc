// The sites that a coordinator knows, and what each of them is doing.
#ifndef PARLEY_SERVER_HOST_SITE_DIRECTORY_H_
#define PARLEY_SERVER_HOST_SITE_DIRECTORY_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "common/base/log.h"
#include "common/base/mutex.h"
#include "parley/v1/admin.pb.h"
#include "parley/v1/coordinator.pb.h"
#include "server/access/run_viewer.h"
#include "server/host/site_notices.h"

namespace parley {

// Observes the messages of all sessions, whichever run they belong to, and
// decides nothing. A site becomes known when it registers, or when a session
// with its certificate is refused. All text is bounded and escaped.
// Thread-safe.
class SiteDirectory {
 public:
  using Id = uint64_t;  // Identifies a session. Unknown ones are ignored.

  // A site that is disconnected for this long counts as lost.
  static constexpr absl::Duration kLostAfter = absl::Seconds(15);
  // A site's last error is dropped after this time, or once the site has
  // finished a later run without an error.
  static constexpr absl::Duration kErrorLasts = absl::Hours(24);
  // Limits of the log lines in a minute, for one site and for all.
  static constexpr int kSiteLines = 10;
  static constexpr int kTotalLines = 200;

  // The functions must be thread-safe.
  struct Options {
    std::function<std::vector<v1::RunStatus>()> runs;
    // Returns the expiry of the coordinator's certificate, as in
    // ListSitesReply.
    std::function<int64_t()> certificate_end = [] { return 0; };
    std::function<absl::Time()> now = absl::Now;  // Calendar time.
    // Called under the directory's lock.
    std::function<void(LogLevel, absl::string_view)> log = Log;
    // Beyond this number of sites without a session, those that were in contact
    // for the shortest time are dropped, so that a flood of names displaces no
    // established site.
    size_t max_absent = 10000;
  };

  // A verified client certificate. The name is empty if there is none.
  struct Certificate {
    std::string name = {};
    int64_t begin = 0, end = 0;  // Seconds since 1970.
  };

  explicit SiteDirectory(Options options) : options_(std::move(options)) {}

  Id Open(Certificate certificate);
  void OnReceived(Id id, const v1::ClientMessage& message);
  void OnSent(Id id, const v1::ServerMessage& message);
  // Ends the session of a site that must upgrade, and lists it as refused.
  // Such a site keeps trying, so this logs `why` and returns true only once.
  bool OnOtherVersion(Id id, const v1::Register& hello, absl::string_view why);
  // `why` is as in SessionSink::Close, or Cancelled if the connection ended.
  void Close(Id id, const absl::Status& why);

  // Leaves out what may be about a run that `viewer` does not see.
  v1::ListSitesReply List(const RunViewer& viewer = RunViewer::Operator());

  // Hides a site until it is admitted again; refused attempts do not bring it
  // back. Returns NotFound, or FailedPrecondition if it is connected.
  absl::Status Forget(const std::string& name);

  // Ends the notices and memberships of runs that are over, drops old errors,
  // and logs the certificates that expire soon. Call it about once a second.
  void Tick();

  // Returns what a restarted coordinator needs, for Restore.
  std::vector<v1::SiteStatus> Snapshot();
  // Call this before the first session opens.
  void Restore(const std::vector<v1::SiteStatus>& sites);
  // Grows when Snapshot changes, except in the time of the last contact.
  uint64_t version();

 private:
  // Counts the log lines of the current minute.
  struct LineCount {
    bool HasRoom(absl::Time now, int limit);

    absl::Time since = absl::InfinitePast();
    int lines = 0;
  };
  struct Site {
    // Its state and detail are those that apply when it has no session.
    v1::SiteStatus status;
    std::set<Id> sessions;
    std::string other_version;  // The last such refusal since it was admitted.
    SiteNotices notices;
    absl::Time closed_at = absl::InfinitePast();  // Of its latest session.
    bool returns = false;  // That session was closed on Leave.temporary.
    // It checks in and leaves, so it is not listed, and is dropped with its
    // last session.
    bool is_device = false;
    absl::Time warned_at = absl::InfinitePast();  // Of its certificate.
    std::string logged, unlogged;                 // Lines about notices.
    LineCount lines;
    // The runs that it was in at its last error.
    std::set<std::string> runs_at_error;
  };
  struct Session {
    Certificate certificate;
    std::string site = {};  // Empty until it registers.
    std::string run = {};
    absl::Time last_message = absl::InfinitePast();
    std::string farewell = {};  // The reason in its Leave or Goodbye.
    bool left = false;          // It sent a final Leave.
    bool unfit = false;         // That Leave only refused the run.
    bool more_runs = false;     // It was told that further runs may follow.
    bool holds = false;   // It sent Leave.temporary, and no Register since.
    bool retry = false;   // It is expected to reconnect.
    bool joined = false;  // The run has admitted it.
    bool may_check_in = false;
    bool once = false;  // It takes part in one run only.
  };

  // Returns the site, which is added if it is new.
  Site& SiteNamed(const std::string& name) REQUIRES(mu_);
  void OnRegister(Id id, Session& session, const v1::Register& hello)
      REQUIRES(mu_);
  void OnNotice(Id id, Site& site, const v1::SiteNotice& notice) REQUIRES(mu_);
  void SetError(Site& site, absl::string_view run, absl::string_view text)
      REQUIRES(mu_);
  // Call this when the session's run has finished.
  void OnFinished(const Session& session) REQUIRES(mu_);
  void ClearError(Site& site) REQUIRES(mu_);
  void LogNotice(Site& site, absl::Time now) REQUIRES(mu_);
  // Returns the site without its texts about runs other than those in `seen`.
  // If it is in a hidden study, texts that name no run are left out too.
  static Site Restricted(Site site, const std::set<std::string>& seen,
                         bool in_hidden_study);
  void DropExcess() REQUIRES(mu_);
  v1::SiteStatus Describe(const Site& site, absl::Time now) REQUIRES(mu_);

  const Options options_;
  Mutex mu_;
  std::map<std::string, Site> sites_ GUARDED_BY(mu_);
  absl::flat_hash_map<Id, Session> sessions_ GUARDED_BY(mu_);
  Id last_id_ GUARDED_BY(mu_) = 0;
  uint64_t version_ GUARDED_BY(mu_) = 0;
  LineCount lines_ GUARDED_BY(mu_);
};

}  // namespace parley

#endif  // PARLEY_SERVER_HOST_SITE_DIRECTORY_H_
