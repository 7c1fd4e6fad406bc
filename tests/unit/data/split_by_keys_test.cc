#include <gtest/gtest.h>

#include <cstdint>
#include <map>
#include <random>
#include <set>
#include <vector>

#include "common/data/splits/stable_split.h"

namespace parley::split_by_keys_test {
namespace {

using PersonsByClass = std::map<double, std::set<uint64_t>>;

TEST(SplitByKeysTest, NeitherSideHasOneOrTwoPersonsOfASplitClass) {
  std::mt19937_64 random(1);
  for (uint64_t seed = 0; seed < 200; ++seed) {
    const bool has_visits = seed % 2 == 1;
    std::vector<uint64_t> keys;
    std::vector<double> targets;
    for (int row = 0; row < 150; ++row) {
      keys.push_back(has_visits ? random() % 60 : row);
      targets.push_back(std::geometric_distribution(0.4)(random));
    }
    const RowSplit split = SplitByKeys(keys, targets,
                                       {.share = 0.2,
                                        .seed = seed,
                                        .keys_are_persons = true,
                                        .fewest_of_class = 3});
    PersonsByClass trained, held_out;
    std::set<uint64_t> trained_persons;
    for (const int64_t row : split.first) {
      trained[targets[row]].insert(keys[row]);
      trained_persons.insert(keys[row]);
    }
    for (const int64_t row : split.second) {
      held_out[targets[row]].insert(keys[row]);
      ASSERT_FALSE(trained_persons.contains(keys[row])) << seed;
    }
    for (const auto& [label, persons] : held_out) {
      ASSERT_GE(persons.size(), 3u) << seed;
      ASSERT_GE(trained[label].size(), 3u) << seed;
    }
  }
}

TEST(SplitByKeysTest, ARareClassKeepsAboutItsShareOfTheHeldOutRows) {
  std::vector<uint64_t> keys;
  std::vector<double> targets;
  for (int row = 0; row < 200; ++row) {
    keys.push_back(row);
    targets.push_back(row < 12 ? 1 : 0);
  }
  double events = 0;
  for (uint64_t seed = 0; seed < 100; ++seed) {
    const HeldOutRule rule = {.share = 0.2, .seed = seed, .fewest_of_class = 3};
    for (const int64_t row : SplitByKeys(keys, targets, rule).second)
      events += targets[row];
  }
  EXPECT_NEAR(events / 100, 3, 0.6);
}

}  // namespace
}  // namespace parley::split_by_keys_test
