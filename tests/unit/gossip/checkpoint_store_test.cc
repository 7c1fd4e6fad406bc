#include "client/gossip/checkpoints/checkpoint_store.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/gossip/gossip_bench.h"

namespace parley::checkpoint_store_test {
namespace {

using ::testing::ElementsAre;

class CheckpointStoreTest : public ::testing::Test {
 protected:
  ~CheckpointStoreTest() override { std::filesystem::remove_all(folder_); }

  void Reopen() { store_ = CheckpointStore::Open(folder_).value(); }
  v1::PeerCheckpoint Save(int64_t epoch, int64_t round) {
    v1::PeerCheckpoint head;
    head.set_epoch(epoch);
    head.set_round(round);
    ParameterVector x = ToParameters({1.5, static_cast<double>(round)});
    auto file = store_->Write(head, [&x](StateVisitor& v) { v.Vector(&x); });
    EXPECT_OK(store_->Commit(head, *file.value()));
    return head;
  }
  std::vector<int64_t> Rounds() {
    Reopen();
    std::vector<int64_t> rounds;
    for (const auto& head : store_->List()) rounds.push_back(head.round());
    return rounds;
  }

  const std::string folder_ =
      absl::StrCat(::testing::TempDir(), "checkpoint_store_", getpid());
  std::unique_ptr<CheckpointStore> store_ =
      CheckpointStore::Open(folder_).value();
};

TEST_F(CheckpointStoreTest, LoadsOneAndDeletesLaterOnes) {
  Save(0, 5);
  const v1::PeerCheckpoint head = Save(0, 10);
  Save(0, 20);
  ParameterVector longer(DType::kFloat64, 3), x(DType::kFloat64, 2);
  EXPECT_TRUE(absl::IsDataLoss(
      store_->Load(head, [&](StateVisitor& v) { v.Vector(&longer); })));
  EXPECT_THAT(Rounds(), ElementsAre(5, 10, 20));
  EXPECT_OK(store_->Load(head, [&](StateVisitor& v) { v.Vector(&x); }));
  EXPECT_THAT(ToVector(x), ElementsAre(1.5, 10));
  EXPECT_THAT(Rounds(), ElementsAre(5, 10));
}

TEST_F(CheckpointStoreTest, KeepsTheFirstAndLatestLossesAcrossRestarts) {
  for (int round = 1; round <= 14; ++round) store_->NoteLoss(round, 50);
  const v1::PeerCheckpoint head = Save(0, 14);
  Reopen();
  ParameterVector x(DType::kFloat64, 2);
  EXPECT_OK(store_->Load(head, [&](StateVisitor& v) { v.Vector(&x); }));
  store_->NoteLoss(15, 50);
  Save(0, 15);
  Reopen();
  const v1::PeerCheckpoint found = store_->List().back();
  EXPECT_THAT(found.losses(),
              ElementsAre(1, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15));
  EXPECT_EQ(found.rows(), 50);
}

TEST_F(CheckpointStoreTest, PrunesOnlyIfStableOneIsHere) {
  Save(0, 10);
  Save(1, 20);
  Save(1, 30);
  store_->Prune(/*epoch=*/1, /*stable=*/25, /*before=*/40);
  EXPECT_THAT(Rounds(), ElementsAre(10, 20, 30));
  store_->Prune(/*epoch=*/1, /*stable=*/0, /*before=*/30);
  EXPECT_THAT(Rounds(), ElementsAre(10, 30));
  store_->Prune(/*epoch=*/1, /*stable=*/30, /*before=*/40);
  EXPECT_THAT(Rounds(), ElementsAre(30));
}

TEST_F(CheckpointStoreTest, RejectsEveryChangedByteAndEveryTruncation) {
  Save(0, 10);
  Save(0, 20);
  const std::string path = folder_ + "/checkpoint-0-20";
  const std::string whole = ReadWhole(path).value();
  for (size_t i = 0; i < whole.size(); ++i) {
    std::string changed = whole;
    changed[i] = static_cast<char>(~changed[i]);
    for (const std::string& bytes : {changed, whole.substr(0, i)}) {
      ASSERT_OK(ReplaceFile(path, bytes));
      EXPECT_THAT(Rounds(), ElementsAre(10)) << i;
      EXPECT_TRUE(std::filesystem::remove(path + ".damaged-1")) << i;
    }
  }
}

}  // namespace
}  // namespace parley::checkpoint_store_test
