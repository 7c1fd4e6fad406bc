#include "server/program/remembered_flags.h"

#include <algorithm>
#include <filesystem>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "common/base/log.h"
#include "common/base/shell_word.h"
#include "server/host/endpoint.h"
#include "server/host/queue_folder.h"
#include "server/store/run_store.h"

namespace parley {
namespace {

struct Guard {
  const char* flag;
  std::string* value;
  std::string Endpoint::*remembered;
};

std::vector<Guard> GuardsOf(ServerSettings* settings) {
  TlsFiles& tls = settings->rpc.security.tls;
  return {{"tls-ca", &tls.ca, &Endpoint::tls_ca},
          {"tls-cert", &tls.cert, &Endpoint::tls_cert},
          {"tls-key", &tls.key, &Endpoint::tls_key},
          {"tls-crl", &tls.crl, &Endpoint::tls_crl},
          {"policy", &settings->policy, &Endpoint::policy},
          {"audit", &settings->audit, &Endpoint::audit},
          {"data-root", &settings->data_root, &Endpoint::data_root},
          {"http-token", &settings->http_token, &Endpoint::http_token}};
}

// Returns whether `--forget name` removes the flag.
bool Covers(absl::string_view name, absl::string_view flag) {
  return name == flag || name == "all" ||
         (name == "tls" && absl::StartsWith(flag, "tls-"));
}

absl::Status CheckForgottenNames(const std::vector<std::string>& names,
                                 const std::vector<Guard>& guards) {
  for (const std::string& name : names) {
    if (absl::c_any_of(guards, [&](const Guard& guard) {
          return Covers(name, guard.flag);
        })) {
      continue;
    }
    std::string known = "all, tls";
    for (const Guard& guard : guards) absl::StrAppend(&known, ", ", guard.flag);
    return absl::InvalidArgumentError(
        absl::StrCat("--forget ", name, ": must be one of ", known));
  }
  return absl::OkStatus();
}

// A run that is resumed outside its queue has the queue's guards, but not the
// queue's addresses.
absl::StatusOr<Endpoint> ReadRemembered(const std::string& folder) {
  absl::StatusOr<Endpoint> own = ReadEndpoint(folder);
  const std::filesystem::path path(folder);
  std::error_code error;
  if (!absl::IsNotFound(own.status()) ||
      !std::filesystem::exists(path / kRunFile, error) ||
      !std::filesystem::exists(path / ".." / kQueueFile, error)) {
    return own;
  }
  absl::StatusOr<Endpoint> queue = ReadEndpoint((path / "..").string());
  if (queue.ok()) {
    queue->listen.clear();
    queue->http.clear();
  }
  return queue;
}

}  // namespace

absl::Status InheritFlags(ServerSettings* settings) {
  const std::vector<std::string>& forget = settings->forget;
  const std::vector<Guard> guards = GuardsOf(settings);
  if (absl::Status status = CheckForgottenNames(forget, guards); !status.ok()) {
    return status;
  }
  if (!settings->resume && !settings->queue) return absl::OkStatus();
  const absl::StatusOr<Endpoint> before = ReadRemembered(settings->folder);
  if (!before.ok()) {
    if (absl::IsNotFound(before.status()) ||
        absl::c_linear_search(forget, "all")) {
      return absl::OkStatus();
    }
    return absl::InvalidArgumentError(absl::StrCat(
        before.status().message(),
        "; cannot recover the previous coordinator's security settings: "
        "restore the file, or pass --forget all and every flag that you need"));
  }
  const auto is_forgotten = [&](absl::string_view flag) {
    return absl::c_any_of(
        forget, [&](const std::string& name) { return Covers(name, flag); });
  };

  Security& security = settings->rpc.security;
  if (security.allow_insecure && !before->insecure &&
      !before->tls_cert.empty() && !is_forgotten("tls-cert")) {
    return absl::InvalidArgumentError(
        "--insecure: the previous coordinator in this folder required TLS; add "
        "--forget tls to turn TLS off");
  }
  if (settings->resume && settings->listen.empty() && !before->listen.empty()) {
    settings->listen =
        absl::StrSplit(before->further_listen, ' ', absl::SkipEmpty());
    settings->listen.insert(settings->listen.begin(), before->listen);
    if (settings->http.empty()) settings->http = before->http;
    if (security.tls.empty() && before->insecure) {
      security.allow_insecure = true;
    }
  }

  std::vector<std::string> kept;
  for (const Guard& guard : guards) {
    const std::string& remembered = (*before).*guard.remembered;
    if (remembered.empty() || !guard.value->empty()) continue;
    std::string flag =
        absl::StrCat("--", guard.flag, " ", ShellWord(remembered));
    if (is_forgotten(guard.flag)) {
      LogWarning("--forget removes a setting of the previous coordinator: ",
                 flag);
    } else {
      *guard.value = remembered;
      kept.push_back(std::move(flag));
    }
  }
  if (!kept.empty()) {
    LogInfo("keeping the previous coordinator's ", absl::StrJoin(kept, " "),
            " (use --forget to remove a setting)");
  }
  return absl::OkStatus();
}

absl::Status CheckNoNewGuards(ServerSettings settings) {
  ServerSettings inherited = settings;
  if (absl::Status status = InheritFlags(&inherited); !status.ok()) {
    return status;
  }
  const std::vector<Guard> own = GuardsOf(&settings);
  const std::vector<Guard> wanted = GuardsOf(&inherited);
  for (size_t i = 0; i < own.size(); ++i) {
    if (*own[i].value == *wanted[i].value) continue;
    return absl::FailedPreconditionError(absl::StrCat(
        "the previous leader had --", own[i].flag,
        ", which this standby lacks; start it again to inherit that setting"));
  }
  return absl::OkStatus();
}

}  // namespace parley
