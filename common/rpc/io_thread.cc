#include "common/rpc/io_thread.h"

#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <thread>
#include <utility>

#include "common/base/machine.h"

namespace parley {

IoThread* IoThread::Next(Pool pool) {
  // As many as a run has transfers by default, both ways together.
  constexpr int kMost = 8;
  static const int count = std::min(UsableCores(), kMost);
  static Mutex mu;
  static IoThread* threads[2][kMost];
  static int next[2];
  MutexLock lock(mu);
  IoThread*& thread = threads[pool][next[pool]];
  next[pool] = (next[pool] + 1) % count;
  if (thread == nullptr) thread = Start();
  return thread;
}

IoThread* IoThread::Start() {
  const int epoll = epoll_create1(EPOLL_CLOEXEC);
  const int wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  // Each write is an edge, so that it need not be read.
  epoll_event event = {EPOLLIN | EPOLLET, {.ptr = nullptr}};
  if (epoll_ctl(epoll, EPOLL_CTL_ADD, wake, &event) != 0) {
    if (epoll >= 0) close(epoll);
    if (wake >= 0) close(wake);
    return nullptr;
  }
  auto* const thread = new IoThread(epoll, wake);
  std::thread([thread] { thread->Loop(); }).detach();
  return thread;
}

void IoThread::Post(Closure f) {
  {
    MutexLock lock(mu_);
    posted_.push_back(std::move(f));
    if (!std::exchange(sleeps_, false)) return;
  }
  eventfd_write(wake_, 1);
}

void IoThread::PostAfter(absl::Duration delay, Closure f) {
  static Clock* const clock = MakeRealClock().release();
  clock->RunAt(clock->Now() + delay,
               [this, f = std::move(f)]() mutable { Post(std::move(f)); });
}

absl::Status IoThread::Watch(int fd, Watcher* watcher) {
  epoll_event event = {EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET,
                       {.ptr = watcher}};
  return epoll_ctl(epoll_, EPOLL_CTL_ADD, fd, &event) == 0
             ? absl::OkStatus()
             : absl::ErrnoToStatus(errno, "cannot watch a socket");
}

void IoThread::Forget(int fd) { epoll_ctl(epoll_, EPOLL_CTL_DEL, fd, nullptr); }

void IoThread::Loop() {
  constexpr int kAtOnce = 64;
  epoll_event events[kAtOnce];
  std::vector<Closure> due;
  while (true) {
    bool sleeps;
    {
      MutexLock lock(mu_);
      sleeps = sleeps_ = posted_.empty();
    }
    const int count = epoll_wait(epoll_, events, kAtOnce, sleeps ? -1 : 0);
    {
      MutexLock lock(mu_);
      sleeps_ = false;
      due.swap(posted_);
    }
    for (int i = 0; i < count; ++i) {
      auto* const watcher = static_cast<Watcher*>(events[i].data.ptr);
      if (watcher != nullptr) watcher->OnEvents(events[i].events);
    }
    for (Closure& f : due) std::exchange(f, nullptr)();
    due.clear();
  }
}

}  // namespace parley
