// The descriptor of a feature: all that the validator, the handshake, the cost
// estimates, `parley approve` and the manual know about it.
#ifndef PARLEY_COMMON_FEATURES_DESCRIPTORS_FEATURE_H_
#define PARLEY_COMMON_FEATURES_DESCRIPTORS_FEATURE_H_

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "common/features/descriptors/property.h"
#include "parley/v1/run.pb.h"

namespace parley::features {

// A run with its defaults filled in. Its values may be invalid.
using Run = const v1::RunConfig&;
using Predicate = bool (*)(Run);

struct None {};
inline constexpr None kNone;

// A member that a descriptor cannot leave out. If it does not apply, the
// descriptor says kNone, which stands for T's default value.
template <typename T>
class Declared {
 public:
  Declared() = delete;
  Declared(None) : value_() {}
  Declared(T value) : value_(std::move(value)) {}

  const T& operator*() const { return value_; }
  const T* operator->() const { return &value_; }
  T* operator->() { return &value_; }

 private:
  T value_;
};

// The part of a run file that turns a feature on.
struct Setting {
  Setting(std::string path, std::function<bool(Run)> used,
          std::string qualifier = "")
      : path(std::move(path)),
        qualifier(std::move(qualifier)),
        used(std::move(used)) {}

  // Returns the feature's unique name, such as "cohort.fraction below 1".
  std::string Name() const {
    return qualifier.empty() ? path : path + " " + qualifier;
  }

  std::string path;       // The field that errors point at.
  std::string qualifier;  // Which of its values are meant, if not all.
  std::function<bool(Run)> used;
};

// Says that a feature needs or removes a property. An error reads "A cannot be
// combined with B: <why A needs it>, but <why B removes it>; <advice>".
struct Claim {
  Property property;
  const char* reason;        // A clause. In a need, "it" is the feature.
  const char* advice = "";   // What to do instead, if it is not obvious.
  Predicate when = nullptr;  // If set, the claim holds only for these runs.
};
using Claims = std::vector<Claim>;

// Refuses one other feature, for a reason that concerns only this pair.
struct Exclusion {
  const char* name;  // The other feature's Setting::Name.
  const char* reason;
  Predicate when = nullptr;
};

// What carries a feature out at a client: the program, whatever its trainer is,
// or the trainer together with the data that it reads. kAnyClient means that
// clients have no part in it, or that all of them support it.
enum class By { kAnyClient, kProgram, kTrainer };

// What a client must announce in Register.features. See ClientFeature.
struct Capability {
  By by = By::kAnyClient;
  bool only_with_part = false;
  const char* name = nullptr;  // Null for the setting's path.
  const char* advice = "";
  Predicate when = nullptr;  // If set, it takes the place of Setting::used.
};

// The paragraphs of `parley approve` on what leaves a site, in their order.
enum class Topic {
  kSurvey,
  kStatistics,
  kDescription,
  kEachRound,
  kAfterFit,
  kStrategy,
  kEvaluation,
  kPersonal,
  kMetrics
};

// What a site is asked to take part in.
struct Request {
  const v1::RunConfig& run;
  bool surveys;        // The site would answer the survey.
  bool trains;         // It would do more than evaluate.
  bool noised;         // What it sends is differentially private.
  int64_t min_rows;    // The site's own threshold for statistics.
  bool pools = false;  // It leaves that threshold to a pooled description.
};

struct Disclosure {
  Topic topic;
  // Returns the paragraph, or an empty string if there is nothing to say.
  std::string (*text)(const Request&);
};
using Disclosures = std::vector<Disclosure>;

// What a feature adds to the costs of FedAvg with plain gradient steps. Sizes
// are in vectors as large as the shared tensors, unless stated otherwise.
struct Cost {
  int64_t payloads = 0;  // In each training task, and in each update.
  int64_t coordinator_vectors = 0;
  int64_t coordinator_float64_vectors = 0;
  int64_t coordinator_vectors_per_update = 0;
  int64_t coordinator_bytes_per_pair = 0;  // For each ordered pair of updates.
  int64_t client_vectors = 0;
  int64_t client_models = 0;       // These include the tensors that stay local.
  int64_t copies_per_payload = 0;  // At the coordinator and at each client.
  int64_t trained_models = 0;      // That a client trains and evaluates.

  bool operator==(const Cost&) const = default;
};

struct Feature {
  Setting setting;
  Declared<Claims> needs;
  Declared<Claims> removes;
  Declared<Capability> capability;
  // What leaves a site besides the usual update, or instead of it.
  Declared<Disclosures> sends;
  // Whether clients keep state that advances only if their update counts.
  Declared<Predicate> keeps_state;
  Declared<Cost> cost;
  std::vector<Exclusion> excludes = {};
};

// Returns all descriptors. A feature precedes those whose paths lie within its
// own. Thread-safe.
const std::vector<Feature>& AllFeatures();

// Returns the sum of the costs of the features that the run uses.
Cost CostOf(Run run);

struct Paragraph {
  Topic topic;
  std::string text;
};

// Returns what would leave a site, ordered by topic. Of several features with a
// paragraph on one topic, the first in AllFeatures has the say.
std::vector<Paragraph> WhatLeavesASite(const Request& request);

}  // namespace parley::features

#endif  // PARLEY_COMMON_FEATURES_DESCRIPTORS_FEATURE_H_
