#include "modules/governance/program/site_page.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "common/base/executor.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/http/bounded_server.h"
#include "common/http/host_names.h"
#include "common/http/login.h"
#include "common/privacy/crypto.h"
#include "common/report/page.h"
#include "common/rpc/address.h"
#include "modules/governance/program/page_files.h"
#include "modules/governance/program/site_view.h"

namespace parley {
namespace {

using httplib::Request;
using httplib::Response;

constexpr int kPageConnections = 8;

// Replaces a file with one that only this user can read.
absl::Status WriteSecret(const std::string& path, const std::string& secret) {
  unlink(path.c_str());
  const int fd =
      open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  if (fd < 0) return FileError("write", path);
  const absl::Cleanup closer = [fd] { close(fd); };
  const std::string line = secret + "\n";
  return write(fd, line.data(), line.size()) == std::ssize(line)
             ? absl::OkStatus()
             : FileError("write", path);
}

void Reply(Response& response, int code, absl::string_view text) {
  response.status = code;
  response.set_content(absl::StrCat(text, "\n"), "text/plain; charset=utf-8");
}

void Reply(Response& response, const absl::Status& status) {
  const int code = status.ok()                         ? 200
                   : absl::IsInvalidArgument(status)   ? 400
                   : absl::IsUnauthenticated(status)   ? 401
                   : absl::IsNotFound(status)          ? 404
                   : absl::IsResourceExhausted(status) ? 429
                                                       : 500;
  Reply(response, code, status.message());
}

// Browsers say in these headers which page a request comes from. Other programs
// send neither.
bool IsFromOtherOrigin(const Request& request) {
  const std::string own = "http://" + request.get_header_value("Host");
  return (request.has_header("Origin") &&
          request.get_header_value("Origin") != own) ||
         (request.has_header("Sec-Fetch-Site") &&
          request.get_header_value("Sec-Fetch-Site") != "same-origin");
}

class SitePageServer final : public SitePage {
 public:
  explicit SitePageServer(SessionDriverOptions client)
      : client_(std::move(client)) {
    server_.set_default_headers(
        {{"Cache-Control", "no-store"},
         {"Content-Security-Policy",
          "default-src 'none'; script-src 'self'; style-src 'self'; img-src "
          "data:; connect-src 'self'; base-uri 'none'; form-action 'none'; "
          "frame-ancestors 'none'"},
         {"Cross-Origin-Opener-Policy", "same-origin"},
         {"Cross-Origin-Resource-Policy", "same-origin"},
         {"Referrer-Policy", "same-origin"},
         {"X-Content-Type-Options", "nosniff"}});
    server_.set_pre_routing_handler(
        [this](const Request& request, Response& response) {
          Answer(request, response);
          return httplib::Server::HandlerResponse::Handled;
        });
  }
  ~SitePageServer() override { server_.Stop(); }

  absl::Status Listen(const std::string& address) {
    const auto [host, port_text] = SplitAddress(address);
    int port = 0;
    PARLEY_CHECK(IsLoopback(address) && absl::SimpleAtoi(port_text, &port));
    errno = 0;
    port = port == 0                          ? server_.bind_to_any_port(host)
           : server_.bind_to_port(host, port) ? port
                                              : -1;
    if (port < 0) {
      return absl::UnavailableError(
          absl::StrCat("cannot serve the site's page at ", address, ": ",
                       errno == 0 ? "address not found on this machine"
                                  : std::strerror(errno),
                       "; choose another --http"));
    }
    // While the client is down, another user could take its port and collect
    // the token from an open page. Each start therefore has its own.
    const std::string token = absl::BytesToHexString(RandomKey().substr(0, 16));
    const std::string folder = client_.state_folder + "/";
    // A browser does not send the part after # with its requests.
    link_ = absl::StrCat("http://", address.substr(0, address.rfind(':')), ":",
                         port, "/#", token);
    PARLEY_RETURN_IF_ERROR(WriteSecret(folder + "page-token", token));
    PARLEY_RETURN_IF_ERROR(WriteSecret(folder + kPageLinkFile, link_));
    PARLEY_ASSIGN_OR_RETURN(login_,
                            Login::Make(folder + "page-token", nullptr));
    listener_.Post([this] { server_.Serve(); });
    return absl::OkStatus();
  }

  const std::string& link() const override { return link_; }

 private:
  void Answer(const Request& request, Response& response) const {
    if (!IsOwnHost(request.get_header_value("Host"), {}, {})) {
      return Reply(response, 403,
                   "open this page as localhost or by its IP address");
    }
    const std::string route = request.method + " " + request.path;
    // These files say nothing about the site.
    if (route == "GET /") {
      return response.set_content(kSiteHtml, "text/html; charset=utf-8");
    }
    if (route == "GET /site.css") {
      return response.set_content(absl::StrCat(kPageCss, kSiteCss), "text/css");
    }
    if (route == "GET /site.js") {
      return response.set_content(kSiteJs, "text/javascript; charset=utf-8");
    }
    // This comes first, so that another page cannot use up the guesses.
    if (IsFromOtherOrigin(request)) {
      return Reply(response, 403, "requests from other origins are refused");
    }
    const absl::Status login = login_->Check(
        {.authorization = request.get_header_value("Authorization"),
         .address = request.remote_addr});
    if (!login.ok()) {
      return Reply(
          response,
          {login.code(), absl::StripPrefix(login.message(), "--http-token ")});
    }
    if (route == "GET /api/site") {
      return response.set_content(ViewSite(client_).ToString(),
                                  "application/json");
    }
    if (route == "GET /api/file") {
      const auto file =
          DownloadOnPage(client_, request.get_param_value("name"));
      if (!file.ok()) return Reply(response, file.status());
      // A report must never be displayed in the origin that has the token.
      response.set_header("Content-Disposition", "attachment");
      return response.set_content(*file, "application/octet-stream");
    }
    if (route == "POST /api/withdraw") {
      return Reply(response,
                   WithdrawOnPage(client_, request.get_param_value("id"),
                                  request.get_param_value("by")));
    }
    const bool approves = route == "POST /api/approve";
    if (!approves && route != "POST /api/reject") {
      return Reply(response, 404, "page not found");
    }
    Reply(response,
          DecideOnPage(
              client_,
              {.id = request.get_param_value("id"),
               .decision = approves ? Decision::kApproved : Decision::kRejected,
               .by = request.get_param_value("by"),
               .outside_budget =
                   request.get_param_value("outside_budget") == "true",
               .differences = request.get_param_value("differences")}));
  }

  const SessionDriverOptions client_;
  std::string link_;
  std::unique_ptr<Login> login_;
  BoundedServer server_{kPageConnections, nullptr};
  ThreadPool listener_{1};  // It is joined first.
};

}  // namespace

absl::StatusOr<std::unique_ptr<SitePage>> SitePage::Start(
    const std::string& address, SessionDriverOptions client) {
  // A second page would replace the token of the first.
  PARLEY_RETURN_IF_ERROR(
      LockUntilExit(client.state_folder + "/page-lock",
                    "a client with the page of " + client.state_folder));
  auto page = std::make_unique<SitePageServer>(std::move(client));
  PARLEY_RETURN_IF_ERROR(page->Listen(address));
  return page;
}

}  // namespace parley
