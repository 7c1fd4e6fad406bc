// Models that are used where they were received.
#include "client/tasks/task_download.h"

#include <algorithm>
#include <string>

#include "client/tasks/loop_model.h"
#include "common/wire/checksum.h"
#include "common/wire/protocol.h"
#include "common/wire/spec.h"
#include "tests/support/status_matchers.h"

namespace parley::task_download_test {
namespace {

struct Download {
  explicit Download(int64_t elements)
      : spec(*ParameterSpec::Create(DType::kFloat32,
                                    {{"w", {elements}, MergeRule::kMean}})),
        bytes(4 * elements, 'A') {
    *task.add_payloads() =
        PayloadFor(kModelPayload, spec, v1::ENCODING_FLOAT32);
    task.set_model_hash(ParameterVector::Adopt(DType::kFloat32, bytes).Hash());
    chunk.set_data(bytes);
    chunk.set_checksum(Checksum(bytes));
  }

  const ParameterSpec spec;
  const std::string bytes;
  v1::Task task;
  v1::Chunk chunk;
  SpareVectors spares;
  TaskDownload download{&task, &spares};
};

TEST(TaskDownloadTest, KeepsTheMemoryOfAWholeModel) {
  for (const int64_t elements : {1, 3, 1000}) {
    Download d(elements);
    ASSERT_OK(d.download.Sink(d.spec).status());
    const char* const received = d.chunk.data().data();
    ASSERT_TRUE(d.download.MaybeAdopt(d.chunk).value_or(false));
    const ParameterVector& model = d.download.payloads()[0];
    EXPECT_EQ(std::string(model.data(), model.bytes()), d.bytes);
    EXPECT_EQ(model.data() == received, elements == 1000);
  }
}

TEST(TaskDownloadTest, ChecksWhatItKeeps) {
  Download d(1000);
  ASSERT_OK(d.download.Sink(d.spec).status());
  d.chunk.mutable_data()->back() = 'B';
  EXPECT_TRUE(absl::IsDataLoss(d.download.MaybeAdopt(d.chunk).status()));
  EXPECT_EQ(d.download.received(), 0);
}

TEST(TaskDownloadTest, ALoopsModelIsUnusableUntilACorruptChunkIsReplaced) {
  Download d(1000);
  ASSERT_OK_AND_ASSIGN(const auto loop, LoopModel::Create({}, d.spec, ""));
  ASSERT_OK_AND_ASSIGN(ChunkSink* const sink,
                       d.download.Sink(d.spec, loop.get()));
  EXPECT_FALSE(d.download.MaybeAdopt(d.chunk).value_or(true));
  for (const char byte : {'B', 'A'}) {
    sink->LendBuffer(d.bytes.size(),
                     [&](char* to) { std::fill_n(to, d.bytes.size(), byte); });
    const absl::string_view stored(loop->model()->data(), d.bytes.size());
    EXPECT_EQ(sink->Write({0, 0, d.chunk.checksum()}, {stored}).ok(),
              byte == 'A');
    EXPECT_EQ(loop->Advance(d.task, "").ok(), byte == 'A');
  }
}

}  // namespace
}  // namespace parley::task_download_test
