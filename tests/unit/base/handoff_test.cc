#include "common/base/handoff.h"

#include <gtest/gtest.h>

#include <future>
#include <memory>
#include <thread>
#include <utility>
#include <vector>

#include "common/base/executor.h"

namespace parley {
namespace {

// The result says whether the closure has run on the thread that posted it.
std::future<bool> PostProbe(Executor& executor, bool in_scope) {
  std::packaged_task<bool()> probe([poster = std::this_thread::get_id()] {
    return std::this_thread::get_id() == poster;
  });
  std::future<bool> result = probe.get_future();
  const Handoff::Scope scope(in_scope);
  executor.Post(std::move(probe));
  return result;
}

TEST(Handoff, RunsAClosureOnThePostersThread) {
  ThreadPool pool(1);
  bool here = false;
  // The pool's thread may take the closure as long as it is awake.
  for (int i = 0; i < 10'000 && !here; ++i) {
    std::future<bool> probe;
    Handoff::Run([&] { probe = PostProbe(pool, true); });
    here = probe.get();
  }
  EXPECT_TRUE(here);
}

TEST(Handoff, LeavesOtherClosuresToThePool) {
  ThreadPool pool(1), other(1);
  for (int i = 0; i < 100; ++i) {
    EXPECT_FALSE(PostProbe(pool, true).get());
    std::future<bool> before, after;
    Handoff::Run([&] {
      before = PostProbe(pool, false);
      PostProbe(pool, true);
      after = PostProbe(pool, false);
      EXPECT_FALSE(PostProbe(other, true).get());
    });
    EXPECT_FALSE(before.get());
    EXPECT_FALSE(after.get());
  }
}

TEST(Handoff, ABusySequenceDoesNotHoldBackWhatItHasPosted) {
  ThreadPool control(1), work(1);
  Sequence sequence(&control);
  for (int i = 0; i < 100; ++i) {
    std::future<bool> probe;
    Handoff::Run([&] {
      const Handoff::Scope scope;
      sequence.Post([&] { probe = PostProbe(work, true); });
      sequence.Post([&] { EXPECT_FALSE(probe.get()); });
    });
    sequence.AwaitIdle();
  }
}

TEST(Handoff, APoolOfOneRunsEverythingInOrderAndAlone) {
  constexpr int kPosters = 4, kPosts = 2000;
  int total = 0, counts[kPosters] = {};
  {
    ThreadPool pool(1);
    std::vector<std::jthread> posters;
    for (int& count : counts) {
      posters.emplace_back([&] {
        for (int i = 0; i < kPosts; ++i) {
          Handoff::Run([&] {
            const Handoff::Scope scope(i % 5 > 0);
            pool.Post([&, i] {
              EXPECT_EQ(count++, i);
              ++total;
            });
          });
        }
      });
    }
  }
  EXPECT_EQ(total, kPosters * kPosts);
}

TEST(Handoff, APoolOutlivesTheThreadThatStandsIn) {
  for (int i = 0; i < 100; ++i) {
    auto pool = std::make_unique<ThreadPool>(2);
    bool ran = false;
    std::jthread destroyer;
    Handoff::Run([&] {
      const Handoff::Scope scope;
      pool->Post([&] { ran = true; });
      destroyer = std::jthread([&] {
        pool.reset();
        EXPECT_TRUE(ran);
      });
      std::this_thread::yield();
    });
  }
}

}  // namespace
}  // namespace parley
