// The one field of bytes that makes a message long. It is received apart from
// the rest, because the parser would copy it.
#ifndef PARLEY_COMMON_RPC_LONG_FIELD_H_
#define PARLEY_COMMON_RPC_LONG_FIELD_H_

#include <google/protobuf/message.h>

#include <cstddef>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"

namespace parley {

// Thread-compatible.
class LongField {
 public:
  // Finds the field of bytes within which `head` ends. That is the beginning of
  // a serialized message of `total` bytes. If there is none, size() is 0.
  static LongField Find(const google::protobuf::Descriptor* type,
                        absl::string_view head, size_t total);

  // These describe the field's bytes within the message.
  size_t offset() const { return path_.back().length_end; }
  size_t size() const { return path_.empty() ? 0 : path_.back().length; }
  bool is_nested() const { return path_.size() > 1; }

  // Rewrites the message's first offset() bytes as if the field were empty.
  void CutFrom(char* head) const;

  // The receiver stores the field here.
  std::string& bytes() { return bytes_; }
  // Moves bytes() into the message that was parsed without them.
  void MoveInto(google::protobuf::Message* message);

 private:
  struct Step {
    const google::protobuf::FieldDescriptor* field;
    int index;  // In a repeated field.
    size_t length;
    size_t length_begin, length_end;  // The position of its varint.
  };

  std::vector<Step> path_;  // From the outermost field inwards.
  std::string bytes_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_RPC_LONG_FIELD_H_
