#include "common/features/client_features.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>
#include <google/protobuf/unknown_field_set.h>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/config/hooks.h"
#include "common/features/descriptors/feature.h"

namespace parley {
namespace {

ClientFeature ClientFeatureOf(const features::Feature& feature) {
  const features::Capability& capability = *feature.capability;
  return {capability.name == nullptr ? feature.setting.path : capability.name,
          capability.only_with_part, capability.advice};
}

// Describes the first unknown field or enum value in the message at `path`.
// Returns an empty string if there is none.
std::string FindUnknown(const google::protobuf::Message& message,
                        const std::string& path) {
  const auto& reflection = *message.GetReflection();
  if (const auto& unknown = reflection.GetUnknownFields(message);
      !unknown.empty()) {
    return absl::StrCat("field number ", unknown.field(0).number(),
                        path.empty() ? "" : " in ", path);
  }
  std::vector<const google::protobuf::FieldDescriptor*> fields;
  reflection.ListFields(message, &fields);
  for (const auto* field : fields) {
    if (field->enum_type() == nullptr && field->message_type() == nullptr) {
      continue;
    }
    const std::string inner =
        absl::StrCat(path, path.empty() ? "" : ".", field->name());
    const bool list = field->is_repeated();
    const int size = list ? reflection.FieldSize(message, field) : 1;
    for (int i = 0; i < size; ++i) {
      if (field->enum_type() != nullptr) {
        const int value =
            list ? reflection.GetRepeatedEnumValue(message, field, i)
                 : reflection.GetEnumValue(message, field);
        if (field->enum_type()->FindValueByNumber(value) != nullptr) continue;
        return absl::StrCat("value number ", value, " of ", inner);
      }
      std::string found =
          FindUnknown(list ? reflection.GetRepeatedMessage(message, field, i)
                           : reflection.GetMessage(message, field),
                      inner);
      if (!found.empty()) return found;
    }
  }
  return "";
}

// Returns the module that describes the feature, or null.
const char* ModuleOfFeature(const std::string& name) {
  const auto matches = [&name](const features::Feature& feature) {
    return ClientFeatureOf(feature).name == name;
  };
  for (const auto& [owner, add] : HooksOf<RunHooks>().features) {
    std::vector<features::Feature> all = features::AllFeatures();
    const auto before = absl::c_count_if(all, matches);
    add(all);
    if (absl::c_count_if(all, matches) > before) return owner;
  }
  return nullptr;
}

}  // namespace

const std::vector<std::string>& ClientFeatureNames() {
  static const auto* const kNames = [] {
    auto* names = new std::vector<std::string>;
    for (const features::Feature& feature : features::AllFeatures()) {
      if (feature.capability->by == features::By::kAnyClient) continue;
      names->push_back(ClientFeatureOf(feature).name);
    }
    return names;
  }();
  return *kNames;
}

std::vector<std::string> TrainerIndependentFeatureNames() {
  std::vector<std::string> names;
  for (const features::Feature& feature : features::AllFeatures()) {
    if (feature.capability->by != features::By::kProgram) continue;
    names.push_back(ClientFeatureOf(feature).name);
  }
  return names;
}

std::vector<ClientFeature> RequiredFeatures(const v1::RunConfig& config) {
  std::vector<ClientFeature> required;
  for (const features::Feature& feature : features::AllFeatures()) {
    if (feature.capability->by == features::By::kAnyClient) continue;
    const features::Predicate when = feature.capability->when;
    if (when == nullptr ? feature.setting.used(config) : when(config)) {
      required.push_back(ClientFeatureOf(feature));
    }
  }
  return required;
}

absl::Status CheckFeatures(const std::vector<ClientFeature>& required,
                           const v1::Register& client) {
  const auto listed = [&client](const std::string& name) {
    return absl::c_linear_search(client.features(), name);
  };
  for (const ClientFeature& feature : required) {
    if (feature.only_with_part && !client.wants_part()) continue;
    if (listed(feature.name)) continue;
    if (const char* const owner = listed(kNoModulesFeature)
                                      ? ModuleOfFeature(feature.name)
                                      : nullptr) {
      return absl::FailedPreconditionError(
          absl::StrCat(feature.name, " needs the module ", owner,
                       ", which this client's build of Parley lacks"));
    }
    return absl::FailedPreconditionError(
        absl::StrCat("the run uses ", feature.name,
                     ", which this client does not support: use parley-client",
                     feature.advice));
  }
  return absl::OkStatus();
}

absl::Status CheckKnownFields(const v1::RunConfig& config) {
  if (const auto lacking = HooksOf<RunHooks>().find_unavailable(config);
      !lacking.empty()) {
    return absl::FailedPreconditionError(
        absl::StrCat(lacking[0].path, " ", lacking[0].text));
  }
  v1::RunConfig for_clients = config;
  for_clients.clear_aggregation();
  for_clients.clear_cohort();
  for_clients.clear_checkpoints();
  for_clients.clear_limits();
  const std::string unknown = FindUnknown(for_clients, "");
  if (unknown.empty()) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      "the run uses a setting that this client does not support (", unknown,
      "): update the client to the same Parley version as the coordinator"));
}

}  // namespace parley
