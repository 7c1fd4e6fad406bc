#include "common/rpc/connection_sorter.h"

#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <utility>

#include "absl/strings/match.h"
#include "common/rpc/direct/direct_ticket.h"
#include "common/rpc/tls/enrolment_tls.h"

namespace parley {

ConnectionSorter::ConnectionSorter(std::chrono::milliseconds patience)
    : patience_(patience), epoll_(epoll_create1(EPOLL_CLOEXEC)) {}

ConnectionSorter::~ConnectionSorter() {
  for (const auto& [fd, waiting] : waiting_) close(fd);
  if (epoll_ >= 0) close(epoll_);
}

void ConnectionSorter::Add(Connection connection) {
  const int fd = connection.fd;
  epoll_event event = {EPOLLIN, {.fd = fd}};
  if (epoll_ctl(epoll_, EPOLL_CTL_ADD, fd, &event) == 0) {
    waiting_[fd] = {std::move(connection), Time::now() + patience_};
  } else {
    close(fd);
  }
}

std::vector<ConnectionSorter::Connection> ConnectionSorter::Take() {
  constexpr int kAtOnce = 256;
  epoll_event events[kAtOnce];
  std::vector<Connection> known;
  const int count = epoll_wait(epoll_, events, kAtOnce, 0);
  for (int i = 0; i < count; ++i) {
    const int fd = events[i].data.fd;
    Waiting& waiting = waiting_.at(fd);
    const Verdict verdict = Look(waiting);
    if (verdict == Verdict::kWait) continue;
    if (verdict == Verdict::kKnown) known.push_back(waiting.connection);
    Remove(fd);
    if (verdict == Verdict::kClose) close(fd);
  }
  CloseOverdue();
  return known;
}

ConnectionSorter::Verdict ConnectionSorter::Look(Waiting& waiting) {
  const int fd = waiting.connection.fd;
  std::string& read = waiting.read;
  char bytes[kDirectMagic.size() + DirectTicket::kIdBytes];
  // OpenSSL puts the server name early in its hello, within the first segment.
  char first[1024];
  ssize_t count = recv(fd, first, sizeof(first), MSG_PEEK);
  if (count > 0) {
    if (read.empty() && first[0] != kDirectMagic[0]) {
      waiting.connection.enrols =
          absl::StrContains(absl::string_view(first, count), kEnrolmentPrefix);
      return Verdict::kKnown;
    }
    count = recv(fd, bytes, sizeof(bytes) - read.size(), 0);
  }
  if (count < 0 && errno == EAGAIN) return Verdict::kWait;
  if (count <= 0) return Verdict::kClose;
  read.append(bytes, count);
  if (read.size() < sizeof(bytes)) return Verdict::kWait;
  if (!absl::StartsWith(read, kDirectMagic)) return Verdict::kClose;
  waiting.connection.ticket = read.substr(kDirectMagic.size());
  return Verdict::kKnown;
}

void ConnectionSorter::Remove(int fd) {
  epoll_ctl(epoll_, EPOLL_CTL_DEL, fd, nullptr);
  waiting_.erase(fd);
}

void ConnectionSorter::CloseOverdue() {
  const Time::time_point now = Time::now();
  if (now < next_sweep_) return;
  next_sweep_ = now + patience_ / 32;
  std::vector<int> overdue;
  for (const auto& [fd, waiting] : waiting_) {
    if (waiting.deadline <= now) overdue.push_back(fd);
  }
  for (const int fd : overdue) {
    Remove(fd);
    close(fd);
  }
}

}  // namespace parley
