#include "common/model/scratch.h"

#include "absl/strings/str_format.h"
#include "common/base/machine.h"

namespace parley {

absl::Status CheckScratch(double bytes) {
  const double memory = static_cast<double>(UsableMemory());
  if (bytes <= memory / 2) return absl::OkStatus();
  return absl::ResourceExhaustedError(
      absl::StrFormat("a training step needs %.3g bytes of working memory, "
                      "more than half of this machine's usable %.3g bytes; use "
                      "a smaller batch size or model",
                      bytes, memory));
}

}  // namespace parley
