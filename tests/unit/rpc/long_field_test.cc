// Long fields are received where they belong, without a copy.
#include "common/rpc/long_field.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <utility>

#include "common/base/log.h"
#include "common/rpc/chunk_codec.h"
#include "common/rpc/direct/direct_frames.h"
#include "common/wire/checksum.h"
#include "common/wire/parameter_sink.h"
#include "common/wire/protocol.h"
#include "server/transfer/staging.h"

namespace parley {
namespace {

std::string Letters(size_t size) {
  std::string text(size, 'a');
  for (size_t i = 0; i < size; ++i) text[i] = static_cast<char>('a' + i % 23);
  return text;
}

class LongFields : public testing::Test, protected FrameReader::Receiver {
 protected:
  IncomingFrame Receive(FrameKind kind, const std::string& body,
                        size_t at_once = 5000) {
    const grpc::Slice all = ShortFrame(kind, body).slices[0];
    absl::string_view input(reinterpret_cast<const char*>(all.begin()),
                            all.size());
    while (true) {
      size_t count = 0;
      reader_.Fill(*this, [&](absl::Span<char> to) {
        count = input.copy(to.data(), std::min(to.size(), at_once));
      });
      PARLEY_CHECK(count > 0);
      input.remove_prefix(count);
      if (auto frame = reader_.Advance(count, true).value()) {
        EXPECT_EQ(input.size(), 0);
        return *std::move(frame);
      }
    }
  }
  IncomingFrame ReceiveChunk(const std::string& data, uint64_t checksum) {
    v1::Chunk chunk;
    chunk.set_data(data);
    chunk.set_checksum(checksum);
    return Receive(FrameKind::kChunk, chunk.SerializeAsString());
  }
  absl::Status Store(const IncomingFrame& frame) {
    const ChunkView chunk = frame.chunk().value();
    return sink_.Write(chunk.header, {chunk.data});
  }
  static absl::Status Parse(IncomingFrame frame, v1::ClientMessage& message) {
    grpc::ByteBuffer body(&frame.body, 1);
    return DecodeSessionMessage(&body, &message, std::move(frame.field));
  }
  void LendBuffer(size_t size, FillBuffer fill) override {
    if (loans_-- > 0) sink_.LendBuffer(size, fill);
  }
  const google::protobuf::Descriptor* message_type() const override {
    return v1::ClientMessage::descriptor();
  }

  const std::string data_ = Letters(40'000);
  ParameterVector model_{DType::kFloat32, 10'000};
  ParameterSink sink_{{{.into = &model_}}};
  int loans_ = 1000;
  FrameReader reader_;
};

TEST_F(LongFields, AMessageGetsTheStringThatWasReceived) {
  v1::ClientMessage sent, got;
  sent.set_run("run");
  v1::Tally& tally = *sent.mutable_update_ready()->mutable_tally();
  for (const size_t size : {300, 70'000, 40'000}) {
    tally.add_entries()->set_packed(Letters(size));
  }
  for (const size_t at_once : {1, 777, 1 << 20}) {
    IncomingFrame frame =
        Receive(FrameKind::kMessage, sent.SerializeAsString(), at_once);
    const void* const place = frame.field_data;
    ASSERT_EQ(Parse(std::move(frame), got), absl::OkStatus());
    ASSERT_TRUE(got.SerializeAsString() == sent.SerializeAsString());
    EXPECT_EQ(got.update_ready().tally().entries(1).packed().data(), place);
  }
}

TEST_F(LongFields, ConcatenatedMessagesMergeAsInProtobuf) {
  v1::ClientMessage parts[4], expected, got;
  parts[0].mutable_update_ready()->add_chunks()->set_data(data_);
  parts[1].mutable_update_ready()->add_chunks()->set_data("short");
  parts[2].mutable_heartbeat();
  (*parts[3].mutable_update_ready()->mutable_blobs())["a"] = data_;
  for (int i = 0; i < 64; ++i) {
    std::string bytes;
    for (const int part : {i % 4, i / 4 % 4, i / 16})
      bytes += parts[part].SerializeAsString();
    ASSERT_TRUE(expected.ParseFromString(bytes));
    ASSERT_TRUE(Parse(Receive(FrameKind::kMessage, bytes), got).ok());
    EXPECT_TRUE(got.SerializeAsString() == expected.SerializeAsString()) << i;
  }
}

TEST_F(LongFields, RefusesATruncatedOrOversizedMessage) {
  v1::ClientMessage message;
  message.mutable_update_ready()->add_chunks()->mutable_data()->resize(
      kMaxControlBytes);
  const std::string bytes = message.SerializeAsString();
  EXPECT_FALSE(Parse(Receive(FrameKind::kMessage, bytes), message).ok());
  EXPECT_FALSE(
      Parse(Receive(FrameKind::kMessage, bytes.substr(0, 99'000)), message)
          .ok());
}

TEST_F(LongFields, AChunkArrivesInTheModelAndIsStillChecked) {
  const std::string nan(data_.size(), '\xff'), longer = data_ + "four";
  EXPECT_TRUE(absl::IsDataLoss(Store(ReceiveChunk(data_, 1))));
  EXPECT_FALSE(Store(ReceiveChunk(nan, Checksum(nan))).ok());
  EXPECT_FALSE(Store(ReceiveChunk(longer, Checksum(longer))).ok());
  EXPECT_EQ(sink_.received(), 0);
  const IncomingFrame frame = ReceiveChunk(data_, Checksum(data_));
  EXPECT_TRUE(absl::string_view(model_.data(), model_.bytes()) == data_);
  EXPECT_EQ(Store(frame), absl::OkStatus());
  EXPECT_TRUE(sink_.whole());
}

TEST_F(LongFields, ASinkThatStopsLendingIsLeftAlone) {
  loans_ = 3;
  const IncomingFrame frame = ReceiveChunk(data_, Checksum(data_));
  EXPECT_EQ(model_.data()[20'000], 0);
  EXPECT_TRUE(absl::IsDataLoss(Store(frame)));
  EXPECT_EQ(Store(ReceiveChunk(data_, Checksum(data_))), absl::OkStatus());
}

TEST_F(LongFields, OnlyTheLatestUploadMayWriteAnUpdate) {
  RegionPool pool({.memory_bytes = 1 << 22});
  v1::UpdateReady header;
  header.add_payloads()->set_bytes(400);
  header.mutable_payloads(0)->set_encoding(v1::ENCODING_FLOAT32);
  StagedUpdate update(header, pool.Take(400).value());
  const auto place = [&update](uint64_t ticket, size_t size) {
    const void* lent = nullptr;
    update.LendBuffer(ticket, size, [&lent](char* to) { lent = to; });
    return lent;
  };
  const uint64_t old = update.Begin(0).value(),
                 latest = update.Begin(0).value();
  EXPECT_EQ(place(old, 400), nullptr);
  EXPECT_EQ(place(latest, 404), nullptr);
  EXPECT_EQ(place(latest, 400), update.payload(0));
}

TEST_F(LongFields, AnUpdateAdoptsItsOnlyChunkAndStillChecksIt) {
  RegionPool pool({.memory_bytes = 1 << 22});
  v1::UpdateReady header;
  header.add_payloads()->set_bytes(data_.size());
  header.mutable_payloads(0)->set_encoding(v1::ENCODING_FLOAT32);
  StagedUpdate update(header, pool.Take(data_.size()).value());
  std::string damaged = data_;
  damaged[7] = '?';
  const absl::string_view view = damaged;
  update.MaybeAdopt(damaged);
  EXPECT_EQ(static_cast<const void*>(update.payload(0)), view.data());
  const ChunkHeader chunk = {.checksum = Checksum(data_)};
  EXPECT_TRUE(absl::IsDataLoss(update.Write(*update.Begin(0), chunk, {view})));
  EXPECT_EQ(update.Write(*update.Begin(0), chunk, {data_}), absl::OkStatus());
  EXPECT_TRUE(absl::string_view(update.payload(0), update.staged()) == data_);
}

}  // namespace
}  // namespace parley
