#include "tools/cli/command.h"

namespace parley {

int RecordCommand(int, const char* const*) { return kExitFailed; }

}  // namespace parley
