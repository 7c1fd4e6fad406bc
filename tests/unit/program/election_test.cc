#include "server/program/election.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <deque>
#include <filesystem>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/files/file_io.h"
#include "server/program/lease_election.h"
#include "tests/support/status_matchers.h"

namespace parley::election_test {
namespace {

struct FakeApi final : LeaseApi {
  absl::StatusOr<LeaseReply> Send(const std::string& method,
                                  const std::string& /*body*/,
                                  absl::Duration limit) override {
    absl::StrAppend(&sent, method, " ");
    timeout = limit;
    if (replies.empty()) return absl::UnavailableError("no reply");
    LeaseReply reply = replies.front();
    replies.pop_front();
    return reply;
  }
  absl::Time Now() override { return now; }

  std::deque<LeaseReply> replies;
  std::string sent;
  absl::Duration timeout;
  absl::Time now;
};

LeaseReply HeldBy(const char* holder) {
  return {200, absl::StrCat(R"({"metadata": {"resourceVersion": "1"},)",
                            R"("spec": {"holderIdentity": ")", holder, "\"}}")};
}

class LeaseElectionTest : public ::testing::Test {
 protected:
  // Returns the requests and the outcome of a campaign `seconds` later.
  std::string Campaign(int seconds, std::deque<LeaseReply> replies) {
    api_->now += absl::Seconds(seconds);
    api_->replies = std::move(replies);
    const absl::StatusOr<std::string> leader = election_->Campaign();
    const std::string sent = std::exchange(api_->sent, "");
    if (leader.ok()) return sent + (leader->empty() ? "leads" : "follows");
    return sent + (absl::IsUnavailable(leader.status()) ? "retries" : "fails");
  }

  FakeApi* const api_ = new FakeApi;
  const std::unique_ptr<Election> election_ = MakeLeaseElection(
      {"lease", absl::Seconds(15), ""}, "me", std::unique_ptr<LeaseApi>(api_));
};

TEST_F(LeaseElectionTest, HasTheLimitsOfClientGo) {
  EXPECT_EQ(Campaign(0, {}), "GET retries");
  EXPECT_EQ(api_->timeout, absl::Seconds(5));
  EXPECT_EQ(election_->renew_within(), absl::Seconds(10));
  EXPECT_EQ(election_->renew_every(), absl::Seconds(2));
}

TEST_F(LeaseElectionTest, RenewsWithOneRequestUnlessTheLeaseHasChanged) {
  EXPECT_EQ(Campaign(0, {{404}, HeldBy("me")}), "GET POST leads");
  EXPECT_EQ(Campaign(2, {HeldBy("me")}), "PUT leads");
  EXPECT_EQ(Campaign(2, {{409}, HeldBy("me"), HeldBy("me")}),
            "PUT GET PUT leads");
  EXPECT_EQ(Campaign(2, {{409}, HeldBy("other")}), "PUT GET follows");
  EXPECT_EQ(Campaign(14, {HeldBy("other")}), "GET follows");
  EXPECT_EQ(Campaign(1, {HeldBy("other"), HeldBy("me")}), "GET PUT leads");
}

TEST_F(LeaseElectionTest, OnlyAnInvalidLeaseIsFinal) {
  for (const int status : {200, 401, 403, 429, 500}) {
    EXPECT_EQ(Campaign(0, {{status}}), "GET retries") << status;
  }
  EXPECT_EQ(Campaign(0, {{404}, {422}}), "GET POST fails");
}

TEST_F(LeaseElectionTest, HonoursRetryAfter) {
  EXPECT_EQ(Campaign(0, {{429, "", "3"}}), "GET retries");
  EXPECT_EQ(Campaign(2, {}), "retries");
  EXPECT_EQ(Campaign(1, {{503, "", "86400"}}), "GET retries");
  EXPECT_EQ(Campaign(6, {}), "retries");
  EXPECT_EQ(Campaign(1, {{403, "", "3"}}), "GET retries");
  EXPECT_EQ(Campaign(0, {{429, "", "soon"}}), "GET retries");
  EXPECT_EQ(Campaign(0, {HeldBy(""), HeldBy("me")}), "GET PUT leads");
}

TEST(LockElection, ReplacesOnlyALeaderThatHasStoppedRenewing) {
  const std::string folder =
      absl::StrCat(::testing::TempDir(), "/election-", getpid());
  // A record expires as soon as it is seen twice.
  ASSERT_OK_AND_ASSIGN(auto first,
                       MakeLockElection(folder, absl::Nanoseconds(1)));
  ASSERT_OK_AND_ASSIGN(auto second,
                       MakeLockElection(folder, absl::Nanoseconds(1)));
  const auto leads = [](Election& one) {
    return one.Campaign().value().empty();
  };
  for (int i = 0; i < 5; ++i) {
    EXPECT_TRUE(leads(*first));
    EXPECT_FALSE(leads(*second));
  }
  EXPECT_TRUE(leads(*second) || leads(*second));
  EXPECT_FALSE(leads(*first));
  std::filesystem::remove_all(folder);
}

}  // namespace
}  // namespace parley::election_test
