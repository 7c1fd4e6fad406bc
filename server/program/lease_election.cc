// Kubernetes has no official C++ client, so this file speaks to the API server
// itself: GET, POST and PUT of one Lease of coordination.k8s.io/v1.

#include <httplib.h>
#include <unistd.h>

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/clock.h"
#include "common/base/json.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "server/program/election.h"

namespace parley {
namespace {

// Returns null if there is no such member.
Json MemberOf(const Json& object, const char* name) {
  const Json* const member = object.Find(name);
  return member == nullptr ? Json() : *member;
}

std::string TextOf(const Json& value) {
  return value.AsString() == nullptr ? "" : *value.AsString();
}

absl::StatusOr<std::string> ReadAccountFile(const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(const std::string text, ReadWhole(path));
  return std::string(absl::StripAsciiWhitespace(text));
}

class LeaseElection final : public Election {
 public:
  LeaseElection(LeaseOptions options, const std::string& host, int port,
                const std::string& name_space)
      : options_(std::move(options)),
        leases_(absl::StrCat("/apis/coordination.k8s.io/v1/namespaces/",
                             name_space, "/leases")),
        lease_(absl::StrCat(leases_, "/", options_.name)),
        server_(host, port) {
    char machine[256] = "";
    gethostname(machine, sizeof(machine) - 1);
    // A container that is restarted has the same name and process ID.
    identity_ = absl::StrCat(machine, "_", getpid(), "_",
                             absl::ToUnixMicros(absl::Now()));
    const auto timeout = absl::ToChronoMilliseconds(options_.duration / 5);
    server_.set_connection_timeout(timeout);
    server_.set_read_timeout(timeout);
    server_.set_write_timeout(timeout);
    server_.set_ca_cert_path((options_.account + "/ca.crt").c_str());
    server_.enable_server_certificate_verification(true);
  }

  // Releasing the Lease spares the standby the wait for its expiry.
  ~LeaseElection() override {
    if (!held_) return;
    const absl::StatusOr<Json> lease = Call("GET", lease_);
    if (lease.ok() && HolderOf(*lease) == identity_) {
      Call("PUT", lease_, Updated(*lease, "")).IgnoreError();
    }
  }
  LeaseElection(const LeaseElection&) = delete;
  LeaseElection& operator=(const LeaseElection&) = delete;

  absl::StatusOr<std::string> Campaign() override {
    absl::StatusOr<Json> lease = Call("GET", lease_);
    const bool exists = !absl::IsNotFound(lease.status());
    if (!exists) {
      lease = Json::Object().Set("metadata",
                                 Json::Object().Set("name", options_.name));
    }
    PARLEY_RETURN_IF_ERROR(lease.status());
    if (const std::string holder = HolderOf(*lease);
        !holder.empty() && holder != identity_ && !HasExpired(*lease)) {
      return absl::StrCat(Printable(holder), ", which holds the Lease ",
                          options_.name);
    }
    // The metadata has the resourceVersion, so only one candidate succeeds.
    PARLEY_RETURN_IF_ERROR(Call(exists ? "PUT" : "POST",
                                exists ? lease_ : leases_,
                                Updated(*lease, identity_))
                               .status());
    held_ = true;
    return "";
  }

  // These have the proportions of client-go's defaults: 15, 10 and 2 s.
  absl::Duration renew_every() const override {
    return options_.duration * 2 / 15;
  }
  absl::Duration renew_within() const override {
    return options_.duration * 2 / 3;
  }

 private:
  static std::string HolderOf(const Json& lease) {
    return TextOf(MemberOf(MemberOf(lease, "spec"), "holderIdentity"));
  }

  // Clocks may differ, so this looks at how long the record has not changed.
  bool HasExpired(const Json& lease) {
    const Json spec = MemberOf(lease, "spec");
    const absl::Time now = clock_->Now();
    if (std::exchange(observed_, spec.ToString()) != spec.ToString()) {
      observed_at_ = now;
    }
    const auto seconds = MemberOf(spec, "leaseDurationSeconds").AsInt64();
    return now >= observed_at_ +
                      (seconds ? absl::Seconds(*seconds) : options_.duration);
  }

  Json Updated(const Json& lease, const std::string& holder) const {
    const Json before = MemberOf(lease, "spec");
    const bool renews = HolderOf(lease) == identity_;
    const Json now = absl::FormatTime("%Y-%m-%dT%H:%M:%E6SZ", absl::Now(),
                                      absl::UTCTimeZone());
    const int64_t transitions = std::clamp<int64_t>(
        MemberOf(before, "leaseTransitions").AsInt64().value_or(-1), -1, 1e9);
    Json spec = Json::Object();
    spec.Set("holderIdentity", holder)
        .Set("leaseDurationSeconds", absl::ToInt64Seconds(options_.duration))
        .Set("acquireTime", renews ? MemberOf(before, "acquireTime") : now)
        .Set("renewTime", now)
        .Set("leaseTransitions", std::max<int64_t>(transitions + !renews, 0));
    return Json::Object()
        .Set("apiVersion", "coordination.k8s.io/v1")
        .Set("kind", "Lease")
        .Set("metadata", MemberOf(lease, "metadata"))
        .Set("spec", std::move(spec));
  }

  absl::StatusOr<Json> Call(const char* method, const std::string& path,
                            const Json& body = Json()) {
    // The kubelet replaces the token from time to time.
    PARLEY_ASSIGN_OR_RETURN(const std::string token,
                            ReadAccountFile(options_.account + "/token"));
    httplib::Request request;
    request.method = method;
    request.path = path;
    request.set_header("Authorization", "Bearer " + token);
    if (!body.is_null()) {
      request.set_header("Content-Type", "application/json");
      request.body = body.ToString();
    }
    const httplib::Result response = server_.send(request);
    const std::string failure =
        absl::StrCat("the Kubernetes API server did not carry out ", method,
                     " ", path, ": ");
    if (!response) {
      return absl::UnavailableError(failure +
                                    httplib::to_string(response.error()));
    }
    const Json reply = Json::Parse(response->body).value_or(Json());
    const int code = response->status;
    if (code / 100 == 2 && reply.is_object()) return reply;
    const std::string text =
        absl::StrCat(failure, "status ", code, " ",
                     Printable(TextOf(MemberOf(reply, "message"))));
    if (code == 404 && body.is_null()) return absl::NotFoundError(text);
    return code == 403 || code == 422 ? absl::FailedPreconditionError(text)
                                      : absl::UnavailableError(text);
  }

  const LeaseOptions options_;
  const std::string leases_;  // The paths of the collection and of the Lease.
  const std::string lease_;
  const std::unique_ptr<Clock> clock_ = MakeRealClock();
  httplib::SSLClient server_;
  std::string identity_;
  bool held_ = false;
  std::string observed_;
  absl::Time observed_at_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<Election>> MakeLeaseElection(
    LeaseOptions options) {
  const char* const host = std::getenv("KUBERNETES_SERVICE_HOST");
  const char* const port_text = std::getenv("KUBERNETES_SERVICE_PORT");
  int port = 0;
  if (host == nullptr || port_text == nullptr ||
      !absl::SimpleAtoi(port_text, &port)) {
    return absl::FailedPreconditionError(
        "--lease works only in a Kubernetes pod, which has the variables "
        "KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT");
  }
  const auto name_space = ReadAccountFile(options.account + "/namespace");
  if (!name_space.ok()) {
    return absl::FailedPreconditionError(
        absl::StrCat("--lease needs the pod's service account "
                     "(automountServiceAccountToken): ",
                     name_space.status().message()));
  }
  return std::make_unique<LeaseElection>(std::move(options), host, port,
                                         *name_space);
}

}  // namespace parley
