#include "server/access/access.h"

#include <gtest/gtest.h>

#include <fstream>
#include <memory>

#include "absl/time/clock.h"
#include "server/access/access_files.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/rpc/signed_files.h"

namespace parley {
namespace {

class CountedCall final : public OpenCall {
 public:
  using OpenCall::OpenCall;
  void Expel(const absl::Status&) override { ++expelled; }
  void Interrupt(const absl::Status&) override { ++interrupted; }
  int expelled = 0, interrupted = 0;
};

TEST(AccessTest, ACertificateThatHasEndedLetsNobodyInAnyMore) {
  const TestAuthority authority;
  const SignedFiles files("server");
  files.WriteCa(authority.ca());
  Access access(nullptr, {files.tls().ca, "", ""});
  const absl::Time now = absl::Now();
  const Caller ended{
      .name = "site-1",
      .certificate =
          authority
              .Make("site-1", {now - absl::Hours(2), now - absl::Hours(1)},
                    "client")
              .cert};
  const Caller valid{
      .name = "site-2",
      .certificate =
          authority
              .Make("site-2", TestAuthority::Around(absl::Hours(1)), "client")
              .cert};
  EXPECT_THAT(access.Check(ended, Action::kTakePart),
              StatusIs(absl::StatusCode::kUnauthenticated, "has expired"));
  EXPECT_THAT(access.Check({}, Action::kTakePart),
              StatusIs(absl::StatusCode::kUnauthenticated, "no certificate"));
  EXPECT_OK(access.Check(valid, Action::kTakePart));

  // Who is in already dials again, with the next one.
  const auto was = std::make_shared<CountedCall>(ended, Action::kTakePart);
  const auto stays = std::make_shared<CountedCall>(valid, Action::kTakePart);
  access.Follow(was);
  access.Follow(stays);
  access.ReviewOpenCalls();
  EXPECT_EQ(was->interrupted, 1);
  EXPECT_EQ(was->expelled + stays->expelled + stays->interrupted, 0);
}

TEST(AccessTest, OnlyARuleForItsNamePromotesAViewer) {
  const TestAuthority authority;
  const auto viewer = [&](const std::string& name) {
    return Caller{
        name,
        authority.Make(name, TestAuthority::Around(absl::Hours(1)), "viewer")
            .cert};
  };
  Access access;
  EXPECT_OK(access.Decide(viewer("ann"), Action::kView));
  EXPECT_FALSE(access.Decide(viewer("ann"), Action::kSubmit).ok());
  access.SetPolicy(
      *Policy::Parse("rule { name: ['ann', '*'] role: OPERATOR }", "policy"));
  EXPECT_OK(access.Decide(viewer("ann"), Action::kSubmit));
  EXPECT_OK(access.Decide(viewer("bob"), Action::kView));
  EXPECT_THAT(access.Decide(viewer("bob"), Action::kSubmit),
              StatusIs(absl::StatusCode::kPermissionDenied, "role viewer"));
}

TEST(RefusalCountTest, TellsOfSomeAMinuteAndCountsTheOthers) {
  RefusalCount refusals;
  const absl::Time now = absl::Now();
  int told = 0;
  for (int i = 0; i < 100; ++i) told += refusals.Add({"a"}, "same", now);
  EXPECT_EQ(told, RefusalCount::kPerMinute);
  EXPECT_TRUE(refusals.Add({"b"}, "same", now));
  for (int i = 0; i < 900; ++i) {
    told += refusals.Add({"a"}, std::to_string(i), now);
  }
  EXPECT_EQ(told, RefusalCount::kDistinctPerMinute);
  EXPECT_TRUE(refusals.TakeOmitted(now + absl::Seconds(59)).empty());
  const auto omitted = refusals.TakeOmitted(now + absl::Minutes(1));
  ASSERT_EQ(omitted.size(), 1u);
  EXPECT_EQ(omitted[0].first.name, "a");
  EXPECT_EQ(omitted[0].second, 1000 - told);
  EXPECT_TRUE(refusals.Add({"a"}, "same", now + absl::Minutes(1)));
}

TEST(ChangingFileTest, AFaultIsToldOnceForEachChange) {
  const std::string path = testing::TempDir() + "/changing";
  ChangingFile file(path);
  const absl::Status damaged = absl::InvalidArgumentError("damaged");
  for (const char* text : {"bad", "as bad"}) {
    std::ofstream(path) << text;
    EXPECT_FALSE(file.HasChanged());
    for (const bool is_new : {true, false}) {
      EXPECT_TRUE(file.HasChanged());
      EXPECT_EQ(file.Retry(damaged), is_new);
    }
  }
}

}  // namespace
}  // namespace parley
