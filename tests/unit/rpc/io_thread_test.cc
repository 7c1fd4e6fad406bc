#include "common/rpc/io_thread.h"

#include <gtest/gtest.h>

#include <chrono>
#include <future>
#include <thread>
#include <utility>

#include "common/base/executor.h"

namespace parley {
namespace {

TEST(IoThread, KeepsServingWhileItsHandoffsBlock) {
  IoThread& io = *IoThread::Next(IoThread::kMessages);
  const auto run = [&io](auto f) {
    std::packaged_task<void()> task(f);
    const std::future<void> done = task.get_future();
    io.Post(std::move(task));
    done.wait();
  };
  ThreadPool pools[] = {ThreadPool(1), ThreadPool(1), ThreadPool(1)};
  int handoffs = 0;
  for (int turn = 0; turn < 10'000 && handoffs < 10; ++turn) {
    std::promise<void> release;
    const std::shared_future<void> released = release.get_future();
    for (ThreadPool& pool : pools) {
      std::promise<bool> began;
      std::future<bool> on_io_thread = began.get_future();
      run([&] {
        const Handoff::Scope scope;
        pool.Post([released, began = std::move(began),
                   poster = std::this_thread::get_id()]() mutable {
          began.set_value(poster == std::this_thread::get_id());
          released.wait();
        });
      });
      handoffs += on_io_thread.get() ? 1 : 0;
    }
    run([&] { release.set_value(); });
  }
  EXPECT_GE(handoffs, 10);
}

TEST(IoThread, ALongBatchDoesNotWaitForItsPoster) {
  IoThread& io = *IoThread::Next(IoThread::kMessages);
  Handoff::Run([&io] {
    const Handoff::Scope scope;
    std::packaged_task<void()> first([] {});
    const std::future<void> done = first.get_future();
    io.Post(std::move(first));
    for (int i = 0; i < 100; ++i) io.Post([] {});
    EXPECT_EQ(done.wait_for(std::chrono::minutes(1)),
              std::future_status::ready);
  });
}

}  // namespace
}  // namespace parley
