#include "client/session/model_file.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <vector>

#include "common/files/file_hash.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/files/files_testing.h"

namespace parley {
namespace {

constexpr absl::StatusCode kUnavailable = absl::StatusCode::kUnavailable;

// Sends its file in pieces of 10 bytes, and breaks after `pieces_left` of them.
class Sender final : public CoordinatorTransport {
 public:
  explicit Sender(std::string file) : file_(std::move(file)) {}

  std::unique_ptr<ClientSession> OpenSession(const std::string&,
                                             SessionListener*) override {
    return nullptr;
  }
  std::unique_ptr<Transfer> Download(const v1::DownloadRequest&, ChunkSink*,
                                     Done) override {
    return nullptr;
  }
  std::unique_ptr<Transfer> Upload(const v1::TransferHeader&, ChunkSource*,
                                   Done) override {
    return nullptr;
  }
  absl::Status ReadModelFile(
      const std::string& run, v1::RunFile, uint64_t offset,
      absl::FunctionRef<absl::Status(absl::string_view bytes)> take) override {
    EXPECT_EQ(run, "mine");
    offsets.push_back(offset);
    while (offset < file_.size()) {
      if (pieces_left-- == 0) return absl::Status(fails, "the link broke");
      const absl::Status taken = take(file_.substr(offset, 10));
      if (!taken.ok()) return taken;
      offset += 10;
    }
    return absl::OkStatus();
  }

  int pieces_left = -1;  // never
  absl::StatusCode fails = kUnavailable;
  std::vector<uint64_t> offsets;

 private:
  const std::string file_;
};

class ModelFileTest : public testing::Test {
 protected:
  ModelFileTest() : state_(folder_.path() + "/state") {
    config_.set_name("mine");
    v1::Exported& model = *config_.mutable_model()->mutable_exported();
    int64_t bytes;
    model.set_hash(*HashFile(WriteBytes(NewPath("from"), kFile), &bytes));
    model.set_bytes(bytes);
  }

  absl::StatusOr<std::shared_ptr<const ModelFile>> Fetch(bool keeps = true) {
    return FetchModelFile(
        sender_, config_,
        {.state_folder = keeps ? state_ : "",
         .max_bytes = 100,
         .goes_on = [this] { return asked_++ < most_asked_; }});
  }

  const TempFolder folder_;
  const std::string kFile = std::string(95, 'm');
  const std::string state_;
  v1::RunConfig config_;
  Sender sender_{kFile};
  int asked_ = 0, most_asked_ = 1000;
};

TEST_F(ModelFileTest, ComesOnceAndGoesOnWhereItStopped) {
  sender_.pieces_left = 4;
  ASSERT_OK_AND_ASSIGN(auto file, Fetch());
  EXPECT_EQ(ReadBytes(file->path()), kFile);
  EXPECT_EQ(sender_.offsets, (std::vector<uint64_t>{0, 40}));
  file.reset();
  ASSERT_OK_AND_ASSIGN(file, Fetch());  // another run's
  EXPECT_EQ(ReadBytes(file->path()), kFile);
  EXPECT_EQ(sender_.offsets.size(), 2u);
}

TEST_F(ModelFileTest, AProcessThatEndedLeavesWhatItHad) {
  sender_.pieces_left = 3;
  sender_.fails = absl::StatusCode::kNotFound;
  EXPECT_THAT(Fetch(), StatusIs(absl::StatusCode::kNotFound, "broke"));
  ASSERT_OK(Fetch());
  EXPECT_EQ(sender_.offsets, (std::vector<uint64_t>{0, 30}));
}

TEST_F(ModelFileTest, DamageIsFoundAndMendedOnce) {
  std::filesystem::create_directories(state_ + "/models");
  WriteBytes(
      state_ + "/models/" + config_.model().exported().hash() + ".onnx.part",
      std::string(50, 'x'));
  ASSERT_OK_AND_ASSIGN(const auto file, Fetch());
  EXPECT_EQ(ReadBytes(file->path()), kFile);
  EXPECT_EQ(sender_.offsets, (std::vector<uint64_t>{50, 0}));

  config_.mutable_model()->mutable_exported()->set_hash(std::string(32, '0'));
  EXPECT_THAT(Fetch(),
              StatusIs(absl::StatusCode::kDataLoss, "does not match the hash"));
}

TEST_F(ModelFileTest, OldFilesMakeRoom) {
  const std::string models = state_ + "/models/";
  std::filesystem::create_directories(models);
  const auto now = std::filesystem::file_time_type::clock::now();
  for (int i = 0; i < 10; ++i) {
    const std::string path = models + std::to_string(i) + ".onnx";
    WriteBytes(path, std::string(90, 'm'));
    std::filesystem::last_write_time(path, now - std::chrono::hours(20 - i));
  }
  ASSERT_OK(Fetch());
  // 8 files of 100 bytes: 7 of these, and 95 bytes.
  EXPECT_FALSE(std::filesystem::exists(models + "2.onnx"));
  EXPECT_TRUE(std::filesystem::exists(models + "3.onnx"));

  for (int i = 3; i < 10; ++i) {
    WriteBytes(models + std::to_string(i) + ".onnx", std::string(100, 'm'));
  }
  std::filesystem::remove(models + config_.model().exported().hash() + ".onnx");
  WriteBytes(models + "new.onnx", std::string(50, 'm'));
  EXPECT_THAT(Fetch(), StatusIs(absl::StatusCode::kFailedPrecondition,
                                "used in the last hour"));
}

TEST_F(ModelFileTest, WithoutAFolderToKeepItTheFileGoesWithItsUser) {
  ASSERT_OK_AND_ASSIGN(auto file, Fetch(/*keeps=*/false));
  const std::string path = file->path();
  EXPECT_EQ(ReadBytes(path), kFile);
  file.reset();
  EXPECT_FALSE(std::filesystem::exists(path));
  EXPECT_FALSE(
      std::filesystem::exists(std::filesystem::path(path).parent_path()));
}

TEST_F(ModelFileTest, WhatIsTooLargeOrNoHashIsRefusedAtOnce) {
  v1::Exported& model = *config_.mutable_model()->mutable_exported();
  model.set_bytes(101);
  EXPECT_THAT(Fetch(), StatusIs(absl::StatusCode::kFailedPrecondition,
                                "raise --max-model-bytes"));
  for (const int64_t none : {int64_t{0}, int64_t{-1}}) {
    model.set_bytes(none);
    EXPECT_THAT(Fetch(), StatusIs(absl::StatusCode::kInvalidArgument, "bytes"));
  }
  model.set_bytes(95);
  model.set_hash("../../../../etc/passwd");
  EXPECT_THAT(Fetch(), StatusIs(absl::StatusCode::kInvalidArgument, "hash"));
  EXPECT_TRUE(sender_.offsets.empty());
}

TEST_F(ModelFileTest, AClientThatEndsWaitsForNobody) {
  sender_.pieces_left = 0;
  most_asked_ = 0;
  EXPECT_THAT(Fetch(), StatusIs(absl::StatusCode::kCancelled, "shutting down"));
}

TEST_F(ModelFileTest, MoreThanWasSaidIsNotTaken) {
  config_.mutable_model()->mutable_exported()->set_bytes(85);
  EXPECT_THAT(Fetch(), StatusIs(absl::StatusCode::kDataLoss, "larger than"));
}

}  // namespace
}  // namespace parley
