#include "common/rpc/long_field.h"

#include <google/protobuf/io/coded_stream.h>

#include <algorithm>
#include <utility>

#include "absl/container/inlined_vector.h"

namespace parley {

// See https://protobuf.dev/programming-guides/encoding/#structure.
LongField LongField::Find(const google::protobuf::Descriptor* type,
                          absl::string_view head, size_t total) {
  using Field = google::protobuf::FieldDescriptor;
  google::protobuf::io::CodedInputStream in(
      reinterpret_cast<const uint8_t*>(head.data()),
      static_cast<int>(head.size()));
  LongField found;
  absl::InlinedVector<uint32_t, 16> earlier;  // The tags at this level.
  while (const uint32_t tag = in.ReadTag()) {
    const uint32_t wire_type = tag & 7;
    const size_t begin = in.CurrentPosition();
    uint64_t length = wire_type == 1 ? 8 : 4;
    if (wire_type == 0 || wire_type == 2) {
      if (!in.ReadVarint64(&length)) break;
      if (wire_type == 0) continue;
    } else if (wire_type != 1 && wire_type != 5) {
      break;
    }
    const size_t end = in.CurrentPosition();
    if (length > total - end) break;
    if (end + length <= head.size()) {
      (void)in.Skip(static_cast<int>(length));
      earlier.push_back(tag);
      continue;
    }
    const Field* const field =
        type->FindFieldByNumber(static_cast<int>(tag >> 3));
    const auto index = static_cast<int>(std::ranges::count(earlier, tag));
    if (wire_type != 2 || field == nullptr || field->is_map() ||
        (index > 0 && !field->is_repeated())) {
      break;
    }
    found.path_.push_back({field, index, length, begin, end});
    if (field->type() == Field::TYPE_BYTES && !field->is_repeated()) {
      return found;
    }
    if (field->type() != Field::TYPE_MESSAGE) break;
    type = field->message_type();
    total = end + length;
    earlier.clear();
  }
  return {};
}

// Each varint keeps its width, as the format allows leading zeros.
void LongField::CutFrom(char* head) const {
  for (const Step& step : path_) {
    size_t length = step.length - size();
    for (size_t at = step.length_begin; at < step.length_end; ++at) {
      head[at] = static_cast<char>((head[at] & 0x80) | (length & 0x7f));
      length >>= 7;
    }
  }
}

// A later field may have replaced this one, or one that encloses it. Unlike
// the parser, this ignores an empty replacement, which no serializer writes.
void LongField::MoveInto(google::protobuf::Message* message) {
  for (const Step& step : path_) {
    const google::protobuf::Reflection& fields = *message->GetReflection();
    if (step.field->is_repeated()) {
      if (step.index >= fields.FieldSize(*message, step.field)) return;
      message = fields.MutableRepeatedMessage(message, step.field, step.index);
    } else if (step.field->has_presence() &&
               !fields.HasField(*message, step.field)) {
      return;
    } else if (&step != &path_.back()) {
      message = fields.MutableMessage(message, step.field);
    } else if (fields.GetString(*message, step.field).empty()) {
      return fields.SetString(message, step.field, std::move(bytes_));
    }
  }
}

}  // namespace parley
