#include "common/rpc/library_log.h"

#include <google/protobuf/stubs/common.h>
#include <grpc/support/log.h>
#include <grpcpp/version_info.h>

#include <cstdlib>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "absl/time/clock.h"
#include "common/base/log.h"
#include "common/base/mutex.h"
#include "common/rpc/process.h"

// Protobuf logs through Abseil from version 22, and gRPC from 1.65.
#define PARLEY_PROTOBUF_LOGS_TO_ABSEIL (GOOGLE_PROTOBUF_VERSION >= 4022000)
#define PARLEY_GRPC_LOGS_TO_ABSEIL (GRPC_CPP_VERSION_MINOR >= 65)

#if PARLEY_PROTOBUF_LOGS_TO_ABSEIL
#include "absl/log/globals.h"
#include "absl/log/initialize.h"
#include "absl/log/log_sink.h"
#include "absl/log/log_sink_registry.h"
#else
#include <google/protobuf/stubs/logging.h>
#endif

namespace parley {
namespace {

// Logs a few distinct lines of a library per minute. Libraries repeat a message
// at each retry, and a peer must not be able to fill the log.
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

void LogGrpc(const std::string& text, bool is_error) {
  if (const std::string reason = HandshakeFailureIn(text); !reason.empty()) {
    HandshakeHandler& handler = TheHandshakeHandler();
    MutexLock lock(handler.mu);
    if (handler.call) handler.call(reason);
  } else if (!is_error) {
    return;
  }
  // This only means that a channel was closed or timed out during its TLS
  // handshake, which the call itself reports.
  if (absl::StrContains(text, "cancel_check_peer") &&
      (absl::StrContains(text, "Subchannel disconnected") ||
       absl::StrContains(text, "Handshake timed out"))) {
    return;
  }
  // A server has one certificate, and presents it for any name. The client
  // reports a name that does not fit.
  if (absl::StrContains(text, "No match found for server name")) return;
  static auto* const log = new LibraryLog("gRPC");
  log->Say(text);
}

void LogProtobuf(const std::string& text) {
  static auto* const log = new LibraryLog("protobuf");
  log->Say(text);
}

#if PARLEY_PROTOBUF_LOGS_TO_ABSEIL
class LibrarySink final : public absl::LogSink {
 public:
  void Send(const absl::LogEntry& entry) override {
    const std::string text(entry.text_message());
    if (!absl::StrContains(entry.source_filename(), "google/protobuf/")) {
      LogGrpc(text, entry.log_severity() >= absl::LogSeverity::kError);
    } else if (entry.log_severity() >= absl::LogSeverity::kWarning) {
      LogProtobuf(text);
    }
  }
};
#endif

}  // namespace

std::string HandshakeFailureIn(absl::string_view line) {
  if (!absl::StartsWith(line, "Handshake failed with ")) return "";
  absl::ConsumeSuffix(&line, ".");
  // gRPC's words come first, then OpenSSL's error:CODE:LIBRARY:FUNCTION:REASON.
  // Newer releases of gRPC append the result of the certificate's verification.
  const std::vector<absl::string_view> fields = absl::StrSplit(line, ':');
  return std::string(fields.size() > 5 ? fields[5] : line);
}

void CaptureLibraryLogs() {
  // Abseil aborts if its log is initialized twice.
  static bool captured = false;
  if (std::exchange(captured, true)) return;
#if PARLEY_PROTOBUF_LOGS_TO_ABSEIL
  absl::InitializeLog();
  absl::SetStderrThreshold(absl::LogSeverityAtLeast::kFatal);
  absl::AddLogSink(new LibrarySink);
#else
  google::protobuf::SetLogHandler([](google::protobuf::LogLevel level,
                                     const char*, int,
                                     const std::string& text) {
    if (level >= google::protobuf::LOGLEVEL_WARNING) LogProtobuf(text);
  });
#endif
#if PARLEY_GRPC_LOGS_TO_ABSEIL
  // Failed handshakes are logged at the level INFO, which this could turn off.
  unsetenv("GRPC_VERBOSITY");
#else
  gpr_set_log_verbosity(GPR_LOG_SEVERITY_ERROR);
  gpr_set_log_function(
      [](gpr_log_func_args* args) { LogGrpc(args->message, true); });
#endif
}

void SetFailedHandshakeHandler(
    std::function<void(const std::string& reason)> handler) {
  HandshakeHandler& current = TheHandshakeHandler();
  MutexLock lock(current.mu);
  current.call = std::move(handler);
}

}  // namespace parley
