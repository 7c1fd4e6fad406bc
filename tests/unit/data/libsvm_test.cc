#include "common/data/libsvm.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"
#include "common/base/random.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/data/temp_files.h"

namespace parley::libsvm_test {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

constexpr char kGood[] =
    "+1 1:0.5 3:-2e-3 # a comment 9:9\r\n"
    "\n"
    "  # nothing but a comment\n"
    "-1\t2:+4 \n"
    "0.25\n"
    "2 4:1";

TEST(LibsvmTest, ReadsSparse) {
  TempFiles files;
  for (const std::string& path :
       {files.Write("plain", kGood), files.WriteGzip("packed", kGood)}) {
    ASSERT_OK_AND_ASSIGN(const Examples<double> e,
                         LoadLibsvm<double>({.path = path}));
    EXPECT_TRUE(e.sparse);
    EXPECT_EQ(e.rows, 4);
    EXPECT_EQ(e.features, 4);
    EXPECT_THAT(e.target, ElementsAre(1, -1, 0.25, 2));
    EXPECT_THAT(e.row_begin, ElementsAre(0, 2, 3, 3, 4));
    EXPECT_THAT(e.column, ElementsAre(0, 2, 1, 3));
    EXPECT_THAT(e.value, ElementsAre(0.5, -2e-3, 4, 1));
    EXPECT_THAT(e.dense, IsEmpty());
  }
}

TEST(LibsvmTest, ReadsIndicesInAnySpelling) {
  TempFiles files;
  const std::string path = files.Write("a", "1.0e+00 2.0:7 1e+05:8");
  ASSERT_OK_AND_ASSIGN(const auto e, LoadLibsvm<double>({.path = path}));
  EXPECT_THAT(e.column, ElementsAre(1, 99'999));
  EXPECT_THAT(e.value, ElementsAre(7, 8));
}

TEST(LibsvmTest, ReadsDense) {
  TempFiles files;
  const std::string path = files.Write("a", kGood);
  ASSERT_OK_AND_ASSIGN(
      const Examples<float> e,
      LoadLibsvm<float>({.path = path, .features = 5, .dense = true}));
  EXPECT_FALSE(e.sparse);
  EXPECT_EQ(e.features, 5);
  EXPECT_THAT(e.dense, ElementsAre(0.5f, 0, -2e-3f, 0, 0,  //
                                   0, 4, 0, 0, 0,          //
                                   0, 0, 0, 0, 0,          //
                                   0, 0, 0, 1, 0));
}

TEST(LibsvmTest, KeepsTheRowsAskedFor) {
  TempFiles files;
  const std::string path = files.Write("a", kGood);
  const std::vector<int64_t> rows = {1, 2};
  ASSERT_OK_AND_ASSIGN(const Examples<float> e,
                       LoadLibsvm<float>({.path = path}, RowFilter(rows)));
  EXPECT_EQ(e.rows, 2);
  EXPECT_EQ(e.features, 4) << "as the whole file has";
  EXPECT_THAT(e.target, ElementsAre(-1, 0.25));
  EXPECT_THAT(e.row_begin, ElementsAre(0, 1, 1));
  EXPECT_THAT(e.column, ElementsAre(1));

  const std::vector<int64_t> beyond = {0, 4};
  EXPECT_THAT(LoadLibsvm<float>({.path = path}, RowFilter(beyond)),
              StatusIs(absl::StatusCode::kInvalidArgument, "row 4"));
}

TEST(LibsvmTest, ReadsTargetsAlone) {
  TempFiles files;
  ASSERT_OK_AND_ASSIGN(const SourceTargets t,
                       LoadLibsvmTargets({.path = files.Write("a", kGood)}));
  EXPECT_EQ(t.features, 4);
  EXPECT_THAT(t.values, ElementsAre(1, -1, 0.25, 2));
}

struct BadLine {
  std::string line;
  std::string message;
};

TEST(LibsvmTest, NamesMalformedLines) {
  TempFiles files;
  const BadLine lines[] = {
      {"1 -3:1", "index from 1 to 2147483646, got '-3:1'"},
      {"1 2:1 2:1", "increasing feature indices, got 2 after 2"},
      {"1 3:1 2:1", "got 2 after 3"},
      {"1 2147483647:1", "index from 1 to 2147483646"},
      {"1 99999999999999999999:1", "index from 1 to 2147483646"},
      {"1 2", "expected index:value, got '2'"},
      {"1 a:1", "expected index:value, got 'a:1'"},
      {"1 1:1 qid:3", "expected index:value, got 'qid:3'"},
      {"1 :1", "expected index:value, got ':1'"},
      {"1 1.5:1", "expected index:value, got '1.5:1'"},
      {"1 1:", "got '1:', whose value is not a number"},
      {"1 1:x", "got '1:x', whose value is not a number"},
      {"1 1:2x", "got '1:2x', whose value is not a number"},
      {"1 1:2:3", "got '1:2:3', whose value is not a number"},
      {"1 1:+-2", "got '1:+-2', whose value is not a number"},
      {"1 1:0x10", "got '1:0x10', whose value is not a number"},
      {"1 1:nan", "got '1:nan', whose value is not finite"},
      {"1 1:-inf", "got '1:-inf', whose value is not finite"},
      {"1 1:1e999", "got '1:1e999', whose value is out of range"},
      {"1 1:1e39", "got '1:1e39', whose value is out of range"},
      {"1e39 1:1", "the label 1e+39 is out of range"},
      {"nan 1:1", "the label 'nan' is not finite"},
      {"one 1:1", "the label 'one' is not a number"},
      {"1,2 1:1", "the label '1,2' is not a number"},
      {"+ 1:1", "the label '+' is not a number"},
      {"1:1 2:1", "a label at the start of the line, got '1:1'"},
      {std::string("1 1:1\0", 6), "is not a number"},
  };
  for (const BadLine& bad : lines) {
    const std::string path =
        files.Write("a", absl::StrCat("1 1:1\n\n", bad.line, "\n1 1:1\n"));
    EXPECT_THAT(LoadLibsvm<float>({.path = path}),
                StatusIs(absl::StatusCode::kInvalidArgument,
                         absl::StrCat(path, ":3: ")))
        << bad.line;
    EXPECT_THAT(LoadLibsvm<float>({.path = path}),
                StatusIs(absl::StatusCode::kInvalidArgument, bad.message))
        << bad.line;
  }
}

TEST(LibsvmTest, PassesOverQueries) {
  TempFiles files;
  ASSERT_OK_AND_ASSIGN(
      const auto e, LoadLibsvm<float>({.path = files.Write(
                                           "a", "2 qid:1 1:5 #A\n0 qid:2\n")}));
  EXPECT_THAT(e.row_begin, ElementsAre(0, 1, 1));
  EXPECT_THAT(e.value, ElementsAre(5));
}

TEST(LibsvmTest, CountsFromZeroWhereTheFileDoes) {
  TempFiles files;
  const std::vector<int64_t> second = {1};
  // An index 0, which may come late; scikit-learn's comment; or an option.
  for (const LibsvmOptions& options : std::vector<LibsvmOptions>{
           {.path = files.Write("a", "1 1:1 2:5\n1 1:2\n1 0:1\n")},
           {.path = files.Write("b",
                                "# Generated by dump_svmlight_file\n"
                                "# Column indices are zero-based\n"
                                "1 1:1 2:5\n1 1:2\n")},
           {.path = files.Write("c", "1 1:1 2:5\n1 1:2\n"),
           .zero_based = true}}) {
    ASSERT_OK_AND_ASSIGN(const auto e,
                         LoadLibsvm<float>(options, RowFilter(second)));
    EXPECT_EQ(e.features, 3);
    EXPECT_THAT(e.column, ElementsAre(1));
    ASSERT_OK_AND_ASSIGN(const SourceTargets t, LoadLibsvmTargets(options));
    EXPECT_EQ(t.features, 3);
    EXPECT_TRUE(t.zero_based);
    EXPECT_THAT(t.notes, ElementsAre("feature indices start at 0, not 1"));
  }
  const std::string zero = files.Write("d", "1 1:1 3:1\n1 0:1\n");
  EXPECT_THAT(LoadLibsvm<float>({.path = zero, .features = 3}),
              StatusIs(absl::StatusCode::kInvalidArgument,
                       "expected 3 features, got 4 (indices 0 to 3)"));
  EXPECT_THAT(LoadLibsvm<float>({.path = zero, .zero_based = false}),
              StatusIs(absl::StatusCode::kInvalidArgument,
                       "d:2: expected a feature index from 1 to"));
}

// Whatever is in a file, and whichever number its first column has.
TEST(LibsvmTest, EveryWayToCountReadsAlike) {
  TempFiles files;
  for (int trial = 0; trial < 300; ++trial) {
    Rng rng(1, "", trial, "sparse");
    std::string one, zero = "# Column indices are zero-based\n";
    for (uint64_t rows = 1 + rng.Below(5); rows > 0; --rows) {
      const std::string label = absl::StrCat(rng.Below(3));
      absl::StrAppend(&one, label);
      absl::StrAppend(&zero, label, rng.Below(2) == 0 ? " qid:7" : "");
      for (int column = 0; column < 6; ++column) {
        if (rng.Below(2) == 0) continue;
        const double value = rng.Normal();
        absl::StrAppend(&one, " ", column + 1, ":", value);
        absl::StrAppend(&zero, " ", column, ":", value);
      }
      absl::StrAppend(&one, "\n");
      absl::StrAppend(&zero, rng.Below(2) == 0 ? " # a" : "", "\r\n");
    }
    const auto a =
        LoadLibsvm<double>({.path = files.Write("a", one), .features = 6});
    const auto b =
        LoadLibsvm<double>({.path = files.Write("b", zero), .features = 6});
    ASSERT_OK(a);
    ASSERT_OK(b);
    ASSERT_EQ(a->column, b->column) << one;
    ASSERT_EQ(a->value, b->value);
    ASSERT_EQ(a->row_begin, b->row_begin);
    ASSERT_EQ(a->target, b->target);
  }
}

TEST(LibsvmTest, ATestSetMayHaveMoreColumnsThanItsModel) {
  TempFiles files;
  LibsvmOptions options{.path = files.Write("a", "1 1:1 3:1 5:2\n1 4:1\n"),
                        .features = 3,
                        .skip_others = true};
  ASSERT_OK_AND_ASSIGN(const auto e, LoadLibsvm<float>(options));
  EXPECT_EQ(e.features, 3);
  EXPECT_THAT(e.column, ElementsAre(0, 2));
  EXPECT_THAT(e.row_begin, ElementsAre(0, 2, 2));
}

TEST(LibsvmTest, ChecksLinesThatItDoesNotKeep) {
  TempFiles files;
  const std::string path = files.Write("a", "1 1:1\n1 1:x\n");
  const std::vector<int64_t> rows = {0};
  EXPECT_THAT(LoadLibsvm<float>({.path = path}, RowFilter(rows)),
              StatusIs(absl::StatusCode::kInvalidArgument, ":2: "));
  EXPECT_THAT(LoadLibsvmTargets({.path = path}),
              StatusIs(absl::StatusCode::kInvalidArgument, ":2: "));
}

TEST(LibsvmTest, HoldsToTheNumberOfFeaturesGiven) {
  TempFiles files;
  const std::string path = files.Write("a", "1 1:1 4:1\n");
  EXPECT_THAT(LoadLibsvm<float>({.path = path, .features = 3}),
              StatusIs(absl::StatusCode::kInvalidArgument,
                       ":1: expected a feature index from 1 to 3, got '4:1'"));
  EXPECT_THAT(LoadLibsvm<float>({.path = path, .features = -1}),
              StatusIs(absl::StatusCode::kInvalidArgument,
                       "features must be from 0 to 2147483646, got -1"));
}

TEST(LibsvmTest, RefusesFilesWithoutRowsOrFeatures) {
  TempFiles files;
  for (const char* text : {"", "\n\n", "# only\n"}) {
    EXPECT_THAT(LoadLibsvm<float>({.path = files.Write("a", text)}),
                StatusIs(absl::StatusCode::kInvalidArgument, "no rows"));
  }
  EXPECT_THAT(LoadLibsvm<float>({.path = files.Write("a", "1\n-1\n")}),
              StatusIs(absl::StatusCode::kInvalidArgument, "has a feature"));
}

TEST(LibsvmTest, RefusesAHugeDenseArrayWithoutMakingIt) {
  TempFiles files;
  const std::string path = files.Write("a", "1 1:1\n1 1:1\n1 2147483646:1\n");
  EXPECT_THAT(LoadLibsvm<float>({.path = path, .dense = true}),
              StatusIs(absl::StatusCode::kResourceExhausted, "too many"));
  EXPECT_OK(LoadLibsvm<float>({.path = path}));
}

TEST(LibsvmTest, ReportsGzipThatIsCutOff) {
  TempFiles files;
  std::string text;
  Rng rng(3, "rows");
  for (int i = 0; i < 10000; ++i) {
    absl::StrAppend(&text, "1 1:", rng.Uniform(), "\n");
  }
  files.WriteGzip("whole", text);
  std::string cut = files.Read("whole");
  cut.resize(cut.size() / 2);
  EXPECT_THAT(LoadLibsvm<float>({.path = files.Write("cut", cut)}),
              StatusIs(absl::StatusCode::kDataLoss, "truncated"));
}

TEST(LibsvmTest, NumbersComeBackExactly) {
  TempFiles files;
  Rng rng(4, "numbers");
  std::string text;
  std::vector<double> values;
  for (int i = 0; i < 2000; ++i) {
    values.push_back(rng.Normal() * std::pow(10, rng.Normal() * 20));
    char line[64];
    snprintf(line, sizeof line, "%d 7:%.17g\n", i, values.back());
    text += line;
  }
  const std::string path = files.Write("a", text);
  ASSERT_OK_AND_ASSIGN(const auto read, LoadLibsvm<double>({.path = path}));
  EXPECT_EQ(read.value, values);
  EXPECT_EQ(read.features, 7);
}

}  // namespace
}  // namespace parley::libsvm_test
