#include "server/http/http_server.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <functional>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "absl/memory/memory.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "common/base/executor.h"
#include "common/base/json.h"
#include "common/base/mutex.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/http/bounded_server.h"
#include "common/http/host_names.h"
#include "common/http/login.h"
#include "common/http/server_tls.h"
#include "common/report/page.h"
#include "common/report/run_status.h"
#include "common/rpc/address.h"
#include "common/rpc/tls/key_material.h"
#include "server/http/downloads.h"
#include "server/http/prometheus_text.h"
#include "server/http/run_feed.h"
#include "server/http/scraped_runs.h"

namespace parley {
namespace {

using httplib::Request;
using httplib::Response;

// Empty without TLS. In newer versions of httplib, `ssl` is a void pointer.
PeerCertificate CertificateOf(const Request& request) {
  const SSL* const tls = static_cast<const SSL*>(request.ssl);
  return tls == nullptr ? PeerCertificate() : parley::CertificateOf(tls);
}
using SteadyClock = std::chrono::steady_clock;

constexpr int kShortConnections = 8;  // beside those of the viewers
// Of a file that is sent. Who reads it more slowly asks again for what is left.
constexpr uint64_t kBlock = 64 << 10;
constexpr std::chrono::minutes kFileTime{1};

// A viewer is told at most so often: of a status, of rounds.
constexpr std::chrono::milliseconds kStatusEvery{250};
constexpr std::chrono::milliseconds kRoundsEvery{1000};
// The table of sites is sent whole, so a larger one is sent less often.
constexpr std::chrono::milliseconds kSitesEvery{1000};
constexpr std::chrono::milliseconds kTimePerSite{2};
// How long a viewer's thread waits before it sees whether the viewer has left,
// and when it says something so that others in between see that it lives.
constexpr std::chrono::milliseconds kLookEvery{500};
constexpr std::chrono::seconds kSayEvery{15};
// For viewers to be told the end.
constexpr std::chrono::milliseconds kEndTime{1500};

// Nothing but what this server sends may run in its pages.
constexpr char kPolicy[] =
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src data:; "
    "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors "
    "'none'";

void Say(Response& response, int code, absl::string_view text) {
  response.status = code;
  response.set_content(absl::StrCat(text, "\n"), "text/plain; charset=utf-8");
}

void SayWhy(Response& response, const absl::Status& status) {
  Say(response, absl::IsNotFound(status) ? 404 : 500,
      std::string(status.message()));
}

// What keeps a visitor out, as browsers and scripts understand it.
void Refuse(Response& response, const absl::Status& why) {
  int code = 500;
  if (absl::IsUnauthenticated(why)) {
    code = 401;
    response.set_header("WWW-Authenticate",
                        "Basic realm=\"Parley\", charset=\"UTF-8\"");
    response.set_header("WWW-Authenticate", "Bearer realm=\"Parley\"");
  } else if (absl::IsPermissionDenied(why)) {
    code = 403;
  } else if (absl::IsResourceExhausted(why)) {
    code = 429;
    response.set_header("Retry-After",
                        std::to_string(GuessLimit::kWindow / absl::Seconds(1)));
  }
  Say(response, code, why.message());
}

std::string Event(absl::string_view name, absl::string_view json) {
  return absl::StrCat("event: ", name, "\ndata: ", json, "\n\n");
}

// A run's final status still says what was happening at its last moment.
void ClearActivity(v1::RunStatus& run) {
  run.clear_phase();
  run.clear_asked();
  run.clear_done();
  run.clear_awaited();
  run.clear_blocked();
  run.clear_clients();
  run.clear_lost();
  run.clear_client();
}

std::string StatusList(const std::vector<v1::RunStatus>& runs) {
  std::string list = "[";
  for (const v1::RunStatus& run : runs) {
    absl::StrAppend(&list, list.size() > 1 ? "," : "", StatusLine(run));
  }
  return list + "]";
}

}  // namespace

class HttpServer::Impl {
 public:
  // Null `tls`: HTTP. Null `login`: everybody may see it.
  Impl(const Options& options, std::unique_ptr<ServerTls> tls,
       std::unique_ptr<Login> login, LiveSource* source)
      : max_viewers_(options.max_viewers),
        on_refusal_(options.on_refusal),
        anyone_may_read_models_(options.anyone_may_read_models),
        tokens_read_models_(options.tokens_read_models),
        on_model_read_(options.on_model_read),
        tls_(std::move(tls)),
        login_(std::move(login)),
        source_(*source),
        files_(options.security.tls),
        host_names_(options.host_names),
        role_may_view_(options.role_may_view),
        is_revoked_(options.is_revoked),
        is_operator_(options.is_operator),
        sites_(options.sites),
        page_(absl::StrReplaceAll(kLiveHtml, {{"<!-- body -->", kBodyHtml}})),
        script_(absl::StrCat("(() => {\n\"use strict\";\n", kPageJs, kLiveJs,
                             "})();\n")),
        server_(options.max_viewers + kShortConnections, tls_.get()),
        listener_(1) {
    host_names_.push_back(SplitAddress(options.address).host);
    server_.set_default_headers(
        {{"Cache-Control", "no-store"},
         {"Content-Security-Policy", kPolicy},
         {"Cross-Origin-Resource-Policy", "same-origin"},
         {"Referrer-Policy", "no-referrer"},
         {"X-Content-Type-Options", "nosniff"}});
    // Before httplib routes by regular expressions, looks for files, or reads a
    // body.
    server_.set_pre_routing_handler(
        [this](const Request& request, Response& response) {
          Answer(request, response);
          return httplib::Server::HandlerResponse::Handled;
        });
    server_.set_error_handler([](const Request&, Response& response) {
      if (response.body.empty()) {
        Say(response, response.status, "malformed HTTP request");
      }
    });
    // Every response passes here.
    server_.set_post_routing_handler(
        [this](const Request& request, const Response& response) {
          const int code = response.status;
          if (code < 400 || code == 404 || code == 500) return;
          ReportRefusal(CertificateOf(request).name, request.remote_addr,
                        absl::StripSuffix(response.body, "\n"));
        });
    server_.SetFailedHandshakeHandler(
        [this](const std::string& host, const std::string& reason) {
          ReportRefusal("", host, absl::StrCat("TLS handshake: ", reason));
        });
  }

  absl::Status Listen(const std::string& address) {
    const auto [host, port_text] = SplitAddress(address);
    int port;
    if (host.empty() || !absl::SimpleAtoi(port_text, &port) || port < 0 ||
        port > 65535) {
      return absl::InvalidArgumentError(
          absl::StrCat("--http ", address,
                       ": must be HOST:PORT, as in 127.0.0.1:8080 or [::1]:0"));
    }
    errno = 0;
    port_ = port == 0                          ? server_.bind_to_any_port(host)
            : server_.bind_to_port(host, port) ? port
                                               : -1;
    if (port_ < 0) {
      return absl::UnavailableError(
          absl::StrCat("cannot serve HTTP at ", address, ": ",
                       errno == 0 ? "address not found on this machine"
                                  : std::strerror(errno)));
    }
    listener_.Post([this] { server_.Serve(); });
    return absl::OkStatus();
  }

  int port() const { return port_; }
  const char* scheme() const { return tls_ == nullptr ? "http" : "https"; }

  void Shutdown() {
    {
      MutexLock lock(mu_);
      if (std::exchange(stopping_, true)) return;
      changed_.SignalAll();
      const auto deadline = SteadyClock::now() + kEndTime;
      while (viewers_ > 0 && changed_.WaitUntil(mu_, deadline)) {
      }
    }
    server_.Stop();
  }

 private:
  class Viewer;  // a live page that is open

  // With what the host does not know: when the certificate ends that clients
  // see.
  std::vector<v1::RunStatus> Runs(const RunViewer& who) {
    std::vector<v1::RunStatus> runs = source_.Runs();
    std::erase_if(runs,
                  [&](const v1::RunStatus& run) { return !who.Sees(run); });
    for (v1::RunStatus& run : runs) {
      if (HasEnded(run.state())) ClearActivity(run);
    }
    const auto keys = files_.empty()
                          ? absl::StatusOr<std::shared_ptr<const KeyMaterial>>()
                          : LatestKeys(files_);
    if (!keys.ok()) return runs;
    for (v1::RunStatus& run : runs) {
      if (HasEnded(run.state())) continue;
      run.set_certificate_end(absl::ToUnixSeconds((*keys)->end));
    }
    return runs;
  }

  v1::ListSitesReply Sites(const RunViewer& who) const {
    return sites_ ? sites_(who) : v1::ListSitesReply();
  }

  RunViewer ViewerOf(const PeerCertificate& certificate) const {
    return {certificate.name,
            is_operator_ && is_operator_(certificate.name, certificate.pem)};
  }

  bool MayReadModels(const Request& request) {
    if (login_ == nullptr) {
      return !anyone_may_read_models_ || anyone_may_read_models_();
    }
    return tokens_read_models_ || GateFor(request, /*by_token=*/false)().ok();
  }

  void ReportRefusal(const std::string& name, const std::string& host,
                     absl::string_view reason) const {
    if (on_refusal_) {
      on_refusal_(name, host, absl::StrCat("live page: ", reason));
    }
  }

  bool stopping() {
    MutexLock lock(mu_);
    return stopping_;
  }
  // Waits until then, or until the server stops; says whether it does.
  bool Pause(SteadyClock::time_point until) {
    MutexLock lock(mu_);
    while (!stopping_ && changed_.WaitUntil(mu_, until)) {
    }
    return stopping_;
  }

  std::shared_ptr<RunFeed> FeedOf(const v1::RunStatus& run) {
    MutexLock lock(mu_);
    std::shared_ptr<RunFeed>& feed = feeds_[run.folder()];
    if (feed == nullptr) feed = std::make_shared<RunFeed>(run.folder());
    return feed;
  }

  // The run of that name, or null: the list is all that a name is looked up in.
  static const v1::RunStatus* Find(const std::vector<v1::RunStatus>& runs,
                                   absl::string_view name) {
    const auto it = std::find_if(
        runs.begin(), runs.end(),
        [&](const v1::RunStatus& run) { return run.run() == name; });
    return it == runs.end() ? nullptr : &*it;
  }

  // Returns who the visitor is, or why they are not admitted. Tokens and
  // revocations change, and with them the answer.
  using Gate = std::function<absl::StatusOr<RunViewer>()>;
  Gate GateFor(const Request& request, bool by_token = true);
  // The same for an open page, whose refusal has no response to be seen in.
  Gate ReportingGateFor(const Request& request);
  void Answer(const Request& request, Response& response);
  void AnswerAboutRun(const Request& request, const RunViewer& who,
                      absl::string_view name, absl::string_view what,
                      Response& response);
  void SendRounds(const Request& request, const v1::RunStatus& run,
                  Response& response);
  // Returns one of the `max_viewers_` places, which is free again when the last
  // copy is gone. If there is none, answers the request and returns null.
  std::shared_ptr<void> TakePlace(Response& response);
  void SendEvents(std::string run, const Request& request, Response& response);
  void SendFile(const Request& request, const RunViewer& who,
                const v1::RunStatus& run, v1::RunFile file, Response& response);
  void SendMetrics(const RunViewer& who, Response& response);

  const int max_viewers_;
  const decltype(Options::on_refusal) on_refusal_;
  const decltype(Options::anyone_may_read_models) anyone_may_read_models_;
  const bool tokens_read_models_;
  const decltype(Options::on_model_read) on_model_read_;
  const std::unique_ptr<ServerTls> tls_;
  const std::unique_ptr<Login> login_;
  LiveSource& source_;
  const TlsFiles files_;
  std::vector<std::string> host_names_;
  const decltype(Options::role_may_view) role_may_view_;
  const decltype(Options::is_revoked) is_revoked_;
  const decltype(Options::is_operator) is_operator_;
  const decltype(Options::sites) sites_;
  const std::string page_;
  const std::string script_;
  int port_ = -1;

  Mutex mu_;
  CondVar changed_;
  bool stopping_ GUARDED_BY(mu_) = false;
  int viewers_ GUARDED_BY(mu_) = 0;
  // By folder. Shared with the viewers that read.
  std::map<std::string, std::shared_ptr<RunFeed>> feeds_ GUARDED_BY(mu_);

  BoundedServer server_;
  ThreadPool listener_;  // joined first
};

// Of one run, or of the list of them where `run` is empty. On one thread.
class HttpServer::Impl::Viewer {
 public:
  Viewer(Impl* server, std::string run, Gate gate, bool reads_models)
      : server_(*server),
        run_(std::move(run)),
        gate_(std::move(gate)),
        reads_models_(reads_models) {}

  // Waits a while for something to tell, and tells it. False: the viewer is
  // gone, or may not see it any more.
  bool Tell(httplib::DataSink& sink) {
    const bool last = server_.Pause(next_);
    if (!sink.is_writable()) return false;
    const absl::StatusOr<RunViewer> who = gate_();
    if (!who.ok()) return false;
    who_ = *who;
    const auto now = SteadyClock::now();
    version_ =
        server_.source_.AwaitChange(version_, last ? now : now + kLookEvery);
    std::string events = run_.empty() ? ListEvents() : RunEvents(last);
    events += SiteEvents();
    if (events.empty() && SteadyClock::now() > told_ + kSayEvery) {
      events = ": still here\n\n";
    }
    if (!events.empty()) {
      if (!sink.write(events.data(), events.size())) return false;
      told_ = SteadyClock::now();
      next_ = told_ + kStatusEvery;
    }
    if (last) sink.done();
    return true;
  }

 private:
  std::string SiteEvents() {
    if (!server_.sites_ || SteadyClock::now() < next_sites_) return "";
    const v1::ListSitesReply sites = server_.Sites(who_);
    next_sites_ =
        SteadyClock::now() + kSitesEvery + sites.site_size() * kTimePerSite;
    return Event("sites", StatusLine(sites));
  }

  std::string ListEvents() {
    if (std::exchange(told_version_, version_) == version_) return "";
    return Event("runs", StatusList(server_.Runs(who_)));
  }

  std::string RunEvents(bool last) {
    const std::vector<v1::RunStatus> runs = server_.Runs(who_);
    const v1::RunStatus* run = Find(runs, run_);
    if (run == nullptr) return "";
    last = last || HasEnded(run->state());
    std::string events;
    // Rounds before the status: the page stops listening once a run has ended.
    if (last || SteadyClock::now() >= rounds_told_ + kRoundsEvery) {
      events = RoundEvents(*run);
      if (!events.empty()) rounds_told_ = SteadyClock::now();
    }
    if (std::exchange(told_version_, version_) == version_) return events;
    if (HasEnded(run->state()) && server_.source_.has_queue()) {
      events += Event("downloads", DownloadsJson(run->folder(), reads_models_));
    }
    return events + Event("status", StatusLine(*run));
  }

  std::string RoundEvents(const v1::RunStatus& run) {
    const absl::StatusOr<RunFeed::Update> update =
        server_.FeedOf(run)->Since(&seen_, HasEnded(run.state()));
    if (!update.ok()) {
      if (absl::IsNotFound(update.status())) return "";  // it has not begun
      std::string trouble = Json(update.status().message()).ToString();
      if (trouble == trouble_) return "";
      trouble_ = trouble;
      return Event("trouble", trouble);
    }
    trouble_.clear();
    if (update->json.empty()) return "";
    return Event(update->whole ? "report" : "rounds", update->json);
  }

  Impl& server_;
  const std::string run_;
  const Gate gate_;
  const bool reads_models_;
  RunViewer who_;  // As the gate said last.
  uint64_t version_ = 0;
  uint64_t told_version_ = 0;
  RunFeed::Seen seen_;
  std::string trouble_;  // told last
  SteadyClock::time_point next_, told_, rounds_told_, next_sites_;
};

HttpServer::Impl::Gate HttpServer::Impl::GateFor(const Request& request,
                                                 bool by_token) {
  if (login_ == nullptr) {
    const bool ours =
        request.get_header_value_count("Host") == 1 &&
        IsOwnHost(request.get_header_value("Host"), host_names_, files_);
    return [this, ours]() -> absl::StatusOr<RunViewer> {
      if (ours) return ViewerOf({});
      return absl::PermissionDeniedError(
          "unrecognized Host header: use this machine's IP "
          "address, localhost or a name in its certificate, or "
          "start the coordinator with --http-host NAME");
    };
  }
  const PeerCertificate certificate = CertificateOf(request);
  return [this, certificate, path = request.path,
          visitor = Login::Visitor{
              .authorization =
                  by_token ? request.get_header_value("Authorization") : "",
              .has_certificate = !certificate.pem.empty(),
              .certificate_name = certificate.name,
              .address = request.remote_addr,
              .role_may_view =
                  role_may_view_ == nullptr ||
                  role_may_view_(
                      certificate.pem)}]() -> absl::StatusOr<RunViewer> {
    if (visitor.has_certificate) {
      PARLEY_RETURN_IF_ERROR(tls_->Verify(certificate));
    }
    std::optional<std::string> user;
    PARLEY_RETURN_IF_ERROR(login_->Check(visitor, &user));
    if (!user) return ViewerOf(certificate);
    if (*user == kMetricsUser && path != kMetricsUser)
      return absl::PermissionDeniedError("this password is only for /metrics");
    if (user->empty() || *user == kMetricsUser) return ViewerOf({});
    if (*user != kEveryUser && is_revoked_ && is_revoked_(*user))
      return absl::PermissionDeniedError(
          *user +
          " has been revoked; a member who has joined again can log in with "
          "the new certificate");
    return RunViewer{*user, *user == kEveryUser};
  };
}

HttpServer::Impl::Gate HttpServer::Impl::ReportingGateFor(
    const Request& request) {
  return [this, gate = GateFor(request), host = request.remote_addr,
          name = CertificateOf(request).name] {
    absl::StatusOr<RunViewer> who = gate();
    if (!who.ok()) ReportRefusal(name, host, who.status().message());
    return who;
  };
}

void HttpServer::Impl::Answer(const Request& request, Response& response) {
  if (stopping()) return Say(response, 503, "the coordinator is shutting down");
  if (tls_ != nullptr && request.ssl == nullptr) {
    return Say(response, 400,
               "this port requires HTTPS: use https:// instead of http://");
  }
  const bool for_all = login_ != nullptr && request.path == "/healthz";
  const absl::StatusOr<RunViewer> who =
      for_all ? RunViewer() : GateFor(request)();
  if (!who.ok()) return Refuse(response, who.status());
  if (request.method != "GET" && request.method != "HEAD") {
    response.set_header("Allow", "GET, HEAD");
    return Say(response, 405,
               "only GET and HEAD are allowed: the live page is read-only");
  }
  absl::string_view path = request.path;
  if (path == "/")
    return response.set_content(page_, "text/html; charset=utf-8");
  if (path == "/style.css") return response.set_content(kPageCss, "text/css");
  if (path == "/chart.js" || path == "/live.js") {
    return response.set_content(path == "/live.js" ? script_ : kChartJs,
                                "text/javascript; charset=utf-8");
  }
  if (path == "/events") return SendEvents("", request, response);
  if (path == "/metrics") return SendMetrics(*who, response);
  if (path == "/healthz") return Say(response, 200, "ok");
  if (path == "/api/sites") {
    return response.set_content(StatusLine(Sites(*who)), "application/json");
  }
  if (path == "/api/runs") {
    return response.set_content(StatusList(Runs(*who)), "application/json");
  }
  for (const char* const folder : {"/run/", "/api/runs/"}) {
    if (!absl::ConsumePrefix(&path, folder)) continue;
    const size_t slash = std::min(path.find('/'), path.size());
    return AnswerAboutRun(request, *who, path.substr(0, slash),
                          absl::StrCat(folder, path.substr(slash)), response);
  }
  Say(response, 404,
      "page not found; try /, /api/runs, /api/sites, /metrics or /healthz");
}

void HttpServer::Impl::AnswerAboutRun(const Request& request,
                                      const RunViewer& who,
                                      absl::string_view name,
                                      absl::string_view what,
                                      Response& response) {
  const std::vector<v1::RunStatus> runs = Runs(who);
  const v1::RunStatus* run = Find(runs, name);
  if (run == nullptr) {
    return Say(response, 404, "run not found; / lists this coordinator's runs");
  }
  for (const RunDownload& download : kRunDownloads) {
    if (what == absl::StrCat("/run//", download.name)) {
      return SendFile(request, who, *run, download.file, response);
    }
  }
  if (what == "/run/") {
    // The page's links are relative, so that it works under a proxy's sub-path.
    response.set_content(absl::StrReplaceAll(page_, {{"=\"./", "=\"../"}}),
                         "text/html; charset=utf-8");
  } else if (what == "/run//events") {
    SendEvents(run->run(), request, response);
  } else if (what == "/api/runs/") {
    response.set_content(StatusLine(*run), "application/json");
  } else if (what == "/api/runs//rounds") {
    SendRounds(request, *run, response);
  } else {
    Say(response, 404,
        "page not found; try /run/NAME, /run/NAME/report.html, "
        "/run/NAME/model.safetensors, /api/runs/NAME or /api/runs/NAME/rounds");
  }
}

void HttpServer::Impl::SendRounds(const Request& request,
                                  const v1::RunStatus& run,
                                  Response& response) {
  int64_t after = 0;
  if (request.has_param("after") &&
      (!absl::SimpleAtoi(request.get_param_value("after"), &after) ||
       after < 0)) {
    return Say(response, 400,
               "the query parameter 'after' must be a round number or 0");
  }
  const absl::StatusOr<RunFeed::Lines> lines = FeedOf(run)->LinesAfter(after);
  if (!lines.ok()) return SayWhy(response, lines.status());
  constexpr char kType[] = "application/x-ndjson";
  if (lines->begin == lines->end) return response.set_content("", kType);
  absl::StatusOr<std::unique_ptr<FileReader>> opened =
      FileReader::Open(lines->path);
  if (!opened.ok()) return SayWhy(response, opened.status());
  response.set_content_provider(
      lines->end - lines->begin, kType,
      [begin = lines->begin, deadline = SteadyClock::now() + kFileTime,
       file = std::shared_ptr<FileReader>(*std::move(opened))](
          size_t offset, size_t length, httplib::DataSink& sink) {
        if (SteadyClock::now() > deadline) return false;
        const auto block =
            file->Read(begin + offset, std::min<uint64_t>(length, kBlock));
        return block.ok() && sink.write(block->data(), block->size());
      });
}

std::shared_ptr<void> HttpServer::Impl::TakePlace(Response& response) {
  MutexLock lock(mu_);
  if (viewers_ >= max_viewers_) {
    response.set_header("Retry-After", "5");
    Say(response, 503,
        absl::StrCat("too many live pages are open (maximum ", max_viewers_,
                     "); close one and try again"));
    return nullptr;
  }
  ++viewers_;
  return {this, [this](void*) {
            MutexLock leaving(mu_);
            --viewers_;
            changed_.SignalAll();
          }};
}

void HttpServer::Impl::SendEvents(std::string run, const Request& request,
                                  Response& response) {
  const std::shared_ptr<void> place = TakePlace(response);
  if (place == nullptr) return;
  // Otherwise nginx holds the events back until its buffer is full.
  response.set_header("X-Accel-Buffering", "no");
  response.set_chunked_content_provider(
      "text/event-stream",
      [place, viewer = std::make_shared<Viewer>(this, std::move(run),
                                                ReportingGateFor(request),
                                                MayReadModels(request))](
          size_t, httplib::DataSink& sink) { return viewer->Tell(sink); });
}

void HttpServer::Impl::SendFile(const Request& request, const RunViewer& who,
                                const v1::RunStatus& run, v1::RunFile file,
                                Response& response) {
  const bool is_model = file == v1::RUN_FILE_MODEL;
  if (is_model && !MayReadModels(request)) {
    return Say(response, 403,
               "downloading a model requires a certificate with the role "
               "viewer, or a token if the coordinator was started with "
               "--http-token and --http-models");
  }
  const std::shared_ptr<void> place = TakePlace(response);
  if (place == nullptr) return;
  const absl::Status attached = AttachRunFile(
      run.folder(), file,
      [place, gate = ReportingGateFor(request)] { return gate().status(); },
      response);
  if (!attached.ok()) return SayWhy(response, attached);
  if (is_model && on_model_read_ && request.method == "GET") {
    on_model_read_(who.name.empty() ? CertificateOf(request).name : who.name,
                   request.remote_addr, run.run());
  }
}

void HttpServer::Impl::SendMetrics(const RunViewer& who, Response& response) {
  std::vector<ScrapedRun> scraped;
  for (v1::RunStatus& run : RunsToScrape(Runs(who))) {
    ScrapedRun& one = scraped.emplace_back();
    one.status = std::move(run);
    if (HasEnded(one.status.state())) continue;
    auto seconds = FeedOf(one.status)->LastSeconds();
    if (!seconds.ok()) return SayWhy(response, seconds.status());
    one.last_seconds = *std::move(seconds);
  }
  response.set_content(PrometheusText(scraped, Sites(who)), kPrometheusType);
}

absl::StatusOr<std::unique_ptr<HttpServer>> HttpServer::Start(
    const Options& options, LiveSource* source) {
  const TlsFiles& files = options.security.tls;
  const bool here = IsLoopback(options.address);
  const bool has_tokens = !options.token_file.empty();
  if (!here && files.empty() && !options.security.allow_insecure) {
    return absl::FailedPreconditionError(
        absl::StrCat("refusing to serve HTTP at ", options.address,
                     ", which is not a loopback address: pass --tls-cert and "
                     "--tls-key for HTTPS, listen on 127.0.0.1 and connect "
                     "through ssh -L, or pass --insecure"));
  }
  std::unique_ptr<ServerTls> tls;
  std::unique_ptr<Login> login;
  const bool for_all = !has_tokens && (here || options.security.allow_insecure);
  if (!for_all) {
    if (!has_tokens && files.ca.empty()) {
      return absl::FailedPreconditionError(
          absl::StrCat("no login method is configured for the live page at ",
                       options.address,
                       ": pass --http-token FILE, or --tls-ca to accept client "
                       "certificates"));
    }
    PARLEY_ASSIGN_OR_RETURN(login,
                            Login::Make(options.token_file, options.may_view));
    if (!here && !files.empty()) {
      PARLEY_ASSIGN_OR_RETURN(tls, ServerTls::Make(files));
    }
  }
  auto impl =
      std::make_unique<Impl>(options, std::move(tls), std::move(login), source);
  PARLEY_RETURN_IF_ERROR(impl->Listen(options.address));
  return absl::WrapUnique(new HttpServer(std::move(impl)));
}

HttpServer::HttpServer(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}

HttpServer::~HttpServer() { Shutdown(); }

int HttpServer::port() const { return impl_->port(); }

const char* HttpServer::scheme() const { return impl_->scheme(); }

void HttpServer::Shutdown() { impl_->Shutdown(); }

}  // namespace parley
