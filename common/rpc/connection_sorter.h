// Tells direct connections (DIRECT.md) from gRPC's by their first bytes.
#ifndef PARLEY_COMMON_RPC_CONNECTION_SORTER_H_
#define PARLEY_COMMON_RPC_CONNECTION_SORTER_H_

#include <chrono>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"

namespace parley {

// Keeps new connections until they have said enough, and closes those that do
// not in time. Never blocks. Thread-compatible.
class ConnectionSorter {
 public:
  struct Connection {
    int fd;
    int listener;             // that accepted it
    std::string ticket = {};  // its id; empty: gRPC's, and nothing was read
  };

  explicit ConnectionSorter(std::chrono::milliseconds patience);
  ~ConnectionSorter();
  ConnectionSorter(const ConnectionSorter&) = delete;
  ConnectionSorter& operator=(const ConnectionSorter&) = delete;

  // Readable when Take has something to do. Negative: none could be had.
  int fd() const { return epoll_; }
  // For poll: after so many milliseconds Take is due in any case.
  int timeout() const { return waiting_.empty() ? -1 : 1000; }

  // Of a non-blocking socket.
  void Add(Connection connection);
  // Those that are known now, which are the caller's to close.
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
