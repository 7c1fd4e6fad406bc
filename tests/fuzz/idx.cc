// Images and labels: the input is the one file, then the other.
#include "common/data/images/idx.h"

#include <algorithm>

#include "tests/fuzz/memory_file.h"
#include "tests/fuzz/target.h"

namespace parley {

PARLEY_FUZZ(idx) {
  // The first byte says how long the labels are, in eights.
  const size_t head = std::min<size_t>(input.size(), 1);
  const size_t labels = head == 0 ? 0 : static_cast<uint8_t>(input[0]) * 8;
  const size_t end = std::min(input.size(), head + labels);
  const MemoryFile label_file(input.substr(head, end - head));
  const MemoryFile image_file(input.substr(end));
  const IdxOptions options = {.images = image_file.path(),
                              .labels = label_file.path()};
  LoadIdx<float>(options).IgnoreError();
  LoadIdxTargets(options).IgnoreError();
  IdxImageShape(options).IgnoreError();
}

}  // namespace parley
