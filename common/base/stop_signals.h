// Ctrl-C and kill as something that main can wait for.
#ifndef PARLEY_COMMON_BASE_STOP_SIGNALS_H_
#define PARLEY_COMMON_BASE_STOP_SIGNALS_H_

#include <signal.h>

#include <string>

#include "absl/functional/function_ref.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace parley {

// Make it in main before there are threads: it keeps SIGINT, SIGTERM and SIGHUP
// from this thread and those that it starts. One in a program.
class StopSignals {
 public:
  StopSignals();
  ~StopSignals();
  StopSignals(const StopSignals&) = delete;
  StopSignals& operator=(const StopSignals&) = delete;

  // Returns the signal that came, or 0 after a Wake or when the time is over.
  // For one thread. With a log file SIGHUP has that opened anew, and is not
  // told; else it ends a program as SIGTERM does, but for one under nohup, and
  // is told once: a terminal and its shell may both send it.
  int Wait(absl::Duration timeout = absl::InfiniteDuration());

  // Ends the present Wait, or else the next one. Thread-safe.
  void Wake();

  // Sends this process a SIGTERM, whose Reason is `reason`. Thread-safe.
  static void Raise(std::string reason);
  // Returns the text that says why a signal stops the program.
  static std::string Reason(int signal);

 private:
  sigset_t before_;
  bool ignores_hangup_;
  int signal_fd_;
  int wake_fd_;
};

// Does at a program's start what may take long, and what nobody misses that is
// never done: a signal ends the program meanwhile, with `exit_code`. The log
// says now and then what it does, as in "reads the data".
void PrepareUnlessStopped(StopSignals& signals, absl::string_view what,
                          int exit_code, absl::FunctionRef<void()> prepare);

}  // namespace parley

#endif  // PARLEY_COMMON_BASE_STOP_SIGNALS_H_
