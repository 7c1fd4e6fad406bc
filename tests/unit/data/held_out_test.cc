#include "common/data/splits/held_out.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <set>

#include "common/base/random.h"
#include "common/data/splits/partitioned.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/data/temp_files.h"

namespace parley {
namespace {

// 300 rows in three parts; class 1 is one in ten.
struct Deal {
  Partition partition = Partition(3);
  std::vector<double> targets;
};
Deal MakeDeal() {
  Deal deal;
  Rng rng(4, "rows");
  for (int64_t row = 0; row < 300; ++row) {
    deal.partition[rng.Below(3)].push_back(row);
    deal.targets.push_back(row % 10 == 0 ? 1 : 0);
  }
  return deal;
}

void ExpectWhole(const Partition& partition,
                 const std::vector<RowSplit>& splits) {
  ASSERT_EQ(splits.size(), partition.size());
  for (size_t part = 0; part < partition.size(); ++part) {
    const auto& [train, held_out] = splits[part];
    std::vector<int64_t> both(train.size() + held_out.size());
    std::merge(train.begin(), train.end(), held_out.begin(), held_out.end(),
               both.begin());
    EXPECT_EQ(both, partition[part]);
    EXPECT_FALSE(train.empty());
  }
}

TEST(HeldOutTest, ByClassEachHasItsShare) {
  const Deal deal = MakeDeal();
  const HeldOutRule rule = {.share = 0.3, .by_class = true, .seed = 2};
  const auto splits = SplitParts(deal.partition, deal.targets, rule);
  ExpectWhole(deal.partition, splits);
  for (size_t part = 0; part < splits.size(); ++part) {
    std::map<double, double> rows, held;
    for (const int64_t row : deal.partition[part]) ++rows[deal.targets[row]];
    for (const int64_t row : splits[part].second) ++held[deal.targets[row]];
    for (const auto& [label, count] : rows) {
      EXPECT_NEAR(held[label], 0.3 * count, 1) << part << " " << label;
    }
    EXPECT_EQ(
        splits[part].second.size(),
        std::llround(0.3 * static_cast<double>(deal.partition[part].size())));
  }
  EXPECT_EQ(SplitParts(deal.partition, deal.targets, rule), splits);
  // The last row of a part stays to train on.
  EXPECT_EQ(SplitParts({{0, 1}}, std::vector<double>{0, 1},
                       {.share = 0.9, .by_class = true})[0]
                .first.size(),
            1u);
}

TEST(HeldOutTest, AGroupIsOnOneSideInAllParts) {
  const Deal deal = MakeDeal();
  HeldOutRule rule = {.share = 0.25, .by_class = true, .seed = 3};
  Rng rng(5, "patients");
  for (int i = 0; i < 300; ++i) {
    rule.groups.push_back(static_cast<int64_t>(rng.Below(60)));
  }
  for (const bool by_class : {false, true}) {
    rule.by_class = by_class;
    const auto splits = SplitParts(deal.partition, deal.targets, rule);
    ExpectWhole(deal.partition, splits);
    std::set<int64_t> trained, held;
    std::map<double, int> classes;
    for (size_t part = 0; part < splits.size(); ++part) {
      const auto& [train, held_out] = splits[part];
      for (const int64_t row : train) trained.insert(rule.groups[row]);
      for (const int64_t row : held_out) {
        held.insert(rule.groups[row]);
        ++classes[deal.targets[row]];
      }
      const auto rows = static_cast<double>(deal.partition[part].size());
      EXPECT_NEAR(static_cast<double>(held_out.size()) / rows, 0.25, 0.08);
    }
    for (const int64_t group : held) EXPECT_FALSE(trained.contains(group));
    if (by_class) {
      EXPECT_NEAR(classes[1], 0.25 * 30, 3);
    }
  }
}

// One that is all there is stays to train on.
TEST(HeldOutTest, TheLastGroupOfAPartIsNotHeldOut) {
  const auto splits = SplitParts({{0, 1, 2}, {3, 4}}, std::vector<double>(5),
                                 {.share = 0.9, .groups = {0, 0, 0, 0, 1}});
  EXPECT_EQ(splits[0].first.size(), 3u);
  EXPECT_FALSE(splits[1].first.empty());
}

// A part alone has the rows that it has among all.
TEST(HeldOutTest, APatientsColumnDecidesWhereverRowsAreLoaded) {
  TempFiles files;
  std::string text = "patient,x,y,site\n";
  Rng rng(1, "file");
  for (int i = 0; i < 200; ++i) {
    absl::StrAppend(&text, "p", rng.Below(40), ",", i, ",", i % 4 == 0, ",s",
                    rng.Below(3), "\n");
  }
  DataPlan plan;
  plan.source.kind = CsvOptions{.path = files.Write("p.csv", text),
                                .target = "y",
                                .ignore = {"patient"},
                                .group = "site"};
  plan.partition.kind = GroupPartition{};
  plan.held_out = 0.2;
  plan.held_out_by_class = true;
  plan.held_out_column = "patient";
  ASSERT_OK_AND_ASSIGN(const PlannedData planned,
                       PlanData(plan, TargetKind::kClass));
  EXPECT_THAT(planned.class_rows, testing::ElementsAre(150, 50));
  ASSERT_OK_AND_ASSIGN(const Partitioned<float> all,
                       LoadAllParts<float>(plan, planned));
  EXPECT_EQ(all.class_rows(), planned.class_rows);
  std::set<int64_t> held, trained;
  for (int64_t part = 0; part < 3; ++part) {
    ASSERT_OK_AND_ASSIGN(const PartData<float> one,
                         LoadPart<float>(plan, planned, part));
    ASSERT_GT(one.held_out.rows(), 0);
    EXPECT_EQ(one.class_rows, planned.class_rows);
    const auto numbers = [](const Dataset<float>& rows) {
      return std::vector<float>(rows.All().dense,
                                rows.All().dense + rows.rows());
    };
    EXPECT_EQ(numbers(one.held_out), numbers(all.held_out(part)));
    EXPECT_EQ(numbers(one.train), numbers(all.train(part)));
    const auto patients = [&](const Dataset<float>& rows,
                              std::set<int64_t>* to) {
      for (const float row : numbers(rows)) {
        to->insert(planned.groups[static_cast<int64_t>(row)]);
      }
    };
    patients(one.held_out, &held);
    patients(one.train, &trained);
  }
  for (const int64_t patient : held) EXPECT_FALSE(trained.contains(patient));
}

}  // namespace
}  // namespace parley
