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
namespace {

// Deferred work waits for at most this many events or closures.
constexpr size_t kMaxHandoffBatch = 8;

}  // namespace

IoThread* IoThread::Next(Pool pool) {
  // As many as a run has transfers by default, both ways together.
  constexpr int kMost = 8;
  static const int cores = UsableCores();
  // Each system thread keeps the memory that it has freed.
  const int count = std::min(cores, pool == kMessages ? kMost / 2 : kMost);
  static Mutex mu;
  static IoThread* threads[2][kMost];
  static int next[2];
  MutexLock lock(mu);
  IoThread*& thread = threads[pool][next[pool]];
  next[pool] = (next[pool] + 1) % count;
  if (thread == nullptr) thread = Start(pool);
  return thread;
}

IoThread* IoThread::Start(Pool pool) {
  const int epoll = epoll_create1(EPOLL_CLOEXEC);
  const int wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  // Each write is an edge, so that it need not be read.
  epoll_event event = {EPOLLIN | EPOLLET, {.u64 = 0}};
  if (epoll_ctl(epoll, EPOLL_CTL_ADD, wake, &event) != 0) {
    if (epoll >= 0) close(epoll);
    if (wake >= 0) close(wake);
    return nullptr;
  }
  auto* const thread = new IoThread(epoll, wake);
  const bool hands_off = pool == kMessages;
  for (int i = 0; i < (hands_off ? 2 : 1); ++i) {
    std::thread([=] { thread->Loop(hands_off); }).detach();
  }
  return thread;
}

void IoThread::Post(Closure f) {
  {
    MutexLock lock(mu_);
    posted_.push_back(std::move(f));
    if (serving_ || woken_) return;
    if (posted_.size() <= kMaxHandoffBatch &&
        (Handoff::IsDeferred(this) || Handoff::Defer(this))) {
      return;
    }
  }
  Wake();
}

void IoThread::Wake() {
  if (MutexLock lock(mu_); std::exchange(woken_, true)) return;
  eventfd_write(wake_, 1);
}

void IoThread::PostAfter(absl::Duration delay, Closure f) {
  static Clock* const clock = MakeRealClock().release();
  clock->RunAt(clock->Now() + delay,
               [this, f = std::move(f)]() mutable { Post(std::move(f)); });
}

absl::StatusOr<uint64_t> IoThread::Watch(int fd, Watcher* watcher) {
  epoll_event event = {EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET,
                       {.u64 = ++last_key_}};
  if (epoll_ctl(epoll_, EPOLL_CTL_ADD, fd, &event) != 0) {
    return absl::ErrnoToStatus(errno, "cannot watch a socket");
  }
  watchers_[last_key_] = watcher;
  return last_key_;
}

void IoThread::Forget(int fd, uint64_t key) {
  epoll_ctl(epoll_, EPOLL_CTL_DEL, fd, nullptr);
  watchers_.erase(key);
}

void IoThread::Loop(bool hands_off) {
  constexpr int kAtOnce = 64;
  epoll_event events[kAtOnce];
  while (true) {
    const size_t count = std::max(epoll_wait(epoll_, events, kAtOnce, -1), 0);
    const auto serve = [&] { Serve({events, count}); };
    if (hands_off && !handing_off_.exchange(true)) {
      Handoff::Run(serve);
      handing_off_ = false;
    } else {
      serve();
    }
  }
}

void IoThread::Serve(absl::Span<const epoll_event> events) {
  {
    MutexLock lock(mu_);
    woken_ = false;
    events_.insert(events_.end(), events.begin(), events.end());
    if (std::exchange(serving_, true)) return;
    due_events_.swap(events_);
    due_.swap(posted_);
  }
  const bool is_busy = due_events_.size() + due_.size() > kMaxHandoffBatch;
  for (const epoll_event& event : due_events_) {
    const auto watcher = watchers_.find(uint64_t{event.data.u64});
    if (watcher != watchers_.end()) watcher->second->OnEvents(event.events);
    if (is_busy) Handoff::Release();
  }
  for (Closure& f : due_) {
    std::exchange(f, nullptr)();
    if (is_busy) Handoff::Release();
  }
  due_events_.clear();
  due_.clear();
  {
    MutexLock lock(mu_);
    serving_ = false;
    if (events_.empty() && posted_.empty()) return;
  }
  Wake();
}

}  // namespace parley
