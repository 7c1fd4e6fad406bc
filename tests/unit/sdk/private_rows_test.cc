// How a run with row-level differential privacy loads and splits its rows.
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/sdk/private_trainer.h"
#include "client/session/config_trainer.h"
#include "common/setup/build.h"
#include "common/setup/load.h"
#include "common/setup/own_data.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/data/temp_files.h"

namespace parley {
namespace {

using ::testing::HasSubstr;

constexpr char kByPerson[] = "unit_column: 'person'";

v1::RunConfig PrivateRun(const std::string& data, const std::string& dp) {
  const auto config = LoadRunText(
      absl::StrCat("model { logistic {} features: 1 } stop { rounds: 2 } "
                   "local { sgd { batch_size: 10 epochs: 2 } "
                   "step_size { initial: 0.1 } } cohort { min: 2 } "
                   "data { held_out: 0.3 ",
                   data, " } privacy { dp { epsilon: 3 rows: 100 ", dp, " } }"),
      "run.textproto");
  EXPECT_OK(config);
  return config.value_or(v1::RunConfig());
}

// The only feature is the row's number. Person p has the rows 3p to 3p + 2.
std::string PersonRows(int first, int end) {
  std::string text = "x,person,ward,y\n";
  for (int row = first; row < end; ++row) {
    absl::StrAppend(&text, row, ",p", row / 3, ",", row % 2, ",", row % 2,
                    "\n");
  }
  return text;
}

std::set<int> RowNumbers(const Dataset<float>& data) {
  const Batch<float> all = data.All();
  return {all.dense, all.dense + all.rows};
}

// Expects that each person has all three rows here, under one unit.
void ExpectWholePersons(const Dataset<float>& data) {
  std::map<uint64_t, std::vector<int>> persons;
  ASSERT_EQ(std::ssize(data.units()), data.rows());
  for (int64_t row = 0; row < data.rows(); ++row) {
    persons[data.units()[row]].push_back(
        static_cast<int>(data.All().dense[row]) / 3);
  }
  for (const auto& [unit, of_rows] : persons) {
    EXPECT_EQ(of_rows, std::vector<int>(3, of_rows[0]));
  }
}

class PrivateRowsTest : public ::testing::Test {
 protected:
  std::string Own(const std::string& text, const std::string& ignore = "ward") {
    return absl::StrCat("csv:", files_.Write("own.csv", text),
                        ",target=y,ignore=", ignore);
  }
  std::string Train(const std::string& partition) {
    return absl::StrCat(
        "train { csv { path: '", files_.Write("train.csv", PersonRows(0, 300)),
        "' target: 'y' ignore: 'ward' } } partition { ", partition, " }");
  }

  TempFiles files_;
};

TEST_F(PrivateRowsTest, RemovingUnitsMovesNoOtherAcrossTheSplit) {
  for (const bool persons : {false, true}) {
    v1::RunConfig config = PrivateRun("columns: 'x'", persons ? kByPerson : "");
    ASSERT_OK_AND_ASSIGN(const PartData<float> all,
                         LoadOwn<float>(Own(PersonRows(0, 3000)), config));
    EXPECT_NEAR(static_cast<double>(all.held_out.rows()), 900, 150);
    EXPECT_EQ(all.train.rows() + all.held_out.rows(), 3000);
    if (persons) {
      ExpectWholePersons(all.train);
      ExpectWholePersons(all.held_out);
    }
    const std::string fewer = Own(PersonRows(30, 3000));
    std::set<int> expected = RowNumbers(all.held_out);
    expected.erase(expected.begin(), expected.lower_bound(30));
    EXPECT_EQ(RowNumbers(LoadOwn<float>(fewer, config)->held_out), expected);
    config.set_seed(config.seed() + 1);
    EXPECT_NE(RowNumbers(LoadOwn<float>(fewer, config)->held_out), expected);
  }
}

TEST_F(PrivateRowsTest, ClientsAndTheSimulatorKeepPersonsTogetherAlike) {
  const v1::RunConfig config = PrivateRun(Train("parts: 3"), kByPerson);
  ASSERT_OK_AND_ASSIGN(const Partitioned<float> all,
                       LoadAllParts<float>(config));
  int64_t rows = 0;
  for (int part = 0; part < 3; ++part) {
    ASSERT_OK_AND_ASSIGN(const PartData<float> one,
                         LoadPart<float>(config, part));
    EXPECT_EQ(one.train.features(), 1);
    EXPECT_GT(one.held_out.rows(), 0);
    EXPECT_EQ(RowNumbers(one.train), RowNumbers(all.train(part)));
    EXPECT_EQ(RowNumbers(one.held_out), RowNumbers(all.held_out(part)));
    for (const Dataset<float>& side :
         {one.train, one.held_out, all.train(part), all.held_out(part)}) {
      ExpectWholePersons(side);
    }
    rows += one.train.rows() + one.held_out.rows();
  }
  EXPECT_EQ(rows, 300);
}

TEST_F(PrivateRowsTest, RefusesAChosenPartitionThatSplitsAPerson) {
  v1::RunConfig config = PrivateRun(Train("parts: 2"), kByPerson);
  config.mutable_data()->mutable_partition()->mutable_by_column()->set_column(
      "ward");
  EXPECT_THAT(LoadPart<float>(config, 0).status().message(),
              HasSubstr("person of row 2"));
}

TEST_F(PrivateRowsTest, RefusesDataWithoutTheUnitColumn) {
  const v1::RunConfig config = PrivateRun("", kByPerson);
  const auto error = [&](const std::string& spec) {
    return std::string(LoadOwn<float>(spec, config).status().message());
  };
  EXPECT_THAT(error(Own("x,ward,y\n1,a,0\n")), HasSubstr("unit_column"));
  EXPECT_THAT(error(Own("x,person,ward,y\n1,p,a,0\n2,,a,1\n")),
              HasSubstr("column person"));
  EXPECT_THAT(error("libsvm:" + files_.Write("a.svm", "1 1:2\n")),
              HasSubstr("requires CSV"));
  EXPECT_THAT(MakeRowsTrainer(config, {1, {1}, {1}}).status().message(),
              HasSubstr("requires CSV"));
}

TEST_F(PrivateRowsTest, OneRowCannotChangeALibsvmIndexBase) {
  const std::string spec = "libsvm:" + files_.Write("a.svm", "1 0:2\n");
  const v1::RunConfig config = PrivateRun("", "");
  EXPECT_FALSE(LoadOwn<float>(spec, config).ok());
  EXPECT_OK(LoadOwn<float>(spec + ",zero_based=yes", config));
}

TEST_F(PrivateRowsTest, RowsInMemoryFollowThePlanAndTheStableSplit) {
  v1::RunConfig config = PrivateRun("", "");
  const ParameterVector w(DType::kFloat32, 2);
  // Each row is held out among others if and only if it is by itself.
  RowsInMemory rows = {.features = 1, .values = {}, .targets = {}};
  int64_t held_out = 0;
  for (int row = 0; row < 20; ++row) {
    rows.values.push_back(static_cast<float>(row));
    rows.targets.push_back(static_cast<float>(row % 2));
    ASSERT_OK_AND_ASSIGN(
        const auto alone,
        MakeRowsTrainer(config,
                        {1, {rows.values.back()}, {rows.targets.back()}}));
    ASSERT_OK_AND_ASSIGN(const auto together, MakeRowsTrainer(config, rows));
    held_out += alone->AsPrivate()->EvaluateUnits({}, w)->units;
    EXPECT_EQ(together->AsPrivate()->EvaluateUnits({}, w)->units, held_out);
    EXPECT_EQ(together->PlannedSteps(), 2 * 100 / 10);
  }
  EXPECT_GT(held_out, 0);
  config.clear_privacy();
  ASSERT_OK_AND_ASSIGN(const auto plain, MakeRowsTrainer(config, rows));
  EXPECT_EQ(plain->AsPrivate(), nullptr);
}

TEST_F(PrivateRowsTest, EqualRowsAreHeldOutIndependently) {
  const v1::RunConfig config = PrivateRun("", "");
  const auto held_out = [&config](size_t copies, const std::string& client) {
    const RowsInMemory rows = {1, std::vector<float>(copies, 1),
                               std::vector<float>(copies, 1)};
    return MakeRowsTrainer(config, rows, false, client)
               .value()
               ->AsPrivate()
               ->EvaluateUnits({}, ParameterVector(DType::kFloat32, 2))
               ->units /
           kCountScale;
  };
  EXPECT_NEAR(held_out(1000, "a"), 300, 50);
  // One more copy moves no other.
  int64_t sites = 0;
  for (int i = 1; i <= 100; ++i) {
    EXPECT_THAT(held_out(i + 1, "a") - held_out(i, "a"), testing::AnyOf(0, 1));
    sites += held_out(1, absl::StrCat("site", i));
  }
  EXPECT_NEAR(sites, 30, 15);
}

}  // namespace
}  // namespace parley
