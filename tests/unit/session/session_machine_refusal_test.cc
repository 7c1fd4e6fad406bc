// Tests how the session machine reports transfers that a proxy refuses.
#include "tests/unit/session/session_machine_fixture.h"

namespace parley {
namespace {

class RefusedTransferTest : public SessionMachineTest {
 protected:
  static absl::Status Http(int status) {
    return absl::UnknownError(
        absl::StrCat("Received http2 header with status: ", status));
  }
  static absl::Status Reset() {
    return absl::InternalError("Received RST_STREAM with error code 2");
  }
  void FailUpload(uint64_t offset, const absl::Status& status) {
    Grant(1, offset);
    Transferred(status);
  }
};

TEST_F(RefusedTransferTest, FailsTheTaskOnlyWithoutProgress) {
  Train();
  FailUpload(0, Http(413));
  EXPECT_EQ(sent_.notice().kind(), v1::SiteNotice::TRANSFER_REFUSED);
  EXPECT_THAT(sent_.notice().text(), ::testing::HasSubstr("HTTP 413"));
  for (const uint64_t offset : {0, 8, 8}) FailUpload(offset, Http(413));
  EXPECT_FALSE(sent_.has_task_failed());
  FailUpload(8, Http(413));
  EXPECT_THAT(sent_.task_failed().reason(), ::testing::HasSubstr("HTTP 413"));
}

TEST_F(RefusedTransferTest, OnlyAnUploadClearsTheNoticeOfAnUpload) {
  Train();
  FailUpload(0, Http(502));
  Task(2);
  Transferred();
  Worked();
  EXPECT_FALSE(sent_.has_notice());
  Pass(absl::Seconds(1));
  EXPECT_FALSE(sent_.has_notice());
  Grant(2, 0);
  Transferred();
  EXPECT_TRUE(sent_.has_notice());
  EXPECT_EQ(sent_.notice().kind(), v1::SiteNotice::KIND_UNSPECIFIED);
}

TEST_F(RefusedTransferTest, ReportsResetsOnlyIfTheyRepeat) {
  Train();
  FailUpload(0, Reset());
  FailUpload(0, Reset());
  EXPECT_FALSE(sent_.has_notice());
  FailUpload(0, Reset());
  EXPECT_EQ(sent_.notice().kind(), v1::SiteNotice::TRANSFER_REFUSED);
  EXPECT_THAT(sent_.task_failed().reason(), ::testing::HasSubstr("reset"));
}

TEST_F(RefusedTransferTest, ReportsCutUploadsButKeepsTheResult) {
  Train();
  for (int i = 0; i + 1 < session_internal::TaskTransfers::kMaxRefusals; ++i) {
    Grant(1, 0);
    Reconnect();
  }
  Grant(1, 0);
  Lose();
  Wake();
  EXPECT_EQ(sent_.notice().kind(), v1::SiteNotice::TRANSFER_REFUSED);
  EXPECT_THAT(Receive(Registered()), ::testing::Contains("ready 1"));
}

TEST_F(RefusedTransferTest, FailsARefusedDownload) {
  Join();
  Task(1);
  for (int i = 0; i < session_internal::TaskTransfers::kMaxRefusals; ++i) {
    Pass(absl::Seconds(1));
    Transferred(Http(403));
  }
  EXPECT_THAT(sent_.task_failed().reason(),
              ::testing::HasSubstr("download refused"));
}

}  // namespace
}  // namespace parley
