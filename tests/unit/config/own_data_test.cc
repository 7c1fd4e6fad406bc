#include "common/setup/own_data.h"

#include <algorithm>
#include <iterator>
#include <numeric>
#include <set>
#include <tuple>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "common/base/random.h"
#include "common/config/model_options.h"
#include "common/setup/build.h"
#include "common/setup/facts.h"
#include "common/setup/load.h"
#include "common/setup/probe_data.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/data/temp_files.h"

namespace parley {
namespace {

using ::testing::ElementsAre;

constexpr auto kInvalid = absl::StatusCode::kInvalidArgument;

class OwnDataTest : public testing::Test {
 protected:
  // A run without data.train, with this model and these other fields.
  static v1::RunConfig Run(const std::string& model,
                           const std::string& more = "") {
    const auto config = LoadRunText(
        absl::StrCat("model { ", model, " } ", more,
                     " cohort { min: 1 } stop { rounds: 1 } local { gd {} "
                     "step_size { initial: 0.1 } }"),
        "x.textproto");
    EXPECT_OK(config);
    return config.ok() ? *config : v1::RunConfig();
  }
  // The targets of the data, all of it.
  template <typename T = double>
  static std::vector<T> Targets(const std::string& spec,
                                const v1::RunConfig& config) {
    const auto own = LoadOwn<T>(spec, config);
    EXPECT_OK(own);
    if (!own.ok()) return {};
    return {own->train.targets().begin(), own->train.targets().end()};
  }
  TempFiles files_;
};

TEST_F(OwnDataTest, ANewRowMovesNoOtherRowAcrossTheSplit) {
  // The feature x identifies a row. Four rows have the same patient.
  const auto held_out = [&](const std::vector<int>& rows, bool is_csv,
                            const std::string& more) {
    std::string text = is_csv ? "line,patient,x,y\n" : "";
    int line = 0;
    for (const int x : rows) {
      text += is_csv ? absl::StrCat(++line, ",", x / 4, ",", x, ",",
                                    x % 5 == 0 ? 1 : 0, "\n")
                     : absl::StrCat(x % 2, " 1:", x, "\n");
    }
    v1::RunConfig config =
        Run("logistic {} features: 1",
            absl::StrCat("data { held_out: 0.25 ",
                         is_csv ? "columns: 'x' " : "", more, " }"));
    StateSplit(/*by_content=*/true, &config);
    const std::string path = files_.Write("rows", text);
    const auto own = LoadOwn<double>(
        is_csv ? absl::StrCat("csv:", path, ",target=y,ignore=line")
               : absl::StrCat("libsvm:", path),
        config);
    EXPECT_OK(own);
    std::set<double> found;
    if (!own.ok()) return found;
    const Batch<double> all = own->held_out.All();
    for (int64_t i = 0; i < all.rows; ++i) {
      found.insert(is_csv ? all.dense[i] : all.value[all.row_begin[i]]);
    }
    return found;
  };
  for (const auto& [is_csv, more, most_moved] :
       {std::tuple(true, "", 0), std::tuple(false, "", 0),
        std::tuple(true, "held_out_by_column: 'patient'", 0),
        std::tuple(true, "held_out_by_class: true", 1)}) {
    SCOPED_TRACE(more);
    std::vector<int> rows(400);
    std::iota(rows.begin(), rows.end(), 1);
    std::set<double> before = held_out(rows, is_csv, more);
    // Four standard deviations of a draw of 100 patients, or exact by class.
    EXPECT_NEAR(std::ssize(before), 100, most_moved > 0 ? 0 : 70);
    Rng rng(1, "new rows");
    for (int x = 401; x < 421; ++x) {
      rows.insert(rows.begin() + rng.Sample(400, 1)[0], x);
      const std::set<double> after = held_out(rows, is_csv, more);
      std::vector<double> moved;
      std::ranges::set_symmetric_difference(before, after,
                                            std::back_inserter(moved));
      std::erase(moved, x);
      EXPECT_LE(std::ssize(moved), most_moved);
      before = after;
    }
  }
}

TEST_F(OwnDataTest, KeepsATrainingRowWhateverTheHashes) {
  const std::string spec =
      "csv:" + files_.Write("two.csv", "x,y\n1,0\n2,1\n") + ",target=y";
  EXPECT_EQ(Targets(spec, Run("logistic {} features: 1",
                              "data { held_out: 0.9999 held_out_by_content: "
                              "true }"))
                .size(),
            1);
}

TEST_F(OwnDataTest, SaysWhichFormsThereAre) {
  for (const char* spec :
       {"", "svm:a", "libsvm", "libsvm:", "idx:a", "idx:a,", "idx:a,b,c",
        "csv:a,use=", "csv:a,target=", "csv:,target=y",
        "csv:a,target=y,ignore=", "csv:a,target=y,separator=x",
        "csv:a,target=y,header=maybe", "libsvm:a,zero_based=2",
        "cifar10:", "cifar10:a,", "text:", "images:"}) {
    EXPECT_THAT(
        CheckOwnData(spec),
        StatusIs(
            kInvalid,
            absl::StrCat("\"", spec,
                         "\": expected one of libsvm:PATH[,zero_based=yes|no], "
                         "idx:IMAGES,LABELS, "
                         "csv:PATH[,target=COLUMN][,use=COLUMN]...")))
        << spec;
    EXPECT_EQ(LoadOwn<float>(spec, Run("logistic {} features: 1")).status(),
              CheckOwnData(spec));
  }
  for (const char* spec : {"libsvm:a", "libsvm:a:b,c", "idx:a,b",
                           "csv:a,target=y", "csv:a,target=y,ignore=b,ignore=c",
                           "cifar10:a", "cifar10:a,b,c", "text:a,b"}) {
    EXPECT_OK(CheckOwnData(spec));
  }
}

TEST_F(OwnDataTest, TakesOptionsInAnyOrderWithSpacesAndHome) {
  const auto csv = [](const std::string& spec) {
    const auto kind = ReadOwnDataForm(spec);
    EXPECT_OK(kind);
    return kind.ok() ? std::get<CsvOptions>(*kind) : CsvOptions();
  };
  for (const char* spec :
       {"csv:a b,c.csv,target=y,ignore=p,q,ignore=id",
        "csv:a b,c.csv,ignore=p,q,ignore=id,target=y",
        "csv: a b,c.csv , ignore = p,q,  target=y , ignore=id "}) {
    const CsvOptions options = csv(spec);
    EXPECT_EQ(options.path, "a b,c.csv") << spec;
    EXPECT_EQ(options.target, "y") << spec;
    EXPECT_THAT(options.ignore, ElementsAre("p,q", "id")) << spec;
  }
  const CsvOptions options =
      csv("csv:a,skip_missing=yes,separator=tab,header=no,decimal_comma=true,"
          "target=3");
  EXPECT_EQ(options.separator, '\t');
  EXPECT_EQ(options.header, false);
  EXPECT_EQ(options.decimal_comma, true);
  EXPECT_TRUE(options.skip_missing);
  const std::string home = std::getenv("HOME") ? std::getenv("HOME") : "~";
  EXPECT_EQ(csv("csv:~/a.csv,target=y").path, home + "/a.csv");
}

TEST_F(OwnDataTest, ColumnsGoByNameAtEverySite) {
  const std::string here =
      absl::StrCat("csv:", files_.Write("a.csv", "b,c,a,y\n1,2,3,0\n1,2,3,1\n"),
                   ",target=y");
  const std::string there = absl::StrCat(
      "csv:", files_.Write("b.csv", "a;y;C;b\n3;1;2;1\n"), ",target=y");
  const auto row = [&](const std::string& spec, const v1::RunConfig& config) {
    const auto own = LoadOwn<float>(spec, config);
    EXPECT_OK(own);
    if (!own.ok()) return std::vector<float>();
    const float* const dense = own->train.All().dense;
    return std::vector<float>(dense, dense + own->train.features());
  };
  // As a run begins; one from before has no data.by_name.
  v1::RunConfig config = Run("logistic {} features: 3");
  EXPECT_THAT(row(here, config), ElementsAre(1, 2, 3));
  StateFacts(StatedFacts(config.model()), &config);
  EXPECT_TRUE(config.data().by_name());
  EXPECT_THAT(row(here, config), ElementsAre(3, 1, 2));

  // The run file's order; what else a file has is not read.
  config = Run("logistic {}", "data { columns: ['c', 'a'] }");
  EXPECT_EQ(config.model().features(), 2);
  EXPECT_THAT(row(here, config), ElementsAre(2, 3));
  EXPECT_THAT(row(there, config), ElementsAre(2, 3));
  EXPECT_THAT(LoadOwn<float>(
                  absl::StrCat("csv:", files_.Write("c.csv", "b,c,y\n1,2,0\n"),
                               ",target=y"),
                  config),
              StatusIs(kInvalid,
                       "c.csv:1: the header has no column a; it has b, c, y"));

  // That of data.test, which the coordinator has.
  config = Run("logistic {} features: 3",
               absl::StrCat("data { test { csv { target: 'y' path: '",
                            files_.Path("a.csv"), "' } } }"));
  ASSERT_OK_AND_ASSIGN(const DataFacts facts, ProbeData(config));
  StateFacts(facts, &config);
  EXPECT_THAT(config.data().columns(), ElementsAre("b", "c", "a"));
  EXPECT_THAT(row(there, config), ElementsAre(1, 2, 3));
}

TEST_F(OwnDataTest, ClassesGoByName) {
  const auto spec = [&](const std::string& labels) {
    std::string text = "x,y\n";
    for (const absl::string_view label : absl::StrSplit(labels, ' ')) {
      absl::StrAppend(&text, "1,", label, "\n");
    }
    return absl::StrCat("csv:", files_.Write("a.csv", text), ",target=y");
  };
  const v1::RunConfig three =
      Run("softmax {} features: 1 class_names: ['well', 'ill', '10115']");
  EXPECT_EQ(three.model().classes(), 3);
  EXPECT_THAT(Targets(spec("ill Well ill"), three), ElementsAre(1, 0, 1));
  EXPECT_THAT(Targets(spec("10115"), three), ElementsAre(2));
  EXPECT_THAT(LoadOwn<float>(spec("ill dead"), three),
              StatusIs(kInvalid,
                       "the label 'dead' is not one of the run's "
                       "classes: well, ill, 10115"));
  const v1::RunConfig two =
      Run("logistic {} features: 1 class_names: ['well', 'ill']");
  EXPECT_THAT(Targets(spec("ill"), two), ElementsAre(1));
  // yes and no need no names.
  const v1::RunConfig none = Run("logistic {} features: 1");
  EXPECT_THAT(Targets(spec("yes"), none), ElementsAre(1));
  EXPECT_THAT(Targets(spec("False True"), none), ElementsAre(-1, 1));
  EXPECT_THAT(LoadOwn<float>(spec("ill well"), none),
              StatusIs(kInvalid, "or list them in model.class_names"));
}

// Whether a kind of data.train has texts, which name its files: data that is
// made has none.
bool IsOfFiles(const google::protobuf::Descriptor& kind) {
  for (int i = 0; i < kind.field_count(); ++i) {
    if (kind.field(i)->type() == google::protobuf::FieldDescriptor::TYPE_STRING)
      return true;
  }
  return false;
}

TEST_F(OwnDataTest, ClientsMayBringEveryKindOfFile) {
  const std::string forms = absl::StrCat(", ", OwnDataForms());
  const auto& kinds = *v1::Source::descriptor()->FindOneofByName("kind");
  for (int i = 0; i < kinds.field_count(); ++i) {
    const std::string name(kinds.field(i)->name());
    const std::string form =
        absl::StrCat(", ", name == "image_folder" ? "images" : name, ":");
    EXPECT_EQ(absl::StrContains(forms, form),
              IsOfFiles(*kinds.field(i)->message_type()))
        << kinds.field(i)->name()
        << ": see the forms in common/setup/own_data.cc";
  }
}

TEST_F(OwnDataTest, Libsvm) {
  const v1::RunConfig config =
      Run("softmax {} features: 5 classes: 3", "data { held_out: 0.5 }");
  const std::string path =
      files_.Write("own.svm", "1 1:1\n1 3:1\n1 1:2\n1 2:3\n");
  ASSERT_OK_AND_ASSIGN(const PartData<float> own,
                       LoadOwn<float>("libsvm:" + path, config));
  EXPECT_EQ(own.train.rows(), 2);
  EXPECT_EQ(own.held_out.rows(), 2);
  EXPECT_EQ(own.train.features(), 5);
  EXPECT_THAT(own.train.targets(), ElementsAre(1, 1));
  EXPECT_THAT(
      LoadOwn<float>("libsvm:" + files_.Write("bad.svm", "1 1:1\n3 2:1\n"),
                     config),
      StatusIs(
          kInvalid,
          "row 2: the label is '3', but labels must be integers from 0 to 2"));
  EXPECT_THAT(
      LoadOwn<float>("libsvm:" + files_.Write("wide.svm", "1 6:1\n"), config),
      StatusIs(kInvalid, "6"));
}

TEST_F(OwnDataTest, Signs) {
  const v1::RunConfig config = Run("logistic {} features: 2");
  const auto targets = [&](const std::string& text) {
    return Targets("libsvm:" + files_.Write("sign.svm", text), config);
  };
  EXPECT_THAT(targets("1 1:1\n1 1:2\n"), ElementsAre(1, 1));
  EXPECT_THAT(targets("0 1:1\n"), ElementsAre(-1));
  EXPECT_THAT(targets("0 1:1\n1 1:1\n"), ElementsAre(-1, 1));
  EXPECT_THAT(targets("-1 1:1\n+1 1:1\n"), ElementsAre(-1, 1));
  EXPECT_THAT(
      LoadOwn<double>("libsvm:" + files_.Write("sign.svm", "1 1:1\n2 1:1\n"),
                      config),
      StatusIs(
          kInvalid,
          "row 2: the label is '2', but labels must be -1 and +1, or 0 and 1"));
}

TEST_F(OwnDataTest, Csv) {
  const v1::RunConfig config = Run("softmax {} features: 2 classes: 3");
  // Commas in the names of file and columns.
  const std::string path =
      files_.Write("a,b.csv", "id,\"p,q\",\"a,b\",z\nx,1,0.5,2\ny,0,1,4\n");
  const std::string spec = absl::StrCat("csv:", path, ",target=p,q,ignore=id");
  ASSERT_OK_AND_ASSIGN(const auto own, LoadOwn<float>(spec, config));
  EXPECT_THAT(own.train.targets(), ElementsAre(1, 0));
  EXPECT_THAT(
      std::vector<float>(own.train.All().dense, own.train.All().dense + 4),
      ElementsAre(0.5, 2, 1, 4));
  EXPECT_THAT(LoadOwn<float>(spec + ",ignore=a,b", config),
              StatusIs(kInvalid,
                       "the data has 1 features, but the run's model.features "
                       "is 2"));
  EXPECT_THAT(LoadOwn<float>(spec + ",ignore=zz", config),
              StatusIs(kInvalid, "a,b.csv:1: the header has no column zz"));
  EXPECT_OK(LoadOwn<float>(spec, Run("softmax {} features: 2 classes: 2")));
}

TEST_F(OwnDataTest, TextLabelsOfClientsWouldDisagree) {
  const std::string path = files_.Write("a.csv", "x,y\n1,ill\n2,well\n");
  for (const char* model :
       {"softmax {} features: 1 classes: 2", "logistic {} features: 1"}) {
    EXPECT_THAT(
        LoadOwn<float>(absl::StrCat("csv:", path, ",target=y"), Run(model)),
        StatusIs(kInvalid,
                 "the labels are text, such as 'ill', which each client "
                 "could number differently"));
  }
  EXPECT_THAT(LoadOwn<float>(absl::StrCat("csv:", path, ",target=y"),
                             Run("linear_regression {} features: 1")),
              StatusIs(kInvalid, "must be a number"));
  // The coordinator's test set likewise, where clients bring all data.
  EXPECT_THAT(
      LoadTest<float>(Run("softmax {} features: 1 classes: 2",
                          absl::StrCat("data { test { csv { path: \"", path,
                                       "\" target: \"y\" } } }"))),
      StatusIs(kInvalid, "the labels are text, such as 'ill'"));
}

TEST_F(OwnDataTest, Cifar10) {
  std::string record(3073, '\1');
  const std::string first = files_.Write("1.bin", record);
  record[0] = '\5';
  const std::string spec =
      absl::StrCat("cifar10:", first, ",", files_.Write("2.bin", record));
  EXPECT_THAT(Targets(spec, Run("softmax {} features: 3072 classes: 10")),
              ElementsAre(1, 5));
  EXPECT_THAT(
      LoadOwn<float>(spec, Run("softmax {} features: 3072 classes: 8")),
      StatusIs(kInvalid,
               "the data has 10 classes, but the run's model.classes is 8"));
  EXPECT_THAT(
      LoadOwn<float>(spec, Run("softmax {} features: 784 classes: 10")),
      StatusIs(kInvalid,
               "the data has 3072 features, but the run's model.features is "
               "784"));
}

TEST_F(OwnDataTest, TextNeedsAnAlphabetThatAllShare) {
  const std::string spec = "text:" + files_.Write("a.txt", "cacbaa");
  constexpr char kModel[] = "softmax {} features: 2 classes: 4";
  EXPECT_THAT(LoadOwn<float>(spec, Run(kModel)),
              StatusIs(kInvalid, "set data.test.text.alphabet"));
  // It stands with data.test, whose file only the coordinator needs.
  const auto with_test = [](const std::string& alphabet,
                            const std::string& more = "") {
    return absl::StrCat("data { test { text { path: \"none\" context: 2 ",
                        "alphabet: \"", alphabet, "\" ", more, " } } }");
  };
  EXPECT_THAT(Targets(spec, Run(kModel, with_test("abcd"))),
              ElementsAre(2, 1, 0, 0));
  EXPECT_THAT(Targets(spec, Run(kModel, with_test("abcd", "stride: 2"))),
              ElementsAre(2, 0));
  EXPECT_THAT(LoadOwn<float>(spec, Run(kModel, with_test("ab"))),
              StatusIs(kInvalid,
                       "a.txt:1: expected one of the 2 characters in "
                       "text.alphabet, got \"c\" (byte 99)"));
  EXPECT_THAT(
      LoadOwn<float>(spec, Run(kModel, with_test("abcdefgh"))),
      StatusIs(kInvalid,
               "the data has 8 classes, but the run's model.classes is 4"));

  // Beside data.train, which the client may not see.
  const auto with_train = [](const std::string& alphabet) {
    return absl::StrCat("data { train { text { path: \"none\" context: 2 ",
                        alphabet, " } } }");
  };
  EXPECT_THAT(LoadOwn<float>(spec, Run(kModel, with_train(""))),
              StatusIs(kInvalid, "set data.train.text.alphabet"));
  EXPECT_THAT(Targets(spec, Run(kModel, with_train("alphabet: \"abc\""))),
              ElementsAre(2, 1, 0, 0));
}

}  // namespace
}  // namespace parley
