#include "common/base/xxh3.h"

#include <gtest/gtest.h>

#include <string>

namespace parley {
namespace {

#ifdef __x86_64__
TEST(Xxh3Test, Avx2FunctionsAgreeWithTheLibrary) {
  if (!__builtin_cpu_supports("avx2")) GTEST_SKIP() << "this CPU lacks AVX2";
  std::string data;
  for (int i = 0; i < 70'000; ++i)
    data.push_back(static_cast<char>(i * 31 / 7));
  for (const size_t size : {0, 3, 240, 241, 1024, 1025, 70'000}) {
    const uint64_t expected = XXH3_64bits(data.data(), size);
    EXPECT_EQ(Xxh3Avx2(data.data(), size), expected) << size;
    XXH3_state_t state;
    XXH3_64bits_reset(&state);
    Xxh3UpdateAvx2(&state, data.data(), size / 3);
    Xxh3UpdateAvx2(&state, data.data() + size / 3, size - size / 3);
    EXPECT_EQ(XXH3_64bits_digest(&state), expected) << size;
  }
}
#endif

}  // namespace
}  // namespace parley
