#include "common/rpc/channel.h"

#include <grpcpp/create_channel.h>
#include <grpcpp/support/channel_arguments.h>

#include <climits>

#include "common/base/status_macros.h"
#include "common/rpc/proxy.h"
#include "common/wire/protocol.h"
#include "common/wire/protocol_version.h"

namespace parley {
namespace {

constexpr int kKeepaliveMs = 30000;
// Strictly below the sender's interval, or it is told off for its pings.
constexpr int kMinPingIntervalMs = 10000;
// Of one connection: a client has a session and a transfer or two.
constexpr int kMaxStreams = 100;
// A server drops who opens no stream for so long; a client always has its
// session.
constexpr int kMaxIdleMs = 60000;
template <typename Set>
void SetCommon(int lookahead_bytes, int64_t most_received, int64_t most_sent,
               bool keepalive, Set set) {
  set(GRPC_ARG_KEEPALIVE_TIME_MS, keepalive ? kKeepaliveMs : INT_MAX);
  set(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, kKeepaliveTimeoutMs);
  set(GRPC_ARG_KEEPALIVE_PERMIT_WITHOUT_CALLS, 1);
  set(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
  // Without probing a connection's window stays at 64 KiB and what the message
  // that is read needs: one chunk a round trip.
  set(GRPC_ARG_HTTP2_BDP_PROBE, lookahead_bytes > kDefaultLookaheadBytes);
  set(GRPC_ARG_HTTP2_STREAM_LOOKAHEAD_BYTES, lookahead_bytes);
  // A chunk in one frame, not in 64.
  set(GRPC_ARG_HTTP2_MAX_FRAME_SIZE, static_cast<int>(kChunkBytes) + 1024);
  set(GRPC_ARG_MAX_RECEIVE_MESSAGE_LENGTH, static_cast<int>(most_received));
  set(GRPC_ARG_MAX_SEND_MESSAGE_LENGTH, static_cast<int>(most_sent));
}

}  // namespace

absl::StatusOr<std::shared_ptr<grpc::Channel>> Dial(
    const std::string& address, const DialOptions& options) {
  PARLEY_ASSIGN_OR_RETURN(
      auto credentials,
      MakeChannelCredentials(address, options.security, options.expected_name));
  grpc::ChannelArguments args;
  SetCommon(options.lookahead_bytes, options.max_message_bytes,
            kMaxMessageBytes, options.keepalive,
            [&](const char* name, int value) { args.SetInt(name, value); });
  args.SetUserAgentPrefix(UserAgent());
  // Channels to one address would share a connection otherwise.
  args.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  // Retries are the session's business; gRPC's would buffer what is sent.
  args.SetInt(GRPC_ARG_ENABLE_RETRIES, 0);
  args.SetInt(GRPC_ARG_SERVICE_CONFIG_DISABLE_RESOLUTION, 1);
  args.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, options.connect_timeout_ms);
  if (!options.expected_name.empty() && !options.security.tls.empty()) {
    args.SetSslTargetNameOverride(options.expected_name);
  }
  SetProxy(address, args);
  return grpc::CreateCustomChannel(address, credentials, args);
}

void SetServerArguments(grpc::ServerBuilder* builder, int lookahead_bytes,
                        bool keepalive) {
  SetCommon(lookahead_bytes, kMaxMessageBytes, kMaxServerMessageBytes,
            keepalive, [&](const char* name, int value) {
              builder->AddChannelArgument(name, value);
            });
  builder->AddChannelArgument(
      GRPC_ARG_HTTP2_MIN_RECV_PING_INTERVAL_WITHOUT_DATA_MS,
      kMinPingIntervalMs);
  // A connection keeps what it has not filled of its last receive buffer. See
  // BoundReceiveBuffers.
  builder->AddChannelArgument(GRPC_ARG_TCP_READ_CHUNK_SIZE, 512);
  builder->AddChannelArgument(GRPC_ARG_TCP_MAX_READ_CHUNK_SIZE, 64 << 10);
  builder->AddChannelArgument(GRPC_ARG_ENABLE_CHANNELZ, 0);  // is not served
  builder->AddChannelArgument(GRPC_ARG_ALLOW_REUSEPORT, 0);
  builder->AddChannelArgument(GRPC_ARG_MAX_CONCURRENT_STREAMS, kMaxStreams);
  builder->AddChannelArgument(GRPC_ARG_SERVER_HANDSHAKE_TIMEOUT_MS,
                              kHandshakeTimeoutMs);
  builder->AddChannelArgument(GRPC_ARG_MAX_CONNECTION_IDLE_MS, kMaxIdleMs);
}

}  // namespace parley
