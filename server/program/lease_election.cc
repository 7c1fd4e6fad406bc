// Kubernetes has no official C++ client, so this file speaks to the API server
// itself: GET, POST and PUT of one Lease of coordination.k8s.io/v1.

#include "server/program/lease_election.h"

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

class HttpsLeaseApi final : public LeaseApi {
 public:
  HttpsLeaseApi(LeaseOptions options, const std::string& host, int port,
                const std::string& name_space)
      : options_(std::move(options)),
        leases_(absl::StrCat("/apis/coordination.k8s.io/v1/namespaces/",
                             name_space, "/leases")),
        server_(host, port) {
    server_.set_ca_cert_path((options_.account + "/ca.crt").c_str());
    server_.enable_server_certificate_verification(true);
  }

  absl::StatusOr<LeaseReply> Send(const std::string& method,
                                  const std::string& body,
                                  absl::Duration timeout) override {
    // The kubelet replaces the token from time to time.
    PARLEY_ASSIGN_OR_RETURN(const std::string token,
                            ReadAccountFile(options_.account + "/token"));
    httplib::Request request;
    request.method = method;
    request.path = method == "POST" ? leases_ : leases_ + "/" + options_.name;
    request.set_header("Authorization", "Bearer " + token);
    if (!body.empty()) request.set_header("Content-Type", "application/json");
    request.body = body;
    server_.set_connection_timeout(absl::ToChronoMilliseconds(timeout));
    server_.set_read_timeout(absl::ToChronoMilliseconds(timeout));
    server_.set_write_timeout(absl::ToChronoMilliseconds(timeout));
    // Those limits apply to each system call, and this one to their sum.
    const absl::Time deadline = Now() + timeout;
    const TimerId timer = clock_->RunAt(deadline, [this] { server_.stop(); });
    const httplib::Result response = server_.send(request);
    clock_->Cancel(timer);
    if (!response) {
      return absl::UnavailableError(Now() < deadline
                                        ? httplib::to_string(response.error())
                                        : "no reply within " +
                                              absl::FormatDuration(timeout));
    }
    return LeaseReply{response->status, response->body,
                      response->get_header_value("Retry-After")};
  }

  absl::Time Now() override { return clock_->Now(); }

 private:
  const LeaseOptions options_;
  const std::string leases_;  // The path of the collection.
  httplib::SSLClient server_;
  const std::unique_ptr<Clock> clock_ = MakeRealClock();
};

class LeaseElection final : public Election {
 public:
  LeaseElection(LeaseOptions options, std::string identity,
                std::unique_ptr<LeaseApi> api)
      : options_(std::move(options)),
        identity_(std::move(identity)),
        api_(std::move(api)) {}

  // Releasing the Lease spares the standby the wait for its expiry.
  ~LeaseElection() override {
    if (!held_) return;
    const absl::StatusOr<Json> lease = Call("GET");
    if (lease.ok() && HolderOf(*lease) == identity_) {
      Call("PUT", Updated(*lease, "")).IgnoreError();
    }
  }
  LeaseElection(const LeaseElection&) = delete;
  LeaseElection& operator=(const LeaseElection&) = delete;

  absl::StatusOr<std::string> Campaign() override {
    // A leader need not read the Lease, unless it has changed.
    if (const Json own = std::exchange(written_, Json());
        !MemberOf(MemberOf(own, "metadata"), "resourceVersion").is_null() &&
        Claim("PUT", own).ok()) {
      return "";
    }
    absl::StatusOr<Json> lease = Call("GET");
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
    PARLEY_RETURN_IF_ERROR(Claim(exists ? "PUT" : "POST", *lease));
    return "";
  }

  absl::Duration duration() const override { return options_.duration; }
  // As in client-go, it is 10 s of 15.
  absl::Duration renew_within() const override {
    return options_.duration * 2 / 3;
  }

 private:
  static std::string HolderOf(const Json& lease) {
    return TextOf(MemberOf(MemberOf(lease, "spec"), "holderIdentity"));
  }

  bool HasExpired(const Json& lease) {
    const Json spec = MemberOf(lease, "spec");
    const auto seconds = MemberOf(spec, "leaseDurationSeconds").AsInt64();
    return observed_.UnchangedFor(spec.ToString(), api_->Now()) >=
           (seconds ? absl::Seconds(*seconds) : options_.duration);
  }

  // The metadata has the resourceVersion, so only one candidate succeeds.
  absl::Status Claim(const char* method, const Json& lease) {
    PARLEY_ASSIGN_OR_RETURN(written_, Call(method, Updated(lease, identity_)));
    held_ = true;
    return absl::OkStatus();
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

  absl::StatusOr<Json> Call(const char* method, const Json& body = Json()) {
    if (api_->Now() < retry_at_) return absl::UnavailableError(failure_);
    // One request that hangs leaves time for another.
    const absl::Duration timeout =
        std::max(renew_within() / 2, absl::Seconds(1));
    const absl::StatusOr<LeaseReply> response =
        api_->Send(method, body.is_null() ? "" : body.ToString(), timeout);
    failure_ = absl::StrCat("the Kubernetes API server did not carry out ",
                            method, " of the Lease ", options_.name, ": ",
                            response.status().message());
    if (!response.ok()) return absl::UnavailableError(failure_);
    const Json reply = Json::Parse(response->body).value_or(Json());
    const int code = response->status;
    if (code / 100 == 2 && reply.is_object()) return reply;
    absl::StrAppend(&failure_, "status ", code, " ",
                    Printable(TextOf(MemberOf(reply, "message"))));
    if (int seconds = 0; (code == 429 || code >= 500) &&
                         absl::SimpleAtoi(response->retry_after, &seconds)) {
      // In client-go, the wait ends with the request's timeout, and the next
      // attempt follows one period later.
      retry_at_ = api_->Now() +
                  std::min(absl::Seconds(seconds), timeout + renew_every());
    }
    if (code == 404 && body.is_null()) return absl::NotFoundError(failure_);
    // Only an invalid Lease is final. An API server that is starting may answer
    // with 403 until it has read the roles.
    return code == 422 ? absl::FailedPreconditionError(failure_)
                       : absl::UnavailableError(failure_);
  }

  const LeaseOptions options_;
  const std::string identity_;
  const std::unique_ptr<LeaseApi> api_;
  bool held_ = false;
  Json written_;  // The Lease, if the last campaign has succeeded.
  ObservedRecord observed_;
  // Until `retry_at_`, calls send nothing and repeat `failure_`.
  absl::Time retry_at_ = absl::InfinitePast();
  std::string failure_;
};

}  // namespace

std::unique_ptr<Election> MakeLeaseElection(LeaseOptions options,
                                            std::string identity,
                                            std::unique_ptr<LeaseApi> api) {
  return std::make_unique<LeaseElection>(std::move(options),
                                         std::move(identity), std::move(api));
}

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
  auto api = std::make_unique<HttpsLeaseApi>(options, host, port, *name_space);
  char machine[256] = "";
  gethostname(machine, sizeof(machine) - 1);
  // A container that is restarted has the same name and process ID.
  return MakeLeaseElection(std::move(options),
                           absl::StrCat(machine, "_", getpid(), "_",
                                        absl::ToUnixMicros(absl::Now())),
                           std::move(api));
}

}  // namespace parley
