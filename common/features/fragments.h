// The parts of the model that take turns in a run with loop.fragments.
#ifndef PARLEY_COMMON_FEATURES_FRAGMENTS_H_
#define PARLEY_COMMON_FEATURES_FRAGMENTS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/types/span.h"
#include "common/config/model_options.h"
#include "common/model/parameters.h"
#include "common/privacy/fixed_point.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Consecutive elements of the tensors that travel.
struct Fragment {
  int64_t begin = 0, end = 0;
  // A tensor that is cut keeps its name, and has fewer rows.
  ParameterSpec spec;
  std::string payload;  // Its name in a download.

  // These return the parts within the fragment, relative to its start.
  std::vector<ElementRange> Restrict(
      absl::Span<const ElementRange> ranges) const;
  SumLayout Restrict(const SumLayout& layout) const;
};

// Cuts the tensors of `spec` that are not LOCAL as common/wire/FORMAT.md
// specifies. A run without loop.fragments has one fragment. If the model has
// too few rows, some are empty.
std::vector<Fragment> FragmentsOf(const v1::RunConfig& config,
                                  const ParameterSpec& spec);

// Returns the element for the fragment that `round` updates, from a list with
// one element for each fragment.
template <typename List>
auto& ForRound(List& list, int64_t round) {
  return list[(static_cast<uint64_t>(round) - 1) % list.size()];
}

// Returns the number of elements in the largest fragment.
int64_t LargestFragment(absl::Span<const Fragment> fragments);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_FRAGMENTS_H_
