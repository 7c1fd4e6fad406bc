// Expected numbers are those that expected.py, beside this file, prints.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <map>
#include <string>
#include <vector>

#include "common/base/random.h"
#include "common/measures/class_measures.h"
#include "common/measures/model_measures.h"
#include "common/measures/real_measures.h"

namespace parley {
namespace {

using ::testing::ElementsAre;
using ::testing::Key;
using ::testing::UnorderedElementsAre;
using Numbers = std::map<std::string, double>;

struct Row {
  std::vector<double> probabilities;
  int64_t actual;
};

std::vector<Row> BinaryRows() {
  std::vector<Row> rows;
  for (int64_t i = 0; i < 500; ++i) {
    const int64_t x = (i * 7919 + 13) % 1021;
    const double p = static_cast<double>(x) / 1024;
    rows.push_back({{1 - p, p}, x + i * i % 701 > 800});
  }
  return rows;
}

std::vector<Row> RowsOfFour() {
  std::vector<Row> rows;
  for (int64_t i = 0; i < 300; ++i) {
    Row row = {.probabilities = {}, .actual = i * i % 13 % 4};
    double sum = 0;
    for (int64_t c = 0; c < 4; ++c) {
      const int64_t weight = 1 + (i * (37 * c + 11) + 101 * c) % 97;
      row.probabilities.push_back(
          static_cast<double>(weight + (c == row.actual ? 60 : 0)));
      sum += row.probabilities.back();
    }
    for (double& p : row.probabilities) p /= sum;
    rows.push_back(std::move(row));
  }
  return rows;
}

ClassMeasures Measure(const std::vector<Row>& rows, int64_t classes) {
  ClassMeasures measures(classes);
  for (const Row& row : rows) {
    measures.Add<double>(row.probabilities, row.actual);
  }
  return measures;
}

void ExpectNear(const Numbers& numbers, const Numbers& expected) {
  EXPECT_EQ(numbers.size(), expected.size());
  for (const auto& [name, value] : expected) {
    const auto it = numbers.find(name);
    ASSERT_NE(it, numbers.end()) << name;
    EXPECT_NEAR(it->second, value, 1e-12) << name;
  }
}

TEST(ClassMeasures, OfTwoClassesAreScikitLearns) {
  const ClassMeasures measures = Measure(BinaryRows(), 2);
  ExpectNear(measures.Numbers(), {{"accuracy", 0.828},
                                  {"balanced_accuracy", 0.830275821975325},
                                  {"f1", 0.837121212121212},
                                  {"auc", 0.925343970027776},
                                  {"average_precision", 0.943059754689208},
                                  {"ece", 0.095162109375},
                                  {"calibration_error", 0.096599609375},
                                  {"brier", 0.122695169448853}});
  EXPECT_THAT(measures.confusion(), ElementsAre(193, 33, 53, 221));
}

TEST(ClassMeasures, CalibrationErrorShowsThatAllRisksAreTooLow) {
  std::vector<Row> rows;
  for (int i = 0; i < 100; ++i) {
    rows.push_back({{0.7, 0.3}, i < 45});
    rows.push_back({{0.3, 0.7}, i < 85});
  }
  const ClassMeasures measures = Measure(rows, 2);
  EXPECT_NEAR(measures.Numbers().at("ece"), 0, 1e-12);
  EXPECT_NEAR(measures.Numbers().at("calibration_error"), 0.15, 1e-7);
  EXPECT_NEAR(measures.Blurred().Numbers().at("calibration_error"), 0.15,
              0.002);
  const ClassMeasures certain = Measure({{{1, 0}, 1}, {{0, 1}, 1}}, 2);
  EXPECT_NEAR(certain.Blurred().Numbers().at("calibration_error"), 0.5, 1e-12);
}

TEST(ClassMeasures, OfMoreClassesAreScikitLearns) {
  const ClassMeasures measures = Measure(RowsOfFour(), 4);
  ExpectNear(measures.Numbers(), {{"accuracy", 0.826666666666667},
                                  {"balanced_accuracy", 0.817747376311844},
                                  {"f1", 0.807930674526419},
                                  {"auc", 0.958615566062366},
                                  {"average_precision", 0.890272667226727},
                                  {"ece", 0.378841666985996},
                                  {"brier", 0.46280342158521}});
  EXPECT_THAT(measures.confusion(),
              ElementsAre(97, 7, 6, 6, 5, 78, 4, 5, 4, 3, 35, 4, 3, 2, 3, 38));
}

// More probabilities than there are bins.
std::vector<Row> ManyRows(int count) {
  Rng rng(7, "rows");
  std::vector<Row> rows;
  for (int i = 0; i < count; ++i) {
    const int64_t actual = rng.Uniform() < 0.2 ? 1 : 0;
    const double z = rng.Normal() + 1.5 * static_cast<double>(actual) - 2;
    const double p = 1 / (1 + std::exp(-z));
    rows.push_back({{1 - p, p}, actual});
  }
  return rows;
}

std::string Bytes(const ClassMeasures& measures) {
  return measures.ToProto().SerializeAsString();
}

TEST(ClassMeasures, AreTheSameHoweverTheRowsAreSpreadAndOrdered) {
  std::vector<Row> rows = ManyRows(20000);
  const std::string once = Bytes(Measure(rows, 2));
  Rng rng(3, "order");
  for (int times = 0; times < 4; ++times) {
    rng.Shuffle(absl::MakeSpan(rows));
    // Sites of many sizes: some have few enough rows to be exact.
    std::vector<ClassMeasures> sites(5, ClassMeasures(2));
    for (const Row& row : rows) {
      const double at = rng.Uniform();
      sites[static_cast<size_t>(5 * at * at * at)].Add<double>(
          row.probabilities, row.actual);
    }
    ClassMeasures all(2);
    for (const ClassMeasures& site : sites) {
      const auto read = ClassMeasures::FromProto(site.ToProto(), 2);
      ASSERT_TRUE(read.ok()) << read.status();
      all.Merge(*read);
    }
    EXPECT_EQ(Bytes(all), once);
    EXPECT_EQ(all.Numbers(), Measure(rows, 2).Numbers());
  }
}

// From the definitions, by sorting.
Numbers Exact(std::vector<Row> rows) {
  std::sort(rows.begin(), rows.end(), [](const Row& a, const Row& b) {
    return a.probabilities[1] > b.probabilities[1];
  });
  double hits = 0, misses = 0, pairs = 0, precisions = 0;
  for (const Row& row : rows) {
    if (row.actual == 0) {
      ++misses;
      pairs += hits;
    } else {
      ++hits;
      precisions += hits / (hits + misses);
    }
  }
  return {{"auc", pairs / (hits * misses)},
          {"average_precision", precisions / hits}};
}

TEST(ClassMeasures, SayHowFarBinsMayBeOff) {
  const std::vector<Row> rows = ManyRows(50000);
  const Numbers numbers = Measure(rows, 2).Numbers();
  for (const auto& [name, exact] : Exact(rows)) {
    const double error = numbers.at(name + "_error");
    EXPECT_GT(error, 0) << name;
    EXPECT_LT(error, 5e-3) << name;
    EXPECT_NEAR(numbers.at(name), exact, error) << name;
  }
}

TEST(ClassMeasures, StaySmallWithManyClasses) {
  Rng rng(5, "classes");
  for (const int64_t classes : {2, 32, 33, 4096, 4097}) {
    ClassMeasures measures(classes);
    std::vector<float> probabilities(classes);
    for (int i = 0; i < 5000; ++i) {
      float sum = 0;
      for (float& p : probabilities)
        sum += p = static_cast<float>(rng.Uniform());
      for (float& p : probabilities) p /= sum;
      measures.Add<float>(probabilities,
                          static_cast<int64_t>(rng.Below(classes)));
    }
    const std::string bytes = Bytes(measures);
    EXPECT_LT(bytes.size(), 48 << 10) << classes;
    v1::ClassMeasures message;
    ASSERT_TRUE(message.ParseFromString(bytes));
    const auto read = ClassMeasures::FromProto(message, classes);
    ASSERT_TRUE(read.ok()) << read.status();
    EXPECT_EQ(read->Numbers(), measures.Numbers());
    EXPECT_EQ(read->Numbers().contains("auc"), classes <= 32) << classes;
    EXPECT_EQ(read->Numbers().contains("f1"), classes <= 4096) << classes;
    EXPECT_TRUE(read->Numbers().contains("brier")) << classes;
    EXPECT_EQ(read->confusion().empty(), classes > 32);
  }
}

TEST(ClassMeasures, LeaveOutWhatRowsDoNotDefine) {
  EXPECT_TRUE(ClassMeasures(2).Numbers().empty());
  ClassMeasures one_class(2);
  one_class.Add<double>({0.7, 0.3}, 0);
  EXPECT_THAT(
      one_class.Numbers(),
      UnorderedElementsAre(Key("accuracy"), Key("balanced_accuracy"),
                           Key("ece"), Key("calibration_error"), Key("brier")));
  // A model that tells no probabilities, or none that are.
  for (const std::vector<double>& told : {std::vector<double>(), {NAN, NAN}}) {
    ClassMeasures measures = Measure(BinaryRows(), 2);
    ClassMeasures other(2);
    other.Add<double>(told, 1, 1);
    measures.Merge(*ClassMeasures::FromProto(other.ToProto(), 2));
    EXPECT_THAT(measures.Numbers(),
                UnorderedElementsAre(Key("accuracy"), Key("balanced_accuracy"),
                                     Key("f1")));
  }
}

TEST(ClassMeasures, RefuseWhatCannotBe) {
  const v1::ClassMeasures good = Measure(BinaryRows(), 2).ToProto();
  ASSERT_TRUE(ClassMeasures::FromProto(good, 2).ok());
  EXPECT_FALSE(ClassMeasures::FromProto(good, 3).ok());
  const auto refuses = [&](auto change) {
    v1::ClassMeasures bad = good;
    change(bad);
    return !ClassMeasures::FromProto(bad, 2).ok();
  };
  EXPECT_TRUE(refuses([](auto& m) { m.set_examples(499); }));
  EXPECT_TRUE(refuses([](auto& m) { m.set_examples(~uint64_t{0}); }));
  EXPECT_TRUE(refuses([](auto& m) { m.set_correct(501); }));
  EXPECT_TRUE(refuses([](auto& m) { m.add_confusion(0); }));
  EXPECT_TRUE(refuses([](auto& m) { m.set_confusion(0, ~uint64_t{0}); }));
  EXPECT_TRUE(refuses([](auto& m) { m.clear_confidence(); }));
  EXPECT_TRUE(refuses([](auto& m) { m.set_confident_hits(0, 1000); }));
  EXPECT_TRUE(refuses([](auto& m) { m.set_shift(32); }));
  EXPECT_TRUE(refuses([](auto& m) { m.set_of_class(0, 501); }));
  EXPECT_TRUE(refuses([](auto& m) { m.set_bin(1, 0); }));
  EXPECT_TRUE(refuses([](auto& m) { m.set_bin(1, ~uint64_t{0}); }));
  EXPECT_TRUE(refuses([](auto& m) { m.set_bin(0, uint64_t{2} << 32); }));
}

// What ModelMeasures takes: −1 and +1 are two classes.
TEST(ModelMeasures, TakeWhatModelsSay) {
  std::vector<float> values, said, target;
  const std::vector<Row> rows = BinaryRows();
  for (const Row& row : rows) {
    for (const double p : row.probabilities) {
      values.push_back(static_cast<float>(p));
    }
    said.push_back(row.probabilities[1] > 0.5 ? 1 : -1);
    target.push_back(row.actual == 1 ? 1 : -1);
  }
  const auto piece = [&](int64_t begin, int64_t end) {
    ModelMeasures measures;
    measures.Add(Predictions<float>{.rows = end - begin,
                                    .width = 2,
                                    .values = &values[2 * begin],
                                    .said = &said[begin],
                                    .target = &target[begin]});
    return measures;
  };
  const ModelMeasures whole = piece(0, 500);
  EXPECT_EQ(whole.Numbers(), Measure(rows, 2).Numbers());
  // What clients send: in bins, which say how far off they may be.
  ModelMeasures sum;
  for (const auto& [begin, end] :
       {std::pair(400, 500), std::pair(0, 10), std::pair(10, 400)}) {
    const auto sent = ModelMeasures::FromBytes(piece(begin, end).ToBytes(), 2);
    ASSERT_TRUE(sent.ok()) << sent.status();
    sum.Merge(*sent);
  }
  EXPECT_EQ(sum.confusion(), whole.confusion());
  for (const auto& [name, value] : whole.Numbers()) {
    const Numbers numbers = sum.Numbers();
    const auto error = numbers.find(name + "_error");
    const double usual = name == "calibration_error" ? 0.002 : 1e-12;
    EXPECT_NEAR(numbers.at(name), value,
                error == numbers.end() ? usual : error->second)
        << name;
  }
  EXPECT_LT(sum.Numbers().at("auc_error"), 2e-3);
  EXPECT_FALSE(ModelMeasures::FromBytes(whole.ToBytes(), 3).ok());
  EXPECT_FALSE(ModelMeasures::FromBytes(whole.ToBytes(), 0).ok());
  EXPECT_FALSE(ModelMeasures::FromBytes("\xff\xff\xff", 2).ok());
  EXPECT_TRUE(ModelMeasures::FromBytes("", 2)->Numbers().empty());
}

TEST(RealMeasures, AreScikitLearns) {
  RealMeasures sites[3], all;
  for (int64_t i = 0; i < 400; ++i) {
    const double target = 1e6 + static_cast<double>(i * 7919 % 1021) / 8;
    sites[i * i % 3].Add(target + static_cast<double>(i * i % 131 - 60) / 16,
                         target);
  }
  for (const int i : {2, 0, 1}) {
    const auto read = RealMeasures::FromProto(sites[i].ToProto());
    ASSERT_TRUE(read.ok()) << read.status();
    all.Merge(*read);
  }
  EXPECT_EQ(all.examples(), 400);
  ExpectNear(all.Numbers(), {{"rmse", 2.35259788252795},
                             {"mae", 2.01078125},
                             {"r2", 0.995927761629362}});
}

TEST(RealMeasures, LeaveOutWhatRowsDoNotDefine) {
  EXPECT_TRUE(RealMeasures().Numbers().empty());
  RealMeasures same;
  for (int i = 0; i < 1000; ++i) same.Add(0.2, 0.1);
  EXPECT_THAT(same.Numbers(), UnorderedElementsAre(Key("rmse"), Key("mae")));
  same.Add(NAN, 1);
  EXPECT_TRUE(same.Numbers().empty());
}

}  // namespace
}  // namespace parley
