// The frames of a direct connection are the same however their bytes arrive.
#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/rpc/direct/direct_frames.h"
#include "tests/fuzz/target.h"

namespace parley {
namespace {

std::string DescribeFrames(absl::string_view input, size_t at_once) {
  FrameReader reader;
  std::string text;
  while (!input.empty()) {
    const absl::Span<char> space = reader.Space();
    const size_t count =
        input.copy(space.data(), std::min(space.size(), at_once));
    PARLEY_CHECK(count > 0);
    input.remove_prefix(count);
    const auto frame = reader.Advance(count, /*chunks=*/true);
    if (!frame.ok()) break;
    if (!*frame) continue;
    absl::StrAppend(&text, (*frame)->status().ToString(),
                    (*frame)->chunk().value_or(ChunkView()).data);
  }
  return text;
}

}  // namespace

PARLEY_FUZZ(frames) {
  PARLEY_CHECK(DescribeFrames(input, 3) == DescribeFrames(input, input.size()));
}

}  // namespace parley
