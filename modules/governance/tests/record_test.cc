#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <string>

#include "client/session/abandoned_ledgers.h"
#include "client/session/site.h"
#include "client/state/ledger.h"
#include "modules/governance/client/offer_review.h"
#include "modules/governance/client/request_text.h"
#include "modules/governance/client/run_recorder.h"
#include "modules/governance/client/site_record.h"
#include "tests/support/faulty_disk.h"
#include "tests/unit/session/session_driver_fixture.h"
#include "tests/unit/store/folder.h"

namespace parley {
namespace {

using ::testing::HasSubstr;
using ::testing::SizeIs;

class RecordTest : public SessionDriverTest {
 protected:
  RecordTest() {
    state_folder_ = TestFolder();
    adapt_ = [](SessionDriverOptions& options) { options.keeps_record = true; };
  }
  SiteRecord Read() { return *ReadSiteRecord(RecordFolder(state_folder_)); }
  void Train(int64_t round) {
    Task(round);
    Serve({1, 2});
    Work();
  }
  v1::Site Load(const std::string& text, const std::string& name = "site") {
    WriteAll(state_folder_ + "/" + name, text);
    return LoadSite(state_folder_ + "/" + name).value();
  }
};

TEST_F(RecordTest, IsSyncedBeforeTheFirstAnswerIsSent) {
  FaultyDisk disk(state_folder_);
  Join();
  disk.SetWatcher([this](const std::string&) {
    EXPECT_FALSE(last_sent().has_update_ready());
  });
  Train(1);
  ASSERT_TRUE(last_sent().has_update_ready());
  disk.PowerFailure();
  const SiteRecord record = Read();
  ASSERT_THAT(record.entries, SizeIs(1));
  EXPECT_EQ(record.entries[0].counts.answers, 1);
  EXPECT_EQ(record.entries[0].counts.bytes, last_sent().ByteSizeLong() + 8);
  EXPECT_EQ(record.entries[0].run.request().parameters(), 2);
}

TEST_F(RecordTest, CountsAnAttachedTallyAsPartOfItsMessage) {
  SessionDriverOptions options;
  options.state_folder = state_folder_;
  options.keeps_record = true;
  RunRecorder recorder(&options);
  uint64_t sent = 0;
  for (const int size : {1, 122, 20'000}) {
    v1::Tally tally;
    tally.add_entries()->set_name(std::string(size, 'a'));
    v1::ClientMessage message;
    message.mutable_update_ready()->set_weight(1);
    ASSERT_TRUE(recorder.Record(message, &tally));
    *message.mutable_update_ready()->mutable_tally() = tally;
    sent += message.ByteSizeLong();
    EXPECT_EQ(Read().entries.at(0).counts.bytes, sent) << size;
  }
}

TEST_F(RecordTest, AResultThatCannotBeRecordedStaysAtTheSite) {
  FaultyDisk disk(state_folder_);
  Join();
  disk.SetRoom(0);
  Train(1);
  EXPECT_THAT(last_sent().task_failed().reason(), HasSubstr("its record"));
  Grant(1, 0);
  EXPECT_FALSE(transport_.bulk);
  for (const auto& sent : transport_.sent)
    EXPECT_FALSE(sent.has_update_ready());
  TaskOver(1);
  disk.MakeRoom();
  Train(2);
  Grant(2, 0);
  EXPECT_THAT(Take(), SizeIs(2));
  EXPECT_EQ(Read().entries.at(0).counts.answers, 1);
}

TEST_F(RecordTest, AnEntryContinuesAndOutlastsDamage) {
  const std::string folder = RecordFolder(state_folder_);
  ASSERT_OK(RecordWriter(folder, {}).Add(1, 10));
  RecordWriter writer(folder, {});
  for (int i = 0; i < 30; ++i)
    ASSERT_OK(writer.Add(1, 1, std::to_string(i / 2)));
  EXPECT_EQ(Read().entries.at(0).counts.bytes, 40);
  EXPECT_THAT(Read().entries[0].run.errors(), SizeIs(RecordWriter::kMaxErrors));

  std::filesystem::remove_all(folder);
  ASSERT_OK(writer.Add(1, 1));
  const std::string path = RegularFilesIn(folder).at(0);
  const std::string whole = ReadAll(path);
  for (size_t i = 0; i < whole.size(); ++i) {
    std::string changed = whole;
    changed[i] ^= 1;
    EXPECT_FALSE(ParseRecordEntry(changed).ok()) << i;
    EXPECT_FALSE(ParseRecordEntry(whole.substr(0, i)).ok()) << i;
  }
  WriteAll(path, whole.substr(1));
  ASSERT_OK(RecordWriter(folder, {}).Add(1, 5));
  EXPECT_EQ(Read().entries.at(0).counts.bytes, 5);
  EXPECT_THAT(Read().problems, SizeIs(1));
  EXPECT_EQ(ReadAll(path + ".damaged-1"), whole.substr(1));
}

TEST_F(RecordTest, ARowHasEveryParagraphOfTheRequest) {
  RecordEntry entry = {.counts = {.answers = 1}};
  v1::RunRequest& request = *entry.run.mutable_request();
  request.add_holds("similar rows");
  request.set_outside_budget(true);
  request.mutable_config()->mutable_describe()->set_by("ward");
  request.mutable_config()->mutable_data()->set_where("age > 1");
  request.mutable_config()->mutable_data()->set_formula("y ~ age");
  *entry.run.mutable_text() = DescribeRequest(request);
  const std::string row = RecordRow(entry).ToString();
  for (const auto& lines :
       {entry.run.text().facts(), entry.run.text().leaves()}) {
    for (const auto& line : lines) EXPECT_THAT(row, HasSubstr(line.text()));
  }
}

TEST_F(RecordTest, OnlyExactAnalysesMayBeOutsideEveryBudget) {
  v1::RunConfig table, training;
  table.mutable_describe();
  training.mutable_describe();
  training.mutable_model()->mutable_logistic();
  v1::RunConfig fit = training;
  fit.mutable_local()->mutable_newton();
  v1::RunConfig gossip = fit, evaluation = fit;
  gossip.mutable_gossip();
  evaluation.mutable_evaluation()->set_only(true);
  const std::string allows = "max_epsilon: 3 approve_exact_analyses: true ";
  const v1::Site site = Load(allows + "unit_column: 'id'");
  for (const v1::RunConfig& run : {table, fit}) {
    EXPECT_OK(AllowsPrivacy(site, run));
    EXPECT_TRUE(IsOutsideBudget(site, run));
  }
  for (const v1::RunConfig& run : {training, gossip, evaluation}) {
    EXPECT_FALSE(AllowsPrivacy(site, run).ok());
  }
  const std::string dataset = "dataset { name: 'a' data: 'csv:a' limits { ";
  for (const std::string& text :
       {allows + "secure_sum {}", allows + dataset + "max_epsilon: 1 } }",
        "max_epsilon: 3 " + dataset + allows + "} }"}) {
    EXPECT_FALSE(AllowsPrivacy(Load(text), table).ok()) << text;
  }
}

TEST_F(RecordTest, AnOrdinaryApprovalDoesNotCoverAnException) {
  SessionDriverOptions options = {.name = "ann"};
  options.site = Load("approval { folder: '.' }");
  v1::Registered offer;
  offer.mutable_config()->mutable_describe();
  ASSERT_NE(*OfferReview(options, offer).Check(), "");
  const ApprovalFolder folder(state_folder_);
  ASSERT_OK(folder.Decide(folder.List()->at(0), Decision::kApproved, "Eve\nx"));
  OfferReview review(options, offer);
  ASSERT_EQ(*review.Check(), "");
  EXPECT_EQ(review.approved()->approval().by(), "Eve\\nx");
  options.site.set_max_epsilon(1);
  options.site.set_approve_exact_analyses(true);
  EXPECT_NE(*OfferReview(options, offer).Check(), "");
}

TEST_F(RecordTest, AnExceptionFollowsTheSiteToANewLedger) {
  Ledger::Options options = {.path = Load("max_epsilon: 3").ledger()};
  options.budget.set_delta(1e-5);
  v1::LedgerException exception;
  exception.mutable_run()->set_name("table");
  for (int i = 0; i < 2; ++i) {
    ASSERT_OK((*Ledger::Open(options))->AddException(exception, absl::Now()));
  }
  const v1::Site moved = Load("max_epsilon: 3 ledger: 'new.ledger'");
  std::filesystem::rename(state_folder_ + "/site", state_folder_ + "/other");
  ASSERT_OK(AdoptAbandonedLedgers(state_folder_ + "/other", moved));
  EXPECT_THAT(Ledger::Read(moved.ledger())->exceptions(), SizeIs(1));
}

TEST_F(RecordTest, SettingsWithoutEffectAreErrors) {
  for (const char* const text : {"approve_exact_analyses: true",
                                 "notify: 'mail'", "approval {} notify: ''",
                                 "dataset { name: 'a' data: 'csv:a' limits { "
                                 "approval {} notify: 'a' } }"}) {
    WriteAll(state_folder_ + "/site", text);
    EXPECT_FALSE(LoadSite(state_folder_ + "/site").ok()) << text;
  }
}

}  // namespace
}  // namespace parley
