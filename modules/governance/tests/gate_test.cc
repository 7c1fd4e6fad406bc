#include "modules/governance/client/gate/gate.h"

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "client/session/discretion.h"
#include "common/base/random.h"
#include "common/setup/load.h"
#include "common/wire/checksum.h"
#include "modules/governance/client/approvals.h"
#include "modules/governance/client/row_history.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/session/session_driver_fixture.h"
#include "tests/unit/store/folder.h"

namespace parley {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

constexpr RowReader kSurvey = RowReader::kSurvey;

// The patients `first` to `last`. Patients 1 to 3 lack a dose, and only
// patient 5 has stage 4.
std::string Patients(int first, int last) {
  std::string text = "id,age,dose,stage,y\n";
  for (int id = first;; id += first < last ? 1 : -1) {
    absl::StrAppend(&text, id, ",", 20 + id * 7 % 60, ",",
                    id <= 3 ? "NA" : absl::StrCat(id % 9), ",",
                    id == 5 ? 4 : id % 3, ",", id % 2, "\n");
    if (id == last) return text;
  }
}

v1::RunConfig QuestionRun(const std::string& data, const std::string& name,
                          const std::string& local = "newton {}") {
  absl::StatusOr<v1::RunConfig> config = LoadRunText(
      absl::StrCat("name: '", name, "' model { logistic {} } data { ", data,
                   " } local { ", local,
                   " } cohort { min: 2 } stop { rounds: 3 }"),
      "run");
  EXPECT_OK(config);
  return config.value_or(v1::RunConfig());
}

v1::RunConfig FilteredRun(const std::string& where, const std::string& name) {
  return QuestionRun(absl::StrCat("formula: 'y ~ age' where: '", where, "'"),
                     name);
}

auto RefusedFor(const char* reason) {
  return StatusIs(absl::StatusCode::kFailedPrecondition, reason);
}

class GateTest : public ::testing::Test {
 protected:
  GateTest() {
    WriteAll(file_, Patients(1, 100));
    data_.site.mutable_disclosure();
    data_.site.set_min_rows(10);
  }

  // As a client that has just been started.
  absl::StatusOr<Holds> Admit(const v1::RunConfig& config,
                              RowReader reader = kSurvey) {
    return Gate(std::make_shared<RowHistory>(history_))
        .Admit(data_, config, reader, "alice");
  }
  absl::StatusOr<Holds> Filter(const std::string& where,
                               const std::string& name = "run") {
    return Admit(FilteredRun(where, name));
  }
  v1::RowHistory History() { return *RowHistory(history_).Read(); }

  const std::string folder_ = TestFolder();
  const std::string file_ = folder_ + "/rows.csv";
  const std::string history_ = folder_ + "/state/row-history";
  RunData data_ = {"csv:" + file_ + ",target=y", {}};
};

TEST_F(GateTest, RefusesFewRowsWithoutTellingHowFew) {
  const absl::Status none = Filter("id < 0").status();
  EXPECT_THAT(none, RefusedFor("fewer than 10 rows"));
  EXPECT_EQ(Filter("id == 1").status(), none);
  EXPECT_EQ(Filter("id <= 9").status(), none);
  EXPECT_EQ(WithoutValues(none.message()), none.message());
  EXPECT_EQ(
      Admit(QuestionRun("formula: 'y ~ dose' where: 'id <= 12'", "r")).status(),
      none);
  EXPECT_THAT(History().sets(), IsEmpty());
  EXPECT_OK(Filter("id <= 10"));
}

TEST_F(GateTest, WhatASiteLacksDoesNotTellWhetherAPersonExists) {
  std::vector<std::string> answers;
  for (const char* id : {"7", "1000"}) {
    const v1::RunConfig run = QuestionRun(
        absl::StrCat("formula: 'y ~ I(ifelse(id == ", id, ", 1, NA))'"), "run",
        "newton { by_site: true lacking: OMIT_SITE }");
    Gate gate(nullptr);
    ASSERT_OK(gate.Admit(data_, run, kSurvey, "alice"));
    answers.push_back(gate.gap().SerializeAsString());
    EXPECT_TRUE(gate.gap().rows());
  }
  EXPECT_EQ(answers[0], answers[1]);
}

TEST_F(GateTest, ARunCanOnlyRaiseTheThreshold) {
  v1::RunConfig run = FilteredRun("id <= 15", "run");
  run.mutable_data()->mutable_prepare()->set_min_rows(16);
  EXPECT_THAT(Admit(run), RefusedFor("fewer than 16"));
  run.mutable_data()->mutable_prepare()->set_min_rows(1);
  data_.site.set_min_rows(20);
  EXPECT_THAT(Admit(run), RefusedFor("fewer than 20"));
  data_.site.set_min_rows(2);
  run.mutable_data()->set_where("id <= 4");
  EXPECT_OK(Admit(run));
}

TEST_F(GateTest, ASiteHasAllRulesOrNone) {
  WriteAll(file_, Patients(4, 6));
  const std::vector runs = {QuestionRun("", "plain"),
                            FilteredRun("id == 5", "one")};
  for (const v1::RunConfig& run : runs)
    EXPECT_THAT(Admit(run), RefusedFor("fewer"));
  data_.site.Clear();
  EXPECT_OK(Admit(runs[0]));
  EXPECT_OK(Admit(runs[1]));
  EXPECT_FALSE(std::filesystem::exists(history_));
}

TEST_F(GateTest, RowsOfWeightZeroAreNotUsed) {
  const auto weighted = [&](const std::string& weight, const char* name) {
    return Admit(
        QuestionRun("formula: 'y ~ age' derive { name: 'w' expression: '" +
                        weight + "' }",
                    name, "newton { weights: 'w' }"),
        RowReader::kTrainer);
  };
  EXPECT_THAT(weighted("ifelse(id < 5, age, 0)", "few"),
              RefusedFor("selects fewer"));
  EXPECT_THAT(weighted("ifelse(id == 5, 1, 1e-9)", "faint"),
              RefusedFor("column w "));
  data_.site.set_similar_rows(v1::Site::HOLD);
  EXPECT_THAT(*weighted("ifelse(id == 5, 0, age)", "most"),
              ElementsAre(HasSubstr("whole data set by 1 row.")));
}

TEST_F(GateTest, ASurveyUsesRowsOfWeightZero) {
  data_.site.set_similar_rows(v1::Site::REFUSE);
  ASSERT_OK(Filter("id <= 50", "half"));
  EXPECT_THAT(Admit(QuestionRun("formula: 'y ~ age' where: 'id <= 51' derive { "
                                "name: 'w' expression: '51 - id' }",
                                "more", "newton { weights: 'w' }")),
              RefusedFor("similar_rows"));
}

TEST_F(GateTest, RefusesDerivedColumnsThatSetFewRowsApart) {
  for (const char* data :
       {"formula: 'y ~ I(id == 5)'", "formula: 'I(id == 5) ~ age'",
        "formula: 'y ~ I(id > 9)'", "formula: 'y ~ I((id < 9) * age)'",
        "formula: 'y ~ age + offset(50 * (id != 5))'",
        "formula: 'y ~ I(stage == 1 & id < 9)'",
        "derive { name: 'a' expression: 'id + 1' } formula: 'y ~ I(a == 5)'",
        "derive { name: 'a' expression: 'ifelse(id == 5, 1, NA)' }",
        "derive { name: 'a' expression: 'id == 5' } outcome: 'a'"}) {
    EXPECT_THAT(Admit(QuestionRun(data, "run")), RefusedFor("derived column"))
        << data;
  }
  for (const char* data :
       {"formula: 'y ~ I(id > 10)'", "formula: 'y ~ I(stage == 4)'",
        "formula: 'y ~ log(id)' where: 'id <= 10'",
        "derive { name: 'a' expression: 'id == 5' } formula: 'y ~ age' "
        "where: 'a | id > 50'"}) {
    EXPECT_EQ(Admit(QuestionRun(data, "run")).status(), absl::OkStatus())
        << data;
  }
}

// A survey sends every distinct label.
TEST_F(GateTest, RefusesAnOutcomeThatWouldListRareValues) {
  for (const char* data :
       {"outcome: 'id'", "formula: 'I(id * 1000 + age) ~ y'",
        "derive { name: 'y' expression: 'ifelse(id == 5, age, y)' }"}) {
    EXPECT_THAT(Admit(QuestionRun(data, "run")), RefusedFor("as a class"))
        << data;
  }
  EXPECT_OK(Admit(QuestionRun("outcome: 'stage'", "few")));
  EXPECT_OK(Admit(QuestionRun("formula: 'I(id %% 10) ~ age'", "frequent")));
  v1::RunConfig run = QuestionRun("outcome: 'id'", "run");
  run.mutable_model()->mutable_linear_regression();
  EXPECT_OK(Admit(run));
  data_.spec = "csv:" + file_ + ",target=id";
  EXPECT_THAT(Admit(QuestionRun("outcome: 'id'", "own")),
              RefusedFor("as a class"));
}

TEST_F(GateTest, RecordsSimilarRowsByDefault) {
  EXPECT_THAT(*Filter("id <= 50", "half"), IsEmpty());
  EXPECT_THAT(*Filter("id < 51", "equal"), IsEmpty());
  EXPECT_THAT(*Filter("id <= 60", "distant"), IsEmpty());
  EXPECT_THAT(History().similar(), IsEmpty());
  for (int restarts = 0; restarts < 2; ++restarts) {
    EXPECT_THAT(*Filter("id > 1 & id <= 61", "shifted"), IsEmpty());
  }
  ASSERT_THAT(History().similar(), SizeIs(1));
  const v1::SimilarRun similar = History().similar(0);
  EXPECT_EQ(similar.run(), "shifted");
  EXPECT_EQ(similar.submitted_by(), "alice");
  EXPECT_THAT(similar.differences(),
              ElementsAre(HasSubstr("run distant by 2 rows")));
}

TEST_F(GateTest, RefusesSimilarRowsWithoutTellingHowSimilar) {
  data_.site.set_similar_rows(v1::Site::REFUSE);
  ASSERT_OK(Filter("id <= 50", "half"));
  const absl::Status refusal = Filter("id <= 51").status();
  EXPECT_THAT(refusal, RefusedFor("similar_rows"));
  EXPECT_EQ(Filter("id <= 41").status(), refusal);
  EXPECT_EQ(Filter("id != 7").status(), refusal);
  EXPECT_EQ(Filter("id <= 49", "half").status(), refusal);
  EXPECT_TRUE(History().similar(3).refused());
  EXPECT_OK(Filter("id <= 60"));  // Refused runs have used no rows.
}

TEST_F(GateTest, RecognizesRowsAfterTheFileHasChanged) {
  data_.site.set_similar_rows(v1::Site::HOLD);
  Gate guard(nullptr);
  const v1::RunConfig older = FilteredRun("id > 50", "older");
  ASSERT_THAT(*guard.Admit(data_, older, kSurvey, ""), IsEmpty());
  WriteAll(file_, Patients(103, -40));
  EXPECT_THAT(*guard.Admit(data_, older, kSurvey, ""),
              ElementsAre(HasSubstr("run older by 3 rows")));
  // Another data set of the same file.
  data_.spec += ",use=id,use=age,use=y";
  v1::RunConfig other = FilteredRun("id > 49 & id <= 100", "other");
  other.mutable_data()->set_dataset("narrow");
  // The held run has used no rows.
  EXPECT_THAT(guard.Preview(data_, other, kSurvey),
              ElementsAre(HasSubstr("by 1 row.")));
}

TEST_F(GateTest, ReadsTheFileOnceForTheSurveyAndTheTraining) {
  RowCensus census;
  v1::RunConfig run = FilteredRun("id <= 50", "run");
  EXPECT_TRUE(*UpdateCensus(data_.spec, run, kSurvey, {}, census));
  run.mutable_model()->set_features(1);
  run.mutable_checkpoints()->set_every(7);
  EXPECT_FALSE(*UpdateCensus(data_.spec, run, RowReader::kTrainer, {}, census));
  run.mutable_data()->set_where("id <= 40");
  EXPECT_TRUE(*UpdateCensus(data_.spec, run, RowReader::kTrainer, {}, census));
  EXPECT_EQ(census.PersonsIn(census.used), 40);
}

TEST_F(GateTest, CountsAgainIfALogOrACatalogBesideTheFileChanges) {
  RowCensus census;
  const v1::RunConfig run = FilteredRun("id <= 50", "run");
  ASSERT_OK(UpdateCensus(data_.spec, run, kSurvey, {}, census));
  for (const char* name :
       {"/rows.csv-wal", "/formats.sas7bcat", "/rows.sas7bcat"}) {
    EXPECT_FALSE(*UpdateCensus(data_.spec, run, kSurvey, {}, census));
    WriteAll(folder_ + name, "changed");
    EXPECT_TRUE(*UpdateCensus(data_.spec, run, kSurvey, {}, census)) << name;
  }
}

TEST_F(GateTest, AsksOnceForEachSetOfRows) {
  data_.site.set_similar_rows(v1::Site::HOLD);
  ASSERT_THAT(*Filter("id <= 50", "first"), IsEmpty());
  Gate gate(std::make_shared<RowHistory>(history_));
  const v1::RunConfig second = FilteredRun("id <= 51", "second");
  const Holds shown = gate.Preview(data_, second, kSurvey);
  ASSERT_THAT(shown, SizeIs(1));
  // Runs in between neither change the request nor count as its approval.
  EXPECT_THAT(*Filter("id <= 50", "between"), IsEmpty());
  EXPECT_EQ(*Filter("id <= 51", "unapproved"), shown);
  gate.SetDecisions({shown});
  EXPECT_EQ(*gate.Admit(data_, second, kSurvey, ""), shown);
  EXPECT_THAT(*Filter("id <= 50", "third"), IsEmpty());
  EXPECT_THAT(*Filter("id <= 51", "fourth"), IsEmpty());
  EXPECT_THAT(*Filter("id <= 52", "fifth"), SizeIs(1));
}

TEST_F(GateTest, ComparesSizesAfterEveryRowHasChanged) {
  data_.site.set_similar_rows(v1::Site::HOLD);
  ASSERT_THAT(*Filter("id <= 40", "first"), IsEmpty());
  EXPECT_THAT(*Filter("id > 58", "disjoint"), IsEmpty());
  WriteAll(file_, absl::StrReplaceAll(Patients(1, 100),
                                      {{"y\n", "y,new\n"}, {"\n", ",1\n"}}));
  EXPECT_THAT(*Filter("id <= 39"),
              ElementsAre(HasSubstr("rewritten since run first")));
  EXPECT_THAT(*Filter("id <= 40"), ElementsAre(HasSubstr("cannot tell")));
}

TEST_F(GateTest, ASiteThatRefusesSimilarRowsRefusesARewrittenExport) {
  data_.site.set_similar_rows(v1::Site::REFUSE);
  ASSERT_OK(Filter("id <= 40", "first"));
  WriteAll(file_, absl::StrReplaceAll(Patients(1, 100),
                                      {{"y\n", "y,new\n"}, {"\n", ",1\n"}}));
  EXPECT_THAT(Filter("id <= 40"), RefusedFor("similar_rows"));
}

TEST_F(GateTest, APlansPooledTableIsComparedWithRunsFromBeforePinning) {
  data_.site.mutable_disclosure()->set_pool_with_pinned_sites(true);
  data_.site.mutable_approval();
  data_.site.set_similar_rows(v1::Site::HOLD);
  const auto describe = [this](const char* name) {
    v1::RunConfig run = *LoadRunText(
        "data { columns: 'age' } describe {} privacy { secure_sum {} } "
        "cohort { min: 3 } study { name: 's' purpose: 'p' analysts: 'alice' "
        "sites: ['a', 'b', 'c'] end_date: '2999-01-01' outcomes: 'y' "
        "covariates: 'age' analyses: DESCRIPTION }",
        name);
    return Admit(run).value();
  };
  ASSERT_THAT(describe("before"), IsEmpty());
  for (const char* partner : {"b", "c"})
    data_.site.mutable_secure_sum()->add_sites()->set_name(partner);
  EXPECT_THAT(describe("after"),
              ElementsAre(HasSubstr("run before were not recorded")));
}

TEST_F(GateTest, ALaterRunDoesNotHoldAnEarlierOne) {
  data_.site.set_similar_rows(v1::Site::HOLD);
  ASSERT_THAT(*Filter("id <= 50", "first"), IsEmpty());
  ASSERT_THAT(*Filter("id <= 51", "second"), SizeIs(1));
  EXPECT_THAT(*Filter("id <= 50", "first"), IsEmpty());
  EXPECT_THAT(*Filter("id <= 51", "second"), SizeIs(1));
}

TEST_F(GateTest, OnlyTheSitesBudgetReplacesTheChecks) {
  v1::RunConfig run = FilteredRun("id == 5", "run");
  v1::Dp& dp = *run.mutable_privacy()->mutable_dp();
  dp.set_epsilon(0.1);
  EXPECT_TRUE(ChecksRows(data_, run));
  data_.site.set_max_epsilon(2000);
  EXPECT_FALSE(ChecksRows(data_, run));
  EXPECT_OK(Admit(run));
  EXPECT_FALSE(std::filesystem::exists(history_));
  run.mutable_gossip();
  EXPECT_FALSE(ChecksRows(data_, run));
  // A site that requires noise gives no exact refusal to a run without it.
  EXPECT_THAT(Filter("id == 5"), RefusedFor("max_epsilon"));
}

TEST_F(GateTest, ADamagedHistoryIsKeptAndStopsOnlyStrictSites) {
  ASSERT_OK(Filter("id <= 50"));
  const std::string whole = ReadAll(history_);
  // The last has a valid checksum, and a set without counts.
  const std::string body("\x0a\x00", 2);
  const uint64_t sum = Checksum(body);
  for (const std::string& damaged :
       {std::string(), whole.substr(0, 900), whole + "x",
        "PRLYROW2" + whole.substr(8),
        "PRLYROW1" + std::string(reinterpret_cast<const char*>(&sum), 8) +
            body}) {
    WriteAll(history_, damaged);
    data_.site.set_similar_rows(v1::Site::RECORD);
    EXPECT_OK(Filter("id <= 70"));
    data_.site.set_similar_rows(v1::Site::HOLD);
    EXPECT_THAT(Filter("id <= 70"), RefusedFor("cannot compare"));
    EXPECT_EQ(ReadAll(history_), damaged);
  }
}

TEST_F(GateTest, WritesTheDocumentedHashes) {
  WriteAll(file_, Patients(4, 12) + "\"13\",21,1,1,0\r\n");
  ASSERT_OK(Filter("id > 0"));
  WriteAll(file_, Patients(4, 12) + "14,21,1,1,0\n");
  ASSERT_OK(Filter("id > 0"));
  const uint64_t hash = Checksum(std::string("13\00021\0001\0001\0000\0", 12));
  const v1::RowHistory history = History();
  for (int table = 0; table < 3; ++table) {
    const int bucket =
        table * 512 + static_cast<int>((hash >> 9 * table) % 512);
    EXPECT_EQ(history.sets(0).counts(bucket),
              history.sets(1).counts(bucket) + 1);
  }
}

TEST(RowHistoryTest, NeverOverestimatesADifference) {
  Rng rng(1, "rows", 0, "test");
  v1::RowSet shared = EmptyRowSet();
  for (int i = 0; i < 5000; ++i) AddToRowSet(rng.Below(1 << 30), shared);
  for (const int each : {1, 5, 50, 500}) {
    v1::RowSet a = shared, b = shared;
    for (int i = 0; i < each; ++i) {
      AddToRowSet(rng.Below(1 << 30), a);
      AddToRowSet(rng.Below(1 << 30), b);
    }
    EXPECT_EQ(DifferenceRule().Apart(a, shared), each);
    EXPECT_LE(DifferenceRule().Apart(a, b), 2 * each);
    EXPECT_GE(DifferenceRule().Apart(a, b), each <= 5 ? 2 * each : each);
  }
}

TEST(RowHistoryTest, IsBoundedAndDropsRepeatsFirst) {
  RowHistory history;
  ASSERT_OK(history.Update([](v1::RowHistory& kept) {
    for (int i = 0; i < RowHistory::kMaxEntries + 2; ++i) {
      *kept.add_sets() = EmptyRowSet();
      AddToRowSet(i == 5 ? 4 : i, *kept.mutable_sets(i));
      kept.mutable_sets(i)->set_run(absl::StrCat(i));
      kept.add_similar()->set_time(i);
    }
  }));
  const v1::RowHistory kept = *history.Read();
  ASSERT_THAT(kept.sets(), SizeIs(RowHistory::kMaxEntries));
  EXPECT_EQ(kept.sets(0).run(), "1");
  EXPECT_EQ(kept.sets(4).run(), "6");
  ASSERT_THAT(kept.similar(), SizeIs(RowHistory::kMaxEntries));
  EXPECT_EQ(kept.similar(0).time(), 2);
}

TEST(RowHistoryTest, DoesNotGrowWithRunsOnTheSameRows) {
  RowHistory history;
  for (int i = 0; i < 50; ++i) {
    ASSERT_OK(history.Update([i](v1::RowHistory& kept) {
      v1::RowSet& set = *kept.add_sets() = EmptyRowSet();
      set.set_run(absl::StrCat(i));
      set.set_approved(i == 20);
    }));
  }
  const v1::RowHistory kept = *history.Read();
  ASSERT_THAT(kept.sets(), SizeIs(10));
  EXPECT_EQ(kept.sets(0).run(), "0");
  EXPECT_EQ(kept.sets(1).run(), "20");
}

// The test plays a coordinator that takes each of the paths to the rows.
class GuardedSessionTest : public SessionDriverTest {
 protected:
  GuardedSessionTest() {
    state_folder_ = TestFolder();
    const std::string file = state_folder_ + "/rows.csv";
    WriteAll(file, Patients(1, 100));
    std::filesystem::create_directory(state_folder_ + "/" + kApprovalsFolder);
    adapt_ = [this, file](SessionDriverOptions& options) {
      options.own_data = "csv:" + file + ",target=y";
      options.row_history = history_;
      options.survey = [](const v1::RunConfig&) { return v1::DataSummary(); };
    };
    site_.mutable_disclosure();
    other_ = {"csv:" + file + ",target=y", site_};
  }

  v1::ServerMessage Admission(const std::string& where) {
    v1::ServerMessage message = Registered();
    *message.mutable_registered()->mutable_config() = FilteredRun(where, "run");
    message.mutable_registered()->MergeFrom(additions_);
    return message;
  }
  void Offer(const std::string& where, bool surveys = false) {
    v1::ServerMessage offer = Admission(where);
    offer.mutable_registered()->clear_token();
    offer.mutable_registered()->clear_part();
    if (surveys) {
      offer.mutable_registered()->clear_spec();
      offer.mutable_registered()->clear_spec_hash();
    }
    Receive(offer);
  }
  void AskSurvey(const std::string& where) {
    v1::ServerMessage message;
    *message.mutable_survey()->mutable_config() = FilteredRun(where, "run");
    Receive(message);
  }
  void Survey(const std::string& where) {
    AskSurvey(where);
    Work();
  }
  // A later preview then finds nothing, as for the terms of a large table.
  void ClearHistory() {
    ASSERT_OK(history_->Update([](v1::RowHistory& all) { all.Clear(); }));
  }
  // Accepts the offer, and then gives its reading a reason for a hold.
  void AcceptBeforeASimilarRun(bool surveys = false) {
    site_.set_similar_rows(v1::Site::HOLD);
    Start();
    Offer("id <= 53", surveys);
    Work();
    ASSERT_TRUE(last_sent().has_register_());
    RunOther("id <= 50");
  }
  void RunOther(const std::string& where) {
    ASSERT_OK(
        Gate(history_).Admit(other_, FilteredRun(where, "other"), kSurvey, ""));
  }
  // Approves the one request, and returns it.
  v1::RunRequest Approve() {
    const ApprovalFolder folder(state_folder_ + "/" + kApprovalsFolder);
    const ApprovalFolder::Entry entry = folder.List()->back();
    v1::RunRequest request = *folder.Read(entry);
    EXPECT_OK(folder.Decide(entry, Decision::kApproved));
    Advance(absl::Seconds(2));
    return request;
  }

  const std::shared_ptr<RowHistory> history_ = std::make_shared<RowHistory>();
  RunData other_;
  v1::Registered additions_;
};

TEST_F(GuardedSessionTest, ChecksAgainIfTheRunChangesAfterItsSurvey) {
  Start();
  Survey("id <= 50");
  EXPECT_TRUE(last_sent().surveyed().has_summary());
  Survey("id == 5");
  EXPECT_THAT(last_sent().surveyed().failure(), HasSubstr("fewer than 10"));
  Receive(Admission("id == 5"));
  Work();
  EXPECT_THAT(last_sent().leave().reason(), HasSubstr("fewer than 10"));
  EXPECT_EQ(trainers_made_, 0);
}

TEST_F(GuardedSessionTest, HoldsASimilarRunUntilItIsApproved) {
  site_.set_similar_rows(v1::Site::HOLD);
  RunOther("id <= 50");
  Start();
  const size_t sent = transport_.sent.size();
  Offer("id <= 53");
  EXPECT_EQ(transport_.sent.size(), sent);  // The rows are read on `work`.
  Work();
  EXPECT_EQ(last_sent().leave().reason(), "waiting for approval");
  EXPECT_THAT(history_->Read()->sets(), SizeIs(1));
  EXPECT_THAT(Approve().holds(), ElementsAre(HasSubstr("other by 3 rows")));
  ASSERT_TRUE(last_sent().has_register_());
  // The approval does not cover a run that has come in between.
  RunOther("id <= 54");
  Receive(Admission("id <= 53"));
  Work();
  EXPECT_EQ(last_sent().leave().reason(), "waiting for approval");
}

TEST_F(GuardedSessionTest, WithholdsASurveyIfASimilarRunWasFaster) {
  AcceptBeforeASimilarRun(/*surveys=*/true);
  Survey("id <= 53");
  for (const v1::ClientMessage& message : transport_.sent) {
    EXPECT_FALSE(message.has_surveyed());
  }
  EXPECT_THAT(Approve().holds(), SizeIs(1));
  Work();  // The approved rows are recorded.
  Survey("id <= 53");
  EXPECT_TRUE(last_sent().surveyed().has_summary());
}

TEST_F(GuardedSessionTest, AnEarlierReviewDoesNotLiftAHold) {
  AcceptBeforeASimilarRun();
  Receive(Admission("id <= 53"));
  // The periodic review is due just before the reading finds the hold.
  ASSERT_TRUE(work_.RunOne());
  clock_.Advance(absl::Seconds(1));
  Settle();
  EXPECT_EQ(last_sent().leave().reason(), "waiting for approval");
}

TEST_F(GuardedSessionTest, RecordsRowsThatWereApprovedBeforeARestart) {
  AcceptBeforeASimilarRun(/*surveys=*/true);
  Survey("id <= 53");
  Approve();
  End();
  done_.reset();
  ClearHistory();
  AcceptBeforeASimilarRun(/*surveys=*/true);
  Survey("id <= 53");
  ASSERT_FALSE(last_sent().has_surveyed());
  // Nobody is asked to approve them again.
  EXPECT_EQ(last_sent().leave().reason(), "checking its rows again");
  EXPECT_EQ(last_sent().leave().cause().code(), v1::Cause::RUNNING_QUERY);
  Advance(absl::Seconds(2));
  Work();
  EXPECT_THAT(history_->Read()->sets(), SizeIs(2));
  Survey("id <= 53");
  EXPECT_TRUE(last_sent().surveyed().has_summary());
}

TEST_F(GuardedSessionTest, ARepeatedSurveyDiscardsAHeldTrainer) {
  AcceptBeforeASimilarRun();
  Receive(Admission("id <= 53"));
  Work();
  ClearHistory();
  Offer("id <= 53", /*surveys=*/true);
  Work();
  Survey("id <= 53");
  Offer("id <= 53");
  Work();
  Receive(Admission("id <= 53"));
  Work();
  EXPECT_EQ(trainers_made_, 2);
}

TEST_F(GuardedSessionTest, ANewOfferDoesNotReleaseAHeldAnswer) {
  AcceptBeforeASimilarRun(/*surveys=*/true);
  AskSurvey("id <= 53");
  Offer("id <= 53", /*surveys=*/true);
  Work();
  ClearHistory();
  while (work_.RunOne()) Settle();
  AskSurvey("id <= 53");
  EXPECT_TRUE(last_sent().has_register_());
}

TEST_F(GuardedSessionTest, RejectingAPlanDoesNotWaitForTheCurrentWork) {
  site_.set_similar_rows(v1::Site::HOLD);
  site_.mutable_approval()->set_folder(state_folder_ + "/" + kApprovalsFolder);
  ASSERT_TRUE(google::protobuf::TextFormat::ParseFromString(
      "submitted_by: 'alice' config { study { name: 'a' purpose: 'Why?' "
      "analysts: 'alice' sites: 'ann' end_date: '2999-01-01' outcomes: 'y' "
      "covariates: 'age' analyses: FIT } }",
      &additions_));
  Start();
  Offer("");
  while (work_.RunOne()) Settle();
  ASSERT_TRUE(Approve().plan());
  while (work_.RunOne()) Settle();
  ASSERT_TRUE(last_sent().has_register_()) << log_;
  Receive(Admission(""));
  const ApprovalFolder folder(site_.approval().folder());
  ASSERT_OK(folder.Decide(folder.List()->back(), Decision::kRejected));
  Advance(absl::Seconds(2));
  EXPECT_THAT(last_sent().leave().reason(), HasSubstr("rejected"));
}

TEST_F(GuardedSessionTest, AHoldCannotBeSkippedWithTheOffer) {
  site_.set_similar_rows(v1::Site::HOLD);
  Start();
  Receive(Admission("id != 5"));
  EXPECT_TRUE(last_sent().leave().unfit());
  EXPECT_EQ(trainers_made_, 0);
}

TEST_F(GuardedSessionTest, AnUnapprovedRunLearnsNothingAboutItsRows) {
  site_.set_similar_rows(v1::Site::HOLD);
  site_.mutable_approval()->set_folder(state_folder_ + "/" + kApprovalsFolder);
  Start();
  Offer("id == 5");
  Work();
  EXPECT_EQ(last_sent().leave().reason(), "waiting for approval");
}

TEST_F(GuardedSessionTest, ConvertsAFileForItsRequestOffTheControlThread) {
  // Only the format matters, and not whether the conversion succeeds.
  WriteAll(state_folder_ + "/rows.csv",
           "SQLite format 3" + std::string(512, '\0'));
  site_.mutable_approval()->set_folder(state_folder_ + "/" + kApprovalsFolder);
  const ApprovalFolder folder(site_.approval().folder());
  Start();
  Offer("id <= 50");
  EXPECT_THAT(*folder.List(), IsEmpty());
  while (work_.RunOne()) Settle();
  EXPECT_THAT(*folder.List(), SizeIs(1));
}

}  // namespace
}  // namespace parley
