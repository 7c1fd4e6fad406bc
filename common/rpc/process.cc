#include "common/rpc/process.h"

#include <google/protobuf/stubs/logging.h>
#include <grpc/support/log.h>
#include <grpcpp/version_info.h>
#include <malloc.h>
#include <sched.h>
#include <sys/resource.h>

#include <csignal>
#include <cstdlib>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/strip.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/clock.h"
#include "common/base/log.h"
#include "common/base/mutex.h"
#include "common/base/out_of_memory.h"

namespace parley {
namespace {

// What a library says, in our log: a few lines a minute, and none of them
// twice. They say the same at each try of a client, and no peer may fill the
// log.
class LibraryLog {
 public:
  explicit LibraryLog(const char* library) : library_(library) {}

  void Say(const std::string& text) {
    constexpr absl::Duration kPause = absl::Minutes(1);
    constexpr size_t kMostLines = 5;
    {
      MutexLock lock(mu_);
      const absl::Time now = absl::Now();
      if (now - since_ >= kPause) {
        since_ = now;
        said_.clear();
      }
      if (said_.size() == kMostLines || !said_.insert(text).second) return;
    }
    LogWarning(library_, ": ", text);
  }

 private:
  const char* const library_;
  Mutex mu_;
  absl::Time since_ GUARDED_BY(mu_);
  std::set<std::string> said_ GUARDED_BY(mu_);
};

struct HandshakeHandler {
  Mutex mu;
  std::function<void(const std::string&)> call GUARDED_BY(mu);
};

HandshakeHandler& TheHandshakeHandler() {
  static HandshakeHandler& handler = *new HandshakeHandler;
  return handler;
}

// `line` is, for example, "Handshake failed with fatal error SSL_ERROR_SSL:
// error:0A000086:SSL routines::certificate verify failed."
void ReportFailedHandshake(absl::string_view line) {
  if (!absl::StartsWith(line, "Handshake failed with fatal error")) return;
  absl::ConsumeSuffix(&line, ".");
  HandshakeHandler& handler = TheHandshakeHandler();
  MutexLock lock(handler.mu);
  if (handler.call) handler.call(std::string(line.substr(line.rfind(':') + 1)));
}

void LogGrpc(gpr_log_func_args* args) {
  ReportFailedHandshake(args->message);
  static auto* const log = new LibraryLog("gRPC");
  // No news: we have closed a channel during its TLS handshake.
  if (absl::StrContains(args->message, "cancel_check_peer") &&
      absl::StrContains(args->message, "Subchannel disconnected")) {
    return;
  }
  log->Say(args->message);
}

void LogProtobuf(google::protobuf::LogLevel level, const char*, int,
                 const std::string& text) {
  static auto* const log = new LibraryLog("protobuf");
  if (level >= google::protobuf::LOGLEVEL_WARNING) log->Say(text);
}

}  // namespace

void TuneProcess() {
  ExitIfMemoryRunsOut();

  // Memory of receive buffers, of chunks, stays in the process instead of being
  // mapped, faulted in and unmapped again for each of them. What is much larger
  // is mapped: each thread would keep what it has freed. The padding is less
  // than that, or it would be put there.
  mallopt(M_MMAP_THRESHOLD, 8 << 20);
  mallopt(M_TRIM_THRESHOLD, -1);  // never
  mallopt(M_TOP_PAD, 4 << 20);
  // Each further arena reserves 64 MiB of what `ulimit -v` allows.
  if (rlimit space;
      getrlimit(RLIMIT_AS, &space) == 0 && space.rlim_cur != RLIM_INFINITY) {
    mallopt(M_ARENA_MAX, 2);
  }

  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);

  // A thread that wakes does not push aside one that runs: gRPC's wake each
  // other for every piece that comes. Another policy, as of chrt, is kept.
  if (sched_getscheduler(0) == SCHED_OTHER) {
    const sched_param priority = {};
    sched_setscheduler(0, SCHED_BATCH, &priority);
  }

  rlimit files;
  if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
    files.rlim_cur = files.rlim_max;
    setrlimit(RLIMIT_NOFILE, &files);
  }
  std::signal(SIGPIPE, SIG_IGN);

  // gRPC's own way to look up names asks DNS alone. The system's knows those of
  // mDNS (robot-1.local) and whatever else /etc/nsswitch.conf lists.
  setenv("GRPC_DNS_RESOLVER", "native", /*overwrite=*/0);

  google::protobuf::SetLogHandler(LogProtobuf);
  gpr_set_log_verbosity(GPR_LOG_SEVERITY_ERROR);
  gpr_set_log_function(LogGrpc);
}

void SetFailedHandshakeHandler(
    std::function<void(const std::string& reason)> handler) {
  HandshakeHandler& current = TheHandshakeHandler();
  MutexLock lock(current.mu);
  current.call = std::move(handler);
}

void BoundReceiveBuffers() {
  // Other releases complain of an experiment that they do not know.
  if (GRPC_CPP_VERSION_MAJOR == 1 && GRPC_CPP_VERSION_MINOR == 51) {
    setenv("GRPC_EXPERIMENTS", "-tcp_read_chunks", /*overwrite=*/0);
  }
}

}  // namespace parley
