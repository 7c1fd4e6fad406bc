// Tells direct connections (DIRECT.md) and enrolments (enrolment_tls.h) from
// other gRPC connections by their first bytes.
#ifndef PARLEY_COMMON_RPC_CONNECTION_SORTER_H_
#define PARLEY_COMMON_RPC_CONNECTION_SORTER_H_

#include <chrono>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"

namespace parley {

// Holds new connections until enough bytes have arrived, and closes those that
// time out. Never blocks. Thread-compatible.
class ConnectionSorter {
 public:
  struct Connection {
    int fd;
    int listener;             // that accepted it
    std::string ticket = {};  // its id; empty for gRPC, with nothing read
    bool enrols = false;
  };

  explicit ConnectionSorter(std::chrono::milliseconds patience);
  ~ConnectionSorter();
  ConnectionSorter(const ConnectionSorter&) = delete;
  ConnectionSorter& operator=(const ConnectionSorter&) = delete;

  // Becomes readable when Take has work. Negative if it could not be created.
  int fd() const { return epoll_; }
  // The timeout for poll, in milliseconds, after which Take is due anyway.
  int timeout() const { return waiting_.empty() ? -1 : 1000; }

  // The socket must be non-blocking.
  void Add(Connection connection);
  // Returns the connections identified so far. The caller must close them.
  std::vector<Connection> Take();

 private:
  using Time = std::chrono::steady_clock;
  struct Waiting {
    Connection connection;
    Time::time_point deadline;
    std::string read = {};  // of a direct connection
  };
  enum class Verdict { kWait, kKnown, kClose };

  static Verdict Look(Waiting& waiting);
  void Remove(int fd);
  void CloseOverdue();

  const std::chrono::milliseconds patience_;
  const int epoll_;
  absl::flat_hash_map<int, Waiting> waiting_;
  Time::time_point next_sweep_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_CONNECTION_SORTER_H_
