// Rounds with nothing but the work that they cannot do without: a model goes to
// each client, as much comes back and is added up in float. No checks, no
// order, no bound on memory, no recovery. What Parley is measured against.
#ifndef PARLEY_TESTS_BENCH_BARE_BARE_ROUNDS_H_
#define PARLEY_TESTS_BENCH_BARE_BARE_ROUNDS_H_

#include <chrono>
#include <cstddef>
#include <functional>
#include <mutex>
#include <vector>

namespace parley {

struct BareRun {
  size_t parameters = 0;
  size_t clients = 0;
  size_t rounds = 0;
  // Of sockets: with what Parley does to the numbers whatever carries them.
  // Checksums at both ends, a look for what is not finite, and on the client a
  // copy of the model to train and its difference from what came.
  bool checked = false;
};

// The server's numbers and its stopwatch. Thread-safe.
class BareModel {
 public:
  explicit BareModel(const BareRun& run)
      : run_(run), model_(run.parameters), sum_(run.parameters) {}

  // Stays as it is until the last update of a round is added.
  std::vector<float>& numbers() { return model_; }
  // True for the last update of a round.
  bool Add(const std::vector<float>& update);
  double MedianSeconds();

 private:
  using Time = std::chrono::steady_clock;

  const BareRun run_;
  std::mutex mu_;
  std::vector<float> model_, sum_;
  size_t added_ = 0;
  Time::time_point begin_ = Time::now();
  std::vector<double> seconds_;
};

// Servers listen on loopback, tell their port, and return after all rounds. So
// do `count` clients of one process.
using TellPort = std::function<void(int port)>;

// Blocking TCP sockets, a thread at each end of each.
void ServeSockets(const BareRun& run, BareModel& model, const TellPort& tell);
void SocketClients(const BareRun& run, size_t count, int port);

// One gRPC stream a client, set up as Parley's are, and no control messages.
void ServeGrpc(const BareRun& run, BareModel& model, const TellPort& tell);
void GrpcClients(const BareRun& run, size_t count, int port);

}  // namespace parley

#endif  // PARLEY_TESTS_BENCH_BARE_BARE_ROUNDS_H_
