#include "common/setup/class_labels.h"

#include <string>
#include <vector>

#include "common/setup/probe_data.h"
#include "modules/tables/tests/surveyed_sites.h"

namespace parley::class_labels_test {
namespace {

using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

constexpr auto kInvalid = absl::StatusCode::kInvalidArgument;

std::string Table(const std::vector<std::string>& labels) {
  std::string csv = "x,y\n";
  for (const std::string& label : labels)
    absl::StrAppend(&csv, "1,", label, "\n");
  return csv;
}

std::vector<std::string> Multiples(int count, double step) {
  std::vector<std::string> labels(count);
  for (int i = 0; i < count; ++i) labels[i] = absl::StrCat(i * step);
  return labels;
}

class ClassLabelsTest : public SurveyedSites,
                        public testing::WithParamInterface<const char*> {
 protected:
  absl::StatusOr<v1::RunConfig> Ask(const std::string& model,
                                    const std::vector<std::string>& labels) {
    sites_.clear();
    for (int site = 0; site < 3; ++site) AddSite(Table(labels));
    return Survey(Load(absl::StrCat("model { ", model, " } ", GetParam())));
  }
  absl::StatusOr<DataFacts> Probe(const std::string& model,
                                  const std::vector<std::string>& labels,
                                  const std::string& data = "") {
    return ProbeData(Load(absl::StrCat(
        "model { ", model, " } data { train { csv { target: 'y' path: '",
        files_.Write("train.csv", Table(labels)),
        "' } } partition { parts: 3 } ", data, " } ", GetParam())));
  }
};

TEST_P(ClassLabelsTest, WarnsIfManyNumbersBecomeClasses) {
  for (const double step : {1, 7}) {
    ASSERT_OK(Ask("softmax {}", Multiples(11, step)));
    EXPECT_THAT(notes_, ElementsAre(AllOf(HasSubstr("11 different"),
                                          HasSubstr("SQUARED"))));
    ASSERT_OK(Ask("softmax {} classes: 11", Multiples(11, step)));
    EXPECT_THAT(notes_, IsEmpty());
    ASSERT_OK(Ask("softmax {}", Multiples(10, step)));
    EXPECT_THAT(notes_, IsEmpty());
  }
}

TEST_P(ClassLabelsTest, RefusesAQuantityAndNamesTheRemedy) {
  EXPECT_THAT(Ask("softmax {}", Multiples(3, 0.5)),
              StatusIs(kInvalid, "SQUARED"));
  EXPECT_THAT(Ask("logistic {}", Multiples(11, 1)),
              StatusIs(kInvalid, "SQUARED"));
  EXPECT_THAT(Probe("softmax {}", Multiples(3, 0.5)).status(),
              StatusIs(kInvalid, "SQUARED"));
  EXPECT_OK(Ask("linear_regression {}", Multiples(30, 0.5)));
  EXPECT_OK(
      Ask("softmax {} class_names: ['0', '0.5', '1']", Multiples(3, 0.5)));
}

TEST_P(ClassLabelsTest, TwoClassesKeepTheirLabels) {
  for (const std::vector<std::string>& labels :
       {std::vector<std::string>{"no", "yes"},
        {"False", "True"},
        {"-1", "1"}}) {
    for (const char* model : {"logistic {}", "softmax {}"}) {
      ASSERT_OK_AND_ASSIGN(const v1::RunConfig run, Ask(model, labels));
      EXPECT_THAT(run.model().class_names(), testing::ElementsAreArray(labels));
      ASSERT_OK_AND_ASSIGN(const DataFacts facts,
                           Probe(model, {labels[1], labels[0], labels[0]}));
      EXPECT_EQ(facts.class_names, labels);
    }
  }
  ASSERT_OK_AND_ASSIGN(const DataFacts begun,
                       Probe("logistic {}", {"-1", "1", "1"}, "by_name: true"));
  EXPECT_THAT(begun.class_names, IsEmpty());
}

INSTANTIATE_TEST_SUITE_P(Privacy, ClassLabelsTest,
                         testing::Values("", "privacy { secure_sum {} }"));

}  // namespace
}  // namespace parley::class_labels_test
