#include "client/session/machine/session_machine.h"

#include <functional>
#include <string>

#include "absl/strings/str_join.h"
#include "tests/unit/session/session_machine_fixture.h"

namespace parley {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

// ------------------------------------------------------------- the plain way

TEST_F(SessionMachineTest, TrainsAndReports) {
  EXPECT_THAT(Start(), ElementsAre("dial a:1", "register"));
  EXPECT_EQ(sent_.register_().name(), "ann");
  EXPECT_EQ(sent_.register_().incarnation(), 7);
  EXPECT_THAT(Receive(Registered()), ElementsAre("make trainer"));
  EXPECT_THAT(TrainerMade(), IsEmpty());
  EXPECT_THAT(Task(3), ElementsAre("open 3", "download"));
  EXPECT_EQ(token_, "token 1");
  EXPECT_THAT(Transferred(), ElementsAre("work"));
  EXPECT_THAT(Worked(), ElementsAre("ready 3"));
  EXPECT_EQ(sent_.run(), "run");
  EXPECT_EQ(sent_.term(), 1);
  EXPECT_EQ(sent_.update_ready().base_version(), 2);
  EXPECT_EQ(sent_.update_ready().contributors(), 1);
  EXPECT_EQ(sent_.update_ready().weight(), 10);
  EXPECT_THAT(Grant(3, 0), ElementsAre("upload from 0"));
  EXPECT_THAT(Transferred(), IsEmpty());
  EXPECT_THAT(Verdict(3, true), IsEmpty());
  EXPECT_THAT(Over(3), ElementsAre("drop"));
  EXPECT_THAT(Goodbye(true, false), ElementsAre("hang up", "exit OK"));
  EXPECT_THAT(Task(4), IsEmpty());
  EXPECT_EQ(machine().wake_at(), absl::InfiniteFuture());
}

TEST_F(SessionMachineTest, EvaluatesWithoutUpload) {
  Join();
  EXPECT_THAT(Task(1, 1, v1::EVALUATE), ElementsAre("open 1", "download"));
  EXPECT_THAT(Transferred(), ElementsAre("work"));
  EXPECT_THAT(Worked(), ElementsAre("ready 1"));
  EXPECT_THAT(Verdict(1, true), IsEmpty());
  EXPECT_THAT(Over(1), ElementsAre("drop"));
}

TEST_F(SessionMachineTest, DownloadsWhileItLoadsItsData) {
  Start();
  Receive(Registered());
  EXPECT_THAT(Task(1), ElementsAre("open 1", "download"));
  EXPECT_THAT(Transferred(), IsEmpty());
  EXPECT_THAT(TrainerMade(), ElementsAre("work"));
}

TEST_F(SessionMachineTest, HeartbeatsAtThePaceToldUnlessItSpeaksAnyway) {
  Join();
  EXPECT_THAT(Pass(absl::Milliseconds(3500)),
              ElementsAre("heartbeat", "heartbeat", "heartbeat"));
  Task(1);
  Transferred();
  EXPECT_THAT(Pass(absl::Milliseconds(900)), ElementsAre("heartbeat"));
  Worked();  // 0.4 s after the last one
  EXPECT_THAT(Pass(absl::Milliseconds(999)), IsEmpty());
  EXPECT_THAT(Pass(absl::Milliseconds(1)), ElementsAre("heartbeat"));
}

TEST_F(SessionMachineTest, HeartbeatsTellHowFarTheWorkIs) {
  Join();
  fraction_ = 0.25;  // not of this job, which is not worked on yet
  Task(1);
  EXPECT_THAT(Pass(absl::Seconds(1)), ElementsAre("heartbeat"));
  Transferred();
  fraction_.reset();
  EXPECT_THAT(Pass(absl::Seconds(1)), ElementsAre("heartbeat"));
  fraction_ = 0.25;
  EXPECT_THAT(Pass(absl::Seconds(1)), ElementsAre("progress 1: 0.25"));
  EXPECT_EQ(sent_.term(), 1);
  EXPECT_EQ(sent_.progress().task().client(), "ann");
  fraction_ = 0.75;
  EXPECT_THAT(Pass(absl::Seconds(1)), ElementsAre("progress 1: 0.75"));
  Worked();
  EXPECT_THAT(Pass(absl::Seconds(1)), ElementsAre("heartbeat"));
}

TEST_F(SessionMachineTest, NewTaskCancelsTheOlderOne) {
  Join();
  Task(1);
  EXPECT_THAT(Task(2),
              ElementsAre("stop transfer", "drop", "open 2", "download"));
  Transferred();
  const uint64_t old_job = job_;
  EXPECT_THAT(Task(3), ElementsAre("drop", "open 3", "download"));
  EXPECT_THAT(Step(session_event::Worked{old_job, v1::UpdateReady()}),
              IsEmpty());
}

// As 0.1 does of a client that was lost: the work is the same.
TEST_F(SessionMachineTest, AnotherAttemptGoesOnWithTheWorkOfTheFirst) {
  Join();
  Task(1);
  Transferred();
  EXPECT_THAT(Task(1, /*attempt=*/2), IsEmpty());
  EXPECT_THAT(Worked(), ElementsAre("ready 1"));
  EXPECT_EQ(sent_.update_ready().task().attempt(), 2);
  EXPECT_TRUE(without_chunks_);
  EXPECT_THAT(Task(1, /*attempt=*/3), ElementsAre("ready 1"));
  EXPECT_EQ(sent_.update_ready().task().attempt(), 3);
  // What failed may go well the next time.
  Task(2);
  Transferred();
  Step(session_event::Worked{job_, absl::InternalError("boom")});
  EXPECT_THAT(Task(2, /*attempt=*/2), ElementsAre("open 2", "download"));
}

TEST_F(SessionMachineTest, TaskOverCancelsWork) {
  Join();
  Task(1);
  Transferred();
  EXPECT_THAT(Over(2), IsEmpty());  // of another task
  EXPECT_THAT(Over(1), ElementsAre("drop"));
  EXPECT_THAT(Worked(), IsEmpty());
}

// ----------------------------------------------------------- things amiss

TEST_F(SessionMachineTest, FailingTrainerDoesNotEndTheClient) {
  Join();
  Task(1);
  Transferred();
  EXPECT_THAT(Step(session_event::Worked{job_, absl::InternalError("boom")}),
              ElementsAre("drop", "failed 1: boom"));
  EXPECT_THAT(Over(1), IsEmpty());
  EXPECT_THAT(Task(2), ElementsAre("open 2", "download"));
}

TEST_F(SessionMachineTest, RefusesAKindThatItDoesNotKnow) {
  Join();
  EXPECT_THAT(
      Task(1, 1, static_cast<v1::TaskKind>(9)),
      ElementsAre(
          "failed 1: this client does not support the requested type of task "
          "(kind 9); use the same Parley version as the coordinator"));
}

TEST_F(SessionMachineTest, IgnoresATaskOfSomebodyElse) {
  Join();
  v1::ServerMessage message;
  *message.mutable_task()->mutable_task() = Id(1);
  message.mutable_task()->mutable_task()->set_client("bob");
  EXPECT_THAT(Receive(message), IsEmpty());
}

TEST_F(SessionMachineTest, TrainerThatDoesNotFitIsFinal) {
  Start();
  Receive(Registered());
  Task(1);
  EXPECT_THAT(TrainerMade(absl::FailedPreconditionError("other model")),
              ElementsAre("stop transfer", "drop", "leave"));
  EXPECT_EQ(sent_.leave().reason(), "other model");
  EXPECT_THAT(Lose(), ElementsAre("hang up", "exit FAILED_PRECONDITION"));
}

TEST_F(SessionMachineTest, WhatAnOlderTermAskedForAnswersTheSameInThisOne) {
  model_hash_ = 5;
  Train();
  Lose();
  Wake();
  term_ = 2;
  EXPECT_THAT(Receive(Registered()), IsEmpty());
  EXPECT_THAT(Task(1), ElementsAre("ready 1"));
  EXPECT_EQ(sent_.update_ready().task().term(), 2);
  Grant(1, 0);
  EXPECT_EQ(transfer_task_.term(), 2);
}

TEST_F(SessionMachineTest, WorkGoesOnWhileTheCoordinatorIsStartedAnew) {
  model_hash_ = 5;
  fraction_ = 0.5;
  Join();
  Task(1);
  Transferred();
  Lose();
  Wake();
  term_ = 2;
  EXPECT_THAT(Receive(Registered()), IsEmpty());
  // Nobody has asked for it in this term.
  EXPECT_THAT(Pass(absl::Seconds(1)), ElementsAre("heartbeat"));
  EXPECT_THAT(Task(1), IsEmpty());
  EXPECT_THAT(Pass(absl::Seconds(1)), ElementsAre("progress 1: 0.5"));
  EXPECT_THAT(Worked(), ElementsAre("ready 1"));
}

TEST_F(SessionMachineTest, WhatWasMadeOfAnotherModelIsDropped) {
  // 0: a coordinator that does not tell, whose model may be any.
  int64_t round = 0;
  for (const uint64_t hash : {6, 0}) {
    SCOPED_TRACE(hash);
    model_hash_ = hash == 0 ? 0 : 5;
    if (++round == 1) Join();
    Task(round);
    Transferred();
    Worked();
    const uint64_t old_job = job_;
    Lose();
    Wake();
    ++term_;
    EXPECT_THAT(Receive(Registered()), IsEmpty());
    model_hash_ = hash;
    EXPECT_THAT(Task(round),
                ElementsAre("drop", HasSubstr("open"), "download"));
    EXPECT_NE(job_, old_job);
  }
}

TEST_F(SessionMachineTest, SaysThatThereIsNothingToEvaluateOn) {
  Join();
  for (const v1::TaskKind kind : {v1::TRAIN, v1::EVALUATE}) {
    Task(kind, 1, kind);
    Transferred();
    Step(session_event::Worked{job_, absl::UnimplementedError("no rows")});
    EXPECT_EQ(sent_.task_failed().reason(), "no rows");
    EXPECT_EQ(sent_.task_failed().unable(), kind == v1::EVALUATE);
  }
}

TEST_F(SessionMachineTest, MessagesOfAnotherTermAreDropped) {
  term_ = 2;
  Train();
  v1::ServerMessage over;
  *over.mutable_task_over()->mutable_task() = Id(1);
  over.set_term(1);
  EXPECT_THAT(Receive(over), IsEmpty());
  v1::ServerMessage goodbye;
  goodbye.mutable_goodbye()->set_run_over(true);
  goodbye.set_term(1);
  EXPECT_THAT(Receive(goodbye), IsEmpty());
}

TEST_F(SessionMachineTest, DeposedCoordinatorIsLeftForTheNext) {
  options_.servers = {"a:1", "b:2"};
  term_ = 5;
  Join();
  Lose();
  Wake();
  v1::ServerMessage old = Registered();
  old.set_term(4);
  EXPECT_THAT(Receive(old), ElementsAre("hang up"));
  EXPECT_THAT(Wake(), ElementsAre("dial b:2", "register"));
}

TEST_F(SessionMachineTest, ACoordinatorOfAnEarlierTermIsTakenWhereItStays) {
  term_ = 5;
  Train();
  Lose();
  v1::ServerMessage old = Registered();
  old.set_term(4);
  const absl::Time end = now_ + session_internal::JoinedRun::kStaleTimeout;
  int tries = 0;
  for (; now_ < end; ++tries) {
    while (Wake() != Words{"dial a:1", "register"}) {
    }
    if (now_ >= end) break;
    EXPECT_EQ(Receive(old).back(), "hang up");
  }
  EXPECT_GT(tries, 3);
  Receive(old);
  term_ = 4;
  EXPECT_THAT(Task(1), testing::Not(IsEmpty()));
}

TEST_F(SessionMachineTest,
       ADeposedProcessIsRefusedForGoodButARestoredOneIsNot) {
  const auto redial = [this] {
    while (Wake() != Words{"dial a:1", "register"}) {
    }
  };
  const auto is_refused = [this](const v1::ServerMessage& message) {
    return Receive(message) == Words{"hang up"};
  };
  Start();
  const v1::ServerMessage deposed = Registered();
  Receive(deposed);
  Lose();
  redial();
  term_ = 2;
  Receive(Registered());
  Lose();
  term_ = 1;
  for (const absl::Time end = now_ + absl::Minutes(5); now_ < end;) {
    redial();
    ASSERT_TRUE(is_refused(deposed));
  }
  const v1::ServerMessage restored = Registered();  // It has another token.
  const absl::Time end = now_ + absl::Minutes(2);
  for (redial(); is_refused(restored); redial()) ASSERT_LT(now_, end);
  Lose();
  redial();
  EXPECT_TRUE(is_refused(deposed));
}

TEST_F(SessionMachineTest, DialThatCannotWorkIsFinal) {
  Start();
  EXPECT_THAT(Step(session_event::Closed{
                  connection_, absl::FailedPreconditionError("no TLS")}),
              ElementsAre("hang up", "exit FAILED_PRECONDITION"));
}

TEST_F(SessionMachineTest, OtherPartNeedsAnotherTrainer) {
  Train();
  Lose();
  Wake();
  v1::ServerMessage message = Registered();
  message.mutable_registered()->set_part(3);
  EXPECT_THAT(Receive(message), ElementsAre("drop", "make trainer"));
}

// ----------------------------------------------------------------- the end

TEST_F(SessionMachineTest, GoodbyeSaysHowItEnds) {
  Join();
  EXPECT_THAT(Goodbye(false, true), ElementsAre("hang up"));
  EXPECT_THAT(Wake(), ElementsAre("dial a:1", "register"));
  EXPECT_THAT(Goodbye(false, false),
              ElementsAre("hang up", "exit FAILED_PRECONDITION"));
  EXPECT_THAT(*exit_, StatusIs(absl::StatusCode::kFailedPrecondition,
                               "the coordinator at a:1 says: because"));
}

TEST_F(SessionMachineTest, StopTakesLeave) {
  Join();
  Task(1);
  Transferred();
  EXPECT_THAT(Stop(), ElementsAre("drop", "leave"));
  EXPECT_THAT(Task(2), IsEmpty());
  EXPECT_THAT(Wake(), ElementsAre("hang up", "exit OK"));
}

TEST_F(SessionMachineTest, StopDoesNotWaitLongForTheCoordinator) {
  Join();
  const absl::Time start = now_;
  Stop();
  Wake();
  EXPECT_TRUE(exit_.has_value());
  EXPECT_LE(now_ - start, absl::Milliseconds(500));
}

TEST_F(SessionMachineTest, StopEndsAtOnceWhereNobodyKnowsOfIt) {
  Start();
  Lose();
  EXPECT_THAT(Stop(), ElementsAre("hang up", "exit OK"));
}

// The coordinator has its Register, and counts on it from then on.
TEST_F(SessionMachineTest, StoppedWhileItJoinsItTakesLeaveOnceItIsIn) {
  Start();
  EXPECT_THAT(Stop(), IsEmpty());
  EXPECT_THAT(Receive(Registered()), ElementsAre("leave"));
  EXPECT_EQ(sent_.run(), "run");  // or the coordinator would pass it over
  EXPECT_EQ(sent_.term(), 1);
  EXPECT_EQ(sent_.leave().reason(), "stopped");
  EXPECT_THAT(Stop(), IsEmpty());  // it does
  EXPECT_THAT(Task(1), IsEmpty());
  EXPECT_THAT(Lose(), ElementsAre("hang up", "exit OK"));
}

TEST_F(SessionMachineTest, StoppedWhileItJoinsItDoesNotWaitLong) {
  Start();
  const absl::Time start = now_;
  Stop();
  EXPECT_THAT(Wake(), ElementsAre("hang up", "exit OK"));
  EXPECT_LE(now_ - start, absl::Seconds(1));
}

TEST_F(SessionMachineTest, StoppedWhileItDialsAgainItTakesLeave) {
  Join();
  Lose();
  EXPECT_THAT(Wake(), ElementsAre("dial a:1", "register"));
  EXPECT_THAT(Stop(), IsEmpty());
  term_ = 2;  // the coordinator was started anew
  EXPECT_THAT(Receive(Registered()), ElementsAre("leave"));
  EXPECT_EQ(sent_.term(), 2);
}

TEST_F(SessionMachineTest, StoppedWithinItsLeaseItDialsToTakeLeave) {
  lease_ms_ = 3000;
  Train();
  Lose();
  EXPECT_THAT(Stop(), ElementsAre("drop", "dial a:1", "register"));
  EXPECT_THAT(Receive(Registered()), ElementsAre("leave"));
  EXPECT_THAT(Goodbye(false, false), ElementsAre("hang up", "exit OK"));
}

TEST_F(SessionMachineTest, StoppedAfterItsLeaseItEndsAtOnce) {
  lease_ms_ = 3000;
  Join();
  Lose();
  for (const absl::Time lost = now_; now_ < lost + absl::Seconds(3);) {
    if (Wake() == Words{"dial a:1", "register"}) Lose();
  }
  EXPECT_THAT(Stop(), ElementsAre("hang up", "exit OK"));
}

TEST_F(SessionMachineTest, SaysWhatItWaitsFor) {
  options_.servers = {"a:1"};
  const auto said_after = [this](const std::function<void()>& what) {
    what();
    said_.clear();
    for (int i = 0; i < 11; ++i) Pass(absl::Seconds(1));
    return absl::StrJoin(said_, "\n");
  };
  EXPECT_EQ(said_after([&] { Start(); }),
            "waiting for the coordinator at a:1 (10.0 s so far)");
  EXPECT_EQ(said_after([&] { Receive(Registered()); }),
            "loading data (10.0 s so far)");
  EXPECT_EQ(said_after([&] { TrainerMade(); }),
            "waiting for a task (10.0 s so far)");
  EXPECT_EQ(said_after([&] {
              v1::ServerMessage notice;
              notice.mutable_notice()->set_text("2 more clients");
              Receive(notice);
              Task(1);
              Over(1);
            }),
            "waiting for a task: 2 more clients (10.0 s so far)");
  EXPECT_EQ(
      said_after([&] { Task(2); }),
      "downloading the model for the training of round 2 (10.0 s so far)");
  EXPECT_EQ(said_after([&] { Transferred(); }),
            "working on the training of round 2 (10.0 s so far)");
  EXPECT_EQ(said_after([&] { Worked(); }),
            "waiting for the coordinator to request the result of the training "
            "of round 2 (10.0 s so far)");
  EXPECT_EQ(said_after([&] { Grant(2, 0); }),
            "uploading the result of the training of round 2 (10.0 s so far)");
  EXPECT_EQ(said_after([&] { Transferred(); }),
            "waiting for the coordinator to accept the training of round 2 "
            "(10.0 s so far)");
  EXPECT_EQ(said_after([&] { Verdict(2, true); }),
            "waiting for the round to end after the training of round 2 "
            "(10.0 s so far)");
}

// --------------------------------------------------------- several runs

v1::ServerMessage Notice() {
  v1::ServerMessage message;
  message.mutable_notice()->set_text("waits for a run: 0 go on");
  return message;
}

TEST_F(SessionMachineTest, WaitsForARunWhileItIsToldSo) {
  options_.max_offline = absl::Seconds(25);
  Start();
  for (int i = 0; i < 6; ++i) {  // for a minute
    EXPECT_THAT(Receive(Notice()), IsEmpty());
    EXPECT_THAT(Pass(absl::Seconds(10)), IsEmpty());
  }
  EXPECT_THAT(said_.back(), HasSubstr("waits for a run: 0 go on"));
  EXPECT_THAT(Receive(Registered()), ElementsAre("make trainer"));
  EXPECT_THAT(Pass(absl::Seconds(1)), ElementsAre("heartbeat"));
}

TEST_F(SessionMachineTest, AnIdleClientLogsOnlyNews) {
  Start();
  v1::ServerMessage notice = Notice();
  for (int i = 0; i < 8640; ++i) {  // A day.
    if (i == 100) notice.mutable_notice()->set_text("1 queued");
    Receive(notice);
    Pass(absl::Seconds(10));
  }
  EXPECT_THAT(said_, ElementsAre(HasSubstr("0 go on"), HasSubstr("1 queued")));
}

TEST_F(SessionMachineTest, ALongWaitIsLoggedOnceAnHour) {
  Start();
  Receive(Registered());
  TrainerMade();
  for (int i = 0; i < 8640; ++i) Pass(absl::Seconds(10));
  EXPECT_GT(said_.size(), 24);
  EXPECT_LT(said_.size(), 40);
}

TEST_F(SessionMachineTest, ACoordinatorThatFallsSilentIsDialledAgain) {
  Start();
  Receive(Notice());
  EXPECT_THAT(Pass(session_internal::CoordinatorLink::kDialTimeout -
                   absl::Milliseconds(1)),
              IsEmpty());
  EXPECT_THAT(Wake(), ElementsAre("hang up"));
  EXPECT_THAT(Wake(), ElementsAre("dial a:1", "register"));
  Receive(Notice());
  EXPECT_THAT(Lose(), ElementsAre("hang up"));
  EXPECT_THAT(Wake(), ElementsAre("dial a:1", "register"));
  Receive(Notice());
  EXPECT_THAT(Goodbye(false, true), ElementsAre("hang up"));
}

TEST_F(SessionMachineTest, TakesLeaveWhileItWaits) {
  Start();
  Receive(Notice());
  EXPECT_THAT(Stop(), ElementsAre("leave"));
  EXPECT_THAT(Goodbye(false, false), ElementsAre("hang up", "exit OK"));
}

TEST_F(SessionMachineTest, TakesLeaveOfTheRunThatBeginsJustThen) {
  Start();
  Receive(Notice());
  Stop();
  EXPECT_THAT(Receive(Registered()), ElementsAre("leave"));
  EXPECT_EQ(sent_.run(), "run");
}

TEST_F(SessionMachineTest, StoppedBeforeItIsToldToWaitItTakesLeave) {
  Start();
  Stop();
  v1::ServerMessage notice = Notice();
  EXPECT_THAT(Step(session_event::Received{connection_, notice}),
              ElementsAre("leave"));
  EXPECT_EQ(sent_.run(), "");
}

TEST_F(SessionMachineTest, ComesBackToItsRunWhereThereMayBeOthers) {
  for (bool more : {false, true}) {
    SessionMachine machine(options_, Rng(1, "jitter"));
    machine.Step(session_event::Started{}, now_);
    v1::ServerMessage message = Registered();
    message.set_run("run-1");
    message.set_term(1);
    message.mutable_registered()->set_more_runs(more);
    machine.Step(session_event::Received{1, message}, now_);
    machine.Step(session_event::Closed{1, absl::UnavailableError("")}, now_);
    std::optional<std::string> run;
    for (const SessionEffect& effect :
         machine.Step(session_event::TimerFired{}, machine.wake_at())) {
      if (const auto* send = std::get_if<session_effect::Send>(&effect)) {
        run = send->message.run();
      }
    }
    EXPECT_EQ(run, more ? "run-1" : "");
  }
}

TEST_F(SessionMachineTest, PassesOverARunThatTurnsItAway) {
  options_.hello.add_except_runs("run-1");
  Start();
  Receive(Notice());
  v1::ServerMessage message;
  message.set_run("run-2");
  message.mutable_goodbye()->set_reason("no part is free");
  message.mutable_goodbye()->set_more_runs(true);
  EXPECT_THAT(Receive(message), ElementsAre("hang up"));
  EXPECT_THAT(Wake(), ElementsAre("dial a:1", "register"));
  EXPECT_THAT(sent_.register_().except_runs(), ElementsAre("run-1", "run-2"));
  Receive(Registered());
  // But once it was in, that is the end.
  EXPECT_THAT(Receive(message),
              ElementsAre("hang up", "exit FAILED_PRECONDITION"));
}

}  // namespace
}  // namespace parley
