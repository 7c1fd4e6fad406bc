// A child process that decompresses a file into a pipe.
#ifndef PARLEY_COMMON_DATA_INPUT_UNPACKER_H_
#define PARLEY_COMMON_DATA_INPUT_UNPACKER_H_

#include <sys/types.h>

#include <memory>
#include <string>
#include <utility>

#include "absl/status/statusor.h"

namespace parley {

// Thread-compatible.
class Unpacker {
 public:
  // Runs `program -dc` on the descriptor `input`, from its current offset. The
  // caller keeps `input`. Returns FailedPrecondition if `program` cannot run.
  static absl::StatusOr<std::unique_ptr<Unpacker>> Start(
      const std::string& program, int input);
  // Kills the program if it is still running.
  ~Unpacker();
  Unpacker(const Unpacker&) = delete;
  Unpacker& operator=(const Unpacker&) = delete;

  // Returns the descriptor of the program's output, which the caller closes.
  int TakeOutput() { return std::exchange(output_, -1); }
  // Call after reading all output. Returns DataLoss, with the program's own
  // message, if it failed.
  absl::Status Finish();

 private:
  Unpacker(std::string program, pid_t process, int output, int messages)
      : program_(std::move(program)),
        messages_(messages),
        process_(process),
        output_(output) {}

  const std::string program_;
  const int messages_;  // A file in memory with its standard error.
  pid_t process_;       // 0 after it has ended.
  int output_;          // -1 after TakeOutput.
  absl::Status end_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_INPUT_UNPACKER_H_
