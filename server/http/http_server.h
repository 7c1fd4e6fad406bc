// The live view over HTTP: pages with the charts of report.html, JSON, and
// metrics for Prometheus. Read-only.
#ifndef PARLEY_SERVER_HTTP_HTTP_SERVER_H_
#define PARLEY_SERVER_HTTP_HTTP_SERVER_H_

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/rpc/tls/credentials.h"
#include "server/access/run_viewer.h"
#include "server/http/live_source.h"

namespace parley {

inline constexpr char kHttpAddressFile[] = "http-address";

// Serves from Start until Shutdown or destruction, on threads of its own.
//   /                       the sites and the runs, live
//   /run/NAME               one run, live
//   /run/NAME/report.html, /run/NAME/model.safetensors   downloads
//   /api/sites              ListSitesReply (admin.proto)
//   /api/runs               the runs' statuses: an array of RunStatus
//   /api/runs/NAME          one of them
//   /api/runs/NAME/rounds   its metrics.jsonl; ?after=N: of the rounds after N
//   /metrics                for Prometheus
//   /healthz                "ok"
// Pages get what is new over /events and /run/NAME/events (server-sent events,
// see page/live.js).
//
// On loopback it is HTTP for everybody on this machine. Beyond it is HTTPS, for
// those that log in: with a token, as the password of Basic authentication
// (RFC 7617) or by "Authorization: Bearer TOKEN" (RFC 6750), or with a client
// certificate. /healthz is for all. Where there is no login, whoever asks under
// a host name that is not this server's is refused: a page elsewhere may have
// made it up (DNS rebinding).
class HttpServer {
 public:
  struct Options {
    std::string address = "127.0.0.1:0";  // port 0: any free one
    // Certificates as the coordinator's clients see them; renewed files are
    // taken up. With allow_insecure, and without a token, it is HTTP for
    // everybody beyond loopback, too.
    Security security = {};
    // Of login.h; where it is given a login is asked for on loopback, too.
    std::string token_file = "";
    // Whether who has a certificate of this name, which security.tls.ca has
    // signed, may see the runs. Thread-safe, and asked again while a
    // page is open. Null: any.
    std::function<bool(const std::string& name)> may_view = nullptr;
    // The same for the role in the visitor's PEM certificate.
    std::function<bool(const std::string& certificate)> role_may_view = nullptr;
    // Whether the owner of a personal password is revoked. Null: nobody is.
    std::function<bool(const std::string& name)> is_revoked = nullptr;
    // Returns whether a visitor sees the runs of all studies. Both texts are
    // empty without a certificate. Thread-safe. If it is null, nobody does.
    std::function<bool(const std::string& name, const std::string& certificate)>
        is_operator = nullptr;
    // Called for each refused request or handshake, with the name in the
    // visitor's certificate, if any. Thread-safe. May be null.
    std::function<void(const std::string& name, const std::string& host,
                       const std::string& reason)>
        on_refusal = nullptr;
    // Whoever logs in with a certificate may download models. This says whether
    // a token allows it too.
    bool tokens_read_models = false;
    // If the page has no login, this says whether its visitors may download
    // models. Thread-safe. If it is null, they may.
    std::function<bool()> anyone_may_read_models = nullptr;
    // Called for each download of a model. Thread-safe. May be null.
    std::function<void(const std::string& name, const std::string& host,
                       const std::string& run)>
        on_model_read = nullptr;
    // Accepted in the Host header, besides those that host_names.h lists.
    std::vector<std::string> host_names = {};
    // Returns the known sites. Thread-safe. If it is null, none are shown.
    std::function<v1::ListSitesReply(const RunViewer&)> sites = nullptr;
    // Limits the open pages and downloads together, as each takes a thread.
    int max_viewers = 16;
  };

  // `source` must outlive the server. InvalidArgument: no HOST:PORT, or a file
  // that cannot be used. FailedPrecondition: beyond loopback, without TLS or
  // anybody who could log in. Unavailable: cannot listen there, and why.
  static absl::StatusOr<std::unique_ptr<HttpServer>> Start(
      const Options& options, LiveSource* source);
  ~HttpServer();

  int port() const;
  const char* scheme() const;  // "http" or "https"

  // Tells viewers what is left to tell, and returns when no connection is left:
  // in about two seconds at most, however slow they are.
  void Shutdown();

 private:
  class Impl;
  explicit HttpServer(std::unique_ptr<Impl> impl);

  const std::unique_ptr<Impl> impl_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_HTTP_HTTP_SERVER_H_
