#include <algorithm>
#include <barrier>
#include <thread>
#include <vector>

#include "common/kernels/kernels.h"
#include "common/wire/checksum.h"
#include "common/wire/protocol.h"
#include "tests/bench/bare/bare_rounds.h"
#include "tests/bench/loopback.h"

namespace parley {
namespace {

constexpr size_t kChunkFloats = kChunkBytes / sizeof(float);

// For its cost alone: it is not sent.
void MakeChecksum(const float* x, size_t n) {
  Checksum(absl::string_view(reinterpret_cast<const char*>(x), n * sizeof(*x)));
}

void SendVector(int fd, const std::vector<float>& x, bool checked) {
  for (size_t at = 0; at < x.size(); at += kChunkFloats) {
    const size_t n = std::min(kChunkFloats, x.size() - at);
    if (checked) MakeChecksum(&x[at], n);
    WriteAll(fd, &x[at], n * sizeof(float));
  }
}

void ReceiveVector(int fd, std::vector<float>& x, bool checked) {
  for (size_t at = 0; at < x.size(); at += kChunkFloats) {
    const size_t n = std::min(kChunkFloats, x.size() - at);
    ReadAll(fd, &x[at], n * sizeof(float));
    if (!checked) continue;
    MakeChecksum(&x[at], n);
    PARLEY_CHECK(KernelsFor<float>().all_finite(n, &x[at]));
  }
}

}  // namespace

void ServeSockets(const BareRun& run, BareModel& model, const TellPort& tell) {
  int port;
  const int listener = ListenOnLoopback(&port);
  tell(port);
  std::barrier round(static_cast<ptrdiff_t>(run.clients));
  std::vector<std::jthread> threads;
  for (size_t i = 0; i < run.clients; ++i) {
    threads.emplace_back([&, fd = accept(listener, nullptr, nullptr)] {
      std::vector<float> update(run.parameters);
      for (size_t r = 0; r < run.rounds; ++r) {
        SendVector(fd, model.numbers(), run.checked);
        ReceiveVector(fd, update, run.checked);
        model.Add(update);
        round.arrive_and_wait();
      }
    });
  }
}

void SocketClients(const BareRun& run, size_t count, int port) {
  std::vector<std::jthread> threads;
  for (size_t i = 0; i < count; ++i) {
    threads.emplace_back([&] {
      const int fd = DialLoopback(port);
      std::vector<float> model(run.parameters), update;
      for (size_t r = 0; r < run.rounds; ++r) {
        ReceiveVector(fd, model, run.checked);
        if (run.checked) {
          update = model;
          KernelsFor<float>().subtract(run.parameters, model.data(),
                                       update.data());
        }
        SendVector(fd, run.checked ? update : model, run.checked);
      }
    });
  }
}

}  // namespace parley
