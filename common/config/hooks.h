// What modules add to the defaults and rules of run files.
#ifndef PARLEY_COMMON_CONFIG_HOOKS_H_
#define PARLEY_COMMON_CONFIG_HOOKS_H_

#include <string>
#include <utility>
#include <vector>

#include "common/base/hooks.h"
#include "common/config/complaints.h"
#include "common/config/workload.h"

namespace parley {

namespace features {
struct Feature;
}  // namespace features

// The entry in Register.features of a client that was built without modules.
inline constexpr char kNoModulesFeature[] = "no_modules";

struct RunHooks {
  using Run = const v1::RunConfig&;
  using Rules = std::vector<void (*)(Run, Complaints&)>;

  // Returns the settings of a run or a site that need a module that this build
  // lacks.
  Hook<std::vector<Problem>(const google::protobuf::Message&)> find_unavailable;

  std::vector<Workload> workloads;  // A later one takes precedence.
  // A module's name, and what inserts its descriptors into the features.
  std::vector<std::pair<const char*, void (*)(std::vector<features::Feature>&)>>
      features;
  // These run before and after the defaults of run.proto are filled in.
  Hook<void(v1::RunConfig*)> imply_settings, derive_defaults;
  // These follow the framework's rules on the data, on combinations of
  // features, and on the clients.
  Rules data_rules, method_rules, question_rules;
  // Returns what the run's `describe` asks, in a few words.
  Hook<std::string(Run)> description_title;
};

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_HOOKS_H_
