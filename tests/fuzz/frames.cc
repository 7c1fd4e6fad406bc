// The frames of a direct connection are the same however their bytes arrive.
#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/rpc/direct/direct_frames.h"
#include "parley/v1/coordinator.pb.h"
#include "tests/fuzz/target.h"

namespace parley {
namespace {

std::string DescribeFrames(absl::string_view input, size_t at_once) {
  FrameReader reader;
  std::string text;
  while (!input.empty()) {
    struct : FrameReader::Receiver {
    } nobody;
    size_t count = 0;
    reader.Fill(nobody, [&](absl::Span<char> to) {
      count = input.copy(to.data(), std::min(to.size(), at_once));
    });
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

// Takes the input as a message, and cuts out the field in its middle.
void CheckLongField(absl::string_view input) {
  LongField field =
      LongField::Find(v1::ClientMessage::descriptor(),
                      input.substr(0, input.size() / 2), input.size());
  if (field.size() == 0) return;
  std::string rest(input);
  v1::ClientMessage whole, joined;
  const bool valid = whole.ParseFromString(rest);
  field.bytes() = rest.substr(field.offset(), field.size());
  field.CutFrom(rest.erase(field.offset(), field.size()).data());
  PARLEY_CHECK(joined.ParseFromString(rest) == valid);
  if (!valid) return;
  field.MoveInto(&joined);
  if (whole.SerializeAsString() != input) return;
  PARLEY_CHECK(joined.DebugString() == whole.DebugString());
}

}  // namespace

PARLEY_FUZZ(frames) {
  PARLEY_CHECK(DescribeFrames(input, 3) == DescribeFrames(input, input.size()));
  CheckLongField(input);
}

}  // namespace parley
