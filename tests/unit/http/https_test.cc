#include <httplib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "absl/strings/str_cat.h"
#include "common/http/connection.h"
#include "common/http/server_tls.h"
#include "server/http/http_server.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/http/live_runs.h"
#include "tests/unit/rpc/test_certificates.h"

namespace parley {
namespace {

using ::testing::HasSubstr;

constexpr char kToken[] = "0123456789abcdef";
const httplib::Headers kBearer = {
    {"Authorization", absl::StrCat("Bearer ", kToken)}};

class HttpsTest : public testing::Test {
 protected:
  void SetUp() override {
    options_.address = "0.0.0.0:0";
    options_.security.tls = certificates_.Make("coordinator", true);
    options_.security.tls.ca = certificates_.authority();
    options_.token_file = certificates_.Path("tokens");
    WriteToken(kToken);
  }

  void WriteToken(const std::string& token) {
    std::ofstream(options_.token_file) << token;
    ASSERT_EQ(chmod(options_.token_file.c_str(), 0600), 0);
  }
  void Start() {
    ASSERT_OK_AND_ASSIGN(server_, HttpServer::Start(options_, &runs_));
    EXPECT_STREQ(server_->scheme(), "https");
  }

  // A client with this certificate, or none, that checks the server's.
  std::unique_ptr<httplib::SSLClient> Client(const TlsFiles& own = {},
                                             const std::string& ca = "") {
    auto client = std::make_unique<httplib::SSLClient>(
        "localhost", server_->port(), own.cert, own.key);
    client->set_address_family(AF_INET);
    client->set_ca_cert_path(
        (ca.empty() ? certificates_.authority() : ca).c_str());
    return client;
  }
  // The status code; 0: there is no connection.
  int Get(httplib::SSLClient& client, const std::string& path,
          const httplib::Headers& headers = {}) {
    const httplib::Result result = client.Get(path, headers);
    return result ? result->status : 0;
  }

  TestCertificates certificates_;
  HttpServer::Options options_;
  LiveRuns runs_;
  std::unique_ptr<HttpServer> server_;
};

TEST_F(HttpsTest, IsForThoseWhoLogIn) {
  options_.may_view = [](const std::string& name) { return name == "alice"; };
  Start();
  const auto stranger = Client();
  for (const char* path : {"/", "/metrics", "/api/runs", "/events", "/nope"}) {
    const httplib::Result refused = stranger->Get(path);
    ASSERT_TRUE(refused) << httplib::to_string(refused.error());
    EXPECT_EQ(refused->status, 401) << path;
    EXPECT_THAT(refused->get_header_value("WWW-Authenticate", 0),
                testing::StartsWith("Basic "));
  }
  EXPECT_EQ(Get(*stranger, "/healthz"), 200);
  // Under whatever name: whoever made a page elsewhere has no token.
  httplib::Headers named = kBearer;
  named.emplace("Host", "live.example");
  EXPECT_EQ(Get(*stranger, "/api/runs", named), 200);
  stranger->set_basic_auth("anybody", kToken);
  EXPECT_EQ(Get(*stranger, "/"), 200);

  EXPECT_EQ(Get(*Client(certificates_.Make("alice", false)), "/"), 200);
  EXPECT_EQ(Get(*Client(certificates_.Make("robot-1", false)), "/"), 401);
  TestCertificates others;
  EXPECT_EQ(Get(*Client(others.Make("alice", false)), "/healthz"), 0);

  // Wrong tokens, until it may not try any more.
  int status = 401;
  for (int i = 0; i < 20 && status == 401; ++i) {
    stranger->set_basic_auth("anybody", "wrong-" + std::to_string(i));
    status = Get(*stranger, "/");
  }
  EXPECT_EQ(status, 429);
}

TEST_F(HttpsTest, TellsWhoAsksWithoutTls) {
  Start();
  httplib::Client plain("127.0.0.1", server_->port());
  const httplib::Result result = plain.Get("/healthz", kBearer);
  ASSERT_TRUE(result);
  EXPECT_EQ(result->status, 400);
  EXPECT_THAT(result->body, HasSubstr("https://"));
}

TEST_F(HttpsTest, TakesRenewedFilesUp) {
  Start();
  EXPECT_EQ(Get(*Client(), "/healthz"), 200);
  TestCertificates renewed;
  const TlsFiles next = renewed.Make("coordinator", true);
  const auto replace = [](const std::string& from, const std::string& to) {
    std::filesystem::copy_file(
        from, to, std::filesystem::copy_options::overwrite_existing);
  };
  // One after the other: between them it goes on with those before.
  replace(next.cert, options_.security.tls.cert);
  EXPECT_EQ(Get(*Client(), "/healthz"), 200);
  replace(next.key, options_.security.tls.key);
  EXPECT_EQ(Get(*Client({}, renewed.authority()), "/healthz"), 200);
  EXPECT_EQ(Get(*Client(), "/healthz"), 0);
}

TEST_F(HttpsTest, ARevokedCertificateIsNone) {
  const TlsFiles alice = certificates_.Make("alice", false);
  options_.security.tls.crl = certificates_.Path("crl.pem");
  const auto list = [&](const std::string& before) {
    const std::string ca =
        "openssl ca -config ca.conf -name us -cert ca.pem -keyfile ca.key ";
    const std::string all = absl::StrCat(
        "cd ", certificates_.Path(""),
        " && (touch index && printf '[us]\\n"
        "database=index\\ndefault_md=sha256\\ndefault_crl_days=1\\n' > ca.conf",
        before.empty() ? "" : " && " + ca + before, " && ", ca,
        "-gencrl -out crl.pem) 2>> openssl.log");
    ASSERT_EQ(std::system(all.c_str()), 0) << all;
  };
  list("");
  Start();
  EXPECT_EQ(Get(*Client(alice), "/"), 200);
  list("-revoke alice.pem");
  EXPECT_EQ(Get(*Client(alice), "/"), 403);
}

TEST_F(HttpsTest, AWithdrawnTokenEndsWhatIsOpen) {
  Start();
  bool told = false;
  const httplib::Result result =
      Client()->Get("/events", kBearer, [&](const char*, size_t) {
        if (!std::exchange(told, true)) WriteToken("another-token-now");
        return true;
      });
  EXPECT_TRUE(told);
  EXPECT_FALSE(result);  // cut off
}

TEST_F(HttpsTest, AHandshakeHasItsTime) {
  int ends[2];
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
  ASSERT_EQ(write(ends[1], "\x16\x03\x01", 3), 3);
  ASSERT_OK_AND_ASSIGN(const auto tls, ServerTls::Make(options_.security.tls));
  Connection connection(ends[0]);
  EXPECT_FALSE(connection.Secure(
      tls->Context().get(),
      std::chrono::steady_clock::now() + std::chrono::milliseconds(10)));
  close(ends[0]);
  close(ends[1]);
}

TEST_F(HttpsTest, SaysWhatIsMissing) {
  const auto start = [&] { return HttpServer::Start(options_, &runs_); };
  options_.token_file = "";
  EXPECT_OK(start());  // by certificates
  options_.security.tls.ca = "";
  EXPECT_THAT(start(),
              StatusIs(absl::StatusCode::kFailedPrecondition, "--http-token"));
  options_.security.allow_insecure = true;  // as it was before there was TLS
  ASSERT_OK_AND_ASSIGN(server_, start());
  EXPECT_STREQ(server_->scheme(), "http");
  options_.token_file = certificates_.Path("tokens");
  options_.security.tls.key = certificates_.authority();
  EXPECT_THAT(start(),
              StatusIs(absl::StatusCode::kInvalidArgument, "no private key"));
  // Without TLS a token is asked for all the same, on loopback, too.
  options_.security.tls = {};
  for (const char* address : {"0.0.0.0:0", "127.0.0.1:0"}) {
    options_.address = address;
    ASSERT_OK_AND_ASSIGN(server_, start());
    httplib::Client client("127.0.0.1", server_->port());
    EXPECT_EQ(client.Get("/")->status, 401);
    EXPECT_EQ(client.Get("/", kBearer)->status, 200);
  }
}

}  // namespace
}  // namespace parley
