#include "common/certs/subject.h"

#include <gtest/gtest.h>

#include "tests/support/status_matchers.h"

namespace parley {
namespace {

using absl::StatusCode;

TEST(Subject, OneHostHasManySpellings) {
  for (const auto& [a, b] : {std::pair("hub.example", "HUB.Example."),
                             {"*.example", "hub.example.."},
                             {"127.0.0.1", "127.0.0.1."},
                             {"127.0.0.1", "127.1"},
                             {"127.0.0.1", "0x7f000001"},
                             {"10.0.0.7", "::FFFF:a00:7"},
                             {"fd00::7", "fd00:0:0::0007"}}) {
    EXPECT_TRUE(MayBeSameHost(a, b) && MayBeSameHost(b, a)) << b;
  }
  for (const char* other : {"example", "a.b.example", "hub", "1", "."}) {
    EXPECT_FALSE(MayBeSameHost("*.example", other)) << other;
  }
}

TEST(Subject, HostsAreNamesOrAddresses) {
  for (const char* good : {"a", "coordinator.example", "*.example", "10.0.0.7",
                           "fd00::7", "robot_1.local", "7.example"}) {
    EXPECT_OK(CheckSubject({good, "coordinator", {}}));
    EXPECT_OK(CheckSubject({"x", "client", {good}}));
  }
  for (const char* bad :
       {"", ".", "a..b", "a.example:7070", "https://a", "10.0.0.256", "a b",
        "a,DNS:b", "-a", "a.*", "[::1]", "DNS:a"}) {
    EXPECT_THAT(CheckSubject({"x", "client", {bad}}),
                StatusIs(StatusCode::kInvalidArgument, "host name"))
        << bad;
    EXPECT_THAT(CheckSubject({bad, "coordinator", {}}),
                StatusIs(StatusCode::kInvalidArgument, "host name"));
  }
}

TEST(Subject, RolesAreThoseOfThePolicy) {
  EXPECT_THAT(CheckSubject({"x", "king", {}}),
              StatusIs(StatusCode::kInvalidArgument, "expected client"));
}

}  // namespace
}  // namespace parley
