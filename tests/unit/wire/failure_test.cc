#include "common/wire/failure.h"

#include <tuple>

#include "gtest/gtest.h"

namespace parley {
namespace {

TEST(FailureTest, AStatedCauseOverridesTheText) {
  v1::TaskFailed failure;
  failure.set_reason("training diverged");
  failure.mutable_cause()->set_code(v1::Cause::OTHER);
  EXPECT_EQ(CauseOf(failure).code(), v1::Cause::OTHER);
  failure.mutable_cause()->set_code(static_cast<v1::Cause::Code>(1000));
  EXPECT_EQ(CauseOf(failure).code(), v1::Cause::OTHER);

  const v1::Cause cause = CauseOf(WithCause(
      absl::InternalError("reworded"), v1::Cause::SUM_WITH_OTHER_RESULT, 7));
  EXPECT_EQ(cause.code(), v1::Cause::SUM_WITH_OTHER_RESULT);
  EXPECT_EQ(cause.round(), 7);
}

TEST(FailureTest, RecognizesTheTextsOfReleasedClients) {
  for (const auto& [text, code, round] : {
           std::tuple("this client has already taken part in a secure sum of "
                      "the same model in round 12, over other clients; a "
                      "second sum would reveal the difference",
                      v1::Cause::SUM_OVER_OTHER_CLIENTS, 12),
           std::tuple(
               "this client has already taken part in a secure sum of "
               "the same model or survey, to which it contributed "
               "another result; a second sum would reveal the difference",
               v1::Cause::SUM_WITH_OTHER_RESULT, 0),
           std::tuple("the run's privacy budget is spent: this client has sent "
                      "all the updates (2) that privacy.dp plans for",
                      v1::Cause::NO_UPDATES_LEFT, 0),
           std::tuple("training diverged: the loss is nan", v1::Cause::DIVERGED,
                      0),
           std::tuple("the client is lost: no heartbeat",
                      v1::Cause::CLIENT_GONE, 0),
           std::tuple("left", v1::Cause::CLIENT_GONE, 0),
           std::tuple("left.csv: no such file", v1::Cause::OTHER, 0),
       }) {
    EXPECT_EQ(CauseOf({}, text).code(), code) << text;
    EXPECT_EQ(CauseOf({}, text).round(), round) << text;
  }
}

TEST(FailureTest, FilesNameOnlyCausesThatSaySomething) {
  EXPECT_EQ(NameOfCause(v1::Cause::OTHER), "");
  EXPECT_EQ(CauseNamed(NameOfCause(v1::Cause::DIVERGED)).code(),
            v1::Cause::DIVERGED);
  EXPECT_EQ(CauseNamed("OF_A_LATER_RELEASE").code(),
            v1::Cause::CODE_UNSPECIFIED);
}

}  // namespace
}  // namespace parley
