#include "server/program/service_status.h"

#include <gtest/gtest.h>

namespace parley {
namespace {

v1::RunStatus StatusOf(const char* name, v1::RunState state,
                       const char* detail) {
  v1::RunStatus run;
  run.set_run(name);
  run.set_state(state);
  run.set_detail(detail);
  return run;
}

TEST(ServiceStatusTest, TellsOfEveryRunThatIsNotOver) {
  EXPECT_EQ(ServiceStatus({}, true), "waiting for a run");
  EXPECT_EQ(
      ServiceStatus({StatusOf("a", v1::FINISHED, "all rounds are done")}, true),
      "waiting for a run");
  EXPECT_EQ(ServiceStatus({StatusOf("a", v1::FINISHED, "all rounds are done")},
                          false),
            "run a: all rounds are done");
  v1::RunStatus trains = StatusOf("b", v1::RUNNING, "");
  trains.set_round(3);
  trains.set_rounds(50);
  EXPECT_EQ(ServiceStatus({trains}, false), "run b: round 3 of 50");
  trains.set_asked(4);
  trains.set_done(1);
  EXPECT_EQ(
      ServiceStatus(
          {StatusOf("a", v1::FAILED, "torn"), trains,
           StatusOf("c", v1::WAITING, "waiting for 1 more client"),
           StatusOf("d", v1::WAITING, ""), StatusOf("e", v1::QUEUED, "queued"),
           StatusOf("f", v1::QUEUED, "queued")},
          true),
      "run b: round 3 of 50, 1 of 4 clients done; run c: waiting for 1 more "
      "client; run d: starting; 2 queued");
}

}  // namespace
}  // namespace parley
