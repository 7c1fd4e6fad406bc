#include "common/features/rules/wanted_clients.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "common/costs/explain.h"
#include "common/features/rules/offered_datasets.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/config/run_errors.h"

namespace parley::wanted_clients_test {
namespace {

using ::testing::HasSubstr;

v1::Cohort Cohort(absl::string_view fields) {
  const auto config =
      LoadRunText(absl::StrCat(kGood, "cohort { ", fields, " }"), "x");
  EXPECT_OK(config);
  return config.ok() ? config->cohort() : v1::Cohort();
}

absl::Status Check(const v1::Cohort& cohort, absl::string_view name,
                   const std::map<std::string, std::string>& labels = {}) {
  return CheckWanted(cohort, name, {labels.begin(), labels.end()});
}

TEST(WantedClientsTest, AsksForOneOfTheNamesAndAllLabels) {
  EXPECT_TRUE(WantsAnybody(Cohort("")));
  EXPECT_OK(Check(Cohort(""), "a"));
  const v1::Cohort named = Cohort("clients: 'north-*' clients: 'west-?'");
  EXPECT_FALSE(WantsAnybody(named));
  EXPECT_OK(Check(named, "north-12"));
  EXPECT_OK(Check(named, "west-1"));
  EXPECT_THAT(
      Check(named, "west-12"),
      StatusIs(absl::StatusCode::kFailedPrecondition, "cohort.clients"));
  const v1::Cohort labelled = Cohort(
      "label { key: 'country' value: 'de' } label { key: 'kind' value: 'h*' }");
  EXPECT_OK(
      Check(labelled, "a", {{"country", "de"}, {"kind", "h"}, {"x", ""}}));
  EXPECT_THAT(Check(labelled, "a", {{"country", "de"}, {"kind", "lab"}}),
              StatusIs(absl::StatusCode::kFailedPrecondition, "kind=h*"));
  EXPECT_THAT(Check(labelled, "a", {{"kind", "h"}}),
              StatusIs(absl::StatusCode::kFailedPrecondition, "country=de"));
}

TEST(WantedClientsTest, AClientMustOfferTheRunsDataset) {
  v1::Register client;
  EXPECT_OK(CheckHasOffer("", client));
  EXPECT_THAT(CheckHasOffer("labs", client).message(),
              HasSubstr("(it offers none)"));
  client.add_datasets()->set_name("cohort");
  client.add_datasets()->set_name("labs");
  EXPECT_OK(CheckHasOffer("", client));
  EXPECT_OK(CheckHasOffer("labs", client));
  EXPECT_THAT(CheckHasOffer("Labs", client).message(),
              HasSubstr("(it offers labs, cohort)"));
  client.set_only_datasets(true);
  EXPECT_THAT(CheckHasOffer("", client).message(),
              HasSubstr("only named data sets (cohort, labs)"));
}

TEST(WantedClientsTest, OffersAreBounded) {
  OfferedDatasets offers;
  while (offers.size() < kMaxDatasets) offers.Add()->set_name("a");
  EXPECT_OK(CheckOfferedDatasets(offers));
  offers[0].add_columns(std::string(kMaxOfferedBytes, 'c'));
  EXPECT_THAT(CheckOfferedDatasets(offers).message(), HasSubstr("bytes"));
  offers[0].set_name("<b>");
  EXPECT_THAT(CheckOfferedDatasets(offers).message(), HasSubstr("name \"<b>"));
  offers.Add();
  EXPECT_THAT(CheckOfferedDatasets(offers).message(), HasSubstr("65 data"));
}

TEST(WantedClientsTest, ARunOnADatasetNamesNoFileOfTheSites) {
  const std::string run =
      "model { logistic {} } local { gd {} step_size { initial: 1 } } "
      "stop { rounds: 1 } ";
  const std::string test = "test { csv { path: 'a' target: 'y' } }";
  EXPECT_EQ(
      ErrorsOf(run + "data { dataset: 'a' " + test + " } cohort { min: 1 }"),
      "");
  EXPECT_THAT(ErrorsOf(run + "data { dataset: 'a b' } cohort { min: 1 }"),
              HasSubstr("data.dataset is \"a b\""));
  EXPECT_THAT(ErrorsWith("data {", "data { dataset: 'a'"),
              HasSubstr("cannot be combined with data.train"));
  EXPECT_THAT(ErrorsOf(run + "gossip {} data { dataset: 'a' " + test + " }"),
              HasSubstr("cannot be combined with data.test in a gossip run"));
}

TEST(WantedClientsTest, IsToldInWords) {
  EXPECT_EQ(WantedText(Cohort("")), "");
  EXPECT_EQ(WantedText(Cohort("clients: 'n*'")), " named n*");
  EXPECT_EQ(WantedText(Cohort("clients: ['a*', 'b*', 'c*'] "
                              "label { key: 'x' value: '1' }")),
            " named a*, b* or c*, labelled x=1");
  EXPECT_EQ(WantedText(Cohort("clients: ['a*', 'b*', 'c*', 'd*', 'e*']")),
            " named a*, b*, c* or 2 others");
  EXPECT_EQ(WantedText(Cohort("clients: ['a', 'b', 'c', 'd']")),
            " named a, b, c or d");
  EXPECT_EQ(WantedText(Cohort("label { key: 'y' value: '2' } "
                              "label { key: 'x' value: '1' }")),
            " labelled x=1 and y=2");
  const auto run =
      LoadRunText(absl::StrCat(kGood, "cohort { clients: 'n*' }"), "x");
  ASSERT_OK(run);
  ASSERT_OK_AND_ASSIGN(const RunCosts costs, ComputeCosts(*run));
  EXPECT_THAT(Explain(*run, costs), HasSubstr("clients named n*\n"));
}

TEST(WantedClientsTest, WhatNoClientFitsIsRefused) {
  const auto errors = [](absl::string_view fields) {
    return ErrorsAdding(absl::StrCat("cohort { ", fields, " }"));
  };
  EXPECT_THAT(errors("clients: ['a*', 'north 1']"),
              HasSubstr("x.textproto:8: cohort.clients[1] is \"north 1\": must "
                        "be 1 to 128 characters"));
  EXPECT_THAT(errors("clients: ''"), HasSubstr("cohort.clients[0] is \"\""));
  EXPECT_THAT(errors(absl::StrCat("clients: '", std::string(129, 'x'), "'")),
              HasSubstr("cohort.clients[0] is"));
  std::string many;
  for (int i = 0; i < 101; ++i) absl::StrAppend(&many, "clients: 'a*' ");
  EXPECT_THAT(errors(many), HasSubstr("cohort.clients has 101 entries"));
  EXPECT_THAT(errors("label { key: 'country' }"),
              HasSubstr("x.textproto:8: cohort.label.country is \"\""));
  EXPECT_THAT(errors("label { value: 'de' }"),
              HasSubstr("cohort.label has the key \"\""));
  many.clear();
  for (int i = 0; i < 1001; ++i) {
    absl::StrAppend(&many, "label { key: 'k", i, "' value: '*' }");
  }
  EXPECT_THAT(errors(many), HasSubstr("cohort.label has 1001 entries"));
  // kGood's rounds wait for 4 clients, and these are at most 2.
  EXPECT_THAT(errors("clients: ['a', 'b', 'a']"),
              HasSubstr("cohort.clients names 2 clients: must name at least as "
                        "many as cohort.min, which is 4"));
  EXPECT_EQ(errors("clients: ['a', 'b', 'a'] min: 2"), "");
  EXPECT_EQ(errors("clients: ['a', 'b?']"), "");
}

TEST(WantedClientsTest, GossipAsksForItsPeersLikewise) {
  const std::string gossip = absl::StrCat(kGood, "gossip {}\n");
  EXPECT_EQ(ErrorsOf(gossip + "cohort { clients: 'n*' "
                              "label { key: 'x' value: '1' } }"),
            "");
  EXPECT_THAT(ErrorsOf(gossip + "cohort { clients: ['a', 'b'] }"),
              HasSubstr("as many as data.partition.parts, which is 4"));
  EXPECT_EQ(
      ErrorsOf(gossip + "cohort { clients: 'n*' max: 3 }"),
      "x.textproto:9: cohort.max cannot be combined with gossip: it says "
      "how a coordinator fills its rounds, but gossip peers run their rounds "
      "and exchange their models on their own; remove one of them");
}

}  // namespace
}  // namespace parley::wanted_clients_test
