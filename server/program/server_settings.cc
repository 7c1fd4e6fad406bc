#include "server/program/server_settings.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/time.h"
#include "common/base/machine.h"
#include "common/base/status_macros.h"
#include "common/http/host_names.h"
#include "common/rpc/address.h"
#include "server/host/endpoint.h"
#include "server/program/remembered_flags.h"

namespace parley {
namespace {

constexpr int kMaxAtOnce = 64;
constexpr int kMaxClients = 1000000;
constexpr char kDefaultListen[] = "127.0.0.1:7070";

absl::Status CheckStandby(const ServerSettings& settings) {
  const char* problem = nullptr;
  if (settings.lease.empty() && !settings.lease_account.empty()) {
    problem = "--lease-account requires --lease";
  } else if (!settings.standby) {
    if (settings.lease_seconds) problem = "--lease-seconds requires --standby";
    if (!settings.lease.empty()) problem = "--lease requires --standby";
  } else if (settings.folder.empty()) {
    problem = "--standby requires --dir, the folder that coordinators share";
  } else if (!settings.queue && settings.run_file.empty()) {
    problem = "--standby requires --queue or --run-file FILE";
  } else if (settings.bridge_fd) {
    problem =
        "--standby cannot be combined with --bridge-fd: a script serves one "
        "coordinator";
  } else if (settings.lease.find_first_not_of(
                 "abcdefghijklmnopqrstuvwxyz0123456789.-") !=
             std::string::npos) {
    problem = "--lease may contain only lower-case letters, digits, . and -";
  } else if (const int64_t seconds = settings.lease_seconds.value_or(1);
             seconds < 1 || seconds > 3600) {
    problem = "--lease-seconds must be from 1 to 3600";
  }
  return problem ? absl::InvalidArgumentError(problem) : absl::OkStatus();
}

}  // namespace

ServerSettings::ServerSettings() : threads(UsableCores()) {}

void ServerSettings::AddTo(Flags* flags) {
  flags->Section("Run");
  flags->Add("run-file", &run_file, "FILE",
             "The run file. Required, except with --queue or --resume.\n"
             "With --resume, the default is the one in the run folder.");
  flags->Add("set", &sets, "FIELD=VALUE",
             "Override a field of the run file. May be repeated.");
  flags->Add("dir", &folder, "DIR",
             "The run folder. Default: runs/NAME, after the run's name.\n"
             "With --queue, the parent of the run folders NAME-N.\n"
             "Default: runs.");
  flags->Add("resume", &resume, "",
             "Resume the run in the folder from its last checkpoint, or\n"
             "start it if there is none.");

  flags->Section("Queue");
  flags->Add("queue", &queue, "",
             "Accept runs from `parley submit` until stopped.");
  flags->Add("at-once", &at_once, "N",
             "Number of concurrent runs. A run that waits for its sites does\n"
             "not count, and continues beside the others when they return.\n"
             "Requires --queue. Default: 1.");
  flags->Add("max-clients", &max_clients, "N",
             "Maximum number of clients waiting for a run. Requires\n"
             "--queue. Default: 10000.");
  flags->Add("keep-runs", &keep_runs, "N",
             "Keep only the N runs that ended last, and delete the others\n"
             "with their models, as `parley rm` does. Requires --queue.\n"
             "Default: keep all runs.");
  flags->Add("apps", &apps, "DIR",
             "Folder with a subfolder for each Flower app that may be\n"
             "submitted. Requires --queue.");

  flags->Section("Standby");
  flags->Add("standby", &standby, "",
             "Wait until no other coordinator leads in the folder, and\n"
             "then take over. Give all of them the same flags. Requires\n"
             "--dir, and --queue or --run-file. Implies --resume.");
  flags->Add("lease", &lease, "NAME",
             "Elect the leader by this Kubernetes Lease instead of a file\n"
             "lock. Requires --standby.");
  flags->Add("lease-seconds", &lease_seconds, "N",
             "Time after which a silent leader is replaced.\n"
             "Default: 15.");
  flags->Add("lease-account", &lease_account, "DIR",
             "Folder with the ca.crt, namespace and token of a service\n"
             "account. Default: that of the pod.");

  flags->Section("Network");
  flags->Add("listen", &listen, "HOST:PORT",
             "Address on which to accept clients. Port 0 picks a free\n"
             "port; 0.0.0.0:PORT is every IPv4 address, [::]:PORT also\n"
             "every IPv6 address, and unix:PATH a Unix socket. Default:\n"
             "127.0.0.1:7070. With --resume, the previous --listen and\n"
             "--http addresses. May be repeated.");
  flags->Add("http", &http, "HOST:PORT",
             "Serve the read-only live page at this address, with JSON\n"
             "under /api and Prometheus metrics at /metrics. Other\n"
             "machines need HTTPS (--tls-cert) and a token or client\n"
             "certificate. Port 0 picks a free port. Default: off.");
  flags->Add("http-host", &http_hosts, "NAME",
             "A further host name under which a live page without a login\n"
             "answers. It always accepts IP addresses, localhost and the\n"
             "names in --http and --tls-cert. May be repeated.");

  flags->Section("TLS");
  flags->Add("tls-ca", &rpc.security.tls.ca, "FILE",
             "Authority certificates with which to verify client\n"
             "certificates (PEM).");
  flags->Add("tls-cert", &rpc.security.tls.cert, "FILE",
             "The coordinator's certificate (PEM).");
  flags->Add("tls-key", &rpc.security.tls.key, "FILE",
             "The private key of --tls-cert (PEM).");
  flags->Add("tls-crl", &rpc.security.tls.crl, "FILE",
             "Revocation lists for --tls-ca (PEM). Revoked clients are\n"
             "disconnected within seconds of a change to the file.");
  flags->Add("authority", &authority, "DIR",
             "Folder of the authority that issued --tls-cert. With it,\n"
             "the coordinator accepts the invitations of `parley invite`\n"
             "and renews certificates. Requires --tls-ca and --tls-crl.");
  flags->Add("insecure", &rpc.security.allow_insecure, "",
             "Allow unencrypted connections from other machines.");

  flags->Section("Access control");
  flags->Add("policy", &policy, "FILE",
             "Access policy, which gives certificate names the roles\n"
             "CLIENT (a site), RESEARCHER (an analyst), VIEWER or\n"
             "OPERATOR, for example:\n"
             "rule { name: \"site-*\" role: CLIENT }\n"
             "Changes take effect within seconds. Default: the role\n"
             "that `parley certs` gave each certificate. Callers\n"
             "without one may do everything.");
  flags->Add("http-token", &http_token, "FILE",
             "File of tokens that grant access to the live page, as a\n"
             "browser password or a bearer token: one per line, at least\n"
             "16 characters each. Keep it private (chmod 600).");
  flags->Add("http-models", &http_models, "",
             "Let the holders of a token download models from the live\n"
             "page. --resume does not remember this flag.");
  flags->Add("data-root", &data_root, "DIR",
             "Refuse data files outside this folder, whatever a run file\n"
             "specifies. Default: no restriction.");
  flags->Add("audit", &audit, "FILE",
             "Append an audit log of joins, submissions, stops and\n"
             "refusals to this file, as JSON lines. Reopened after log\n"
             "rotation.");
  flags->Add("forget", &forget, "GUARD",
             "Remove a security setting that --resume or --queue would\n"
             "inherit from the previous coordinator: tls-ca, tls-crl,\n"
             "policy, audit, data-root, http-token, tls (all TLS files)\n"
             "or all. May be repeated.");

  flags->Section("Process");
  flags->Add("threads", &threads, "N",
             "Number of threads for aggregation and evaluation. Default:\n"
             "one per processor.");
  flags->Add("log", &log, "FILE",
             "Log to this file instead of standard error. SIGHUP reopens\n"
             "it.");
  flags->Add("own-user", &own_user, "",
             "Admit only connections to 127.0.0.1 from this user's\n"
             "processes and from root's. Local runs set it.");
  flags->Add("ready-fd", &ready_fd, "FD",
             "Write \"HOST:PORT\" and a newline to this file descriptor\n"
             "once the coordinator is listening.");
  flags->Add("bridge-fd", &bridge_fd, "FD",
             "Socket to the script that started the coordinator and\n"
             "provides its functions. Set by the Python package.");
}

absl::Status ServerSettings::Check() const {
  PARLEY_RETURN_IF_ERROR(CheckStandby(*this));
  for (const std::string& address : listen) {
    if (address.empty() && listen.size() == 1) break;
    if (absl::Status status = CheckAddress(address); !status.ok()) {
      return absl::InvalidArgumentError(
          absl::StrCat("--listen: ", status.message()));
    }
    if (&address != listen.data() &&
        (address.starts_with("unix:") || address.ends_with(":0"))) {
      return absl::InvalidArgumentError(
          "only the first --listen may be a Unix socket or have port 0");
    }
  }
  if (threads < 1 || threads > 1024) {
    return absl::InvalidArgumentError("--threads must be from 1 to 1024");
  }
  if (!http_token.empty() && http.empty() && !resume) {
    return absl::InvalidArgumentError("--http-token requires --http");
  }
  if (http_models && http_token.empty() && !resume) {
    return absl::InvalidArgumentError("--http-models requires --http-token");
  }
  if (!http_hosts.empty() && http.empty() && !resume) {
    return absl::InvalidArgumentError("--http-host requires --http");
  }
  for (const std::string& name : http_hosts) {
    if (const absl::Status status = CheckHostName(name); !status.ok()) {
      return absl::InvalidArgumentError(
          absl::StrCat("--http-host ", status.message()));
    }
  }
  if (!forget.empty() && !resume && !queue) {
    return absl::InvalidArgumentError("--forget requires --resume or --queue");
  }
  if (keep_runs && (!queue || *keep_runs < 1)) {
    return absl::InvalidArgumentError(queue ? "--keep-runs must be at least 1"
                                            : "--keep-runs requires --queue");
  }
  if (!apps.empty() && !queue)
    return absl::InvalidArgumentError("--apps requires --queue");
  if (queue && bridge_fd) {
    return absl::InvalidArgumentError(
        "--bridge-fd cannot be combined with --queue: a script provides the "
        "functions of one run");
  }
  if (queue) {
    if (!run_file.empty() || !sets.empty() || resume) {
      return absl::InvalidArgumentError(
          "--queue cannot be combined with --run-file, --set or --resume: add "
          "runs "
          "with `parley submit`; a queue resumes its runs automatically");
    }
    if (at_once.value_or(1) < 1 || at_once.value_or(1) > kMaxAtOnce) {
      return absl::InvalidArgumentError(
          absl::StrCat("--at-once must be from 1 to ", kMaxAtOnce));
    }
    if (max_clients.value_or(1) < 1 || max_clients.value_or(1) > kMaxClients) {
      return absl::InvalidArgumentError(
          absl::StrCat("--max-clients must be from 1 to ", kMaxClients));
    }
    return absl::OkStatus();
  }
  if (at_once || max_clients) {
    return absl::InvalidArgumentError(
        "--at-once and --max-clients require --queue");
  }
  if (run_file.empty()) {
    return absl::InvalidArgumentError(
        resume
            ? "--dir DIR is missing: --resume needs the folder of the run"
            : "--run-file FILE is missing (or use --queue to accept submitted "
              "runs)");
  }
  return absl::OkStatus();
}

absl::Status ServerSettings::TakeUpEndpoint() {
  std::erase(listen, "");
  PARLEY_RETURN_IF_ERROR(InheritFlags(this));
  if (listen.empty()) listen = {kDefaultListen};
  rpc.address = listen.front();
  rpc.further_addresses.assign(listen.begin() + 1, listen.end());
  return absl::OkStatus();
}

absl::StatusOr<std::unique_ptr<Election>> ServerSettings::MakeElection() const {
  const absl::Duration duration = absl::Seconds(lease_seconds.value_or(15));
  if (lease.empty()) return MakeLockElection(folder, duration);
  return MakeLeaseElection(
      {.name = lease,
       .duration = duration,
       .account = lease_account.empty()
                      ? "/var/run/secrets/kubernetes.io/serviceaccount"
                      : lease_account});
}

absl::Status ServerSettings::TellEndpoint(const std::string& address) const {
  const Security& security = rpc.security;
  return WriteEndpoint(
      folder, {.listen = address,
               .http = http,
               .http_token = http_token,
               .tls_ca = security.tls.ca,
               .tls_cert = security.tls.cert,
               .tls_key = security.tls.key,
               .tls_crl = security.tls.crl,
               .policy = policy,
               .audit = audit,
               .data_root = data_root,
               .insecure = security.allow_insecure,
               .further_listen = absl::StrJoin(rpc.further_addresses, " ")});
}

}  // namespace parley
