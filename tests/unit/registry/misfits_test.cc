#include "server/registry/misfits.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"

namespace parley {
namespace {

using ::testing::EndsWith;
using ::testing::HasSubstr;

constexpr absl::Time kBegin = absl::UnixEpoch();
constexpr absl::Duration kDay = absl::Hours(24);

TEST(Misfits, NobodyFitsWhenAllWhoCameHaveGoneForThat) {
  Misfits misfits(kDay);
  misfits.Look(0, kBegin);  // nobody has come
  EXPECT_FALSE(misfits.nobody_fits());
  EXPECT_EQ(misfits.gives_up_at(), absl::InfiniteFuture());
  misfits.Add("a", "4 features");
  misfits.Look(1, kBegin);  // somebody else may
  EXPECT_FALSE(misfits.nobody_fits());
  misfits.Add("b", "no data");
  misfits.Look(0, kBegin);
  EXPECT_TRUE(misfits.nobody_fits());
  EXPECT_THAT(misfits.Text(), HasSubstr("a: 4 features; b: no data"));
  for (int i = 0; i < 1000; ++i) misfits.Add(absl::StrCat("c", i), "");
  EXPECT_THAT(misfits.Text(), EndsWith("; and 97 more"));
}

TEST(Misfits, SaysWhomTheRunAsksFor) {
  Misfits misfits(kDay, " named north-*");
  misfits.Add("a", "other names");
  EXPECT_EQ(misfits.Text(),
            "no client so far can take part in this run, which requires "
            "clients named north-*: a: other names");
}

TEST(Misfits, DoesNotGiveUpForThoseThatItDoesNotAskFor) {
  Misfits misfits(kDay);
  misfits.Add("a", "other names", /*asked=*/false);
  misfits.Look(0, kBegin);
  EXPECT_TRUE(misfits.nobody_fits());
  EXPECT_EQ(misfits.gives_up_at(), absl::InfiniteFuture());
  misfits.Add("b", "no data");
  misfits.Look(0, kBegin + kDay);
  EXPECT_EQ(misfits.gives_up_at(), kBegin + 2 * kDay);
}

TEST(Misfits, GivesUpWhenNobodyHasFittedForLong) {
  Misfits misfits(kDay);
  misfits.Add("a", "4 features");
  misfits.Look(0, kBegin);
  EXPECT_EQ(misfits.gives_up_at(), kBegin + kDay);
  // Whoever tries again, and cannot, changes nothing.
  misfits.Look(1, kBegin + absl::Hours(1));
  EXPECT_EQ(misfits.gives_up_at(), absl::InfiniteFuture());
  misfits.Add("a", "4 features");
  misfits.Look(0, kBegin + absl::Hours(1));
  EXPECT_EQ(misfits.gives_up_at(), kBegin + kDay);
  // One that was there, and had nothing against the run, does.
  misfits.Look(1, kBegin + absl::Hours(2));
  misfits.Restart();
  misfits.Look(0, kBegin + absl::Hours(3));
  EXPECT_EQ(misfits.gives_up_at(), kBegin + absl::Hours(3) + kDay);
  misfits.Clear();
  misfits.Look(0, kBegin + absl::Hours(4));
  EXPECT_FALSE(misfits.nobody_fits());
}

}  // namespace
}  // namespace parley
