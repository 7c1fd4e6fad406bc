// Protobuf checks strings for UTF-8 when it parses, not when it serializes, so
// one Latin-1 byte from a file or terminal makes a whole message unreadable.
// All outgoing messages therefore pass through these functions.
#ifndef PARLEY_COMMON_WIRE_VALID_TEXT_H_
#define PARLEY_COMMON_WIRE_VALID_TEXT_H_

#include <google/protobuf/message.h>

#include <string>

namespace parley {

// Replaces invalid UTF-8 in the message's strings with U+FFFD.
void MakeTextValid(google::protobuf::Message* message);

// Serializes the message with invalid UTF-8 replaced.
std::string Serialize(const google::protobuf::Message& message);

}  // namespace parley

#endif  // PARLEY_COMMON_WIRE_VALID_TEXT_H_
