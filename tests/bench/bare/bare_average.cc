// Averages a model among processes, and prints the median seconds of a round.
//   bare_average PARAMETERS PEERS ROUNDS
// It has the arithmetic and the checks of Parley's all-to-all average on
// blocking sockets, but no control messages, votes, metrics or recovery.
#include <sys/wait.h>

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstdio>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/time/clock.h"
#include "client/gossip/vectors.h"
#include "common/kernels/kernels.h"
#include "common/rpc/process.h"
#include "common/wire/checksum.h"
#include "common/wire/payload_source.h"
#include "common/wire/protocol.h"
#include "tests/bench/loopback.h"

namespace parley {
namespace {

// links[i] is the socket to peer i. Each peer sums `segment` parameters.
double MedianRound(const std::vector<int>& links, int self, int64_t segment,
                   int rounds) {
  const int peers = static_cast<int>(links.size());
  PARLEY_CHECK(peers >= 2);
  const auto zeros = [&] {
    return ParameterVector(DType::kFloat32, peers * segment);
  };
  ParameterVector x = zeros(), trained = zeros(), sent = zeros(),
                  parts = zeros(), total = zeros();
  std::ranges::fill(trained.As<float>(), static_cast<float>(self));
  const int64_t chunk = kPeerChunkBytes / std::bit_floor(peers - 1U);
  const auto for_chunks = [&](ParameterVector& of, int index, const auto& use) {
    for (int64_t at = 0; at < 4 * segment; at += chunk) {
      use(of.data() + 4 * segment * index + at,
          std::min<size_t>(chunk, 4 * segment - at));
    }
  };
  // The checksums are computed only for their cost.
  const auto exchange = [&](ParameterVector& from, ParameterVector& into) {
    const std::jthread sender([&] {
      SharedChecksums checksums;
      for (int i = 1; i < peers; ++i) {
        const int to = (self + i) % peers;
        for_chunks(from, &from == &total ? self : to,
                   [&](char* data, size_t size) {
                     checksums.Of({data, size});
                     WriteAll(links[to], data, size);
                   });
      }
    });
    for (int i = peers - 1; i > 0; --i) {
      const int peer = (self + i) % peers;
      for_chunks(into, peer, [&](char* data, size_t size) {
        ReadAll(links[peer], data, size);
        Checksum(absl::string_view(data, size));
        PARLEY_CHECK(KernelsFor<float>().all_finite(
            size / 4, reinterpret_cast<float*>(data)));
      });
    }
  };
  std::vector<int64_t> offsets;
  for (int i = 1; i < peers; ++i)
    offsets.push_back((self + i) % peers * segment);
  std::vector<double> seconds(rounds);
  for (double& round : seconds) {
    const absl::Time begin = absl::Now();
    ReapplyChange(x, &trained);
    std::swap(trained, sent);
    exchange(sent, parts);
    AddParts(sent, self * segment, (self + 1) * segment, parts, offsets,
             &total);
    exchange(total, total);
    MoveToMean(1.0 / peers, sent, &total, &x, &trained);
    round = absl::ToDoubleSeconds(absl::Now() - begin);
  }
  for (const float mean : x.As<float>()) {
    PARLEY_CHECK(std::abs(mean - (peers - 1) / 2.0) < 0.01);
  }
  std::ranges::sort(seconds);
  return seconds[rounds / 2];
}

}  // namespace
}  // namespace parley

int main(int argc, char** argv) {
  parley::TuneProcess();
  int parameters = 0, peers = 0, rounds = 0;
  if (argc != 4 || !absl::SimpleAtoi(argv[1], &parameters) ||
      !absl::SimpleAtoi(argv[2], &peers) ||
      !absl::SimpleAtoi(argv[3], &rounds) || peers < 2 || parameters < peers ||
      rounds < 1) {
    std::fputs("usage: bare_average PARAMETERS PEERS ROUNDS\n", stderr);
    return 2;
  }
  int port;
  const int listener = parley::ListenOnLoopback(&port);
  std::vector links(peers, std::vector<int>(peers));
  for (int a = 0; a < peers; ++a) {
    for (int b = 0; b < a; ++b) {
      links[a][b] = parley::DialLoopback(port);
      links[b][a] = accept(listener, nullptr, nullptr);
    }
  }
  int self = peers - 1;
  while (self > 0 && fork() != 0) --self;
  // With these ends closed, the others notice if a peer fails.
  for (int a = 0; a < peers; ++a) {
    for (int b = 0; b < peers; ++b) {
      if (a != self && a != b) close(links[a][b]);
    }
  }
  const double seconds =
      parley::MedianRound(links[self], self, parameters / peers, rounds);
  if (self == 0) std::printf("%.6f\n", seconds);
  for (int status; wait(&status) > 0;) PARLEY_CHECK(status == 0);
}
