// The last resort for a job that has passed the checks of its size and still
// runs out of memory.
#ifndef PARLEY_COMMON_BASE_OUT_OF_MEMORY_H_
#define PARLEY_COMMON_BASE_OUT_OF_MEMORY_H_

namespace parley {

// Makes a failed allocation or thread creation that nobody handles end the
// process like ExitOutOfMemory instead of aborting it. Call it first in main.
void ExitIfMemoryRunsOut();

// Writes a message that names the usable memory to standard error, and exits
// with code 1 without running destructors. It needs no memory.
[[noreturn]] void ExitOutOfMemory();

}  // namespace parley

#endif  // PARLEY_COMMON_BASE_OUT_OF_MEMORY_H_
