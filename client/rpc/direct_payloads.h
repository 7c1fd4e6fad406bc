// Carries a peer link's payloads over a direct connection
// (common/rpc/DIRECT.md), at either end.
#ifndef PARLEY_CLIENT_RPC_DIRECT_PAYLOADS_H_
#define PARLEY_CLIENT_RPC_DIRECT_PAYLOADS_H_

#include <deque>
#include <memory>
#include <optional>
#include <utility>

#include "common/rpc/direct/direct_connection.h"
#include "common/wire/chunk.h"

namespace parley {

// The public methods are thread-safe and do not block.
class DirectPayloads final : public DirectConnection {
 public:
  // Maximum payloads queued for a peer on either path; each may hold a model.
  static constexpr size_t kMostWaiting = 4;

  // Called on the connection's thread.
  class Link {
   public:
    virtual ~Link() = default;
    virtual void OnDirectChunkSent() = 0;
    virtual void LendBuffer(size_t size, FillBuffer fill) = 0;  // As ChunkSink.
    // `chunk` is nullopt at the end of the payload.
    virtual void OnDirectChunk(const std::optional<ChunkView>& chunk) = 0;
    // Slightly delayed, so that the peer's reason for closing arrives first.
    virtual void OnDirectClosed(bool was_opened, const absl::Status& why) = 0;
  };

  DirectPayloads(IoThread* thread, LiveCalls* calls, std::weak_ptr<Link> link)
      : DirectConnection(thread, calls), link_(std::move(link)) {}

  // Queues all chunks of `source` and an end marker. Set `shares_uplink` if
  // this peer sends to all others at the same time.
  void Send(std::shared_ptr<ChunkSource> source, bool shares_uplink = false);
  // Reads one payload, whose Begin message has arrived.
  void Receive() {
    Post([this] { receives_ = true; });
  }

 private:
  struct Queued {
    std::shared_ptr<ChunkSource> source;
    bool needs_turn;
  };

  void RequestTurn();
  void EndTurn();
  std::optional<OutgoingFrame> NextFrame() override;
  Wants wants() const override {
    return receives_ ? Wants::kChunks : Wants::kNothing;
  }
  void LendBuffer(size_t size, FillBuffer fill) override {
    if (const auto link = link_.lock()) link->LendBuffer(size, fill);
  }
  absl::Status OnFrame(IncomingFrame frame) override;
  void OnClosed(const absl::Status& why) override;

  const std::weak_ptr<Link> link_;
  std::deque<Queued> sources_;
  uint64_t turn_ = 0;  // of the first source, or 0
  bool awaits_turn_ = false;
  bool receives_ = false;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_RPC_DIRECT_PAYLOADS_H_
