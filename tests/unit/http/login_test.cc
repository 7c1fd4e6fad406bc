#include "common/http/login.h"

#include <sys/stat.h>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/cli/temp_folder.h"

namespace parley {
namespace {

using absl::StatusCode;

constexpr char kGoodToken[] = "0123456789abcdef";
constexpr absl::Time kNow = absl::UnixEpoch();

class LoginTest : public testing::Test {
 protected:
  std::string Write(const std::string& text, mode_t mode = 0600) {
    const std::string path = folder_.Write("tokens", text);
    EXPECT_EQ(chmod(path.c_str(), mode), 0);
    return path;
  }
  TempFolder folder_;
};

TEST_F(LoginTest, TakesTokensThatOthersCannotKnow) {
  ASSERT_OK_AND_ASSIGN(
      const auto tokens,
      ReadTokens(Write(absl::StrCat("# Prometheus\n", kGoodToken, "\r\n\n ",
                                    "another-one-of-them \n"))));
  EXPECT_THAT(tokens, testing::ElementsAre(kGoodToken, "another-one-of-them"));
  EXPECT_OK(ReadTokens(Write(kGoodToken, 0440)));  // as a secret is mounted
  EXPECT_OK(ReadTokens(Write("user=Two Words 0123456789abcdefuser=")));
  EXPECT_OK(ReadTokens(Write("user=Two Words #0123456789abcdef")));
  for (const auto& [text, mode, why] :
       std::vector<std::tuple<std::string, mode_t, const char*>>{
           {kGoodToken, 0604, "chmod 600"},
           {kGoodToken, 0620, "chmod 600"},
           {"short", 0600, "16 characters"},
           {"\nuser=a 0123456789abcdefuser=b fedcba9876543210", 0600,
            "line 2: \"user=\" must begin a line"},
           {"0123456789abcdefuser=b fedcba9876543210", 0600, "line break"},
           {"user=a 0123456789abcdef # for-the-second-laptop", 0600, "comment"},
           {"user=a 0123456789abcdef #for-the-second-laptop", 0600, "comment"},
           {"user=a 0123456789abcdefUser = b fedcba9876543210", 0600, "break"},
           {std::string("\xFF\xFE#\0", 4), 0600, "saved as UTF-8"},
           {"# none\n", 0600, "has no token"}}) {
    EXPECT_THAT(ReadTokens(Write(text, mode)),
                StatusIs(StatusCode::kInvalidArgument, why));
  }
  EXPECT_THAT(Login::Make(folder_.Path("none"), nullptr),
              StatusIs(StatusCode::kInvalidArgument, "No such file"));
}

TEST_F(LoginTest, ReadsTheHeadersOfBrowsersAndScripts) {
  ASSERT_OK_AND_ASSIGN(const auto login,
                       Login::Make(Write(kGoodToken), nullptr));
  const auto basic = [](const std::string& text) {
    return "Basic " + absl::Base64Escape(text);
  };
  for (const std::string& header : {absl::StrCat("Bearer ", kGoodToken),
                                    absl::StrCat("bearer  ", kGoodToken),
                                    basic(absl::StrCat("anybody:", kGoodToken)),
                                    basic(":" + std::string(kGoodToken))}) {
    SCOPED_TRACE(header);
    EXPECT_OK(login->Check({.authorization = header}));
  }
  for (const std::string& header :
       {std::string(), std::string(kGoodToken),
        absl::StrCat("Digest ", kGoodToken),
        absl::StrCat("Bearer ", kGoodToken, "0"), std::string("Bearer 0"),
        std::string("Bearer"), basic(kGoodToken), std::string("Basic ???")}) {
    EXPECT_THAT(login->Check({.authorization = header}),
                StatusIs(StatusCode::kUnauthenticated, ""))
        << header;
  }
}

TEST_F(LoginTest, WhoGuessesHasToWait) {
  ASSERT_OK_AND_ASSIGN(const auto login,
                       Login::Make(Write(kGoodToken), nullptr));
  const std::string right = absl::StrCat("Bearer ", kGoodToken);
  for (int i = 0; i < GuessLimit::kMostGuesses; ++i) {
    EXPECT_OK(login->Check({.authorization = right, .address = "10.0.0.1"}));
    EXPECT_THAT(login->Check({.authorization = absl::StrCat("Bearer ", i),
                              .address = "10.0.0.1"}),
                StatusIs(StatusCode::kUnauthenticated, ""));
  }
  EXPECT_THAT(login->Check({.authorization = right, .address = "10.0.0.1"}),
              StatusIs(StatusCode::kResourceExhausted, "10.0.0.1"));
  EXPECT_OK(login->Check({.authorization = right, .address = "10.0.0.2"}));
}

TEST_F(LoginTest, RepeatingARevokedPasswordLocksNobodyOut) {
  ASSERT_OK_AND_ASSIGN(const auto login,
                       Login::Make(Write(kGoodToken), nullptr));
  for (int i = 0; i < 2 * GuessLimit::kMostGuesses; ++i) {
    EXPECT_THAT(login->Check({.authorization = "Bearer revoked"}),
                StatusIs(StatusCode::kUnauthenticated, ""));
  }
  EXPECT_OK(
      login->Check({.authorization = absl::StrCat("Bearer ", kGoodToken)}));
}

TEST_F(LoginTest, CertificatesLetInWhomThePolicyNames) {
  ASSERT_OK_AND_ASSIGN(
      const auto login,
      Login::Make("", [](const std::string& name) { return name == "alice"; }));
  EXPECT_OK(
      login->Check({.has_certificate = true, .certificate_name = "alice"}));
  EXPECT_THAT(
      login->Check({.has_certificate = true, .certificate_name = "robot-1"}),
      StatusIs(StatusCode::kPermissionDenied, "robot-1"));
  EXPECT_THAT(login->Check({.certificate_name = "alice"}),
              StatusIs(StatusCode::kPermissionDenied, "client certificate"));
}

TEST(GuessLimitTest, ForgetsAfterAWhile) {
  GuessLimit limit;
  for (int i = 0; i < GuessLimit::kMostGuesses; ++i) {
    EXPECT_EQ(limit.WaitOf("10.0.0.1", kNow), absl::ZeroDuration());
    limit.AddWrong("10.0.0.1", kNow + absl::Seconds(i));
  }
  EXPECT_EQ(limit.WaitOf("10.0.0.1", kNow + absl::Seconds(20)),
            GuessLimit::kWindow - absl::Seconds(20));
  const absl::Time later = kNow + GuessLimit::kWindow;
  EXPECT_EQ(limit.WaitOf("10.0.0.1", later), absl::ZeroDuration());
  limit.AddWrong("10.0.0.1", later);
  EXPECT_EQ(limit.WaitOf("10.0.0.1", later), absl::ZeroDuration());
}

TEST(GuessLimitTest, KnowsWhoseAnAddressIs) {
  GuessLimit limit;
  for (int i = 0; i < GuessLimit::kMostGuesses; ++i) {
    limit.AddWrong(absl::StrCat("2001:db8::", i), kNow);
    limit.AddWrong("::ffff:10.0.0.1", kNow);
  }
  EXPECT_GT(limit.WaitOf("2001:db8::abcd", kNow), absl::ZeroDuration());
  EXPECT_EQ(limit.WaitOf("2001:db8:0:1::1", kNow), absl::ZeroDuration());
  EXPECT_EQ(limit.WaitOf("::ffff:10.0.0.2", kNow), absl::ZeroDuration());
  for (size_t i = 0; i < 2 * GuessLimit::kMostAddresses; ++i) {
    limit.AddWrong(absl::StrCat("host-", i), kNow);
  }
  EXPECT_EQ(limit.size(), GuessLimit::kMostAddresses);
}

}  // namespace
}  // namespace parley
