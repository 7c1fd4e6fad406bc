#include "modules/tables/client/datasets.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/session/disclosure_rules.h"
#include "client/session/session_driver.h"
#include "client/session/site.h"
#include "common/base/status_macros.h"
#include "modules/tables/client/dataset_copy.h"
#include "modules/tables/client/dataset_offers.h"
#include "modules/tables/client/load_datasets.h"
#include "modules/tables/client/run_query.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/store/folder.h"

namespace parley::datasets_test {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

std::string Dataset(const std::string& name, const std::string& more = "") {
  return absl::StrCat("dataset { name: '", name, "' data: 'csv:a.csv' ", more,
                      " }\n");
}

v1::RunConfig RunOn(const std::string& dataset) {
  v1::RunConfig config;
  config.mutable_data()->set_dataset(dataset);
  return config;
}

auto IsRefused(const std::string& why) {
  return StatusIs(absl::StatusCode::kFailedPrecondition, why);
}

class DatasetsTest : public testing::Test {
 protected:
  DatasetsTest() { WriteAll(folder_ + "/a.csv", "id,age,died\n1,70,0\n"); }

  // Unlike Open, this runs no query, and so needs no DuckDB.
  absl::StatusOr<v1::Site> Load(const std::string& text) const {
    WriteAll(path_, text);
    return LoadSite(path_);
  }

  absl::StatusOr<v1::Site> Open(const std::string& text) const {
    PARLEY_ASSIGN_OR_RETURN(v1::Site site, Load(text));
    PARLEY_RETURN_IF_ERROR(OpenDatasets(path_, site));
    return site;
  }

  const std::string folder_ = TestFolder();
  const std::string path_ = folder_ + "/site.textproto";
};

v1::RunConfig RunOnSql(const std::string& sql, const std::string& name = "q") {
  v1::RunConfig config = RunOn(name);
  v1::PlannedQuery& query = *config.mutable_study()->add_query();
  query.set_name(name);
  query.set_duckdb(sql);
  return config;
}

TEST_F(DatasetsTest, SqlHasTheLimitsOfAllItsInputs) {
  const v1::Site site =
      Load("copies: 'c' approval {} " +
           Dataset("a",
                   "hidden: true limits { min_rows: 30 submitters: 'alice' "
                   "unit_column: 'id' models: ['cox', 'mlp'] }") +
           Dataset("b", "limits { min_rows: 3 models: ['logistic', 'cox'] }") +
           Dataset("c") + "dataset { name: 'v' duckdb: 'SELECT id FROM a' }")
          .value();
  const RunData data =
      DataForRun(site, "", RunOnSql("SELECT * FROM v JOIN b USING (id)"))
          .value();
  EXPECT_EQ(data.site.min_rows(), 30);
  EXPECT_THAT(data.site.models(), testing::ElementsAre("cox"));
  EXPECT_EQ(data.site.dataset(0).limits().unit_column(), "id");
  EXPECT_THAT(AllowsSubmitter(data.site, "bob"), IsRefused("bob"));
  // One input cannot lower the default of another.
  EXPECT_EQ(
      DataForRun(site, "", RunOnSql("SELECT 1 FROM b, c"))->site.min_rows(),
      10);

  EXPECT_THAT(DataForRun(site, "", RunOn("a")).status(),
              IsRefused("does not offer"));
  EXPECT_THAT(
      DataForRun(site, "", RunOnSql("SELECT * FROM b", "../x")).status(),
      IsRefused("does not offer"));
  EXPECT_EQ(OffersOf(site).size(), 3);
}

TEST_F(DatasetsTest, OneInputDoesNotLoosenAnother) {
  const std::string join =
      "copies: 'c' dataset { name: 'v' duckdb: 'SELECT a.* FROM a, b' }";
  const v1::Site site =
      Load(Dataset("a") + Dataset("b", "limits { min_rows: 1 }") + join)
          .value();
  EXPECT_EQ(DataForRun(site, "", RunOn("v"))->site.min_rows(), 10);
  const auto refusal = [&](const std::string& inputs) {
    return DataForRun(Load(inputs + join).value(), "", RunOn("v")).status();
  };
  EXPECT_THAT(refusal("unit_column: 'id' " + Dataset("a") +
                      Dataset("b", "limits { unit_column: 'age' }")),
              IsRefused("different unit_column"));
  EXPECT_THAT(refusal(Dataset("a", "limits { ledger: 'l' max_epsilon: 1 }") +
                      Dataset("b")),
              IsRefused("budget of its own"));
}

TEST_F(DatasetsTest, SqlPoolsSmallCountsOnlyIfAllItsInputsDo) {
  v1::Site site = Load("copies: 'c' " + Dataset("a") + Dataset("b") +
                       "dataset { name: 'v' duckdb: 'SELECT a.* FROM a, b' }")
                      .value();
  for (const int input : {0, 1}) {
    site.mutable_dataset(input)
        ->mutable_limits()
        ->mutable_disclosure()
        ->set_pool_with_pinned_sites(true);
    ASSERT_OK_AND_ASSIGN(const RunData data, DataForRun(site, "", RunOn("v")));
    EXPECT_EQ(data.site.disclosure().pool_with_pinned_sites(), input == 1);
  }
}

TEST_F(DatasetsTest, AChangedHeaderOfACommandIsOfferedAfterARestart) {
  const std::string text =
      "copies: 'c' dataset { name: 'a' command: ['sh', '-c', 'cat a.csv'] }";
  ASSERT_OK_AND_ASSIGN(const v1::Site site, Open(text));
  WriteAll(folder_ + "/a.csv", "id,years\n1,70\n");
  ASSERT_OK_AND_ASSIGN(const RunData data, DataForRun(site, "", RunOn("a")));
  DatasetCopy copy(data);
  ASSERT_OK(copy.Make());
  EXPECT_THAT(CheckReadable(data.site).message(), HasSubstr("its own log"));
  // Writing the site's file again would also discard the cached offer.
  ASSERT_OK_AND_ASSIGN(v1::Site restarted, LoadSite(path_));
  ASSERT_OK(OpenDatasets(path_, restarted));
  EXPECT_THAT(restarted.dataset(0).columns(), ElementsAre("id", "years"));
}

TEST_F(DatasetsTest, ACopyIsKeptWhileItsRunMayResume) {
  ASSERT_OK_AND_ASSIGN(const v1::Site site, Open("copies: 'c'"));
  const std::string copy = CopyFolder(site, 1);
  std::filesystem::create_directories(copy);
  const auto is_kept_after = [&](bool idle) {
    v1::ServerMessage message;
    message.mutable_notice()->set_idle(idle);
    RemoveCopiesIfIdle(site, message);
    return std::filesystem::exists(copy);
  };
  EXPECT_TRUE(is_kept_after(/*idle=*/false));
  EXPECT_FALSE(is_kept_after(/*idle=*/true));
}

TEST_F(DatasetsTest, PlannedSqlNeedsASiteThatApproves) {
  EXPECT_THAT(DataForRun(Open("copies: 'c' " + Dataset("a")).value(), "",
                         RunOnSql("SELECT * FROM a"))
                  .status(),
              IsRefused("only after approving"));
}

TEST_F(DatasetsTest, OffersOnlyLevelsOfEnoughPersons) {
  WriteAll(folder_ + "/a.csv",
           "#parley-column,id,,\n#parley-column,s,category,Smoking,z,rare,"
           "a\nid,s\n1,a\n2,a\n3,z\n4,z\n5,rare\n5,rare\n");
  const auto details = [&](const std::string& limits) {
    return OffersOf(Open(limits + " min_rows: 2 " + Dataset("a")).value())[0]
        .details();
  };
  EXPECT_EQ(details("")[0].type(), "number");
  EXPECT_EQ(details("")[1].label(), "Smoking");
  EXPECT_THAT(details("unit_column: 'id'")[1].levels(),
              testing::ElementsAre("z", "a"));
  EXPECT_EQ(details("secure_sum {}")[1].levels_size(), 0);
  EXPECT_EQ(details("submitters: 'alice'")[1].levels_size(), 0);
  EXPECT_EQ(details("max_epsilon: 1")[1].levels_size(), 0);
}

TEST_F(DatasetsTest, RefusesMistakesInTheFile) {
  std::string many;
  for (int i = 0; i <= kMaxDatasets; ++i) many += Dataset(absl::StrCat(i));
  const std::string budget = "limits { ledger: 'l' max_epsilon: ";
  const std::pair<std::string, std::string> cases[] = {
      {Dataset(""), ":1: dataset[0].name is \"\""},
      {Dataset(".."), "begin with a letter"},
      {Dataset(std::string(65, 'a')), "1 to 64 characters"},
      {Dataset("a") + Dataset("a"), ":2: dataset[1].name is \"a\": an earlier"},
      {many, "at most 64 data sets"},
      {Dataset("a", "command: 'true'"), "must be omitted beside"},
      {Dataset("a", "resolved {}"), "cannot be set in a file"},
      {"max_query_rows: 0", "must be > 0"},
      {"dataset { name: 'a' command: 'true' duckdb: 'SELECT 1' }",
       "only one of"},
      {"dataset { name: 'a' command: 'true' }", "use --state"},
      {"copies: 'c' dataset { name: 'a' command: 'true' }", "printed nothing"},
      {"copies: 'c' dataset { name: 'a' command: 'no-such' }",
       "cannot run no-such"},
      {"copies: 'c' max_query_minutes: 0.001 dataset { name: 'a' command: "
       "['sleep', '999'] }",
       "max_query_minutes"},
      {"dataset { name: 'a' }", "dataset[0].data is invalid"},
      {"dataset { name: 'a' data: 'csv:b.csv' }", "b.csv"},
      {"dataset { name: 'a' data: 'csv:a.csv, use = id' }", "has use="},
      {"dataset { name: 'a' data: 'text:a.csv' columns: 'a' }", "requires csv"},
      {"dataset { name: 'a' data: 'csv:a.csv,target=died' columns: 'age' }",
       "the target \"died\" is not among its columns"},
      {Dataset("a", "columns: []"), "columns"},
      {Dataset("a", "columns: ['age', 'Age']"), "is listed twice"},
      {Dataset("a", "columns: 'age,use=id'"), "= after a comma"},
      {Dataset("a", "columns: 'diedd'"), "did you mean died"},
      {Dataset("a", "limits { min_rows: 0 }"), "limits.min_rows is 0"},
      {Dataset("a", "limits { hours {} }"), "for a single data set"},
      {Dataset("a", "limits { time_zone: 'UTC' }"), "for a single data set"},
      {Dataset("a", "limits { max_megabits_per_second: 1 }"), "a single data"},
      {Dataset("a", "limits { approval { folder: 'a' } }"), "a single data"},
      {Dataset("a", "limits { " + Dataset("b") + " }"), "a single data"},
      {"models: 'cox' " + Dataset("a", "limits { models: 'mlp' }"),
       "limits.models[0] is not in the site's models"},
      {Dataset("a",
               "columns: 'age' limits { max_epsilon: 1 unit_column: 'id' }"),
       "the unit_column \"id\" is not among its columns"},
      {"max_epsilon: 1 ledger: './l' " + Dataset("a", budget + "1 }"),
       "of another budget"},
      {Dataset("a", budget + "1 }") + Dataset("b", budget + "2 }"),
       "of another budget"}};
  for (const auto& [text, error] : cases) {
    EXPECT_THAT(Open(text), StatusIs(absl::StatusCode::kInvalidArgument, error))
        << text;
  }
}

TEST_F(DatasetsTest, RefusesMoreColumnsThanACoordinatorAccepts) {
  std::string header = "a", row = "1";
  // So many that a search of the header for each one would take very long.
  for (int i = 0; i < 100'000; ++i) {
    absl::StrAppend(&header, ",c", i);
    row += ",1";
  }
  WriteAll(folder_ + "/a.csv", absl::StrCat(header, "\n", row, "\n"));
  EXPECT_THAT(Open(Dataset("a")).status().message(),
              HasSubstr("fewer columns"));
  EXPECT_OK(Open(Dataset("a", "columns: 'a'")));
}

TEST_F(DatasetsTest, PathsStartAtTheFile) {
  EXPECT_EQ(SpecInFolder("csv: a,b.csv,target=y", "/s"),
            "csv:/s/a,b.csv,target=y");
  EXPECT_EQ(SpecInFolder("idx:a,/b", "/s"), "idx:/s/a,/b");
  EXPECT_EQ(SpecInFolder("cifar10:a,~/b,c", "/s"), "cifar10:/s/a,~/b,/s/c");
}

TEST_F(DatasetsTest, ARunGetsOnlyTheOfferedColumns) {
  const v1::Site site =
      Open(Dataset("all") + Dataset("some", "columns: 'age'")).value();
  EXPECT_THAT(OffersOf(site)[0].columns(), ElementsAre("id", "age", "died"));
  EXPECT_THAT(Open("dataset { name: 'a' data: 'csv:a.csv,ignore=id' }")
                  ->dataset(0)
                  .columns(),
              ElementsAre("age", "died"));
  EXPECT_THAT(DataForRun(site, "text:own", RunOn("some"))->spec,
              testing::EndsWith("/a.csv,use=age"));
  EXPECT_EQ(DataForRun(site, "text:own", RunOn(""))->spec, "text:own");
  EXPECT_THAT(DataForRun(site, "text:own", RunOn("none")),
              IsRefused("does not offer the data set \"none\""));
  EXPECT_THAT(OptionsForRun({.site = site}, RunOn("")).status(),
              IsRefused("only named data sets"));
}

TEST_F(DatasetsTest, TheStricterLimitApplies) {
  const v1::Site site =
      Open(
          "min_rows: 10 max_parameters: 50 max_local_steps: 7 "
          "similar_rows: HOLD submitters: 'a*' models: ['cox', 'mlp']\n" +
          Dataset("loose",
                  "limits { min_rows: 5 max_parameters: 99 "
                  "similar_rows: RECORD submitters: '*' }") +
          Dataset("strict",
                  "limits { min_rows: 20 max_parameters: 9 models: 'cox' "
                  "similar_rows: REFUSE submitters: '*z' approval {} "
                  "secure_sum {} max_epsilon: 1 }"))
          .value();
  const v1::Site loose = DataForRun(site, "", RunOn("loose"))->site;
  EXPECT_EQ(loose.min_rows(), 10);
  EXPECT_EQ(loose.max_parameters(), 50);
  EXPECT_EQ(loose.similar_rows(), v1::Site::HOLD);
  EXPECT_FALSE(loose.has_approval());
  EXPECT_OK(AllowsSubmitter(loose, "ann"));
  EXPECT_THAT(AllowsSubmitter(loose, "liz"), IsRefused("submitters"));
  EXPECT_OK(AllowsPrivacy(loose, RunOn("loose")));

  v1::RunConfig run = RunOn("strict");
  const v1::Site strict = DataForRun(site, "", run)->site;
  EXPECT_EQ(strict.min_rows(), 20);
  EXPECT_EQ(strict.max_parameters(), 9);
  EXPECT_EQ(strict.max_local_steps(), 7);
  EXPECT_EQ(strict.similar_rows(), v1::Site::REFUSE);
  EXPECT_TRUE(strict.has_approval());
  EXPECT_THAT(strict.models(), ElementsAre("cox"));
  EXPECT_OK(AllowsSubmitter(strict, "aziz"));
  EXPECT_THAT(AllowsSubmitter(strict, "ann"), IsRefused("submitters"));
  EXPECT_THAT(AllowsSubmitter(strict, "liz"), IsRefused("submitters"));
  EXPECT_THAT(AllowsPrivacy(strict, run), IsRefused("secure_sum"));
  run.mutable_privacy()->mutable_secure_sum();
  EXPECT_THAT(AllowsPrivacy(strict, run), IsRefused("max_epsilon"));
}

TEST_F(DatasetsTest, ADataSetDoesNotLoosenTheSitesDefaults) {
  v1::Site site =
      Open("disclosure {} approval {} " +
           Dataset(
               "a",
               "limits { min_rows: 1 max_leverage: 1 similar_rows: RECORD }"))
          .value();
  site.mutable_dataset(0)
      ->mutable_limits()
      ->mutable_disclosure()
      ->set_pool_with_pinned_sites(true);
  const v1::Site limits = DataForRun(site, "", RunOn("a"))->site;
  EXPECT_EQ(limits.min_rows(), kDefaultSiteMinRows);
  EXPECT_EQ(limits.max_leverage(), kDefaultMaxLeverage);
  EXPECT_EQ(limits.similar_rows(), v1::Site::HOLD);
  EXPECT_FALSE(limits.disclosure().pool_with_pinned_sites());
}

TEST_F(DatasetsTest, WarnsIfBudgetsAddUp) {
  const auto warning = [this](const std::string& text, bool other = false) {
    return SeparateBudgetsWarning(Open(text).value(), other);
  };
  const std::string a = Dataset("a", "limits { max_epsilon: 2 }");
  const std::string b = Dataset("b", "limits { max_epsilon: 3 }");
  const std::string shared = "limits { max_epsilon: 2 ledger: 'l' }";
  EXPECT_EQ(warning(a), "");
  EXPECT_THAT(warning(a + b), HasSubstr("up to epsilon 5"));
  EXPECT_THAT(warning(a + Dataset("c")), HasSubstr("no such protection"));
  EXPECT_THAT(warning(a, true), HasSubstr("no such protection"));
  EXPECT_EQ(warning("max_epsilon: 4 " + a + b), "");
  EXPECT_EQ(warning(Dataset("a", shared) + Dataset("b", shared)), "");
}

}  // namespace
}  // namespace parley::datasets_test
