// The sum of sketches that a coordinator decodes, of which some may be forged.
#include "modules/tables/prepare/set_sketch.h"

#include <vector>

#include "common/base/log.h"
#include "tests/fuzz/tape.h"
#include "tests/fuzz/target.h"

namespace parley {

PARLEY_FUZZ(set_sketch) {
  Tape tape(input);
  constexpr int64_t kCapacity = 64;
  StringCounts strings;
  for (int i = tape.Below(5); i > 0; --i) {
    strings[tape.Text().substr(0, 100)] = 1 + tape.Byte();
  }
  std::vector<int64_t> sketch = MakeSetSketch(strings, kCapacity);
  PARLEY_CHECK(ReadSetSketch(sketch, kCapacity) == strings);

  // Another string is added to some words, any number of times.
  const std::vector<int64_t> other =
      MakeSetSketch({{tape.Text().substr(0, 100), tape.Whole()}}, kCapacity);
  for (size_t i = sketch.size() * tape.Byte() / 256; i < sketch.size(); ++i) {
    sketch[i] =
        static_cast<int64_t>(static_cast<uint64_t>(sketch[i]) + other[i]);
  }
  if (!tape.over()) sketch[31 * size_t{tape.Byte()}] = tape.Whole();
  ReadSetSketch(sketch, kCapacity);
}

}  // namespace parley
