// From the columns of several clients to the features of a row.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/random.h"
#include "google/protobuf/text_format.h"
#include "modules/tables/prepare/column_summarizer.h"
#include "modules/tables/prepare/fit.h"
#include "modules/tables/prepare/preparer.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using Column = std::vector<std::string>;

v1::PrepareColumn Way(const std::string& text) {
  v1::PrepareColumn way;
  EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(
      absl::StrCat("name: 'x' ", text), &way));
  return way;
}

absl::StatusOr<FittedColumn> Fit(const v1::PrepareColumn& way,
                                 const std::vector<Column>& clients,
                                 int64_t min_rows = 1) {
  std::vector<v1::ColumnSummary> summaries;
  for (const Column& column : clients) {
    ColumnSummarizer summarizer(way, min_rows);
    for (const std::string& field : column) {
      summarizer.Add(TableCell::Read(field));
    }
    auto summary = std::move(summarizer).Finish();
    if (!summary.ok()) return summary.status();
    summaries.push_back(*std::move(summary));
  }
  std::vector<ClientColumn> told;
  for (const v1::ColumnSummary& summary : summaries) {
    told.push_back({absl::StrCat("site-", told.size()), &summary});
  }
  return FitColumn(way, told);
}

std::vector<double> Row(const FittedColumn& fitted, const std::string& field) {
  google::protobuf::RepeatedPtrField<v1::PreparedColumn> columns;
  *columns.Add() = fitted.prepared;
  const Preparer preparer(columns);
  std::vector<double> row(preparer.features(), -1);
  EXPECT_EQ(preparer.Make(0, TableCell::Read(field), row.data()), nullptr);
  return row;
}

TEST(PrepareTest, DuplicateCategoryDoesNotShiftTheOthers) {
  FittedColumn fitted;
  v1::PreparedText& text = *fitted.prepared.mutable_text();
  for (const char* category : {"a", "a", "b"}) text.add_text(category);
  text.set_others(true);
  EXPECT_EQ(Row(fitted, "b"), (std::vector<double>{0, 0, 1, 0}));
  EXPECT_EQ(Row(fitted, "c"), (std::vector<double>{0, 0, 0, 1}));
}

TEST(PrepareTest, SitesTogetherStandardizeAsTheirRowsWould) {
  for (const double far : {0.0, 1.7e9}) {  // as times in seconds are
    Rng rng(3, "rows", 0, "test");
    std::vector<Column> sites(3);
    std::vector<long double> all;
    for (int i = 0; i < 3000; ++i) {
      const std::string text = absl::StrCat(
          static_cast<int64_t>(far + 1000 * rng.Uniform()), ".", i % 1000);
      sites[i % 3].push_back(text);
      all.push_back(std::stod(text));
    }
    long double mean = 0, variance = 0;
    for (const long double x : all) mean += x / all.size();
    for (const long double x : all) {
      variance += (x - mean) * (x - mean) / all.size();
    }
    const auto fitted = Fit(Way("number { scale: STANDARDIZE }"), sites);
    ASSERT_OK(fitted);
    const v1::PreparedNumber& number = fitted->prepared.number();
    EXPECT_NEAR(number.offset() / mean, 1, 1e-12);
    EXPECT_NEAR(number.scale() / std::sqrt(variance), 1, 1e-12);

    std::swap(sites[0], sites[2]);
    const auto swapped = Fit(Way("number { scale: STANDARDIZE }"), sites);
    ASSERT_OK(swapped);
    EXPECT_EQ(swapped->prepared.number().offset(), number.offset());
    EXPECT_EQ(swapped->prepared.number().scale(), number.scale());
  }
}

TEST(PrepareTest, WhatIsMissingIsFilledInBeforeItIsScaled) {
  // As scikit-learn's SimpleImputer and StandardScaler: 1, 3, 2, 2.
  const auto mean = Fit(Way("number { scale: STANDARDIZE indicator: true }"),
                        {{"1", "?"}, {"NA", "3"}});
  ASSERT_OK(mean);
  EXPECT_EQ(mean->prepared.number().fill(), 2);
  EXPECT_DOUBLE_EQ(mean->prepared.number().scale(), std::sqrt(0.5));
  EXPECT_THAT(Row(*mean, ""), ElementsAre(0, 1));
  EXPECT_THAT(Row(*mean, "2"), ElementsAre(0, 0));

  const auto constant =
      Fit(Way("number { scale: NONE missing: CONSTANT constant: -7 }"),
          {{"1", ""}});
  ASSERT_OK(constant);
  EXPECT_THAT(Row(*constant, "NaN"), ElementsAre(-7));
}

TEST(PrepareTest, ScalesByRangeAndQuartilesAndClips) {
  const auto range =
      Fit(Way("number { scale: MIN_MAX clip: 1 }"), {{"2", "4"}, {"6"}});
  ASSERT_OK(range);
  EXPECT_THAT(Row(*range, "3"), ElementsAre(0.25));
  EXPECT_THAT(Row(*range, "0"), ElementsAre(0));
  EXPECT_THAT(Row(*range, "99"), ElementsAre(1));

  Column column;
  for (int i = 0; i <= 1000; ++i) column.push_back(absl::StrCat(i));
  const auto quartiles = Fit(Way("number { scale: ROBUST }"), {column});
  ASSERT_OK(quartiles);
  EXPECT_NEAR(quartiles->prepared.number().offset(), 500, 500.0 / 256);
  EXPECT_NEAR(quartiles->prepared.number().scale(), 500, 1000.0 / 256);

  const auto log = Fit(Way("number { scale: NONE log: true }"), {{"0", "1.5"}});
  ASSERT_OK(log);
  EXPECT_THAT(Row(*log, "1.5"), ElementsAre(std::log1p(1.5)));
  EXPECT_THAT(Fit(Way("number { log: true }"), {{"3", "-1"}}).status(),
              StatusIs(absl::StatusCode::kInvalidArgument,
                       "column x: '-1' must be greater than -1"));

  // One number everywhere is no feature, but breaks nothing.
  const auto same = Fit(Way("number { scale: STANDARDIZE }"), {{"0.1", "0.1"}});
  ASSERT_OK(same);
  EXPECT_EQ(same->prepared.number().scale(), 1);
  EXPECT_THAT(same->note, HasSubstr("the same value in all rows"));
}

TEST(PrepareTest, TextsOfAllSitesBecomeFeatures) {
  const auto fitted = Fit(Way(""), {{"f", "m", "f"}, {"m", "x", "?"}});
  ASSERT_OK(fitted);
  EXPECT_THAT(fitted->prepared.text().text(), ElementsAre("f", "m", "x"));
  EXPECT_FALSE(fitted->prepared.text().others());
  EXPECT_THAT(Row(*fitted, "m"), ElementsAre(0, 1, 0));
  EXPECT_THAT(Row(*fitted, ""), ElementsAre(0, 0, 0));
  EXPECT_THAT(Row(*fitted, "new"), ElementsAre(0, 0, 0));

  const auto most = Fit(Way("text { most: 1 }"), {{"f", "m", "f"}, {"x"}});
  ASSERT_OK(most);
  EXPECT_THAT(Row(*most, "f"), ElementsAre(1, 0));
  EXPECT_THAT(Row(*most, "x"), ElementsAre(0, 1));

  // Numbers at one site and text at another: 1 and 1.0 are the same.
  const auto mixed = Fit(Way(""), {{"1", "2"}, {"1.0", "none of it"}});
  ASSERT_OK(mixed);
  EXPECT_THAT(mixed->prepared.text().text(),
              ElementsAre("1", "2", "none of it"));
  EXPECT_THAT(Fit(Way("number {}"), {{"1", "2"}, {"1", "b"}}).status(),
              StatusIs(absl::StatusCode::kInvalidArgument,
                       "column x: 'b' is not a number"));
}

TEST(PrepareTest, DatesAreDays) {
  const auto read = [](const char* text, DateOrder order) {
    double x = -1;
    const char* const wrong =
        ReadPrepared(TableCell::Read(text, {Decimal::kPoint, order}), false, x);
    return wrong == nullptr ? x : -1;
  };
  for (const DateOrder order :
       {DateOrder::kUnknown, DateOrder::kDay, DateOrder::kMonth}) {
    EXPECT_EQ(read("1970-01-02", order), 1);
    EXPECT_EQ(read("2000-02-29T12:00:00.000Z", order), 11016.5);
    EXPECT_EQ(read("2001-02-29", order), -1);
    EXPECT_EQ(read("12-34-5678", order), -1);
  }
  EXPECT_EQ(read("02.01.1970", DateOrder::kDay), 1);
  EXPECT_EQ(read("1/2/1970 18:00", DateOrder::kMonth), 1.75);
  EXPECT_EQ(read("31.12.2020", DateOrder::kMonth), -1);

  // Whichever it seems to be is not guessed.
  EXPECT_THAT(Fit(Way(""), {{"31.12.2020"}}).status(),
              StatusIs(absl::StatusCode::kInvalidArgument,
                       "column x: '31.12.2020' is a date, but"));
  const auto named = Fit(Way("text { most: 5 }"), {{"31.12.2020"}});
  ASSERT_OK(named);
  EXPECT_THAT(named->prepared.text().text(), ElementsAre("31.12.2020"));
}

TEST(PrepareTest, CountsSpellingsUnlessAColumnStartsWithTooManyNumbers) {
  const auto reported = [](int numbers, int word_at) {
    ColumnSummarizer summarizer(Way(""), 1);
    for (int i = 0; i < numbers; ++i) {
      if (i == word_at) summarizer.Add(TableCell::Read("word"));
      summarizer.Add(TableCell::Read(absl::StrCat(i)));
    }
    const v1::ColumnSummary summary = *std::move(summarizer).Finish();
    return absl::StrCat(summary.text_size(), " + ", summary.other_texts());
  };
  EXPECT_EQ(reported(2000, -1), "2000 + 0");
  EXPECT_EQ(reported(2001, -1), "0 + 0");
  EXPECT_EQ(reported(3000, -1), "0 + 0");
  EXPECT_EQ(reported(3000, 2000), "2000 + 1001");
  EXPECT_EQ(reported(3000, 2001), "0 + 3001");
  EXPECT_EQ(reported(3000, 2999), "0 + 3001");
}

TEST(PrepareTest, WhatFewRowsShowStaysAtTheSite) {
  Column site;
  for (int i = 0; i < 20; ++i) site.push_back(absl::StrCat(i));
  ColumnSummarizer numbers(Way("number { scale: MIN_MAX }"), 5);
  for (const std::string& field : site) numbers.Add(TableCell::Read(field));
  const auto told = std::move(numbers).Finish();
  ASSERT_OK(told);
  EXPECT_EQ(told->low(), 4);  // five rows are no higher
  EXPECT_EQ(told->high(), 15);

  ColumnSummarizer texts(Way("text { most: 9 }"), 2);
  for (const char* text : {"flu", "flu", "rare"}) {
    texts.Add(TableCell::Read(text));
  }
  const auto counted = std::move(texts).Finish();
  ASSERT_OK(counted);
  ASSERT_EQ(counted->text_size(), 1);
  EXPECT_EQ(counted->text(0).text(), "flu");
  EXPECT_EQ(counted->other_texts(), 1);
  EXPECT_THAT(counted->DebugString(), testing::Not(HasSubstr("rare")));

  const auto few = Fit(Way("number {}"), {{"1", "2"}, {"3"}}, 10);
  ASSERT_OK(few);
  EXPECT_EQ(few->prepared.kind_case(), v1::PreparedColumn::KIND_NOT_SET);
  EXPECT_THAT(few->note, HasSubstr("min_rows"));
}

// What a client tells may be anything, and is added to what others tell.
TEST(PrepareTest, RowsThatCannotBeAreRefused) {
  for (const int64_t rows : {int64_t{-1}, int64_t{1} << 62}) {
    std::vector<v1::ColumnSummary> wrong(3);
    wrong[0].set_missing(rows);
    wrong[1].set_other_texts(rows);
    wrong[2].add_text()->set_rows(rows);
    for (v1::ColumnSummary& told : wrong) {
      told.set_name("x");
      EXPECT_THAT(FitColumn(Way(""), {{"a", &told}, {"b", &told}}),
                  StatusIs(absl::StatusCode::kInvalidArgument,
                           "a reported a negative or impossibly large row "
                           "count for column x"));
    }
  }
}

}  // namespace
}  // namespace parley
