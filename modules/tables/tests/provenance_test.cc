#include "modules/tables/survey/provenance.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "modules/statistics/fit/fit_design.h"
#include "modules/tables/survey/data_warnings.h"
#include "modules/tables/tests/surveyed_sites.h"

namespace parley {
namespace {

using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;

class ProvenanceTest : public SurveyedSites {
 protected:
  static constexpr char kLogistic[] =
      "model { logistic {} } data { prepare { auto {} } }";
  static constexpr char kSecure[] = " privacy { secure_sum {} }";

  // Adds a site with 100 rows.
  void AddRows(const std::string& header,
               const std::function<std::string(int)>& row,
               const std::string& options = ",target=y") {
    std::string csv = header + "\n";
    for (int i = 0; i < 100; ++i) absl::StrAppend(&csv, row(i), "\n");
    const std::string name = absl::StrCat("rows", sites_.size(), ".csv");
    sites_.push_back(absl::StrCat("csv:", files_.Write(name, csv), options));
  }
  // Each has 10 incomplete rows.
  void AddThreeSites(const char* no = "0", const char* yes = "1") {
    for (int site = 0; site < 3; ++site) {
      AddRows(
          "x,y",
          [&](int i) {
            return absl::StrCat(i % 10 == 0 ? "NA" : absl::StrCat(i), ",",
                                i % 2 == 0 ? no : yes);
          },
          ",target=y,skip_missing=yes");
    }
  }

  static std::string Text(const v1::Provenance& provenance) {
    return absl::StrJoin(ProvenanceText(provenance), "\n");
  }
  std::string TextOfRun(const std::string& run) {
    EXPECT_OK(Survey(Load(run)));
    return Text(provenance_);
  }
  std::vector<std::string> WarningsOfRun(const std::string& run) {
    const auto fit =
        LoadRunText(run + " local { newton {} } cohort { min: 3 }", "x");
    const auto config = Survey(fit.ok() ? *fit : Load(run));
    EXPECT_OK(config);
    return TextsOf(
        SurveyWarnings(summaries_, config.value_or(v1::RunConfig())));
  }
};

TEST_F(ProvenanceTest, CountsRowsBySiteOrOnlyInASum) {
  AddThreeSites();
  const std::string run =
      "model { logistic {} } data { prepare { auto {} } where: 'is.na(x) | "
      "x > 10' held_out: 0.2 }";
  const auto counted = AllOf(
      HasSubstr("Outcome: y\n"), HasSubstr("Filter: is.na(x) | x > 10\n"),
      HasSubstr("300 offered, 27 filtered out, 30 incomplete, 48 held out, "
                "195 used"));
  EXPECT_THAT(TextOfRun(run), counted);
  EXPECT_EQ(provenance_.sites(2).flow().used(), 65);
  EXPECT_THAT(TextOfRun(run + kSecure), counted);
  EXPECT_FALSE(provenance_.sites(2).has_flow());
  EXPECT_EQ(summaries_[2].summary.flow().ByteSizeLong(), 0);
  EXPECT_THAT(summaries_[2].summary.response(), IsEmpty());
}

TEST_F(ProvenanceTest, SaysWhyRowsAreNotCounted) {
  AddThreeSites();
  EXPECT_THAT(
      TextOfRun(absl::StrCat(kLogistic, " privacy { dp { epsilon: 50 } }")),
      HasSubstr("would not be differentially private"));
  EXPECT_FALSE(summaries_[0].summary.has_flow());
}

TEST_F(ProvenanceTest, FollowsTheSitesThatWereUsed) {
  AddThreeSites();
  TextOfRun(kLogistic);
  const v1::Provenance two = ProvenanceOfSites(provenance_, {"site0", "site2"});
  EXPECT_THAT(Text(two), AllOf(HasSubstr("200 offered"),
                               HasSubstr("Left out: site site1")));
  EXPECT_EQ(Text(ProvenanceOfSites(two, {"site0", "site1", "site2"})),
            Text(provenance_));
  EXPECT_THAT(Text(ProvenanceOfSites(two, {"late", "site0"})),
              HasSubstr("not counted, because late joined after the survey"));

  v1::Fit fit;
  fit.add_sites("site0");
  fit.set_rows(89);
  EXPECT_THAT(Text(ProvenanceOfFit(provenance_, fit)),
              HasSubstr("89 rows instead of the expected 90"));
  fit.add_late_sites("late");
  EXPECT_THAT(Text(ProvenanceOfFit(provenance_, fit)),
              HasSubstr("Left out: site late, because it joined after"));
  fit.set_weights("w");
  EXPECT_THAT(Text(ProvenanceOfFit(ProvenanceOfFit(provenance_, fit), fit)),
              HasSubstr("100 offered, 1 filtered out, 10 incomplete, 89 used"));

  TextOfRun(absl::StrCat(kLogistic, kSecure));
  EXPECT_THAT(Text(ProvenanceOfSites(provenance_, {"site0", "site2"})),
              HasSubstr("not counted, because the survey's sum includes"));
}

TEST_F(ProvenanceTest, KeepsLabelsAsWritten) {
  for (const auto& [no, yes] : {std::pair("no", "yes"), {"00", "01"}}) {
    sites_.clear();
    AddThreeSites(no, yes);
    for (const char* privacy : {"", kSecure}) {
      TextOfRun(absl::StrCat(kLogistic, privacy));
      EXPECT_THAT(provenance_.labels(), ElementsAre(no, yes));
    }
  }
}

TEST_F(ProvenanceTest, NamesDroppedColumnsAndMergedCategories) {
  for (int site = 0; site < 3; ++site) {
    AddRows("ward,city,unlisted,y", [](int i) {
      const char* const city = i < 50   ? "Oslo"
                               : i < 80 ? "Bonn"
                               : i < 95 ? "Ulm"
                                        : "Rare";
      return absl::StrCat("w", i % 20, ",", city, ",", i, ",", i % 2);
    });
  }
  for (const char* privacy : {"", kSecure}) {
    EXPECT_THAT(
        TextOfRun(absl::StrCat(
            "model { logistic {} } data { columns: ['ward', 'city', "
            "'unlisted'] prepare { column { name: 'ward' } column { name: "
            "'city' text { most: 1 } } } }",
            privacy)),
        AllOf(HasSubstr("Dropped: column ward, because no client has a value"),
              HasSubstr("Dropped: column unlisted, because data.prepare"),
              HasSubstr("Merged: Bonn, Ulm of column city into (other)"),
              HasSubstr("because they are too rare"), Not(HasSubstr("Rare")),
              Not(HasSubstr("Warning"))));
  }
}

TEST_F(ProvenanceTest, RoundNumbersHaveNoExponent) {
  AddRows("dose,y", [](int i) {
    return absl::StrCat(std::max(1, i % 5 - 1), "00000,", i % 2);
  });
  for (const char* data :
       {"prepare { column { name: 'dose' text { most: 2 } } }",
        "formula: 'y ~ factor(dose)'"}) {
    ASSERT_OK_AND_ASSIGN(
        const v1::RunConfig run,
        LoadRunText(absl::StrCat("model { logistic {} } local { newton {} } "
                                 "cohort { min: 1 } data { ",
                                 data, " }"),
                    "x"));
    ASSERT_OK_AND_ASSIGN(const v1::RunConfig surveyed, Survey(run));
    EXPECT_EQ(FitDesignOf(surveyed).terms[0].name, "dose: 200000 (vs 100000)");
    EXPECT_THAT(Text(provenance_), Not(HasSubstr("e+05")));
  }
}

TEST_F(ProvenanceTest, WarnsOfDifferentOutcomesUnlessOneIsRenamed) {
  const auto row = [](int i) { return absl::StrCat(i, ",", i % 2); };
  AddRows("x,died", row, ",target=died");
  AddRows("x,Died", row, ",target=Died");
  AddRows("x,tot", row, ",target=tot");
  for (const char* privacy : {"", kSecure}) {
    TextOfRun(absl::StrCat(kLogistic, privacy));
    EXPECT_THAT(ProvenanceText(provenance_)[0],
                HasSubstr("different outcomes (died at site0, site1; tot at"));
  }
  sites_[2] += ",rename=tot=died";
  EXPECT_THAT(TextOfRun(kLogistic), testing::StartsWith("Outcome: died\n"));
}

TEST_F(ProvenanceTest, ComparesTimesAndExposures) {
  for (const int unit : {1, 1, 30}) {
    AddRows("x,t,y", [unit](int i) {
      return absl::StrCat(
          i, ",", (12 + i * 7 % 50) * unit, ",",
          unit > 1 ? (i % 2 == 0 ? "no" : "yes") : absl::StrCat(i % 2));
    });
  }
  for (const char* run :
       {"model { cox { time: 't' } } data { prepare { auto {} } }",
        "model { poisson { exposure: 't' } } data { prepare { auto {} } }",
        "model { poisson {} } data { formula: 'y ~ x + offset(log(t))' }"}) {
    EXPECT_THAT(WarningsOfRun(run),
                ElementsAre(AllOf(HasSubstr("column t at site2"),
                                  HasSubstr("different units"))));
  }
}

TEST_F(ProvenanceTest, BlamesTheOddSiteEvenIfOneHasOnlyAFewValues) {
  // The last site has three values, with the others' mean and deviation.
  for (const auto& [first, last] : {std::pair(0.1, 1.0), {1.0, 12.0}}) {
    sites_.clear();
    for (const double unit : {first, 1.0}) {
      AddRows("x,y", [unit](int i) {
        return absl::StrCat((20 + i * 7 % 50) * unit, ",", i % 2);
      });
    }
    AddRows("x,y", [unit = last](int i) {
      return absl::StrCat((27 + i % 3 * 18) * unit, ",", i % 2);
    });
    EXPECT_THAT(WarningsOfRun(kLogistic),
                ElementsAre(HasSubstr(last == 1 ? "x at site0 has the"
                                                : "x at site2 has the")));
  }
}

TEST_F(ProvenanceTest, SendsNoStatisticsOfAHiddenColumn) {
  for (int site = 0; site < 3; ++site) {
    AddRows(
        "x,secret,y", [](int i) { return absl::StrCat(i, ",777,", i % 2); },
        ",target=y,ignore=secret");
  }
  for (const char* run :
       {"model { poisson { exposure: 'secret' } } data { prepare { auto {} } }",
        "model { poisson {} } data { formula: 'y ~ x + offset(secret)' "
        "derive { name: 'secret' expression: 'x %% 2' } }"}) {
    WarningsOfRun(run);
    ASSERT_EQ(summaries_.size(), 3);
    for (const auto& column : summaries_[0].summary.response()) {
      EXPECT_THAT(column.DebugString(), Not(HasSubstr("777")));
    }
  }
}

TEST_F(ProvenanceTest, ComparesTheCodingOfOutcomes) {
  const auto add_site = [this](const char* usual, const char* rare) {
    AddRows("x,y", [&](int i) {
      return absl::StrCat(i, ",", i % 5 == 0 ? rare : usual);
    });
  };
  add_site("0", "1");
  add_site("no", "yes");
  EXPECT_THAT(WarningsOfRun(kLogistic), IsEmpty());
  add_site("1", "0");
  EXPECT_THAT(WarningsOfRun(kLogistic),
              ElementsAre(HasSubstr("y at site2 is 1 or yes in 80 %")));
  sites_.erase(sites_.begin() + 1, sites_.end());
  add_site("1", "2");
  for (const char* model : {"softmax {}", "linear_regression {}"}) {
    EXPECT_THAT(WarningsOfRun(absl::StrCat("model { ", model,
                                           " } data { prepare { auto {} } }")),
                ElementsAre(HasSubstr("code the same categories differently")));
  }
}

}  // namespace
}  // namespace parley
