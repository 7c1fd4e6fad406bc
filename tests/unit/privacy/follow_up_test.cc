// Follow-up sums under honest and dishonest coordinators, and packed tallies.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>

#include "client/tasks/failure_marks.h"
#include "common/base/random.h"
#include "common/features/pooled_answer.h"
#include "common/files/file_io.h"
#include "common/privacy/masks.h"
#include "common/privacy/packed_numbers.h"
#include "common/wire/checksum.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/privacy/scripted_sum.h"

namespace parley::follow_up_test {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

class FollowUpTest : public testing::Test {
 protected:
  TaskOutput ResultOf(uint32_t client) const {
    TaskOutput output;
    output.answer.set_weight(1);
    output.same_clients = over_rows_;
    std::vector<int64_t> sums(2500, client + drift_);
    sums[0] = -1000;
    output.tally_to_mask.SetCounts(kSumsEntry, sums);
    return output;
  }

  absl::StatusOr<Tally> Ask(uint32_t client, uint64_t number,
                            uint32_t bytes = 0) {
    v1::Task task;
    task.set_kind(v1::TRAIN);
    task.set_question(question_);
    task.set_sum_bytes(bytes);
    task.mutable_secure()->mutable_mask()->set_roster(sum_.roster.id());
    task.mutable_secure()->mutable_mask()->set_follow_up(number);
    PARLEY_ASSIGN_OR_RETURN(const TaskOutput output,
                            sum_.client(client).Answer(task, {}, [&](auto&) {
                              return ResultOf(client);
                            }));
    sent_bytes_ = output.answer.ByteSizeLong();
    return Tally::FromProto(output.answer.tally());
  }

  Tally Sum(const ScriptedSum::Indices& clients, uint64_t number,
            uint32_t bytes = 0) {
    TallySum total;
    for (const uint32_t i : clients) total.Add(Ask(i, number, bytes).value());
    return total.Take();
  }

  std::string Refusal(uint64_t number) {
    return std::string(Ask(0, number).status().message());
  }

  ScriptedSum sum_{4};
  std::string question_ = "level 1";
  int64_t drift_ = 0;
  bool over_rows_ = true;
  size_t sent_bytes_ = 0;
};

TEST_F(FollowUpTest, OpensWithTheLastAnswerInAnyWidth) {
  ASSERT_OK(sum_.Play(sum_.all));
  for (uint32_t bytes = 2; bytes <= 8; ++bytes) {
    Tally total = Sum({0, 1, 2}, bytes, bytes);
    EXPECT_FALSE(CheckUnmasked(total, 3).ok());
    total.Add(Ask(3, bytes, bytes).value());
    EXPECT_OK(CheckUnmasked(total, 4));
    std::vector<int64_t> sums = total.Counts("tally:sums");
    for (int64_t& x : sums) x = static_cast<int64_t>(SignExtend(x, bytes));
    EXPECT_EQ(sums[0], -4000);
    EXPECT_EQ(std::ranges::count(sums, 6), 2499);
    EXPECT_EQ(sent_bytes_ / 2500, bytes);
  }
}

TEST_F(FollowUpTest, HasOnlyTheSurvivors) {
  ASSERT_OK(sum_.Play({0, 1, 3}));
  EXPECT_OK(CheckUnmasked(Sum({0, 1, 3}, 1), 3));
  EXPECT_TRUE(HasMark(Ask(2, 1).status(), kKeysLostMark));
}

TEST_F(FollowUpTest, NeverRepeatsAMask) {
  ASSERT_OK(sum_.Play(sum_.all));
  std::set<int64_t> seen;
  for (const uint64_t number : {1, 5}) {
    for (const int64_t x : Ask(0, number, 7)->Counts("tally:sums")) {
      EXPECT_TRUE(seen.insert(x).second);
    }
    EXPECT_TRUE(HasMark(Ask(0, number).status(), kKeysLostMark));
  }
  EXPECT_TRUE(HasMark(Ask(0, 4).status(), kKeysLostMark));
}

TEST_F(FollowUpTest, DifferentRequestsGiveGarbage) {
  ASSERT_OK(sum_.Play(sum_.all));
  const auto with = [](Tally total, const absl::StatusOr<Tally>& last) {
    total.Add(last.value());
    return SignExtend(total.Counts("tally:sums")[1], 6);
  };
  EXPECT_NE(with(Sum({0, 1, 2}, 1), Ask(3, 2)), 6);
  EXPECT_NE(with(Sum({0, 1, 2}, 3, 6), Ask(3, 3, 7)), 6);
  const Tally three = Sum({0, 1, 2}, 4);
  question_ = "level 2";
  EXPECT_NE(with(three, Ask(3, 4)), 6);
}

TEST_F(FollowUpTest, NeedsTheSameListOfSurvivorsAtEachClient) {
  sum_.NewRoster();
  ASSERT_OK(sum_.Deal(sum_.all));
  ASSERT_OK(sum_.Mask(sum_.all));
  EXPECT_TRUE(HasMark(Ask(0, 1).status(), kKeysLostMark));
  ASSERT_OK(sum_.Confirm({0, 1}, sum_.all));
  ASSERT_OK(sum_.Confirm({2}, {0, 1, 2}));
  ASSERT_OK(sum_.Confirm({3}, {0, 1, 3}));
  EXPECT_FALSE(CheckUnmasked(Sum(sum_.all, 1), 4).ok());
}

TEST_F(FollowUpTest, IsRecordedBeforeTheAnswer) {
  const std::string folder = ::testing::TempDir() + "/parley_follow_up";
  std::filesystem::remove_all(folder);
  sum_.setups[0].state_folder = folder;
  sum_.Restart(0);
  ASSERT_OK(sum_.Play(sum_.all));
  ASSERT_OK(Ask(0, 1, 5));

  // Released clients record the hash of the serialized message.
  const TaskOutput result = ResultOf(0);
  Tally tally =
      TallyOfAnswer(sum_.config, result.answer, result.tally_to_mask).value();
  tally.SetCounts(kClientsEntry, {1, 0});
  tally.SetCounts(kClippedEntry, {0});
  const uint64_t hash = Checksum(tally.ToProto().SerializeAsString());
  EXPECT_THAT(ReadWhole(folder + "/sums-c0-0000000000000007").value(),
              HasSubstr(std::string(reinterpret_cast<const char*>(&hash), 8)));

  sum_.Restart(0);
  ASSERT_OK(sum_.Play(sum_.all, /*model=*/1));
  drift_ = 1;
  EXPECT_THAT(Refusal(1), HasSubstr("another result"));
  ASSERT_OK(sum_.Play({0, 1, 2}, /*model=*/2));
  question_ = "level 2";
  EXPECT_THAT(Refusal(1), HasSubstr("other clients"));
}

TEST_F(FollowUpTest, EndsWhenACertificateIsRevoked) {
  const auto identity = std::make_shared<FakeIdentity>("c0", "c0");
  sum_.setups[0].identity = identity;
  sum_.Restart(0);
  ASSERT_OK(sum_.Play(sum_.all));
  ASSERT_OK(Ask(0, 1));
  identity->revoked = "c2";
  EXPECT_TRUE(HasMark(Ask(0, 2).status(), kKeysLostMark));
}

TEST_F(FollowUpTest, IsOnlyForExactSumsOverRows) {
  ASSERT_OK(sum_.Play(sum_.all));
  over_rows_ = false;
  EXPECT_THAT(Refusal(1), HasSubstr("not a sum over rows"));
  sum_.config.mutable_privacy()->mutable_dp();
  sum_.client(0).Configure(sum_.config, ScriptedSum::Spec());
  EXPECT_THAT(Refusal(1), HasSubstr("privacy.dp"));
}

// Packs the entry "a" block by block.
v1::Tally Packed(const Tally& tally) {
  v1::Tally message;
  v1::Tally::Entry& entry = *message.add_entries();
  entry.set_name("a");
  std::vector<uint64_t> copy = tally.entries().at("a").words;
  const auto words = absl::MakeSpan(copy);
  for (size_t at = 0; at <= words.size(); at += kPackedBlock) {
    PackNonZeroAndClear(words.subspan(at, kPackedBlock), entry);
  }
  EXPECT_THAT(copy, testing::Each(0));
  return message;
}

TEST(PackedTally, HasTheBytesOfTheSpecification) {
  Tally tally;
  tally.SetCounts("a", {0, 0, -2, 128, 0, 0, 0, 1});
  const v1::Tally::Entry entry = Packed(tally).entries(0);
  EXPECT_EQ(entry.number_bytes(), 2);
  EXPECT_THAT(entry.present(), ElementsAre(10, 0, 0, 0, 0, 0, 0, 0));
  EXPECT_THAT(entry.packed(),
              ElementsAre('\xfe', '\xff', '\x80', 0, 0, 0, 1, 0));
}

TEST(PackedTally, AddsUpWithTalliesOfReleasedClients) {
  for (uint64_t seed = 0; seed < 256; ++seed) {
    Rng rng(seed, "", 0, "numbers");
    std::vector<int64_t> numbers(2 * rng.Below(300));
    for (int64_t& x : numbers) {
      if (rng.Below(1 + seed % 5) > 0) continue;
      x = static_cast<int64_t>(rng.Below(~uint64_t{0})) >> seed % 64;
    }
    if (seed % 3 == 0) numbers.insert(numbers.end(), {1, -(int64_t{1} << 50)});
    Tally tally;
    tally.SetCounts("a", numbers);
    ASSERT_OK_AND_ASSIGN(Tally sum, Tally::FromProto(Packed(tally)));
    ASSERT_EQ(sum, tally);
    ASSERT_OK(sum.Add(tally.ToProto()));
    ASSERT_OK(sum.Add(Packed(tally)));
    for (uint64_t& x : tally.entries()["a"].words) x *= 3;
    ASSERT_EQ(sum, tally);
  }
}

// The buffers have no spare byte, so AddressSanitizer checks the wide loads.
TEST(PackedTally, AddsNumbersOfAnyWidthAndCount) {
  Rng rng(1, "", 0, "bytes");
  for (uint32_t bytes = 1; bytes <= 8; ++bytes) {
    for (size_t count = 0; count < 80; ++count) {
      std::vector<char> from(count * bytes);
      std::vector<uint64_t> sums(count, 7), expected = sums;
      for (size_t i = 0; i < from.size(); ++i) {
        const uint64_t byte = rng.Below(256);
        from[i] = static_cast<char>(byte);
        expected[i / bytes] += byte << (i % bytes * 8);
      }
      AddUnsigned(from.data(), bytes, /*subtract=*/false, absl::MakeSpan(sums));
      ASSERT_EQ(sums, expected);
      AddUnsigned(from.data(), bytes, /*subtract=*/true, absl::MakeSpan(sums));
      ASSERT_EQ(sums, std::vector<uint64_t>(count, 7));
    }
  }
}

TEST(PackedTally, IsMaskedAlikeInOnePassAndInTwo) {
  for (const uint32_t others : {0, 3, 130}) {
    Masks masks("binding");
    for (uint32_t i = 0; i < others; ++i) masks.AddPair("secret", 1, 2 * i);
    Tally tally;
    tally.entries() = {{"a", {1, {1, 2}}},
                       {"b", {1, std::vector<uint64_t>(2501, 9), 5}},
                       {"c", {1, {}, 3}},
                       {"d", {2, {3, 4}}}};
    const v1::Tally message = masks.ToMaskedProto(tally);
    masks.Apply(tally);
    EXPECT_TRUE(message.SerializeAsString() ==
                tally.ToProto().SerializeAsString())
        << others;
  }
}

TEST(PackedTally, RefusesMalformedEntriesAndKeepsItsSum) {
  using Entry = v1::Tally::Entry;
  Tally tally;
  tally.SetCounts("a", {0, 0, 1, 2});
  const std::function<void(Entry&)> damages[] = {
      [](Entry& entry) { entry.set_count(2); },
      [](Entry& entry) { entry.set_count(5); },
      [](Entry& entry) { entry.set_width(2); },
      [](Entry& entry) { entry.add_words(1); },
      [](Entry& entry) { entry.mutable_packed()->pop_back(); },
      [](Entry& entry) { entry.mutable_present()->pop_back(); },
      [](Entry& entry) {
        entry.set_number_bytes(9);
        entry.mutable_packed()->resize(18);
      },
      [](Entry& entry) {
        entry.set_count(1 << 20);
        entry.mutable_present()->resize(1 << 16);
      }};
  for (const auto& damage : damages) {
    v1::Tally message = Packed(tally);
    damage(*message.mutable_entries(0));
    EXPECT_FALSE(Tally::FromProto(message).ok());
    EXPECT_FALSE(tally.Add(message).ok());
    EXPECT_THAT(tally.Counts("a"), ElementsAre(0, 0, 1, 2));
  }
}

}  // namespace
}  // namespace parley::follow_up_test
