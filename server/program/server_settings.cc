#include "server/program/server_settings.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/machine.h"
#include "common/base/status_macros.h"
#include "common/rpc/address.h"
#include "server/host/endpoint.h"
#include "server/program/remembered_flags.h"

namespace parley {
namespace {

constexpr int kMaxAtOnce = 64;
constexpr int kMaxClients = 1000000;
constexpr char kDefaultListen[] = "127.0.0.1:7070";

}  // namespace

ServerSettings::ServerSettings() : threads(UsableCores()) {
  rpc.address.clear();
}

void ServerSettings::AddTo(Flags* flags) {
  flags->Add("run", &run_file, "FILE",
             "The run file. Required, but for --queue; for --resume it is by\n"
             "default the one in the folder.");
  flags->Add("queue", &queue, "",
             "Takes runs that `parley submit` hands in, until it is stopped.");
  flags->Add("at-once", &at_once, "N",
             "Of a queue: so many runs side by side. Default: 1.");
  flags->Add("max-clients", &max_clients, "N",
             "Of a queue: so many may wait for a run. Default: 10000.");
  flags->Add("set", &sets, "PATH=VALUE",
             "Overrides a field of the run file. Repeated.");
  flags->Add(
      "listen", &rpc.address, "HOST:PORT",
      "Where clients reach it; port 0: any free one. 0.0.0.0:PORT is all\n"
      "of IPv4, [::]:PORT that and IPv6; unix:PATH is a socket file.\n"
      "Default: 127.0.0.1:7070; for --resume where the run's coordinator\n"
      "listened before, with its live view.");
  flags->Add("dir", &folder, "DIR",
             "The run's folder. Default: runs/NAME, the run's name; for\n"
             "--queue: runs, where each run has a folder NAME-N.");
  flags->Add("data-root", &data_root, "DIR",
             "Open no data outside of this folder, whatever a run file names.\n"
             "Default: any.");
  flags->Add("resume", &resume, "",
             "Goes on with the run in the folder from its last checkpoint;\n"
             "begins where there is none.");
  flags->Add("forget", &forget, "GUARD",
             "--resume and --queue keep the previous coordinator's guards.\n"
             "This removes one: tls-ca, tls-crl, policy, audit, data-root,\n"
             "http-token, tls (all TLS files) or all. Repeated.");
  flags->Add("ready-fd", &ready_fd, "FD",
             "Writes \"HOST:PORT\" and a newline there once it listens.");
  flags->Add(
      "http", &http, "HOST:PORT",
      "Shows the run live there: pages with its charts, JSON below\n"
      "/api/runs, /metrics for Prometheus. Read-only. Beyond this machine\n"
      "by HTTPS with the files of --tls-cert, for those who have a token\n"
      "or a certificate. Port 0: any free one. Default: nowhere.");
  flags->Add("http-token", &http_token, "FILE",
             "Who knows a token of this file may see the live view: as the\n"
             "password in a browser, or as a bearer token. One a line, of 16\n"
             "characters or more; for the owner's eyes alone.");
  flags->Add("tls-ca", &rpc.security.tls.ca, "FILE",
             "Certificates that those of clients must descend from (PEM).");
  flags->Add("tls-cert", &rpc.security.tls.cert, "FILE",
             "The coordinator's certificate (PEM).");
  flags->Add("tls-key", &rpc.security.tls.key, "FILE", "Its key (PEM).");
  flags->Add(
      "tls-crl", &rpc.security.tls.crl, "FILE",
      "Certificates that --tls-ca has taken back: revocation lists (PEM).\n"
      "Who has one is sent away within seconds of the file's change.");
  flags->Add(
      "policy", &policy, "FILE",
      "Who may take part, see, submit and stop: rules by the names in\n"
      "certificates, such as  rule { name: \"site-*\" role: CLIENT } , with\n"
      "the roles CLIENT, VIEWER, RESEARCHER and OPERATOR. A changed file\n"
      "counts within seconds. Default: everybody may do all.");
  flags->Add("audit", &audit, "FILE",
             "Appends who joined, submitted, stopped and was refused, as JSON\n"
             "lines. SIGHUP opens it anew.");
  flags->Add("insecure", &rpc.security.allow_insecure, "",
             "Go without encryption beyond this machine, too.");
  flags->Add("threads", &threads, "N",
             "Threads that fold and evaluate. Default: one a processor.");
  flags->Add("log", &log, "FILE",
             "Log there, not to standard error. SIGHUP opens it anew.");
}

absl::Status ServerSettings::Check() const {
  const std::string& listen = rpc.address;
  if (absl::Status status = CheckAddress(listen);
      !listen.empty() && !status.ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat("--listen: ", status.message()));
  }
  if (threads < 1 || threads > 1024) {
    return absl::InvalidArgumentError("--threads must be 1 to 1024");
  }
  if (!http_token.empty() && http.empty() && !resume) {
    return absl::InvalidArgumentError(
        "--http-token goes with --http, which says where the live view is");
  }
  if (!forget.empty() && !resume && !queue) {
    return absl::InvalidArgumentError("--forget needs --resume or --queue");
  }
  if (queue) {
    if (!run_file.empty() || !sets.empty() || resume) {
      return absl::InvalidArgumentError(
          "--queue goes without --run, --set and --resume: runs come by "
          "`parley submit`, and are always resumed");
    }
    if (at_once.value_or(1) < 1 || at_once.value_or(1) > kMaxAtOnce) {
      return absl::InvalidArgumentError(
          absl::StrCat("--at-once must be 1 to ", kMaxAtOnce));
    }
    if (max_clients.value_or(1) < 1 || max_clients.value_or(1) > kMaxClients) {
      return absl::InvalidArgumentError(
          absl::StrCat("--max-clients must be 1 to ", kMaxClients));
    }
    return absl::OkStatus();
  }
  if (at_once || max_clients) {
    return absl::InvalidArgumentError(
        "--at-once and --max-clients go with --queue");
  }
  if (run_file.empty()) {
    return absl::InvalidArgumentError(
        resume ? "--dir DIR is missing: the folder of the run to go on with"
               : "--run FILE is missing (or --queue, for runs that are "
                 "submitted)");
  }
  return absl::OkStatus();
}

absl::Status ServerSettings::TakeUpEndpoint() {
  PARLEY_RETURN_IF_ERROR(InheritFlags(this));
  if (rpc.address.empty()) rpc.address = kDefaultListen;
  return absl::OkStatus();
}

absl::Status ServerSettings::TellEndpoint(const std::string& address) const {
  const Security& security = rpc.security;
  return WriteEndpoint(folder, {.listen = address,
                                .http = http,
                                .http_token = http_token,
                                .tls_ca = security.tls.ca,
                                .tls_cert = security.tls.cert,
                                .tls_key = security.tls.key,
                                .tls_crl = security.tls.crl,
                                .policy = policy,
                                .audit = audit,
                                .data_root = data_root,
                                .insecure = security.allow_insecure});
}

}  // namespace parley
