#include "common/wire/failure.h"

#include <tuple>

#include "gtest/gtest.h"

namespace parley {
namespace {

TEST(FailureTest, TheCauseDoesNotDependOnTheText) {
  EXPECT_EQ(CauseOf(absl::InternalError("training diverged")).code(),
            v1::Cause::OTHER);
  const v1::Cause cause = CauseOf(WithCause(
      absl::InternalError("reworded"), v1::Cause::SUM_WITH_OTHER_RESULT, 7));
  EXPECT_EQ(cause.code(), v1::Cause::SUM_WITH_OTHER_RESULT);
  EXPECT_EQ(cause.round(), 7);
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
