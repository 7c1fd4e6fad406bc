#include "server/host/site_directory.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/report/run_status.h"
#include "common/wire/protocol.h"
#include "server/host/site_file.h"
#include "server/run/dismissal.h"

namespace parley {
namespace {

using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;
using ::testing::SizeIs;
using Id = SiteDirectory::Id;
using Notice = v1::SiteNotice;

constexpr int64_t kStart = 1'800'000'000;
constexpr int64_t kDay = 86400;

class SiteDirectoryTest : public testing::Test {
 protected:
  SiteDirectoryTest() {
    runs_[0].set_run("a");
    runs_[0].set_state(v1::RUNNING);
    runs_[0].set_round(3);
  }

  SiteDirectory::Options Options() {
    return {.runs = [this] { return runs_; },
            .now = [this] { return absl::FromUnixSeconds(now_); },
            .log = [this](LogLevel,
                          absl::string_view line) { log_.emplace_back(line); },
            .max_absent = 100};
  }
  Id Register(const std::string& name,
              const SiteDirectory::Certificate& certificate = {}) {
    const Id id = sites_.Open(certificate);
    v1::ClientMessage message;
    v1::Register& hello = *message.mutable_register_();
    hello.set_protocol_version(kProtocolVersion);
    hello.set_name(name);
    hello.set_incarnation(1);
    if (!offer_.name().empty()) *hello.add_datasets() = offer_;
    hello.set_software(software_);
    hello.mutable_features()->Assign(features_.begin(), features_.end());
    sites_.OnReceived(id, message);
    return id;
  }
  void Join(Id id) {
    v1::ServerMessage message;
    message.set_run("a");
    message.mutable_registered();
    sites_.OnSent(id, message);
  }
  void Notify(Id id, Notice::Kind kind, const std::string& run = "",
              const std::string& text = "") {
    v1::ClientMessage message;
    message.mutable_notice()->set_kind(kind);
    message.mutable_notice()->set_run(run);
    message.mutable_notice()->set_text(text);
    sites_.OnReceived(id, message);
  }
  void SendLeave(Id id, bool temporary) {
    v1::ClientMessage message;
    message.mutable_leave()->set_reason("signal");
    message.mutable_leave()->set_temporary(temporary);
    sites_.OnReceived(id, message);
  }
  void Leave(Id id, bool temporary) {
    SendLeave(id, temporary);
    sites_.Close(id, absl::OkStatus());
  }
  void Break(Id id) { sites_.Close(id, absl::CancelledError("ended")); }
  v1::SiteStatus First() { return sites_.List().site().at(0); }
  std::vector<std::string> Names() {
    const v1::ListSitesReply reply = sites_.List();
    std::vector<std::string> names;
    for (const v1::SiteStatus& site : reply.site()) {
      names.push_back(site.name());
    }
    return names;
  }

  int64_t now_ = kStart;
  v1::OfferedDataset offer_;
  std::string software_ = "parley-client 0.1.0";
  std::vector<std::string> features_;
  std::vector<v1::RunStatus> runs_{1};
  std::vector<std::string> log_;
  SiteDirectory sites_{Options()};
};

TEST_F(SiteDirectoryTest, ClientWithItsOwnTrainerOffersNoTable) {
  Register("b");
  features_ = {kSurveyFeature};
  Register("c");
  const v1::ListSitesReply list = sites_.List();
  EXPECT_TRUE(list.site(0).only_datasets());
  EXPECT_FALSE(list.site(1).only_datasets());
}

TEST_F(SiteDirectoryTest, LongListDropsDetailsBeforeColumns) {
  offer_.set_name("cohort");
  for (int i = 0; i < 150; ++i) {
    offer_.add_columns(absl::StrCat(std::string(90, 'c'), i));
    offer_.add_details()->set_label(std::string(90, 'l'));
  }
  for (int i = 100; i < 300; ++i) Register(absl::StrCat("site", i));
  EXPECT_THAT(First().datasets(0).details(), SizeIs(150));
  const v1::OfferedDataset last = sites_.List().site(199).datasets(0);
  EXPECT_THAT(last.details(), IsEmpty());
  EXPECT_THAT(last.columns(), SizeIs(150));
  for (int i = 300; i < 500; ++i) Register(absl::StrCat("site", i));
  EXPECT_THAT(First().datasets(0).details(), IsEmpty());
  EXPECT_THAT(First().datasets(0).columns(), SizeIs(150));
  EXPECT_THAT(sites_.List().site(399).datasets(0).columns(), IsEmpty());
}

TEST_F(SiteDirectoryTest, FollowsASiteThroughARun) {
  const Id lobby = Register("north");
  EXPECT_EQ(First().state(), "idle");
  EXPECT_EQ(First().software(), "parley-client 0.1.0");
  const Id run = Register("north");
  Join(run);
  EXPECT_EQ(First().state(), "active");
  EXPECT_EQ(First().task(), "a: round 3, waiting");
  v1::ClientStatus& row = *runs_[0].add_client();
  row.set_name("north");
  row.set_state("training");
  row.set_progress(0.25);
  EXPECT_EQ(First().task(), "a: round 3, training 25 %");

  v1::ClientMessage failed;
  failed.mutable_task_failed()->set_reason("no\x1b[2Jmemory");
  sites_.OnReceived(run, failed);
  sites_.Close(run, absl::OkStatus());
  EXPECT_EQ(First().state(), "idle");
  EXPECT_EQ(First().task(), "");
  EXPECT_EQ(First().last_error(), "run a: no\\u001b[2Jmemory");

  now_ += 1;
  Break(lobby);
  EXPECT_EQ(First().state(), "disconnected");
  now_ += 15;
  EXPECT_EQ(First().state(), "lost");
  EXPECT_EQ(First().last_contact(), kStart + 1);
}

TEST_F(SiteDirectoryTest, ErrorEndsWithALaterRunOrAfterADay) {
  const auto take_part = [this](const std::string& run, bool fails) {
    const Id id = Register("north");
    v1::ServerMessage sent;
    sent.set_run(run);
    sent.mutable_registered();
    sites_.OnSent(id, sent);
    v1::ClientMessage failed;
    failed.mutable_task_failed()->set_reason("no memory");
    if (fails) sites_.OnReceived(id, failed);
    sent.mutable_goodbye()->set_run_over(true);
    sites_.OnSent(id, sent);
    sites_.Close(id, absl::OkStatus());
  };
  take_part("a", true);
  EXPECT_THAT(First().last_error(), HasSubstr("no memory"));
  take_part("b", false);
  EXPECT_EQ(First().last_error(), "");
  EXPECT_EQ(First().last_error_time(), 0);

  take_part("c", true);
  now_ += kDay - 1;
  sites_.Tick();
  EXPECT_THAT(First().last_error(), HasSubstr("run c"));
  now_ += 1;
  sites_.Tick();
  EXPECT_EQ(First().last_error(), "");
}

TEST_F(SiteDirectoryTest, SiteIsIdleAfterARunThatEndedWithoutAGoodbye) {
  Join(Register("north"));
  runs_[0].set_state(v1::FINISHED);
  sites_.Tick();
  EXPECT_EQ(First().state(), "idle");
  EXPECT_THAT(First().runs(), IsEmpty());
}

TEST_F(SiteDirectoryTest, LeaveInOneSessionCountsForAll) {
  const Id lobby = Register("north");
  Leave(Register("north"), false);
  Break(lobby);
  now_ += kDay;
  EXPECT_EQ(First().state(), "left");
  EXPECT_EQ(First().detail(), "signal");
}

TEST_F(SiteDirectoryTest, SiteThatRefusesARunOfAQueueHasNotLeft) {
  const Id id = Register("north");
  v1::ServerMessage welcome;
  welcome.mutable_registered()->set_more_runs(true);
  sites_.OnSent(id, welcome);
  v1::ClientMessage refusal;
  refusal.mutable_leave()->set_unfit(true);
  sites_.OnReceived(id, refusal);
  sites_.Close(id, absl::OkStatus());
  EXPECT_EQ(First().state(), "disconnected");

  const Id sent_away = Register("north");
  v1::ServerMessage goodbye;
  goodbye.mutable_goodbye()->set_more_runs(true);
  sites_.OnSent(sent_away, goodbye);
  sites_.Close(sent_away, absl::OkStatus());
  EXPECT_EQ(First().state(), "disconnected");
}

TEST_F(SiteDirectoryTest, SiteBetweenTwoRunsOfAQueueHasNotLeft) {
  const Id id = Register("north");
  Join(id);
  v1::ServerMessage goodbye;
  goodbye.mutable_goodbye()->set_more_runs(true);
  goodbye.mutable_goodbye()->set_run_over(true);
  sites_.OnSent(id, goodbye);
  sites_.Close(id, absl::OkStatus());
  EXPECT_EQ(First().state(), "disconnected");
}

TEST_F(SiteDirectoryTest, SilentSiteIsLostWhileAnotherSessionLingers) {
  const Id lobby = Register("north"), run = Register("north");
  now_ += 15;
  sites_.Close(run, absl::DeadlineExceededError("no heartbeat"));
  EXPECT_EQ(First().state(), "lost");
  now_ += 30;
  Break(lobby);
  EXPECT_EQ(First().state(), "lost");
  EXPECT_EQ(First().last_contact(), kStart);
  Register("north");
  EXPECT_EQ(First().state(), "idle");
}

TEST_F(SiteDirectoryTest, RefusalsAreListedUnderTheCertificatesName) {
  const absl::Status denied = absl::PermissionDeniedError("revoked");
  sites_.Close(sites_.Open({}), denied);
  sites_.Close(Register("not a name"), denied);
  EXPECT_THAT(Names(), IsEmpty());
  sites_.Close(Register("north", {.name = "south"}), denied);
  EXPECT_THAT(Names(), ElementsAre("south"));
  EXPECT_EQ(First().state(), "refused");
  EXPECT_EQ(First().detail(), "revoked");
}

TEST_F(SiteDirectoryTest, SiteThatOneRunRefusesIsExpectedBack) {
  const Id id = Register("north");
  v1::ServerMessage message;
  message.set_run("a");
  message.mutable_goodbye()->set_reason("it lacks a feature");
  message.mutable_goodbye()->set_more_runs(true);
  sites_.OnSent(id, message);
  sites_.Close(id, absl::FailedPreconditionError("it lacks a feature"));
  EXPECT_EQ(First().state(), "disconnected");
  EXPECT_EQ(First().last_error(), "run a: it lacks a feature");
}

TEST_F(SiteDirectoryTest, ForgottenSiteReturnsOnlyIfAdmitted) {
  const Id id = Register("north", {.name = "north"});
  EXPECT_TRUE(absl::IsFailedPrecondition(sites_.Forget("north")));
  Break(id);
  EXPECT_TRUE(sites_.Forget("north").ok());
  EXPECT_TRUE(absl::IsNotFound(sites_.Forget("north")));
  sites_.Close(sites_.Open({.name = "north"}), absl::PermissionDeniedError(""));
  EXPECT_THAT(Names(), IsEmpty());
  Register("north", {.name = "north"});
  EXPECT_THAT(Names(), ElementsAre("north"));
}

TEST_F(SiteDirectoryTest, NoticeOfARunOutlivesItsSession) {
  const auto hold = [this] {
    const Id id = Register("north");
    Join(id);
    Notify(id, Notice::AWAITING_APPROVAL, "a", "ask Kim");
    Leave(id, true);
    EXPECT_EQ(First().state(), "waiting for approval");
    EXPECT_EQ(First().detail(), "waiting for approval of run a: ask Kim");
  };
  hold();
  const Id lobby = Register("north");
  sites_.Tick();
  EXPECT_EQ(First().state(), "waiting for approval");
  const Id approved = Register("north");
  Join(approved);
  EXPECT_EQ(First().state(), "active");
  Leave(approved, false);

  hold();
  EXPECT_THAT(log_, SizeIs(1));
  Notify(lobby, Notice::KIND_UNSPECIFIED, "a");
  EXPECT_EQ(First().state(), "idle");

  hold();
  runs_[0].set_state(v1::STOPPED);
  sites_.Tick();
  EXPECT_EQ(First().state(), "idle");
}

TEST_F(SiteDirectoryTest, SiteThatHoldsARunInAnOpenSession) {
  const Id id = Register("north");
  const auto hold = [&] {
    Join(id);
    Notify(id, Notice::AWAITING_APPROVAL, "a", "waiting for approval");
    SendLeave(id, true);
    EXPECT_EQ(First().detail(), "waiting for approval (run a)");
    EXPECT_EQ(First().state(), "waiting for approval");
  };
  hold();
  v1::ClientMessage again;
  again.mutable_register_();
  sites_.OnReceived(id, again);
  EXPECT_EQ(First().state(), "active");
  hold();
  EXPECT_THAT(log_, SizeIs(3));
  // A phase calls a client lost that has stepped out.
  v1::ClientStatus& row = *runs_[0].add_client();
  row.set_name("north");
  row.set_state("lost");
  EXPECT_EQ(First().task(), "");
  Break(id);
  now_ += 15;
  EXPECT_EQ(First().state(), "lost");
}

TEST_F(SiteDirectoryTest, NoticeWithoutARunEndsWithItsSession) {
  Register("north");
  const Id id = Register("north");
  Notify(id, Notice::TRANSFER_REFUSED, "", "413");
  Notify(id, Notice::OUTSIDE_HOURS);
  EXPECT_EQ(First().state(), "outside hours");
  EXPECT_THAT(First().detail(), Not(HasSubstr("413")));
  Break(id);
  EXPECT_EQ(First().state(), "idle");
  EXPECT_THAT(First().last_error(), HasSubstr("413"));
}

TEST_F(SiteDirectoryTest, NoticesAreBoundedAndTheLastIsLogged) {
  const Id id = Register("north");
  for (int i = 0; i < 1000; ++i) {
    Notify(id, static_cast<Notice::Kind>(1 + i % 7), absl::StrCat(i),
           absl::StrCat("text ", i, std::string(5000, '\x1b')));
  }
  EXPECT_LT(First().ByteSizeLong(), 3000);
  EXPECT_THAT(log_, SizeIs(SiteDirectory::kSiteLines));
  now_ += 60;
  sites_.Tick();
  EXPECT_THAT(log_.back(),
              AllOf(HasSubstr("site north: "), HasSubstr("text 999"),
                    Not(HasSubstr("\x1b"))));
}

TEST_F(SiteDirectoryTest, ExpiringCertificateIsLoggedDaily) {
  Register("north", {"north", kStart - 300 * kDay, kStart + 31 * kDay});
  Register("short", {"short", kStart, kStart + 9 * kDay});
  sites_.Tick();
  EXPECT_THAT(log_, IsEmpty());
  now_ += kDay;
  sites_.Tick();
  sites_.Tick();
  EXPECT_THAT(log_, ElementsAre(HasSubstr("site north")));
  now_ += 5 * kDay;
  sites_.Tick();
  EXPECT_THAT(log_, SizeIs(3));
}

TEST_F(SiteDirectoryTest, ProblemsComeFirstThenNames) {
  Register("s-10");
  Register("s-9");
  Register("s-11", {"s-11", kStart - 300 * kDay, kStart + kDay});
  Break(Register("s-12"));
  EXPECT_THAT(Names(), ElementsAre("s-12", "s-11", "s-9", "s-10"));
}

TEST_F(SiteDirectoryTest, FloodOfNamesDisplacesNoEstablishedSite) {
  const Id old = Register("old");
  now_ += 60;
  Break(old);
  Register("connected");
  for (int i = 0; i < 5000; ++i) Break(Register(absl::StrCat("flood-", i)));
  EXPECT_LE(Names().size(), 101);
  EXPECT_THAT(Names(), testing::IsSupersetOf({"old", "connected"}));
  EXPECT_LE(log_.size(), SiteDirectory::kTotalLines);
}

TEST_F(SiteDirectoryTest, SnapshotSurvivesARestartAndDamage) {
  Register("connected", {"connected", kStart, kStart + 5});
  sites_.Close(Register("dismissed"), Dismissal("shutdown"));
  Leave(Register("left"), false);
  Break(Register("retired"));
  ASSERT_TRUE(sites_.Forget("retired").ok());
  std::string text = "{\"name\": \n";
  for (const v1::SiteStatus& site : sites_.Snapshot()) {
    absl::StrAppend(&text, StatusLine(site), "\n");
  }
  const ParsedSites parsed = ParseSites(text);
  EXPECT_EQ(parsed.damaged_lines, 1);

  now_ += 100;
  SiteDirectory next(Options());
  next.Restore(parsed.sites);
  EXPECT_EQ(next.List().site(0).state(), "disconnected");
  now_ += 15;
  const v1::ListSitesReply reply = next.List();
  ASSERT_EQ(reply.site_size(), 3);
  EXPECT_EQ(reply.site(0).detail(), "its certificate has expired");
  EXPECT_EQ(reply.site(0).last_contact(), kStart);
  EXPECT_EQ(reply.site(1).state(), "lost");
  EXPECT_EQ(reply.site(2).state(), "left");
}

}  // namespace
}  // namespace parley
