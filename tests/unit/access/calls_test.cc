// What the gRPC services make of callers' certificates.
#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/rpc/admin_client.h"
#include "client/rpc/coordinator_client.h"
#include "common/wire/chunk.h"
#include "server/access/access.h"
#include "server/rpc/admin_socket.h"
#include "server/rpc/server.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/rpc/fake_coordinator.h"
#include "tests/unit/rpc/test_certificates.h"
#include "tests/unit/store/folder.h"

namespace parley {
namespace {

using absl::StatusCode;
using Session = FakeCoordinator::Session;

// Of a coordinator with a queue. Used by one call at a time.
class FakeQueue final : public RunAdmin {
 public:
  void Add(const std::string& name, v1::RunState state,
           const std::string& submitted_by) {
    v1::RunStatus& run = runs.emplace_back();
    run.set_run(name);
    run.set_state(state);
    run.set_submitted_by(submitted_by);
  }

  absl::StatusOr<uint64_t> Watch(const std::string&,
                                 StatusCallback on_change) override {
    on_change(runs.front());
    return 1;
  }
  void Unwatch(uint64_t) override {}
  absl::StatusOr<std::string> Stop(const std::string& run,
                                   const std::string&) override {
    stopped.push_back(run);
    return run;
  }
  void Submit(v1::SubmitRequest request, SubmitDone done) override {
    v1::SubmitReply reply;
    reply.set_run("new-1");
    Add(reply.run(), v1::QUEUED, request.submitted_by());
    std::move(done)(std::move(reply));
  }
  absl::StatusOr<std::string> FolderOf(const std::string&) override {
    if (folder.empty()) return absl::NotFoundError("no folder");
    return folder;
  }
  std::vector<v1::RunStatus> Runs() override { return runs; }

  std::vector<v1::RunStatus> runs;
  std::vector<std::string> stopped;
  std::string folder;  // of all runs
};

class EmptySource final : public ChunkSource {
 public:
  std::optional<ChunkView> Next() override { return std::nullopt; }
};

class CallsTest : public testing::Test {
 protected:
  CallsTest()
      : folder_(TestFolder()),
        access_(*AuditLog::Open(Audit()), {certificates_.authority(), "", "",
                                           certificates_.Path("crl.pem")}) {
    WriteAll(certificates_.Path("list"), "");
    WriteAll(certificates_.Path("ca.cnf"),
             "[ca]\ndefault_ca=d\n[d]\ndatabase=list\ndefault_md=sha256\n"
             "default_crl_days=2\ncertificate=ca.pem\nprivate_key=ca.key\n");
    RunCa("-gencrl -out crl.pem");
    coordinator_.echo = true;
    queue_.Add("old-1", v1::FINISHED, "alice");
    RpcServer::Options options;
    options.security.tls = certificates_.Make("server", true);
    options.security.tls.ca = certificates_.authority();
    server_ = *RpcServer::Start(options, &coordinator_, &queue_, &access_);
  }
  void RunCa(const std::string& arguments) {
    const std::string command = absl::StrCat("cd ", certificates_.Path(""),
                                             " && openssl ca -config ca.cnf ",
                                             arguments, " 2>> openssl.log");
    ASSERT_EQ(std::system(command.c_str()), 0);
  }
  std::string Audit() const { return folder_ + "/audit"; }
  void SetPolicy(const char* text) {
    access_.SetPolicy(*Policy::Parse(text, "policy"));
  }
  DialOptions As(const std::string& name) {
    DialOptions options;
    options.security.tls = certificates_.Make(name, false);
    options.security.tls.ca = certificates_.authority();
    return options;
  }
  std::string address() const {
    return absl::StrCat("127.0.0.1:", server_->port());
  }
  std::unique_ptr<AdminClient> Admin(const std::string& name) {
    return *AdminClient::Create(address(), As(name));
  }

  const std::string folder_;
  TestCertificates certificates_;
  FakeCoordinator coordinator_;
  FakeQueue queue_;
  Access access_;
  std::unique_ptr<RpcServer> server_;
};

TEST_F(CallsTest, EachCallTakesARole) {
  SetPolicy(
      "rule { name: 'site' role: CLIENT }"
      "rule { name: 'eye' role: VIEWER }");
  const auto site = Admin("site"), eye = Admin("eye");
  const auto take = [](absl::string_view) { return absl::OkStatus(); };
  const auto go_on = [](const v1::RunStatus&) { return true; };
  v1::SubmitRequest request;
  EXPECT_OK(eye->GetStatus());
  EXPECT_OK(eye->ListRuns());
  EXPECT_OK(eye->Watch("", go_on));
  EXPECT_THAT(eye->ReadFile("", v1::RUN_FILE_MODEL, 0, take),
              StatusIs(StatusCode::kNotFound, "no folder"));
  EXPECT_THAT(eye->Submit(request),
              StatusIs(StatusCode::kPermissionDenied, "role analyst"));
  EXPECT_THAT(eye->Stop("", ""),
              StatusIs(StatusCode::kPermissionDenied, "role operator"));
  for (const absl::Status& refused :
       {site->GetStatus().status(), site->ListRuns().status(),
        site->Watch("", go_on),
        site->ReadFile("", v1::RUN_FILE_MODEL, 0, take)}) {
    EXPECT_THAT(refused, StatusIs(StatusCode::kPermissionDenied,
                                  "'site' may not view runs"));
  }
  // Which it trains.
  EXPECT_THAT(site->ReadFile("", v1::RUN_FILE_EXPORTED, 0, take),
              StatusIs(StatusCode::kNotFound, "no folder"));

  CoordinatorClient client(As("eye"));
  RecordingListener listener;
  const auto session = client.OpenSession(address(), &listener);
  EXPECT_THAT(listener.AwaitClosed(),
              StatusIs(StatusCode::kPermissionDenied, "role site"));
  // Without which it would dial again and again.
  EXPECT_TRUE(absl::StrContains(
      listener.AwaitMessages(1).at(0).goodbye().reason(), "role site"));
  EmptySource source;
  for (const bool up : {true, false}) {
    DoneStatus done;
    std::unique_ptr<Transfer> transfer =
        up ? client.Upload({}, &source, done.callback())
           : client.Download({}, nullptr, done.callback());
    EXPECT_THAT(done.Await(),
                StatusIs(StatusCode::kPermissionDenied, "role site"));
  }
  const std::string audit = ReadAll(Audit());
  const std::string refusal = "transfer: 'eye' may not";
  EXPECT_NE(audit.find(refusal), audit.rfind(refusal)) << audit;  // twice
}

TEST_F(CallsTest, AuditsARefusalIfTheClientHangsUpAfterItsGoodbye) {
  SetPolicy("rule { name: 'site' role: CLIENT }");
  CoordinatorClient client(As("site"));
  RecordingListener listener;
  auto session = client.OpenSession(address(), &listener);
  const auto sink =
      coordinator_.Await(1, [](const Session& s) { return s.sink != nullptr; })
          .sink;
  v1::ServerMessage goodbye;
  goodbye.mutable_goodbye()->set_reason("the name is wrong");
  sink->Send(goodbye);
  listener.AwaitMessages(1);
  session.reset();
  coordinator_.Await(1, [](const Session& s) { return s.closed.has_value(); });
  sink->Close(absl::PermissionDeniedError("the name is wrong"));
  EXPECT_TRUE(absl::StrContains(ReadAll(Audit()), "the name is wrong"));
}

TEST_F(CallsTest, WhatGoesOnEndsWithTheRightToIt) {
  constexpr char kEye[] = "rule { name: 'eye' role: VIEWER }";
  constexpr char kNobody[] = "rule { name: '-' role: VIEWER }";
  const auto eye = Admin("eye");
  queue_.runs.front().set_state(v1::RUNNING);
  SetPolicy(kEye);
  EXPECT_THAT(eye->Watch("",
                         [&](const v1::RunStatus&) {
                           SetPolicy(kNobody);
                           return true;
                         }),
              StatusIs(StatusCode::kPermissionDenied, "role viewer"));

  // More than is on its way while the first piece is read.
  queue_.folder = folder_;
  WriteAll(folder_ + "/run.textproto", "name: \"run\"");
  WriteAll(folder_ + "/report.html", "");
  std::filesystem::resize_file(folder_ + "/report.html", 64 << 20);
  SetPolicy(kEye);
  EXPECT_THAT(eye->ReadFile("", v1::RUN_FILE_REPORT, 0,
                            [&](absl::string_view) {
                              SetPolicy(kNobody);
                              return absl::OkStatus();
                            }),
              StatusIs(StatusCode::kPermissionDenied, "role viewer"));

  SetPolicy(kEye);
  EXPECT_FALSE(eye->ReadFile("", v1::RUN_FILE_MODEL, 0,
                             [](auto) { return absl::OkStatus(); })
                   .ok());  // there is none, but it was let in
  EXPECT_TRUE(absl::StrContains(ReadAll(Audit()), R"("event":"read")"));
}

TEST_F(CallsTest, AResearcherStopsTheRunsThatAreTheirOwn) {
  SetPolicy("rule { name: ['alice', 'bob'] role: RESEARCHER }");
  const auto alice = Admin("alice"), bob = Admin("bob");
  v1::SubmitRequest request;
  request.set_submitted_by("bob");
  EXPECT_OK(alice->Submit(request));
  EXPECT_EQ(queue_.runs.back().submitted_by(), "alice");
  // The one that an empty name means: the next in the queue.
  EXPECT_THAT(bob->Stop("", ""),
              StatusIs(StatusCode::kPermissionDenied, "run new-1: 'bob'"));
  EXPECT_OK(alice->Stop("", "enough"));
  queue_.Add("other-1", v1::RUNNING, "");
  EXPECT_THAT(alice->Stop("", ""),
              StatusIs(StatusCode::kPermissionDenied, "run other-1: "));
  EXPECT_THAT(alice->Stop("none", ""),
              StatusIs(StatusCode::kPermissionDenied, "run none: "));
  EXPECT_EQ(queue_.stopped, std::vector<std::string>{"new-1"});

  ASSERT_OK_AND_ASSIGN(const auto socket,
                       AdminSocket::Open(folder_, &queue_, 1000, &access_));
  const auto owner =
      *AdminClient::Create(absl::StrCat("unix:", folder_, "/admin.socket"), {});
  EXPECT_OK(owner->Stop("other-1", ""));
  const std::string audit = ReadAll(Audit());
  EXPECT_TRUE(absl::StrContains(audit, R"("event":"submitted","name":"alice")"))
      << audit;
  EXPECT_TRUE(absl::StrContains(audit, R"("run":"new-1","reason":"enough")"))
      << audit;
  EXPECT_TRUE(absl::StrContains(audit, R"("address":"admin.socket")")) << audit;
}

TEST_F(CallsTest, AuditsRejectedUpdateAndAnySessionError) {
  CoordinatorClient client(As("site"));
  RecordingListener listener;
  const auto session = client.OpenSession(address(), &listener);
  session->Send({});
  const auto sink =
      coordinator_
          .Await(1, [](const Session& s) { return !s.messages.empty(); })
          .sink;
  v1::ServerMessage rejection;
  rejection.mutable_verdict()->set_reason("not finite");
  sink->Send(rejection);
  sink->Close(absl::UnimplementedError("a new rule"));
  EXPECT_FALSE(listener.AwaitClosed().ok());
  const std::string audit = ReadAll(Audit());
  for (const char* text : {R"("event":"refused","name":"site")",
                           "update: not finite", "a new rule"}) {
    EXPECT_TRUE(absl::StrContains(audit, text)) << audit;
  }
}

TEST_F(CallsTest, WhoseCertificateIsRevokedIsTakenOutOfItsRunAtOnce) {
  CoordinatorClient client(As("site")), other(As("other"));
  RecordingListener listener, others;
  auto session = client.OpenSession(address(), &listener);
  session->Send({});
  const auto joined = [](const Session& s) { return !s.messages.empty(); };
  v1::ServerMessage welcome;
  welcome.set_run("r-1");
  welcome.set_term(3);
  welcome.mutable_registered()->set_token("token");
  coordinator_.Await(1, joined).sink->Send(welcome);
  auto stays = other.OpenSession(address(), &others);
  stays->Send({});
  coordinator_.Await(2, joined);

  RunCa("-revoke site.pem");
  RunCa("-gencrl -out crl.pem");
  access_.ReviewOpenCalls();

  EXPECT_THAT(listener.AwaitClosed(),
              StatusIs(StatusCode::kPermissionDenied, "revoked on 2"));
  EXPECT_TRUE(absl::StrContains(
      listener.AwaitMessages(3).back().goodbye().reason(), "revoked on 2"));
  // The run does not wait for it.
  const v1::ClientMessage last =
      coordinator_.Await(1, [](const Session& s) { return !!s.closed; })
          .messages.back();
  EXPECT_TRUE(last.has_leave());
  EXPECT_EQ(last.run(), "r-1");
  EXPECT_EQ(last.term(), 3u);
  EXPECT_TRUE(absl::StrContains(ReadAll(Audit()), R"("event":"ended")"));
  // A new call is refused as well, and nobody else is.
  RecordingListener again;
  session = client.OpenSession(address(), &again);
  EXPECT_THAT(again.AwaitClosed(),
              StatusIs(StatusCode::kPermissionDenied, "revoked on 2"));
  stays->Send({});
  EXPECT_EQ(others.AwaitMessages(2).size(), 2u);
}

}  // namespace
}  // namespace parley
