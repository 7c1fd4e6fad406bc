// The sentences that the Local-GD study may state about an arm.
#ifndef PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_FINDINGS_H_
#define PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_FINDINGS_H_

#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "modules/papers/study/implicit_bias/arms.h"
#include "modules/papers/study/report/sentence_table.h"

namespace parley::implicit_bias {

// Returns a sentence for each of these claims for which the arm has evidence:
//   "end"          its final distance to the limit, and centralized descent's
//   "rounds"       whether more rounds would change that
//   "local steps"  compared with the smallest L of its sweep
//   "algorithm"    compared with Local-GD
//   "partition"    compared with the least heterogeneous partition
//   "slope"        the slope of 1/gap in the last decade, and its change
//   "limit slope"  that slope compared with its derived limit
//   "loss"         f·t·γ² compared with 1
//   "bias"         the first-order formula, if the data is not separable
//   "predictions"  test predictions compared with centralized descent's
// Each sentence names the arm and its seed count. `arm` must be in `arms`.
std::vector<Sentence> FindingsOf(const Arm& arm, absl::Span<const Arm> arms);

// Returns the sentence for one claim; empty if there is none or `arm` is null.
Sentence FindingOf(const Arm* arm, absl::Span<const Arm> arms,
                   absl::string_view claim);

// Returns the text that tables show for a Sentence::condition.
std::string ConditionLabel(const std::string& condition);

}  // namespace parley::implicit_bias

#endif  // PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_FINDINGS_H_
