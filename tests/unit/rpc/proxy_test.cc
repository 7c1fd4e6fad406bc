#include "common/rpc/proxy.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <initializer_list>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/string_view.h"

namespace parley {
namespace {

// The variables as given and no others, as long as it lives.
class Variables {
 public:
  Variables(
      std::initializer_list<std::pair<const char*, const char*>> variables) {
    Clear();
    for (const auto& [name, value] : variables) setenv(name, value, 1);
  }
  ~Variables() { Clear(); }
  Variables(const Variables&) = delete;
  Variables& operator=(const Variables&) = delete;

 private:
  static void Clear() {
    for (const char* name : {"grpc_proxy", "https_proxy", "http_proxy",
                             "all_proxy", "no_grpc_proxy", "no_proxy"}) {
      unsetenv(name);
      unsetenv(absl::AsciiStrToUpper(name).c_str());
    }
  }
};

constexpr char kProxy[] = "http://proxy.example:3128";

TEST(ProxyTest, NoneIsSet) {
  const Variables none{};
  EXPECT_FALSE(GoesByProxy("a.example:80"));
  EXPECT_EQ(ProxyHint("a.example:80"), "");
  const Variables nothing{{"https_proxy", ""}, {"http_proxy", kProxy}};
  EXPECT_FALSE(GoesByProxy("a.example:80"));
}

TEST(ProxyTest, ACompanysProxyIsForWhatIsFar) {
  const Variables variables{{"https_proxy", kProxy}};
  for (const char* far : {"a.example:80", "local.example:80", "11.0.0.1:80",
                          "172.15.0.1:80", "172.32.0.1:80", "192.167.0.1:80",
                          "100.128.0.1:80", "[2001:db8::1]:80"}) {
    EXPECT_TRUE(GoesByProxy(far)) << far;
  }
  for (const char* near :
       {"localhost:80", "127.0.0.9:80", "unix:/run/a.b", "coordinator:80",
        "robot-1.local:80", "Robot-1.LOCAL:80", "10.1.2.3:80", "172.16.0.1:80",
        "172.31.0.1:80", "192.168.0.1:80", "169.254.0.1:80", "100.64.0.1:80",
        "100.127.0.1:80", "[fd00::1]:80", "[fe80::1%eth0]:80"}) {
    EXPECT_FALSE(GoesByProxy(near)) << near;
  }
}

TEST(ProxyTest, TheUsualSpellingsCount) {
  for (const char* name : {"HTTPS_PROXY", "HTTP_PROXY", "all_proxy"}) {
    for (const char* url :
         {kProxy, "proxy.example:3128", "HTTP://p.example/"}) {
      const Variables variables{{name, url}, {"NO_PROXY", "b.example"}};
      EXPECT_TRUE(GoesByProxy("a.example:80")) << name << "=" << url;
      EXPECT_FALSE(GoesByProxy("b.example:80"));
    }
  }
  const Variables socks{{"all_proxy", "socks5://proxy.example"}};
  EXPECT_FALSE(GoesByProxy("a.example:80"));
  EXPECT_THAT(ProxyHint("a.example:80"), testing::HasSubstr("only http://"));
}

TEST(ProxyTest, GrpcsOwnIsForAllButThisMachine) {
  const Variables variables{{"grpc_proxy", kProxy}};
  EXPECT_TRUE(GoesByProxy("10.1.2.3:80"));
  EXPECT_TRUE(GoesByProxy("robot-1.local:80"));
  EXPECT_FALSE(GoesByProxy("127.0.0.1:80"));
  EXPECT_FALSE(GoesByProxy("localhost:80"));
}

TEST(ProxyTest, Exceptions) {
  const Variables variables(
      {{"http_proxy", kProxy}, {"no_proxy", "x.example, .b.example,*.c.org"}});
  EXPECT_FALSE(GoesByProxy("x.example:80"));
  EXPECT_FALSE(GoesByProxy("a.B.example:80"));
  EXPECT_FALSE(GoesByProxy("a.c.org:80"));
  EXPECT_TRUE(GoesByProxy("a.example:80"));
  setenv("no_proxy", "*", 1);
  EXPECT_FALSE(GoesByProxy("a.example:80"));
  setenv("no_grpc_proxy", "", 1);  // counts instead
  EXPECT_TRUE(GoesByProxy("a.example:80"));
}

TEST(ProxyTest, HintsSayWhichVariableToSet) {
  const Variables variables{{"http_proxy", kProxy}, {"no_proxy", "b.org"}};
  EXPECT_EQ(ProxyHint("a.example:80"),
            "; the connection uses the proxy in http_proxy; add a.example to "
            "no_proxy to bypass it");
  EXPECT_EQ(ProxyHint("10.1.2.3:80"),
            "; the proxy in http_proxy is not used for local-network "
            "addresses; set grpc_proxy to force a proxy");
  EXPECT_EQ(ProxyHint("b.org:80"), "");
  EXPECT_EQ(ProxyHint("localhost:80"), "");
}

}  // namespace
}  // namespace parley
