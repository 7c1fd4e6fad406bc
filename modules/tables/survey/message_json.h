// Converts the messages of results to and from JSON.
#ifndef PARLEY_MODULES_TABLES_SURVEY_MESSAGE_JSON_H_
#define PARLEY_MODULES_TABLES_SURVEY_MESSAGE_JSON_H_

#include <google/protobuf/message.h>

#include "common/base/json.h"

namespace parley {

// Returns an object with every field under its name in the .proto file. Unlike
// in protobuf's JSON form, 64-bit integers are numbers and unset fields are
// null. The message must have no maps and no bytes.
Json JsonOfMessage(const google::protobuf::Message& message);

// Ignores unknown keys. Returns false if a value has the wrong type.
bool MessageOfJson(const Json& json, google::protobuf::Message* message);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SURVEY_MESSAGE_JSON_H_
