// Each limit that the other end of a connection can meet, from both sides: what
// is just within it works, and ten times as much is refused at once, by the
// name and the number that docs/limits.md has for it.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <ctime>
#include <fstream>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/config.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/time/clock.h"
#include "client/gossip/membership.h"
#include "client/rpc/peer_service.h"
#include "client/rpc/peer_stream.h"
#include "client/session/client_runs.h"
#include "client/session/session_setup.h"
#include "common/base/inflow.h"
#include "common/base/log_budget.h"
#include "common/config/config_errors.h"
#include "common/http/bounded_server.h"
#include "common/rpc/chunk_codec.h"
#include "common/setup/load.h"
#include "common/topology/topology.h"
#include "common/wire/checksum.h"
#include "common/wire/parameter_sink.h"
#include "common/wire/protocol.h"
#include "common/wire/spec.h"
#include "server/host/parts/lobby.h"
#include "server/host/run_host.h"
#include "server/registry/registry.h"
#include "server/rendezvous/peer_report_check.h"
#include "server/round/update_check.h"
#include "server/rpc/file_reactor.h"
#include "server/rpc/session_reactor.h"
#include "server/run/session_table.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/host/recording_sink.h"

namespace parley {
namespace {

constexpr absl::Time kStart = absl::UnixEpoch();

struct Limit {
  std::string what;  // the first cell of its row
  int64_t most;
  // Does so much of it. Null: another test does (DocumentedAsItIs knows the
  // number alone).
  std::function<absl::Status(int64_t n)> attempt = nullptr;
  std::string said = {};  // beside the number
};

std::string Grouped(int64_t n) {
  std::string text = absl::StrCat(n);
  for (int i = static_cast<int>(text.size()) - 3; i > 0; i -= 3) {
    text.insert(i, ",");
  }
  return text;
}

// ---------------------------------------------------------------- what clients
// say

template <typename F>
std::function<absl::Status(int64_t)> Registering(F change) {
  return [change](int64_t n) {
    v1::Register hello = Hello("ann").register_();
    change(hello, n);
    return CheckIdentity(hello, "");
  };
}

absl::Status RegisterClients(int64_t n) {
  RegistryOptions options;
  options.max_clients = 100;
  Registry registry(std::move(options));
  v1::Register hello = Hello("ann").register_();
  for (int64_t i = 0; i < n; ++i) {
    hello.set_name(absl::StrCat(i));
    PARLEY_RETURN_IF_ERROR(registry.Admit(i + 1, hello, "", kStart).status());
  }
  return absl::OkStatus();
}

absl::Status OpenSessions(int64_t n) {
  SessionTable table(absl::Seconds(15), absl::Seconds(5));
  for (int64_t i = 0; i < n; ++i) {
    if (table.Open(i + 1, {}, kStart)) return SessionTable::CrowdedOut();
  }
  return absl::OkStatus();
}

absl::Status SendAtOnce(int64_t n) {
  SessionTable table(absl::Seconds(15), absl::Seconds(5));
  table.Open(1, {}, kStart);
  for (int64_t i = 0; i < n; ++i) {
    if (!table.Spend(*table.Find(1), kStart)) return table.TooFast();
  }
  return absl::OkStatus();
}

absl::Status WaitWith(int64_t bytes) {
  Lobby lobby(10);
  const auto sink = std::make_shared<RecordingSink>();
  Answers out;
  lobby.Open(1, {}, sink, kStart, &out);
  v1::ClientMessage hello = Hello("ann");
  hello.mutable_register_()->set_software("x");
  // Its own length takes two bytes more.
  const int64_t others = static_cast<int64_t>(hello.ByteSizeLong()) - 1 + 4;
  hello.mutable_register_()->set_software(std::string(bytes - others, 'x'));
  lobby.Receive(1, std::move(hello), kStart, &out);
  std::move(out).Deliver();
  return sink->closed().value_or(absl::OkStatus());
}

template <typename F>
std::function<absl::Status(int64_t)> Answering(F change) {
  return [change](int64_t n) {
    const ParameterSpec spec =
        *ParameterSpec::Create(DType::kFloat32, {{"w", {3}, MergeRule::kMean}});
    v1::Task task;
    task.set_kind(v1::TRAIN);
    task.set_update_encoding(v1::ENCODING_FLOAT32);
    v1::UpdateReady update;
    update.set_weight(1);
    update.set_contributors(1);
    *update.add_payloads() =
        PayloadFor(kModelPayload, spec, v1::ENCODING_FLOAT32);
    change(update, n);
    return CheckUpdate(update, task, spec, 1e9, {"model"}, 64 << 10);
  };
}

template <typename F>
std::function<absl::Status(int64_t)> Reporting(F change) {
  return [change](int64_t n) {
    v1::PeerReport report;
    report.set_round(1);
    change(report, n);
    return CheckPeerReport(report, 4, 10, 0);
  };
}

template <typename Message>
absl::Status Decode(const Message& message) {
  const grpc::Slice slice(message.SerializeAsString());
  grpc::ByteBuffer buffer(&slice, 1);
  Message read;
  if constexpr (std::is_same_v<Message, v1::PeerMessage>) {
    std::optional<ReceivedChunk> chunk;
    return DecodePeerMessage(&buffer, &read, &chunk);
  } else {
    return DecodeSessionMessage(&buffer, &read);
  }
}

absl::Status SendControl(int64_t bytes) {
  v1::ClientMessage message;
  message.set_run(std::string(bytes - 5, 'x'));
  return Decode(message);
}
absl::Status SendToPeer(int64_t bytes) {
  v1::PeerMessage message;
  message.mutable_hello()->set_run(std::string(bytes - 8, 'x'));
  return Decode(message);
}

absl::Status SendChunk(int64_t bytes) {
  const std::string data(bytes, '\0');
  return CheckChunk({0, 0, Checksum(data)}, {data}, 0, 0, 1 << 30, 4).status();
}

// ----------------------------------------------------------------- what a run
// says

constexpr char kSmallRun[] =
    "model { logistic {} features: 2 }\n"
    "local { gd {} step_size { initial: 1 } }\n"
    "cohort { min: 1 }\n"
    "stop { rounds: 1 }\n";

absl::Status LoadRun(const std::string& more) {
  return LoadRunText(absl::StrCat(kSmallRun, more), "x.textproto").status();
}

absl::Status TagRun(int64_t n) {
  std::string tags;
  for (int64_t i = 0; i < n; ++i) absl::StrAppend(&tags, "tags: 't", i, "'\n");
  return LoadRun(tags);
}

// A model of float32 for a client that takes 1000 bytes.
absl::Status JoinModel(int64_t bytes) {
  const ParameterSpec spec = *ParameterSpec::Create(
      DType::kFloat32, {{"w", {bytes / 4}, MergeRule::kMean}});
  v1::Registered registered;
  *registered.mutable_spec() = SpecToProto(spec);
  registered.set_spec_hash(spec.Hash());
  return ReadSpec(registered, 1000).status();
}

absl::Status ListPeers(int64_t n) {
  std::string text;
  for (int64_t i = 0; i < n; ++i) {
    absl::StrAppend(&text, "peers { name: 'p", i, "' address: 'h:1' }\n");
  }
  return MembershipFromText(text, "peers.textproto").status();
}

std::vector<Limit> Limits() {
  const auto text = [](int64_t n) { return std::string(n, 'x'); };
  return {
      {"client's name", 128,
       Registering([=](auto& hello, int64_t n) { hello.set_name(text(n)); }),
       "invalid client name"},
      {"`--label` tags", 1000, Registering([](auto& hello, int64_t n) {
         for (int64_t i = 0; i < n; ++i) {
           (*hello.mutable_labels())[absl::StrCat(i)] = "x";
         }
       }),
       "labels (--label); at most"},
      {"key or value of such a tag", 256,
       Registering([=](auto& hello, int64_t n) {
         (*hello.mutable_labels())["key"] = text(n);
       }),
       "key or value has"},
      {"all such tags together", 64000,
       Registering([=](auto& hello, int64_t n) {
         for (int64_t i = 0; i < n / 100; ++i) {
           (*hello.mutable_labels())[absl::StrCat(1000 + i)] = text(96);
         }
       }),
       "--label"},
      {"queued runs that a client declines", kMaxExceptRuns,
       Registering([](auto& hello, int64_t n) {
         for (int64_t i = 0; i < n; ++i) hello.add_except_runs("x");
       }),
       "except_runs) has"},
      {"clients of a run", 100, RegisterClients, "limits.clients"},
      {"unregistered connections", SessionTable::kMaxUnregistered, OpenSessions,
       "connections have not registered"},
      {"burst of messages", 200, SendAtOnce, "messages per second"},
      {"registration message of a waiting client", Lobby::kMaxHelloBytes,
       WaitWith, "registration is too large"},
      {"message of a client", kMaxControlBytes, SendControl,
       "a control message has more than"},
      {"chunk's data", kMaxChunkBytes, SendChunk, "must be from 1 to"},
      {"metrics of an update", 1000, Answering([](auto& update, int64_t n) {
         for (int64_t i = 0; i < n; ++i) {
           (*update.mutable_scalars())[absl::StrCat(i)] = 1;
         }
       }),
       "metrics; the maximum"},
      {"metric's name", 128, Answering([=](auto& update, int64_t n) {
         (*update.mutable_scalars())[text(n)] = 1;
       }),
       "name of a reported metric has"},
      {"blobs of an update", 64 << 10, Answering([=](auto& update, int64_t n) {
         (*update.mutable_blobs())["x"] = text(n);
       }),
       "(blobs) have"},
      {"weight of an update", 1'000'000'000,
       Answering([](auto& update, int64_t n) {
         update.set_weight(static_cast<double>(n));
       }),
       "limits.max_weight"},
      {"metrics of a peer's round", kMaxPeerScalars,
       Reporting([](auto& report, int64_t n) {
         for (int64_t i = 0; i < n; ++i) {
           (*report.mutable_scalars())[absl::StrCat(i)] = 1;
         }
       }),
       "metrics; at most"},
      {"sketch of a peer's round", kMaxSketchNumbers,
       Reporting([](auto& report, int64_t n) {
         for (int64_t i = 0; i < n; ++i) {
           report.add_sent_sketch(1);
           report.add_mixed_sketch(1);
         }
       }),
       "two compressed summaries"},
      {"run file", 16 << 20,
       [=](int64_t n) { return CheckConfigText(text(n), "x.textproto"); },
       "too large for a run file"},
      {"run's name", 64,
       [=](int64_t n) {
         return LoadRun(absl::StrCat("name: '", text(n), "'"));
       },
       "name is"},
      {"tags", 16, TagRun, "tags has"},
      {"peers", kMostPeers, ListPeers, "peers are listed; at most"},
      {"model of a client", 1000, JoinModel, "raise --max-model-bytes"},
      {"message between peers", kMaxPeerControlBytes, SendToPeer,
       "bytes in other fields"},
      // Of other tests: http_server_test, session_test, peer_faults_test,
      // client_runs_test, file_test, and inflow_test.
      {"runs in the queue", RunHost::kMaxQueued},
      {"send buffer for a slow client", SessionReactor::kMaxQueuedBytes},
      {"files being sent", FileSending::kMost},
      {"request for the live page", BoundedServer::kMaxRequestBytes},
      {"message of a coordinator", kMaxServerMessageBytes},
      {"unprocessed messages in a client", Inflow::kMostWaiting},
      {"log lines of a client", LogBudget::kLinesAMinute},
      {"runs of a client", ClientRuns::kMaxRuns},
      {"streams without a hello", PeerService::kMaxStrangers},
      {"send buffer for a slow peer", PeerStream::kMaxQueuedBytes},
  };
}

// Rows of the tables of docs/limits.md: the first cell, and the second.
std::vector<std::pair<std::string, std::string>> Rows() {
  std::vector<std::pair<std::string, std::string>> rows;
  std::ifstream file(PARLEY_LIMITS);
  for (std::string line; std::getline(file, line);) {
    const std::vector<std::string> cells = absl::StrSplit(line, " | ");
    if (cells.size() < 3 || !absl::StartsWith(line, "| ")) continue;
    rows.emplace_back(cells[0].substr(2), cells[1]);
  }
  return rows;
}

TEST(LimitsTest, HoldAndAreSaidAtOnce) {
#ifdef ABSL_HAVE_ADDRESS_SANITIZER
  constexpr absl::Duration kAtOnce = absl::Seconds(20);
#else
  constexpr absl::Duration kAtOnce = absl::Seconds(2);
#endif
  for (const Limit& limit : Limits()) {
    if (limit.attempt == nullptr) continue;
    SCOPED_TRACE(limit.what);
    EXPECT_OK(limit.attempt(limit.most));
    // This is CPU time, which does not grow on a busy machine.
    const std::clock_t begin = std::clock();
    const absl::Status refused = limit.attempt(10 * limit.most);
    EXPECT_LT(absl::Seconds(std::clock() - begin) / CLOCKS_PER_SEC, kAtOnce);
    ASSERT_FALSE(refused.ok());
    EXPECT_THAT(refused.message(), testing::HasSubstr(limit.said));
  }
}

TEST(LimitsTest, DocumentedAsTheyAre) {
  const auto rows = Rows();
  for (const Limit& limit : Limits()) {
    const auto row = std::find_if(
        rows.begin(), rows.end(),
        [&](const auto& cells) { return cells.first == limit.what; });
    ASSERT_NE(row, rows.end()) << limit.what;
    // Those that tests set have their defaults there.
    if (limit.what == "clients of a run" || limit.what == "model of a client") {
      continue;
    }
    const std::string kib = absl::StrCat(limit.most >> 10, " KiB"),
                      mib = absl::StrCat(limit.most >> 20, " MiB");
    EXPECT_THAT(
        row->second,
        testing::AnyOf(testing::HasSubstr(Grouped(limit.most)),
                       testing::HasSubstr(kib), testing::HasSubstr(mib)))
        << limit.what;
  }
}

}  // namespace
}  // namespace parley
