#include "common/base/out_of_memory.h"

#include <sys/mman.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <exception>
#include <new>
#include <system_error>

#include "common/base/machine.h"

namespace parley {
namespace {

// Written in advance, because a signal handler can neither read nor format it.
char memory_advice[256] = "use less data or a smaller model\n";
std::terminate_handler earlier_terminate = nullptr;

[[noreturn]] void ExitWithAdvice(const char* what) {
  static std::atomic<bool> exiting = false;
  while (exiting.exchange(true)) pause();  // Another thread is reporting it.
  for (const char* text : {what, static_cast<const char*>(memory_advice)}) {
    [[maybe_unused]] const auto written =
        write(STDERR_FILENO, text, std::strlen(text));
  }
  _exit(1);
}

// Returns whether there is no room for a thread's stack or a large message.
bool IsMemoryExhausted() {
  constexpr size_t kBytes = 16 << 20;
  void* const probe = mmap(nullptr, kBytes, PROT_READ | PROT_WRITE,
                           MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (probe == MAP_FAILED) return true;
  munmap(probe, kBytes);
  return false;
}

// The standard library and Eigen throw, and Parley catches nothing.
void OnTerminate() {
  try {
    if (const auto thrown = std::current_exception()) {
      std::rethrow_exception(thrown);
    }
  } catch (const std::bad_alloc&) {
    ExitOutOfMemory();
  } catch (const std::system_error& error) {
    if (error.code() == std::errc::resource_unavailable_try_again) {
      ExitWithAdvice(
          "error: cannot start a thread: out of memory, or too many processes "
          "(ulimit -u); ");
    }
  } catch (...) {  // The earlier handler describes it.
  }
  earlier_terminate();
}

// gRPC and other C libraries abort if an allocation fails.
void OnAbort(int signal) {
  if (errno == ENOMEM || IsMemoryExhausted()) ExitOutOfMemory();
  std::signal(signal, SIG_DFL);
  std::raise(signal);
}

}  // namespace

void ExitIfMemoryRunsOut() {
  std::snprintf(memory_advice, sizeof memory_advice,
                "this process may use %lld MiB of memory (the least of the "
                "machine's, a container's limit, ulimit -v and ulimit -d); "
                "allow it more, or use less data, a smaller model, or fewer "
                "clients or threads\n",
                static_cast<long long>(UsableMemory() >> 20));
  if (earlier_terminate != nullptr) return;
  earlier_terminate = std::set_terminate(OnTerminate);
  struct sigaction action = {};
  if (sigaction(SIGABRT, nullptr, &action) == 0 &&
      action.sa_handler == SIG_DFL) {
    std::signal(SIGABRT, OnAbort);
  }
}

void ExitOutOfMemory() { ExitWithAdvice("error: out of memory; "); }

}  // namespace parley
