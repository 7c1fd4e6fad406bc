// Copies a pipe to a temporary file, so that it can be read repeatedly.
#ifndef PARLEY_COMMON_DATA_INPUT_SPOOLED_PIPE_H_
#define PARLEY_COMMON_DATA_INPUT_SPOOLED_PIPE_H_

#include <sys/stat.h>

#include "absl/status/statusor.h"
#include "common/base/data_root.h"

namespace parley {

// Returns the descriptor of a new private, unlinked file in $TMPDIR. Both
// functions fail with ResourceExhausted, whose message names `what`.
absl::StatusOr<int> MakeNamelessFile();
absl::Status AppendToNamelessFile(int file, absl::string_view bytes,
                                  absl::string_view what);

// Returns a new descriptor, which the caller closes, at the start of a copy of
// `pipe`. `info` is the pipe's stat. The first call per pipe in a process reads
// it to its end into an unlinked file in $TMPDIR. Returns FailedPrecondition if
// the pipe is empty or unreadable, and ResourceExhausted if it cannot be
// stored.
absl::StatusOr<int> OpenPipe(const DataPath& pipe, const struct stat& info);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_INPUT_SPOOLED_PIPE_H_
