// model.positive_class. Models and measures take the second of two classes for
// the positive one, so the setting works by ordering model.class_names.
#ifndef PARLEY_COMMON_SETUP_POSITIVE_CLASS_H_
#define PARLEY_COMMON_SETUP_POSITIVE_CLASS_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Makes model.positive_class, if it is set, the second class. Call it once the
// classes are known. It names numbered classes if their order has to change.
// Returns InvalidArgument, and changes nothing, if the model does not have two
// classes of which that is one.
absl::Status OrderClasses(v1::Model& model);

// Returns the label of the second class, or "" unless the model has two.
std::string PositiveClassOf(const v1::Model& model);

// Returns whether two labels name the same class, as TargetMap matches them.
bool IsSameLabel(const std::string& a, const std::string& b);

// Returns the index of that class. An exact match comes first.
std::optional<size_t> FindLabel(const std::vector<std::string>& labels,
                                const std::string& label);

}  // namespace parley

#endif  // PARLEY_COMMON_SETUP_POSITIVE_CLASS_H_
