// Enumerates all run-file fields, so that tests fail until a new field is
// handled everywhere.
#ifndef PARLEY_TESTS_UNIT_CONFIG_RUN_FIELDS_H_
#define PARLEY_TESTS_UNIT_CONFIG_RUN_FIELDS_H_

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>
#include <google/protobuf/text_format.h>

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "parley/v1/run.pb.h"

namespace parley {

using ::google::protobuf::Descriptor;
using ::google::protobuf::FieldDescriptor;
using ::google::protobuf::Message;
using ::google::protobuf::Reflection;

using FieldPath = std::vector<const FieldDescriptor*>;

inline void CollectFields(const Descriptor* message, FieldPath* path,
                          std::vector<FieldPath>* out) {
  for (int i = 0; i < message->field_count(); ++i) {
    const FieldDescriptor* field = message->field(i);
    if (field->is_map()) continue;
    path->push_back(field);
    out->push_back(*path);
    if (field->message_type() != nullptr) {
      CollectFields(field->message_type(), path, out);
    }
    path->pop_back();
  }
}

// Returns the path from RunConfig to every field except maps, including message
// fields and every arm of every oneof.
inline std::vector<FieldPath> AllFields() {
  std::vector<FieldPath> paths;
  FieldPath path;
  CollectFields(v1::RunConfig::descriptor(), &path, &paths);
  return paths;
}

// Returns a name such as "round_values[0].name".
inline std::string NameOf(const FieldPath& path) {
  std::string name;
  for (const FieldDescriptor* field : path) {
    absl::StrAppend(&name, name.empty() ? "" : ".", field->name(),
                    field->is_repeated() ? "[0]" : "");
  }
  return name;
}

// Returns the message that contains the path's last field, creating any missing
// parents.
inline Message* HolderOf(const FieldPath& path, v1::RunConfig* config) {
  Message* message = config;
  for (size_t i = 0; i + 1 < path.size(); ++i) {
    const Reflection& r = *message->GetReflection();
    if (!path[i]->is_repeated()) {
      message = r.MutableMessage(message, path[i]);
    } else if (r.FieldSize(*message, path[i]) > 0) {
      message = r.MutableRepeatedMessage(message, path[i], 0);
    } else {
      message = r.AddMessage(message, path[i]);
    }
  }
  return message;
}

// Returns the last field's value as text, or an empty string if it is unset.
inline std::string ValueAt(const FieldPath& path, v1::RunConfig* config) {
  const Message& message = *HolderOf(path, config);
  const FieldDescriptor* const field = path.back();
  const Reflection& get = *message.GetReflection();
  const int size = field->is_repeated() ? get.FieldSize(message, field)
                                        : get.HasField(message, field);
  google::protobuf::TextFormat::Printer printer;
  printer.SetSingleLineMode(true);
  std::string values;
  for (int i = 0; i < size; ++i) {
    std::string value;
    printer.PrintFieldValueToString(message, field,
                                    field->is_repeated() ? i : -1, &value);
    absl::StrAppend(
        &values, i == 0 ? "" : ", ",
        field->message_type() ? absl::StrCat("{", value, "}") : value);
  }
  return values;
}

}  // namespace parley

#endif  // PARLEY_TESTS_UNIT_CONFIG_RUN_FIELDS_H_
