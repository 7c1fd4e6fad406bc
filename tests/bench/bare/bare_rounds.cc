// Prints the median seconds of a bare round, its clients in four processes.
//   bare_rounds sockets|checked|grpc PARAMETERS CLIENTS ROUNDS
#include "tests/bench/bare/bare_rounds.h"

#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <string>

#include "common/base/log.h"
#include "common/rpc/process.h"

namespace parley {

bool BareModel::Add(const std::vector<float>& update) {
  const std::lock_guard lock(mu_);
  for (size_t i = 0; i < sum_.size(); ++i) sum_[i] += update[i];
  if (++added_ < run_.clients) return false;
  added_ = 0;
  const auto clients = static_cast<float>(run_.clients);
  for (size_t i = 0; i < sum_.size(); ++i) {
    model_[i] = sum_[i] / clients;
    sum_[i] = 0;
  }
  const Time::time_point now = Time::now();
  seconds_.push_back(std::chrono::duration<double>(now - begin_).count());
  begin_ = now;
  return true;
}

double BareModel::MedianSeconds() {
  const std::lock_guard lock(mu_);
  std::sort(seconds_.begin(), seconds_.end());
  return seconds_[(seconds_.size() - 1) / 2];
}

namespace {

double Measure(const BareRun& run, bool grpc) {
  const size_t processes = std::min<size_t>(4, run.clients);
  int ports[2];
  PARLEY_CHECK(pipe(ports) == 0);
  // Before there is any thread.
  for (size_t i = 0; i < processes; ++i) {
    if (fork() != 0) continue;
    close(ports[1]);
    int port;
    PARLEY_CHECK(read(ports[0], &port, sizeof(port)) == sizeof(port));
    (grpc ? GrpcClients : SocketClients)(run, (run.clients + i) / processes,
                                         port);
    _exit(0);
  }
  BareModel model(run);
  (grpc ? ServeGrpc : ServeSockets)(run, model, [&](int port) {
    for (size_t i = 0; i < processes; ++i) {
      PARLEY_CHECK(write(ports[1], &port, sizeof(port)) == sizeof(port));
    }
  });
  for (int status; wait(&status) > 0;) PARLEY_CHECK(status == 0);
  return model.MedianSeconds();
}

}  // namespace
}  // namespace parley

int main(int argc, char** argv) {
  parley::TuneProcess();
  const auto number = [&](int i) -> size_t {
    return argc == 5 ? std::strtoul(argv[i], nullptr, 10) : 0;
  };
  const std::string way = argc > 1 ? argv[1] : "";
  const parley::BareRun run = {number(2), number(3), number(4),
                               way == "checked"};
  if (run.parameters == 0 || run.clients == 0 || run.rounds == 0 ||
      (way != "sockets" && way != "grpc" && !run.checked)) {
    std::fputs(
        "usage: bare_rounds sockets|checked|grpc PARAMETERS CLIENTS ROUNDS\n",
        stderr);
    return 2;
  }
  std::printf("%.6f\n", parley::Measure(run, way == "grpc"));
}
