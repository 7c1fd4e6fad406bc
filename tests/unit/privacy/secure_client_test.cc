// The clients of a secure sum under honest and dishonest coordinators.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstring>
#include <filesystem>
#include <fstream>

#include "client/privacy/run_privacy.h"
#include "client/tasks/failure_marks.h"
#include "common/features/pooled_answer.h"
#include "common/files/file_io.h"
#include "common/wire/checksum.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/privacy/scripted_sum.h"

namespace parley {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Pair;

std::string Why(const absl::Status& status) {
  return std::string(status.message());
}

TEST(SecureClient, SendsOnlyMaskedNumbersWhoseSumOpens) {
  ScriptedSum sum(3);
  EXPECT_THAT(sum.Play(sum.all).value(), ElementsAre(6, -1.5, 0));
  const v1::UpdateReady& sent = sum.masked[1].answer;
  EXPECT_EQ(sent.local_steps(), 0);
  EXPECT_TRUE(sent.scalars().empty());
  EXPECT_NE(Tally::FromProto(sent.tally())->Counts(kClientsEntry)[1], 0);
  Tally own;
  ASSERT_OK_AND_ASSIGN(const auto total,
                       AnswerOfTally(sum.config, sum.tally, 3, own));
  EXPECT_EQ(total.weight(), 3);
  EXPECT_THAT(total.scalars(), ElementsAre(Pair("loss", 1)));
}

TEST(SecureClient, AMetricOfOneClientStaysMaskedAfterTheSumIsOpened) {
  ScriptedSum sum(3);
  ASSERT_OK(sum.Play(sum.all));
  v1::SealedSum sealed;
  *sealed.mutable_roster() = sum.roster;
  sealed.mutable_dealers()->Assign(sum.all.begin(), sum.all.end());
  *sealed.mutable_survivors() = sealed.dealers();
  sealed.set_binding(sum.masked[0].answer.secure().binding());
  Masks own(sealed.binding());
  own.AddOwn(KeyCombiner().Combine(sum.shares[0]).value_or(""), true);
  Tally first = Tally::FromProto(sum.masked[0].answer.tally()).value();
  own.Apply(first);
  EXPECT_NE(first.Reals("scalar:rare").at(0).ToDouble(), 5);
}

TEST(SecureClient, SurvivesLossesInEveryStepDownToTheThreshold) {
  ScriptedSum sum(10);  // The threshold is 7.
  sum.NewRoster();
  ASSERT_OK(sum.Deal({0, 1, 2, 3, 4, 5, 6, 7, 9}));
  const ScriptedSum::Indices survivors = {0, 1, 3, 4, 5, 6, 7, 9};
  const ScriptedSum::Indices last = {0, 1, 3, 4, 5, 6, 9};
  ASSERT_OK(sum.Mask(survivors));
  ASSERT_OK(sum.Confirm(last, survivors));
  ASSERT_OK(sum.Unmask(last, survivors));
  EXPECT_THAT(sum.Open(survivors).value(), ElementsAre(43, -4, 0));
}

TEST(SecureClient, SumsOverASparseGraph) {
  ScriptedSum sum(101);
  ScriptedSum::Indices survivors;
  double expected = 0;
  for (const uint32_t i : sum.all) {
    if (i % 4 != 1) expected += survivors.emplace_back(i) + 1;
  }
  EXPECT_EQ(sum.Play(survivors).value()[0], expected);
  EXPECT_EQ(sum.inboxes[0].size(), 74);
}

TEST(DishonestCoordinator, CannotAskForAnUnmaskedResult) {
  ScriptedSum sum(3);
  v1::Task task;
  task.set_kind(v1::TRAIN);
  const auto answer = sum.client(0).Answer(task, {}, [](const NoiseSharing&) {
    ADD_FAILURE();
    return TaskOutput();
  });
  EXPECT_THAT(Why(answer.status()), HasSubstr("not part of a secure sum"));
}

TEST(DishonestCoordinator, CannotSumTwoClients) {
  ScriptedSum sum(4);
  sum.NewRoster();
  ASSERT_OK(sum.Deal({0, 1}));
  EXPECT_THAT(Why(sum.Mask({0})), HasSubstr("only 2 clients"));
  sum.NewRoster();
  ASSERT_OK(sum.Deal(sum.all));
  ASSERT_OK(sum.Mask(sum.all));
  EXPECT_THAT(Why(sum.Confirm({0}, {0, 1})), HasSubstr("only 2 clients"));
  sum.NewRoster(2);
  v1::SecureTask task;
  *task.mutable_deal() = sum.roster;
  EXPECT_THAT(Why(sum.Ask(0, task).status()), HasSubstr("it has 2 clients"));
}

TEST(DishonestCoordinator, CannotShowDifferentSurvivors) {
  ScriptedSum sum(7);  // The threshold is 5.
  sum.NewRoster();
  ASSERT_OK(sum.Deal(sum.all));
  ASSERT_OK(sum.Mask(sum.all));
  const ScriptedSum::Indices without_6 = {0, 1, 2, 3, 4, 5};
  ASSERT_OK(sum.Confirm({0, 1, 2, 3}, without_6));
  ASSERT_OK(sum.Confirm({4, 5, 6}, sum.all));
  EXPECT_THAT(Why(sum.Unmask({0}, without_6)), HasSubstr("only 4 clients"));
  EXPECT_THAT(Why(sum.Unmask({0}, sum.all)), HasSubstr("changed the list"));
  EXPECT_THAT(Why(sum.Confirm({4}, without_6)), HasSubstr("changed the list"));
  EXPECT_TRUE(sum.shares[6].empty());
}

TEST(DishonestCoordinator, GetsGarbageFromDifferentModels) {
  ScriptedSum sum(4);
  sum.NewRoster();
  ASSERT_OK(sum.Deal(sum.all));
  ASSERT_OK(sum.Mask({0, 1, 2}, /*model=*/0));
  ASSERT_OK(sum.Mask({3}, /*model=*/1));
  ASSERT_OK(sum.Unmask(sum.all, sum.all));
  EXPECT_THAT(Why(sum.Open(sum.all).status()), HasSubstr("do not cancel"));
}

// A tiny limit would scale the others' updates down to nothing.
TEST(DishonestCoordinator, GetsGarbageFromDifferentLimits) {
  ScriptedSum sum(3);
  sum.NewRoster();
  ASSERT_OK(sum.Deal(sum.all));
  ASSERT_OK(sum.Mask({0}));
  sum.scale.set_limit(sum.scale.step());
  ASSERT_OK(sum.Mask({1, 2}));
  ASSERT_OK(sum.Unmask(sum.all, sum.all));
  EXPECT_THAT(Why(sum.Open(sum.all).status()), HasSubstr("do not cancel"));
}

TEST(DishonestCoordinator, CannotShortenTheMasksByAnotherConfiguration) {
  ScriptedSum sum(3);
  sum.NewRoster();
  ASSERT_OK(sum.Deal(sum.all));
  sum.client(0).Configure(sum.config, ParameterSpec());
  EXPECT_THAT(Why(sum.Mask({0})), HasSubstr("another model"));

  // A survey cannot do so, even under the id of the rounds.
  RunPrivacy privacy;
  sum.config.mutable_privacy()->mutable_secure_sum();
  PrivacySetup setup = sum.setups[0];
  const PrivacyStages rounds = privacy.StagesFor(sum.config, setup).value();
  setup.surveys = true;
  EXPECT_NE(privacy.StagesFor(sum.config, setup)->secure, rounds.secure);
}

TEST(DishonestCoordinator, CannotGetAShareOfNoiseIntoTwoSums) {
  ScriptedSum sum(3);
  sum.config.mutable_privacy()->mutable_dp();
  for (const uint32_t i : sum.all) sum.Restart(i);
  ASSERT_OK(sum.Play(sum.all));
  sum.drift = 1;  // The repeat has new noise, so it may differ.
  ASSERT_OK(sum.Play(sum.all));
  EXPECT_EQ(sum.noise_ids.size(), 6);

  sum.evaluates = true;
  sum.purpose = kRangePurpose;
  EXPECT_THAT(Why(sum.Play(sum.all).status()), HasSubstr("a fixed range"));
}

TEST(DishonestCoordinator, CannotHideASumFromAnotherSessionOfTheClient) {
  const std::string path = ::testing::TempDir() + "/parley_two_sessions";
  std::filesystem::remove(path);
  OpenedSums first = OpenedSums::Open(path).value();
  OpenedSums second = OpenedSums::Open(path).value();
  ASSERT_OK(first.Record({{Sha256("model"), Sha256("a b c d")}}));
  EXPECT_THAT(Why(second.Record({{Sha256("model"), Sha256("a b c")}})),
              HasSubstr("other clients"));
  std::filesystem::remove(path);
}

TEST(OpenedSumsTest, DropsOnlyAsManyTornRecordsAsOneSumWrites) {
  const std::string path = ::testing::TempDir() + "/parley_torn_sums";
  std::filesystem::remove(path);
  const OpenedSum first = {Sha256("model"), Sha256("a b c")};
  ASSERT_OK(OpenedSums::Open(path).value().Record({first}));
  const auto record_bytes = std::filesystem::file_size(path);
  std::filesystem::resize_file(path, 3 * record_bytes);
  ASSERT_OK_AND_ASSIGN(const OpenedSums torn, OpenedSums::Open(path));
  EXPECT_FALSE(torn.Allows({first.subject, Sha256("a b")}).ok());
  std::filesystem::resize_file(path, 4 * record_bytes);
  EXPECT_TRUE(absl::IsDataLoss(OpenedSums::Open(path).status()));
  std::filesystem::remove(path);
}

TEST(OpenedSumsTest, RefusesARecordWhoseRoundCannotBeNegated) {
  const std::string path = ::testing::TempDir() + "/parley_sums_without_round";
  std::string record(88, '\0');
  record[71] = '\x80';
  const uint64_t checksum = Checksum(absl::string_view(record).substr(0, 80));
  std::memcpy(&record[80], &checksum, sizeof checksum);
  ASSERT_OK(ReplaceFile(path, record));
  EXPECT_TRUE(absl::IsDataLoss(OpenedSums::Open(path).status()));
  std::filesystem::remove(path);
}

TEST(DishonestCoordinator, CannotGetOneMaskOverTwoResults) {
  ScriptedSum sum(3);
  sum.NewRoster();
  ASSERT_OK(sum.Deal(sum.all));
  ASSERT_OK(sum.Mask({0}));
  EXPECT_TRUE(HasMark(sum.Mask({0}, /*model=*/1), kKeysLostMark));
}

TEST(DishonestCoordinator, CannotUseKeysOrSharesInAnotherSum) {
  ScriptedSum sum(4);
  sum.NewRoster();
  ASSERT_OK(sum.Deal(sum.all));
  const v1::Roster::Member old_member = sum.Member(1);
  const std::vector<v1::Sealed> old_shares = sum.inboxes[0];
  sum.NewRoster();
  sum.Member(1) = old_member;
  EXPECT_THAT(Why(sum.Deal({1})), HasSubstr("belong to another sum"));
  ASSERT_OK(sum.Deal({0, 2, 3}));
  sum.inboxes[0].push_back(old_shares[0]);
  EXPECT_THAT(Why(sum.Mask({0})), HasSubstr("shares of c1 are damaged"));
}

TEST(DishonestCoordinator, CannotInventANeighbour) {
  ScriptedSum sum(3);
  sum.NewRoster();
  sum.Member(2).mutable_keys()->set_mask_key(AgreementKey().public_key());
  EXPECT_THAT(Why(sum.Deal({0})), HasSubstr("cannot verify the keys of c2"));
  EXPECT_THAT(Why(sum.Deal({2})), HasSubstr("does not have the keys"));

  // Whoever holds the authority's key can make a certificate for any name.
  for (const char* name : {"c1", "c2"}) {
    v1::PinnedSite& pin = *sum.setups[0].site.mutable_secure_sum()->add_sites();
    pin.set_name(name);
    pin.set_key(name);
  }
  sum.Restart(0);
  ASSERT_OK(sum.Play(sum.all));
  sum.setups[2].identity = std::make_shared<FakeIdentity>("c2", "stranger");
  sum.Restart(2);
  sum.NewRoster();
  ASSERT_OK(sum.Deal({1}));
  const absl::Status refused = sum.Deal({0});
  EXPECT_THAT(Why(refused), HasSubstr("has not pinned"));
  EXPECT_TRUE(HasMark(refused, kOverLimitMark));
}

TEST(DishonestCoordinator, CannotLowerTheThresholdThatASiteRequires) {
  ScriptedSum sum(7);
  sum.setups[0].site.mutable_secure_sum()->set_min_other_sites(5);
  sum.Restart(0);
  // The other sites keep to it too, or they could open the sum by themselves.
  sum.NewRoster();
  ASSERT_OK(sum.Deal(sum.all));
  ASSERT_OK(sum.Mask(sum.all));
  EXPECT_THAT(Why(sum.Confirm({1}, {0, 1, 2, 3, 4})), HasSubstr("requires 6"));
  sum.NewRoster(5);
  EXPECT_THAT(Why(sum.Deal({0})), HasSubstr("min_other_sites"));
  sum.NewRoster();
  sum.Member(0).mutable_keys()->set_min_clients(3);
  EXPECT_THAT(Why(sum.Deal({0})), HasSubstr("has altered"));
  EXPECT_THAT(Why(sum.Deal({1})), HasSubstr("cannot verify"));
}

TEST(SecureClient, AVoidSumIsNoiseAndAllowsOneSumOnAnotherScale) {
  ScriptedSum sum(5);
  const v1::SumScale wide = sum.scale;
  sum.may_void = true;
  sum.scale.set_limit(2);  // Only the last client exceeds it.
  const std::vector<double> noise = sum.Play(sum.all).value();
  EXPECT_THAT(sum.tally.Counts(kVoidEntry), ElementsAre(1));
  const std::vector<double> other_noise = sum.Play(sum.all).value();
  for (size_t i = 0; i < 3; ++i) EXPECT_NE(noise[i], other_noise[i]);

  sum.scale = wide;
  EXPECT_THAT(Why(sum.Play(sum.all).status()), HasSubstr("another result"));
  sum.may_void = false;
  EXPECT_THAT(Why(sum.Play({0, 1, 2, 3}).status()), HasSubstr("other clients"));
  sum.drift = 1;
  EXPECT_THAT(Why(sum.Play(sum.all).status()), HasSubstr("another result"));
  sum.drift = 0;
  EXPECT_THAT(sum.Play(sum.all).value(), ElementsAre(15, -2.5, 0));
  sum.scale.set_limit(7);
  EXPECT_THAT(Why(sum.Play(sum.all).status()), HasSubstr("another result"));
}

TEST(DishonestCoordinator, CannotRepeatAnEvaluationsQuestionForOtherRows) {
  ScriptedSum sum(3);
  sum.question = "the next root";
  sum.kind = v1::EVALUATE;
  ASSERT_OK(sum.Play(sum.all));
  sum.kind = v1::TRAIN;
  sum.round = 2;
  ++sum.rows;
  EXPECT_THAT(Why(sum.Play(sum.all).status()), HasSubstr("another result"));
  --sum.rows;
  EXPECT_OK(sum.Play(sum.all));
}

TEST(DishonestCoordinator, CannotOpenASecondSumOfAModel) {
  const std::string folder = ::testing::TempDir() + "/parley_opened_sums";
  std::filesystem::remove_all(folder);
  ScriptedSum sum(4);
  const auto restart_all = [&] {
    for (const uint32_t i : sum.all) {
      sum.setups[i].state_folder = folder;
      sum.Restart(i);
    }
  };
  restart_all();
  ASSERT_OK(sum.Play(sum.all));
  restart_all();
  for (const int64_t round : {1, 2}) {
    sum.round = round;
    EXPECT_THAT(Why(sum.Play({0, 1, 2}).status()), HasSubstr("other clients"));
    sum.NewRoster(3);
    ASSERT_OK(sum.Deal({0, 1, 2}));
    EXPECT_THAT(Why(sum.Mask({0})), HasSubstr("other clients"));
  }
  sum.round = 1;
  EXPECT_THAT(sum.Play(sum.all).value(), ElementsAre(10, -2, 0));
  sum.drift = 1;
  EXPECT_THAT(Why(sum.Play(sum.all).status()), HasSubstr("another result"));
  sum.round = 2;
  EXPECT_THAT(sum.Play({0, 1, 2}, /*model=*/1).value(),
              ElementsAre(9, -1.5, 0));

  // A torn record is dropped, but damage before the end is not passed over.
  const std::string file = folder + "/sums-c0-0000000000000007";
  std::ofstream(file, std::ios::app) << "torn";
  EXPECT_OK(SecureClient::Create(sum.setups[0]));
  std::fstream(file, std::ios::in | std::ios::out) << "damage";
  EXPECT_TRUE(absl::IsDataLoss(SecureClient::Create(sum.setups[0]).status()));
  std::filesystem::remove_all(folder);
}

}  // namespace
}  // namespace parley
