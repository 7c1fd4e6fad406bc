#include "server/host/run_file_reader.h"

#include <filesystem>

#include "absl/strings/str_cat.h"
#include "common/files/parameter_file.h"
#include "common/files/safetensors.h"
#include "common/wire/spec.h"
#include "server/observers/best_model.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/store/folder.h"

namespace parley {
namespace {

using ::absl::StatusCode;

absl::StatusOr<std::string> Read(const std::string& folder, v1::RunFile file,
                                 uint64_t offset = 0) {
  PARLEY_ASSIGN_OR_RETURN(const auto reader,
                          RunFileReader::Open(folder, file, offset));
  std::string text;
  while (true) {
    PARLEY_ASSIGN_OR_RETURN(const std::string piece, reader->Next());
    if (piece.empty()) return text;
    EXPECT_LE(piece.size(), RunFileReader::kPiece);
    text += piece;
  }
}

constexpr char kRunText[] =
    "model { custom { name: 'm' spec { tensors { name: 'w' shape: 2 } } } }\n"
    "cohort { min: 1 } stop { rounds: 9 }";

class RunFileReaderTest : public ::testing::Test {
 protected:
  RunFileReaderTest() { Put("run.textproto", kRunText); }

  void Put(const std::string& name, const std::string& text) {
    WriteAll(folder_ + "/" + name, text);
  }
  void PutCheckpoint(int64_t round, int64_t elements = 2) {
    const auto spec =
        *ParameterSpec::Create(DType::kFloat32, {{"w", {elements}}});
    ParameterVector values(DType::kFloat32, elements);
    values.As<float>()[0] = static_cast<float>(round);
    v1::Checkpoint head;
    head.set_round(round);
    *head.mutable_spec() = SpecToProto(spec);
    ASSERT_OK(WriteCheckpoint(folder_ + "/" + CheckpointName(round), head,
                              {{"momentum", &values}, {"model", &values}}));
  }
  // Of the model that is sent: its round, by its first number.
  float Model() {
    const auto bytes = Read(folder_, v1::RUN_FILE_MODEL);
    EXPECT_OK(bytes);
    if (!bytes.ok()) return 0;
    const std::string path = folder_ + "/sent.safetensors";
    WriteAll(path, *bytes);
    const auto model = ReadParameters(path);
    EXPECT_OK(model);
    return model.ok() ? model->values.As<float>()[0] : 0;
  }

  const std::string folder_ = TestFolder();
};

TEST_F(RunFileReaderTest, OfAFileThatGrowsTheWholeLinesFromAnOffsetOn) {
  std::string text;
  while (text.size() < 3 * RunFileReader::kPiece) text += "{\"round\": 1}\n";
  Put("metrics.jsonl", text + "{\"rou");
  Put("log", "one\ntwo\n");
  EXPECT_EQ(*Read(folder_, v1::RUN_FILE_METRICS), text);
  EXPECT_EQ(*Read(folder_, v1::RUN_FILE_METRICS, 13), text.substr(13));
  EXPECT_EQ(*Read(folder_, v1::RUN_FILE_METRICS, text.size()), "");
  EXPECT_EQ(*Read(folder_, v1::RUN_FILE_LOG, 4), "two\n");
  EXPECT_THAT(Read(folder_, v1::RUN_FILE_LOG, 9),
              StatusIs(StatusCode::kOutOfRange, "became shorter"));
  EXPECT_EQ(*Read(folder_, v1::RUN_FILE_CONFIG), kRunText);
  EXPECT_THAT(Read(folder_, v1::RUN_FILE_CONFIG, 1),
              StatusIs(StatusCode::kInvalidArgument, "downloaded whole"));
}

TEST_F(RunFileReaderTest, TheModelIsTheLatestWholeOne) {
  PutCheckpoint(10, 200'000);
  PutCheckpoint(20, 200'000);
  EXPECT_EQ(Model(), 20);
  EXPECT_EQ((*ReadFileNotes(folder_ + "/sent.safetensors"))[kRoundNote], "20");
  // A file whose numbers are damaged.
  const std::string path = folder_ + "/" + CheckpointName(20);
  std::string bytes = ReadAll(path);
  bytes.back() ^= 1;
  WriteAll(path, bytes);
  EXPECT_EQ(Model(), 10);

  // That of the last end, but not of one before it.
  const auto spec = *ParameterSpec::Create(DType::kFloat32, {{"w", {2}}});
  ParameterVector values(DType::kFloat32, 2);
  values.As<float>()[0] = 5;
  ASSERT_OK(WriteSafetensors(folder_ + "/model.safetensors", spec, values));
  EXPECT_EQ(Model(), 10);
  Put("status.json", "{\"state\": \"failed\"}\n");
  EXPECT_EQ(Model(), 10);
  Put("status.json", "{\"state\": \"finished\"}\n");
  EXPECT_EQ(Model(), 5);
  EXPECT_EQ(*Read(folder_, v1::RUN_FILE_MODEL),
            ReadAll(folder_ + "/model.safetensors"));
}

TEST_F(RunFileReaderTest, SaysWhatIsMissingAndWhenItComes) {
  const auto expect = [&](v1::RunFile file, const std::string& text) {
    EXPECT_THAT(Read(folder_, file), StatusIs(StatusCode::kNotFound, text));
  };
  expect(v1::RUN_FILE_LOG, "not started yet");
  Put("journal", "");
  expect(v1::RUN_FILE_METRICS, "when round 1 completes");
  expect(v1::RUN_FILE_MODEL, "after round 10 (checkpoints.every)");
  expect(v1::RUN_FILE_BEST_MODEL, "has no evaluation");
  expect(v1::RUN_FILE_REPORT, "report is written when the run ends");
  Put("run.textproto", absl::StrCat(kRunText,
                                    "\nevaluation { held_out: true every: 7 }"
                                    "checkpoints { every: 0 }"));
  expect(v1::RUN_FILE_MODEL, "checkpoints.every is 0");
  expect(v1::RUN_FILE_BEST_MODEL, "evaluation.every is 7");
  Put("status.json", "");
  expect(v1::RUN_FILE_METRICS, "ended before completing");
  std::filesystem::remove(folder_ + "/run.textproto");
  expect(v1::RUN_FILE_METRICS, "there is no run in");
  EXPECT_THAT(Read(folder_, v1::RUN_FILE_UNSPECIFIED),
              StatusIs(StatusCode::kInvalidArgument, "is unknown to"));
}

TEST_F(RunFileReaderTest, NoSymbolicLinkLeadsOutOfTheFolder) {
  const std::string outside = folder_ + "_outside";
  WriteAll(outside, "secret\n");
  for (const char* name : {"log", "model.safetensors", "checkpoint-00000001"}) {
    std::filesystem::create_symlink(outside, folder_ + "/" + name);
  }
  EXPECT_THAT(Read(folder_, v1::RUN_FILE_LOG),
              StatusIs(StatusCode::kInvalidArgument, "symbolic link"));
  EXPECT_THAT(Read(folder_, v1::RUN_FILE_MODEL),
              StatusIs(StatusCode::kInvalidArgument, "symbolic link"));
  std::filesystem::remove(outside);
}

}  // namespace
}  // namespace parley
