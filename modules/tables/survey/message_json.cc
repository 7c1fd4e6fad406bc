#include "modules/tables/survey/message_json.h"

#include <google/protobuf/util/json_util.h>

#include <utility>

namespace parley {
namespace {

// `index` selects the element of a repeated field.
Json JsonOfField(const google::protobuf::Message& message,
                 const google::protobuf::FieldDescriptor* field, int index) {
  using Field = google::protobuf::FieldDescriptor;
  const google::protobuf::Reflection& reflection = *message.GetReflection();
#define PARLEY_FIELD(Type)                                                    \
  (field->is_repeated() ? reflection.GetRepeated##Type(message, field, index) \
                        : reflection.Get##Type(message, field))
  switch (field->cpp_type()) {
    case Field::CPPTYPE_INT32:
      return PARLEY_FIELD(Int32);
    case Field::CPPTYPE_INT64:
      return PARLEY_FIELD(Int64);
    case Field::CPPTYPE_UINT32:
      return PARLEY_FIELD(UInt32);
    case Field::CPPTYPE_UINT64:
      return PARLEY_FIELD(UInt64);
    case Field::CPPTYPE_DOUBLE:
      return PARLEY_FIELD(Double);
    case Field::CPPTYPE_FLOAT:
      return double{PARLEY_FIELD(Float)};
    case Field::CPPTYPE_BOOL:
      return PARLEY_FIELD(Bool);
    case Field::CPPTYPE_ENUM:
      return PARLEY_FIELD(Enum)->name();
    case Field::CPPTYPE_STRING:
      return PARLEY_FIELD(String);
    case Field::CPPTYPE_MESSAGE:
      return JsonOfMessage(PARLEY_FIELD(Message));
  }
#undef PARLEY_FIELD
  return {};
}

}  // namespace

Json JsonOfMessage(const google::protobuf::Message& message) {
  const google::protobuf::Reflection& reflection = *message.GetReflection();
  Json json = Json::Object();
  for (int i = 0; i < message.GetDescriptor()->field_count(); ++i) {
    const auto* const field = message.GetDescriptor()->field(i);
    Json value;
    if (field->is_repeated()) {
      value = Json::Array();
      for (int k = 0; k < reflection.FieldSize(message, field); ++k) {
        value.Add(JsonOfField(message, field, k));
      }
    } else if (!field->has_presence() || reflection.HasField(message, field)) {
      value = JsonOfField(message, field, 0);
    }
    json.Set(field->name(), std::move(value));
  }
  return json;
}

bool MessageOfJson(const Json& json, google::protobuf::Message* message) {
  google::protobuf::util::JsonParseOptions options;
  options.ignore_unknown_fields = true;
  return json.is_object() && google::protobuf::util::JsonStringToMessage(
                                 json.ToString(), message, options)
                                 .ok();
}

}  // namespace parley
