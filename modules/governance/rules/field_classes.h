// What each field of a run file means for a site's request for approval, its
// record, and a study's plan. modules/governance/tests/field_classes.txt lists
// them all.
#ifndef PARLEY_MODULES_GOVERNANCE_RULES_FIELD_CLASSES_H_
#define PARLEY_MODULES_GOVERNANCE_RULES_FIELD_CLASSES_H_

#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "parley/v1/run.pb.h"

namespace parley {

struct FieldClass {
  enum Display {
    kHidden,  // It changes nothing that a site sends.
    kStated,  // The request states it in words.
    kListed,  // The request lists it, unless it has its default.
  };
  Display display = kListed;
  // A plan allows any value, or DifferencesFromPlan checks the value.
  bool in_plans = false;
};

// `path` has no indices, as in "data.derive.name".
FieldClass ClassOfField(absl::string_view path);

// Returns the run's kListed fields in one line of a run file.
std::string ListedSettings(const v1::RunConfig& config);

// Returns the paths of the run's fields that no plan can allow.
std::vector<std::string> FieldsOutsidePlans(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_RULES_FIELD_CLASSES_H_
