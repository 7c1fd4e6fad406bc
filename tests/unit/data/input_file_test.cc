#include "common/data/input/input_file.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>
#include <fstream>
#include <thread>

#include "tests/support/status_matchers.h"
#include "tests/unit/data/temp_files.h"

namespace parley {
namespace {

absl::StatusOr<std::string> ReadAll(const std::string& path, int64_t step) {
  PARLEY_ASSIGN_OR_RETURN(auto file, InputFile::Open(path));
  std::string all, block(step, '\0');
  while (true) {
    PARLEY_ASSIGN_OR_RETURN(const int64_t got, file->Read(block.data(), step));
    all.append(block, 0, got);
    if (got < step) return all;
  }
}

TEST(InputFileTest, ReadsPlainAndGzipAlike) {
  TempFiles files;
  const std::string text = RandomText(3'000'000);
  for (const std::string& path :
       {files.Write("plain", text), files.WriteGzip("packed", text)}) {
    for (const int64_t step : {7, 65536, 4'000'000}) {
      ASSERT_OK_AND_ASSIGN(const std::string read, ReadAll(path, step));
      EXPECT_TRUE(read == text) << path << " by " << step;
    }
  }
}

TEST(InputFileTest, ReadsAnEmptyFile) {
  TempFiles files;
  ASSERT_OK_AND_ASSIGN(const std::string read,
                       ReadAll(files.Write("empty", ""), 10));
  EXPECT_EQ(read, "");
}

TEST(InputFileTest, SaysWhyItCannotOpen) {
  TempFiles files;
  EXPECT_THAT(InputFile::Open(files.Path("none")),
              StatusIs(absl::StatusCode::kNotFound, "none: No such file"));
  EXPECT_THAT(
      InputFile::Open(files.Path("")),
      StatusIs(absl::StatusCode::kFailedPrecondition, "not a regular file"));
}

TEST(InputFileTest, ReportsGzipThatIsCutOffAnywhere) {
  TempFiles files;
  files.WriteGzip("whole", RandomText(100'000));
  const std::string whole = files.Read("whole");
  for (const size_t length : {size_t{2}, size_t{12}, whole.size() / 2,
                              whole.size() - 9, whole.size() - 1}) {
    const std::string path = files.Write("cut", whole.substr(0, length));
    EXPECT_THAT(ReadAll(path, 65536),
                StatusIs(absl::StatusCode::kDataLoss, "truncated"))
        << length;
  }
}

TEST(InputFileTest, ReportsDamagedGzip) {
  TempFiles files;
  files.WriteGzip("whole", RandomText(100'000));
  std::string damaged = files.Read("whole");
  damaged[damaged.size() / 2] ^= 0x55;
  EXPECT_THAT(ReadAll(files.Write("damaged", damaged), 65536),
              StatusIs(absl::StatusCode::kDataLoss, "damaged: "));
}

TEST(InputFileTest, CheckHoldsMeasuresPlainFiles) {
  TempFiles files;
  ASSERT_OK_AND_ASSIGN(auto file,
                       InputFile::Open(files.Write("plain", "12345")));
  EXPECT_OK(file->CheckHolds(5));
  EXPECT_THAT(file->CheckHolds(6),
              StatusIs(absl::StatusCode::kInvalidArgument,
                       "declares 6 bytes, but the file has only 5"));
}

TEST(InputFileTest, CheckHoldsCountsWhatGzipHardlyHolds) {
  TempFiles files;
  const int64_t zeros = 2'000'000;  // shrink about a thousand times
  const std::string path = files.WriteGzip("zeros", std::string(zeros, '\0'));
  ASSERT_OK_AND_ASSIGN(auto file, InputFile::Open(path));
  char first[3];
  ASSERT_OK_AND_ASSIGN(const int64_t got, file->Read(first, 3));
  EXPECT_EQ(got, 3);
  EXPECT_OK(file->CheckHolds(zeros));
  EXPECT_THAT(file->CheckHolds(zeros + 1),
              StatusIs(absl::StatusCode::kInvalidArgument, "has only 2000000"));
  // The read position is where it was.
  std::string rest(zeros, 'x');
  ASSERT_OK_AND_ASSIGN(const int64_t left, file->Read(rest.data(), zeros));
  EXPECT_EQ(left, zeros - 3);
}

TEST(InputFileTest, APipeIsReadOnceAndThenAsOftenAsAFile) {
  TempFiles files;
  const std::string text = RandomText(3'000'000);
  files.WriteGzip("packed", text);
  for (const std::string& bytes : {text, files.Read("packed")}) {
    const std::string pipe = files.Path("pipe" + std::to_string(bytes.size()));
    ASSERT_EQ(mkfifo(pipe.c_str(), 0600), 0);
    std::thread writer([&] { std::ofstream(pipe, std::ios::binary) << bytes; });
    const auto first = ReadAll(pipe, 65536);
    writer.join();
    const auto second = ReadAll(pipe, 7'000);
    ASSERT_OK(first);
    ASSERT_OK(second);
    EXPECT_TRUE(*first == text);
    EXPECT_TRUE(*second == text);
  }
}

TEST(InputFileTest, APipeMadeAnewIsAnother) {
  TempFiles files;
  const std::string pipe = files.Path("pipe");
  for (const std::string text : {"first", "second", "third"}) {
    ASSERT_EQ(mkfifo(pipe.c_str(), 0600), 0);
    std::thread writer([&] { std::ofstream(pipe) << text; });
    const auto read = ReadAll(pipe, 10);
    // Whatever was read, the writer finds a reader and ends.
    const int reader = open(pipe.c_str(), O_RDONLY | O_NONBLOCK);
    writer.join();
    close(reader);
    unlink(pipe.c_str());  // file systems give its number to the next
    ASSERT_OK(read);
    EXPECT_EQ(*read, text);
  }
}

TEST(InputFileTest, APipeThatNothingCameThroughIsNoEmptyFile) {
  TempFiles files;
  const std::string pipe = files.Path("pipe");
  ASSERT_EQ(mkfifo(pipe.c_str(), 0600), 0);
  std::thread writer([&] { std::ofstream file(pipe); });
  const auto file = InputFile::Open(pipe);
  writer.join();
  EXPECT_THAT(file, StatusIs(absl::StatusCode::kFailedPrecondition,
                             "pipe: the pipe is empty"));
}

TEST(InputFileTest, APipeThatNobodyWritesToIsGivenUp) {
  TempFiles files;
  const std::string pipe = files.Path("pipe");
  ASSERT_EQ(mkfifo(pipe.c_str(), 0600), 0);
  EXPECT_THAT(InputFile::Open(pipe),
              StatusIs(absl::StatusCode::kFailedPrecondition,
                       "pipe: the pipe is empty"));
}

TEST(InputFileTest, HasOtherProgramsUnpackWhatTheyPacked) {
  TempFiles files;
  const std::string text = RandomText(3'000'000);
  for (const std::string program : {"xz", "bzip2", "zstd"}) {
    if (std::system(
            (program + " --version >/dev/null 2>&1 </dev/null").c_str()) != 0) {
      EXPECT_THAT(
          InputFile::Open(files.Write("x", "\x28\xB5\x2F\xFD")),
          StatusIs(absl::StatusCode::kFailedPrecondition, "install it"));
      continue;
    }
    const std::string plain = files.Write("plain", text);
    const std::string packed = files.Path("packed");
    ASSERT_EQ(std::system((program + " -c " + plain + " >" + packed).c_str()),
              0);
    ASSERT_OK_AND_ASSIGN(const std::string read, ReadAll(packed, 65536));
    EXPECT_TRUE(read == text) << program;
    const std::string whole = files.Read("packed");
    EXPECT_THAT(
        ReadAll(files.Write("cut", whole.substr(0, whole.size() / 2)), 65536),
        StatusIs(absl::StatusCode::kDataLoss, "cut: the " + program));
    // Whoever loses interest leaves no process behind.
    EXPECT_OK(InputFile::Open(packed));
  }
}

TEST(InputFileTest, NamesWhatIsNotReadAndWhatToTypeInstead) {
  TempFiles files;
  const auto zip = [](const std::string& name) {
    return "PK\x03\x04" + std::string(26, '\0') + name;
  };
  std::string tar = "cifar-10-batches-py/" + std::string(237, '\0') + "ustar";
  const std::pair<std::string, std::string> kinds[] = {
      {zip("[Content_Types].xml"), "Excel"},
      {zip("x.npy"), "numpy.load"},
      {zip("data.csv"), "a zip archive"},
      {"PAR1\x15", "Parquet"},
      {"\x93NUMPY\x01", "a NumPy file"},
      {"\x80\x04\x95", "a Python pickle"},
      {std::string("SQLite format 3\0", 16), "table:FILE"},
      {tar, "CIFAR-10's Python version; download the binary version"}};
  for (const auto& [bytes, message] : kinds) {
    for (const std::string& path :
         {files.Write("plain", bytes), files.WriteGzip("packed", bytes)}) {
      EXPECT_THAT(InputFile::Open(path),
                  StatusIs(absl::StatusCode::kInvalidArgument, message));
    }
  }
  for (const char* text : {"BZh is no word", "PKW", "PAR", "\xEF\xBB\xBFx"}) {
    EXPECT_OK(InputFile::Open(files.Write("text", text)));
  }
}

}  // namespace
}  // namespace parley
