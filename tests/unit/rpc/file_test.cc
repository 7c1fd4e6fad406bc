// A run's files, as the Admin service sends them.
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/rpc/admin_client.h"
#include "common/base/mutex.h"
#include "common/rpc/grpc_server.h"
#include "server/rpc/admin_service.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/rpc/fake_coordinator.h"
#include "tests/unit/store/folder.h"

namespace parley {
namespace {

using absl::StatusCode;

class FileTest : public testing::Test {
 protected:
  FileTest() {
    coordinator_.folder = TestFolder();
    WriteAll(coordinator_.folder + "/run.textproto", "");
    for (int i = 0; i < 1'000'000; ++i) {
      absl::StrAppend(&metrics_, "line ", i, "\n");
    }
    WriteAll(coordinator_.folder + "/metrics.jsonl", metrics_);
  }
  void Serve(absl::Duration patience) {
    service_ = std::make_unique<AdminService>(&coordinator_, patience);
    server_ = *GrpcServer::Start({}, {service_.get()});
    admin_ =
        *AdminClient::Create(absl::StrCat("127.0.0.1:", server_->port()), {});
  }
  absl::StatusOr<std::string> Read(v1::RunFile file, uint64_t offset = 0,
                                   const std::string& run = "") {
    std::string text;
    PARLEY_RETURN_IF_ERROR(
        admin_->ReadFile(run, file, offset, [&](absl::string_view bytes) {
          absl::StrAppend(&text, bytes);
          return absl::OkStatus();
        }));
    return text;
  }

  std::string metrics_;
  FakeCoordinator coordinator_;
  std::unique_ptr<AdminService> service_;
  std::unique_ptr<GrpcServer> server_;
  std::unique_ptr<AdminClient> admin_;
};

TEST_F(FileTest, SeveralReadOneFileAtOnce) {
  Serve(absl::Minutes(10));
  std::vector<std::thread> readers;
  for (uint64_t i = 0; i < 4; ++i) {
    readers.emplace_back([this, i] {
      const auto text = Read(v1::RUN_FILE_METRICS, i * 1000);
      EXPECT_OK(text);
      EXPECT_TRUE(text.ok() && *text == metrics_.substr(i * 1000));
    });
  }
  for (std::thread& reader : readers) reader.join();
}

TEST_F(FileTest, TellsWhyThereIsNone) {
  Serve(absl::Minutes(10));
  EXPECT_THAT(Read(v1::RUN_FILE_LOG),
              StatusIs(StatusCode::kNotFound, "has not started yet"));
  EXPECT_THAT(Read(v1::RUN_FILE_METRICS, 0, "other"),
              StatusIs(StatusCode::kNotFound, "no such run"));
  EXPECT_THAT(Read(v1::RUN_FILE_METRICS, metrics_.size() + 1),
              StatusIs(StatusCode::kOutOfRange, ""));
}

TEST_F(FileTest, AReaderMayHaveEnough) {
  Serve(absl::Minutes(10));
  const auto enough = [](absl::string_view) {
    return absl::OutOfRangeError("enough");
  };
  EXPECT_THAT(admin_->ReadFile("", v1::RUN_FILE_METRICS, 0, enough),
              StatusIs(StatusCode::kOutOfRange, "enough"));
  // Which the coordinator hears, and others are served.
  EXPECT_EQ(Read(v1::RUN_FILE_METRICS)->size(), metrics_.size());
}

// As many as are served at once: who comes later gets their place.
TEST_F(FileTest, ReadersThatHangAreGivenUp) {
  Serve(absl::Milliseconds(100));
  Mutex mu;
  CondVar changed;
  int hanging = 0;
  int given_up = 0;
  bool wake = false;
  const auto hang = [&](absl::string_view) {
    MutexLock lock(mu);
    ++hanging;
    changed.SignalAll();
    while (!wake) changed.Wait(mu);
    return absl::OkStatus();
  };
  std::vector<std::thread> readers;
  for (int i = 0; i < FileSending::kMost; ++i) {
    readers.emplace_back([&] {
      const auto own =
          *AdminClient::Create(absl::StrCat("127.0.0.1:", server_->port()), {});
      const absl::Status read =
          own->ReadFile("", v1::RUN_FILE_METRICS, 0, hang);
      MutexLock lock(mu);
      // Who began late may be woken before.
      if (!read.ok()) {
        EXPECT_THAT(read, StatusIs(StatusCode::kCancelled, ""));
        ++given_up;
      }
      ++hanging;  // also one that was given up before it had anything
      changed.SignalAll();
    });
  }
  {
    MutexLock lock(mu);
    while (hanging < FileSending::kMost) changed.Wait(mu);
  }
  // On a busy machine, this reader may be given up too.
  absl::Status read;
  do {
    std::this_thread::yield();
    read = Read(v1::RUN_FILE_CONFIG).status();
  } while (absl::IsResourceExhausted(read) || absl::IsCancelled(read));
  EXPECT_OK(read);
  {
    MutexLock lock(mu);
    wake = true;
    changed.SignalAll();
  }
  for (std::thread& reader : readers) reader.join();
  EXPECT_GT(given_up, 0);
}

}  // namespace
}  // namespace parley
