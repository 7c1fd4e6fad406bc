#include "common/config/stated_defaults.h"

#include <google/protobuf/text_format.h>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "parley/v1/setting.pb.h"

namespace parley {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using google::protobuf::Reflection;

// Returns a name such as "Topology.Grid.rows".
absl::string_view NameWithoutPackage(const FieldDescriptor& field) {
  return absl::string_view(field.full_name())
      .substr(field.file()->package().size() + 1);
}

void FillStatedDefault(const FieldDescriptor& field, Message* message) {
  const Reflection& get = *message->GetReflection();
  if (get.HasField(*message, &field)) return;
  const v1::Setting& setting = field.options().GetExtension(v1::setting);
  if (const auto* oneof = field.real_containing_oneof(); oneof != nullptr) {
    if (setting.default_choice() && !get.HasOneof(*message, oneof)) {
      get.MutableMessage(message, &field);
    }
    return;
  }
  if (setting.default_().empty()) return;
  if (!google::protobuf::TextFormat::ParseFieldValueFromString(
          setting.default_(), &field, message)) {
    Fatal(__FILE__, __LINE__,
          absl::StrCat(field.full_name(), " has the invalid default ",
                       setting.default_()));
  }
}

}  // namespace

void FillStatedDefaults(Message* message,
                        absl::Span<const absl::string_view> skip) {
  const Reflection& get = *message->GetReflection();
  for (int i = 0; i < message->GetDescriptor()->field_count(); ++i) {
    const FieldDescriptor& field = *message->GetDescriptor()->field(i);
    if (absl::c_linear_search(skip, NameWithoutPackage(field))) continue;
    if (!field.is_repeated()) FillStatedDefault(field, message);
    if (field.message_type() == nullptr || field.is_map()) continue;
    if (field.is_repeated()) {
      for (int k = 0; k < get.FieldSize(*message, &field); ++k) {
        FillStatedDefaults(get.MutableRepeatedMessage(message, &field, k),
                           skip);
      }
    } else if (get.HasField(*message, &field)) {
      FillStatedDefaults(get.MutableMessage(message, &field), skip);
    }
  }
}

}  // namespace parley
