#include "client/tasks/spare_vectors.h"

#include <gtest/gtest.h>

namespace parley {
namespace {

TEST(SpareVectors, AreUsedAgainUntilAnotherSizeIsWanted) {
  constexpr int64_t kMapped = 4 << 20;  // so that new ones are all zeros
  SpareVectors spares;
  const auto take_and_mark = [&](int64_t elements) {
    ParameterVector vector = spares.Take(DType::kFloat32, elements);
    EXPECT_EQ(vector.elements(), elements);
    const float uses = vector.As<float>()[0]++;
    spares.Keep(std::move(vector));
    return uses;
  };
  EXPECT_EQ(take_and_mark(kMapped), 0);
  EXPECT_EQ(take_and_mark(kMapped), 1);
  EXPECT_EQ(take_and_mark(kMapped + 1), 0);
  EXPECT_EQ(take_and_mark(kMapped), 0);
}

TEST(SpareVectors, AreSharedAndGoWithTheirLastHolder) {
  auto held = SpareVectors::Shared();
  const std::weak_ptr<SpareVectors> weak = SpareVectors::Shared();
  EXPECT_EQ(weak.lock(), held);
  held.reset();
  EXPECT_TRUE(weak.expired());
}

}  // namespace
}  // namespace parley
