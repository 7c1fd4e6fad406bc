// The tables of descriptors, and what they share.
#ifndef PARLEY_COMMON_FEATURES_DESCRIPTORS_TABLES_H_
#define PARLEY_COMMON_FEATURES_DESCRIPTORS_TABLES_H_

#include <google/protobuf/descriptor.h>

#include <array>
#include <string>
#include <utility>
#include <vector>

#include "common/features/descriptors/feature.h"

namespace parley::features {

using enum Property;

std::vector<Feature> MessageFeatures();
std::vector<Feature> PrivacyFeatures();
std::vector<Feature> GossipFeatures();
std::vector<Feature> LocalFeatures();
std::vector<Feature> LoopFeatures();
std::vector<Feature> AggregationFeatures();
std::vector<Feature> WireFeatures();
std::vector<Feature> RoundFeatures();
std::vector<Feature> DataFeatures();

// In the order of AllFeatures.
inline constexpr std::array kTables = {
    PrivacyFeatures, GossipFeatures,      LocalFeatures,
    LoopFeatures,    AggregationFeatures, WireFeatures,
    RoundFeatures,   MessageFeatures,     DataFeatures};

// Inserts a module's descriptors before the feature with this name.
void InsertBefore(const std::string& name, const std::vector<Feature>& added,
                  std::vector<Feature>& all);

// Returns the fields of a oneof of `Message`.
template <typename Message>
std::vector<const google::protobuf::FieldDescriptor*> ChoicesOf(
    const std::string& oneof) {
  const auto& choices = *Message::descriptor()->FindOneofByName(oneof);
  std::vector<const google::protobuf::FieldDescriptor*> fields;
  for (int i = 0; i < choices.field_count(); ++i) {
    fields.push_back(choices.field(i));
  }
  return fields;
}

inline bool Always(Run) { return true; }

// Returns the end of the sentence that describes an update to a site.
inline const char* UpdateDetails(const Request& request) {
  return request.noised ? ", with noise."
                        : ", the number of rows and the training loss.";
}

// The usual reason for needing kCurrentModel.
inline constexpr char kNeedsPreviousRound[] =
    "its next round needs the result of the previous one";

// Advice for the capabilities that the pure-Python client lacks.
inline constexpr char kNativeClient[] =
    "; a Python client needs that program to be installed, and must not pass "
    "native=False";

// Describes a setting that only restricts the others. It needs no capability,
// sends nothing, keeps no state and costs nothing.
inline Feature Constraint(Setting setting, Claims needs, Claims removes = {}) {
  return {.setting = std::move(setting),
          .needs = std::move(needs),
          .removes = std::move(removes),
          .capability = kNone,
          .sends = kNone,
          .keeps_state = kNone,
          .cost = kNone};
}

// Describes an option that changes nothing but what a client must support.
inline Feature ClientOption(Setting setting, Capability capability) {
  Feature feature = Constraint(std::move(setting), {});
  feature.capability = capability;
  return feature;
}

}  // namespace parley::features

#endif  // PARLEY_COMMON_FEATURES_DESCRIPTORS_TABLES_H_
