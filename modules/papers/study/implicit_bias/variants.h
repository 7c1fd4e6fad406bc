// Translates the algorithms of the Local-GD study into run file settings.
#ifndef PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_VARIANTS_H_
#define PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_VARIANTS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "modules/papers/study/implicit_bias/plan.h"

namespace parley::implicit_bias {

// An algorithm whose own parameters are fixed, but not yet L and η.
struct Variant {
  StudyPoint point;
  v1::LocalAlgorithm local;
  v1::Aggregation aggregation;  // only the optimizer is set
  bool takes_steps = false;
  bool takes_rules = false;
  std::optional<int64_t> rounds = {};
};

// Returns the variants to which one entry of the study file expands.
std::vector<Variant> VariantsOf(const Algorithm& algorithm);

// Returns a part of a cell's name, such as "fixed0.1".
std::string Numbered(absl::string_view name, double x);

}  // namespace parley::implicit_bias

#endif  // PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_VARIANTS_H_
