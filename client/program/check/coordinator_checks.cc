// The checks of the path to one coordinator.
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "client/program/check/checks.h"
#include "client/program/check/tcp_check.h"
#include "client/rpc/coordinator_probe.h"
#include "common/rpc/address.h"
#include "common/rpc/probe_protocol.h"
#include "common/rpc/proxy.h"
#include "common/rpc/tls/certificate_name.h"
#include "common/rpc/tls/key_material.h"
#include "common/rpc/tls/openssl_ptr.h"
#include "common/wire/proxy_refusal.h"

namespace parley {
namespace {

// Beyond this, new certificates are refused for a noticeable time, and a site's
// training hours shift.
constexpr absl::Duration kMaxClockSkew = absl::Minutes(5);

// Returns the remedy for a failed handshake, by the errors of
// TrustStore::Verify and FromGrpc.
std::string RemedyForHandshake(absl::string_view error) {
  const auto says = [error](absl::string_view text) {
    return absl::StrContains(error, text);
  };
  if (says("has expired") || says("is not valid before")) {
    return absl::StrCat("if the time is really ", UtcText(absl::Now()),
                        ", ask the operator to renew it; otherwise set this "
                        "machine's clock");
  }
  if (says("was revoked")) {
    return "do not connect; ask the operator whether the coordinator has a new "
           "certificate";
  }
  if (says("--tls-crl")) return "ask the operator for a new revocation list";
  if (says("not signed by")) {
    return "use the kit or --tls-ca of this coordinator; if a firewall "
           "inspects TLS, have it exempt this address";
  }
  if (says("certificate is for")) return "correct --server";
  return "check the port, and ask the operator for a current kit; a proxy must "
         "pass TLS through or speak HTTP/2";
}

// Runs the checks in order. Each needs the ones before it, except that nothing
// needs the clock or the upload.
class CoordinatorChecks {
 public:
  CoordinatorChecks(const std::string& address, const DialOptions& options,
                    const std::string& name, CheckReport& report)
      : address_(address),
        options_(options),
        name_(name),
        report_(report),
        server_(SplitAddress(address)),
        is_socket_file_(absl::StartsWith(address, "unix:")),
        proxy_(ProxyFor(address)) {}

  void Run() {
    const std::pair<const char*, void (CoordinatorChecks::*)()> checks[] = {
        {"name", &CoordinatorChecks::Name},
        {"proxy", &CoordinatorChecks::Proxy},
        {"connection", &CoordinatorChecks::Connection},
        {"TLS", &CoordinatorChecks::Tls},
        {"coordinator", &CoordinatorChecks::Answer},
        {"clock", &CoordinatorChecks::Clocks},
        {"access", &CoordinatorChecks::Admission},
        {"upload", &CoordinatorChecks::Upload},
        {"download", &CoordinatorChecks::Download}};
    for (const auto& [check, run] : checks) {
      check_ = check;
      blocked_.empty() ? (this->*run)() : report_.Skip(check, blocked_);
    }
  }

 private:
  void Pass(absl::string_view finding) { report_.Pass(check_, finding); }

  // Fails the current check, and skips the remaining ones.
  void Stop(absl::string_view finding, absl::string_view remedy) {
    report_.Fail(check_, finding, remedy);
    blocked_ = absl::StrCat("the ", check_, " check failed");
  }

  void Name() {
    if (is_socket_file_) return Pass("a Unix socket needs no lookup");
    if (proxy_) return Pass("left to the proxy");
    const auto hosts = ResolveHost(server_.host);
    if (!hosts.ok()) {
      return Stop(hosts.status().message(),
                  absl::StrCat("correct --server, or add the name to DNS or "
                               "/etc/hosts",
                               ProxyHint(address_)));
    }
    Pass("resolves to " + absl::StrJoin(*hosts, ", "));
  }

  void Proxy() {
    if (!proxy_) return Pass("no HTTP proxy is used");
    const absl::StatusOr<std::string> reached = TryToConnect(proxy_->address);
    if (!reached.ok()) {
      return Stop(reached.status().message(),
                  "correct the proxy's address" + ProxyHint(address_));
    }
    Pass(absl::StrCat("the HTTP proxy at ", *reached, " accepts connections"));
  }

  void Connection() {
    if (proxy_) return Tunnel();
    if (is_socket_file_) {
      const std::string path = address_.substr(std::strlen("unix:"));
      if (access(path.c_str(), W_OK) == 0) return Pass("the socket exists");
      return Stop(absl::StrCat(path, ": ", std::strerror(errno)),
                  "check that the coordinator is running, and that this user "
                  "may open its socket");
    }
    const absl::StatusOr<std::string> reached = TryToConnect(server_);
    if (reached.ok()) return Pass(*reached + " accepts connections");
    Stop(reached.status().message(),
         "check that the coordinator is running, that its --listen has this "
         "port and is not limited to its own machine, and that no firewall "
         "blocks the port" +
             ProxyHint(address_));
  }

  void Tunnel() {
    const absl::Status opened = TryToTunnel(*proxy_, address_);
    if (opened.ok()) return Pass("the proxy opens a tunnel");
    Stop(opened.message(),
         absl::StrCat(absl::IsUnauthenticated(opened)
                          ? "put a valid user and password in the proxy's URL"
                      : absl::IsPermissionDenied(opened)
                          ? "have the proxy allow CONNECT to " + address_
                          : "check that the coordinator is running, and that "
                            "the proxy can look it up and reach it",
                      ProxyHint(address_)));
  }

  // Also makes the call that the next three checks evaluate.
  void Tls() {
    if (!LoadKeys(options_.security.tls).ok()) {
      blocked_ = "the certificate check failed";
      return report_.Skip(check_, blocked_);
    }
    auto channel = Dial(address_, options_);
    if (!channel.ok()) {
      return Stop(channel.status().message(),
                  "ask the operator for a kit, and pass it as --kit");
    }
    greeting_ = probe_.emplace(*std::move(channel)).Greet();
    const absl::string_view error = greeting_.status.message();
    if (!greeting_.connected) return Stop(error, RemedyForHandshake(error));
    if (options_.security.tls.empty()) {
      if (IsLoopback(address_)) return Pass("not needed on loopback");
      return report_.Warn(check_, "the connection is not encrypted",
                          "use --kit instead of --insecure");
    }
    const auto chain = ParseCertificates(greeting_.certificates);
    if (chain.empty()) return Pass("the certificate is trusted");
    Pass(absl::StrCat("the certificate of ", NameInCertificate(chain[0].get()),
                      " is trusted until ",
                      UtcText(TimeOf(X509_get0_notAfter(chain[0].get())))));
  }

  void Answer() {
    const absl::Status& status = greeting_.status;
    if (const auto refusal = FindProxyRefusal(status.message())) {
      return Stop(refusal->what, refusal->remedy);
    }
    if (absl::IsFailedPrecondition(status)) {
      return Stop(status.message(), "all members need the same release");
    }
    // Every coordinator states its time, unless a proxy removes the probe's
    // header.
    if (!greeting_.clock_ahead) {
      return Stop(status.ToString(),
                  "check that this is the port of a Parley coordinator, and "
                  "look at the log of any proxy in front of it");
    }
    Pass(greeting_.version.empty()
             ? "it answers"
             : absl::StrCat("Parley ", greeting_.version, " answers"));
  }

  void Clocks() {
    const absl::Duration ahead = *greeting_.clock_ahead;
    const absl::Duration skew =
        absl::Trunc(absl::AbsDuration(ahead), absl::Seconds(1));
    if (skew == absl::ZeroDuration())
      return Pass("agrees with the coordinator");
    const std::string finding =
        absl::StrCat("this machine is ", absl::FormatDuration(skew),
                     ahead > absl::ZeroDuration() ? " behind" : " ahead of",
                     " the coordinator");
    if (skew <= kMaxClockSkew) return Pass(finding);
    report_.Fail(check_, finding,
                 "synchronize both clocks, for example with `timedatectl "
                 "set-ntp true`");
  }

  // Returns the name in this client's certificate, or an empty string.
  std::string OwnCertificateName() const {
    const auto keys = LoadKeys(options_.security.tls);
    if (!keys.ok()) return "";
    const auto chain = ParseCertificates((*keys)->cert);
    return chain.empty() ? "" : NameInCertificate(chain[0].get());
  }

  void Admission() {
    if (const absl::Status& status = greeting_.status; !status.ok()) {
      return Stop(status.message(),
                  "ask the operator for the role CLIENT in the coordinator's "
                  "--policy, or for a new kit if the certificate is at fault");
    }
    const std::string own = OwnCertificateName();
    const std::string& seen = greeting_.caller;
    if (!seen.empty() && seen != name_) {
      return Stop(absl::StrCat("the coordinator sees the certificate of ", seen,
                               ", but this client would register as ",
                               name_.empty() ? "a generated name" : name_),
                  seen == own
                      ? "pass --name " + own
                      : "let the proxy pass TLS through instead of presenting "
                        "its own certificate");
    }
    if (seen.empty() && !own.empty()) {
      return report_.Warn(
          check_, "admitted, but the coordinator does not see the certificate",
          "ask the operator to start the coordinator with --tls-ca, and to let "
          "any proxy pass TLS through");
    }
    Pass(seen.empty() ? "admitted without a certificate"
                      : absl::StrCat("admitted as the client ", seen));
  }

  void Upload() {
    const auto sent = probe_->Upload();
    if (sent.ok() && sent->bytes < kProbeUploadBytes) {
      return report_.Warn(
          check_, RateText(*sent) + "; the link is too slow to test more",
          "allow for the transfers in the cohort.deadline_seconds of runs with "
          "large models");
    }
    ReportTransfer(sent);
  }

  void Download() { ReportTransfer(probe_->Download()); }

  static std::string RateText(const CoordinatorProbe::Transferred& done) {
    return absl::StrFormat("%d MiB in %.2f s", done.bytes >> 20,
                           absl::ToDoubleSeconds(done.time));
  }

  void ReportTransfer(
      const absl::StatusOr<CoordinatorProbe::Transferred>& done) {
    if (done.ok()) return Pass(RateText(*done));
    if (const auto refusal = FindProxyRefusal(done.status().message())) {
      return report_.Fail(check_, refusal->what, refusal->remedy);
    }
    report_.Fail(check_, done.status().ToString(),
                 "look for a proxy or firewall that limits the size or the "
                 "duration of requests");
  }

  const std::string& address_;
  const DialOptions& options_;
  const std::string& name_;
  CheckReport& report_;
  const HostAndPort server_;
  const bool is_socket_file_;
  const std::optional<HttpProxy> proxy_;

  const char* check_ = "";  // The current one.
  std::string blocked_;     // Why the remaining checks cannot run.
  std::optional<CoordinatorProbe> probe_;  // Set by Tls.
  CoordinatorProbe::Greeting greeting_;
};

}  // namespace

void CheckCoordinator(const std::string& address, const DialOptions& options,
                      const std::string& name, CheckReport& report) {
  CoordinatorChecks(address, options, name, report).Run();
}

}  // namespace parley
