// Turns the noised counts of an evaluation into scores.
#ifndef PARLEY_COMMON_REPORT_NOISED_SCORES_H_
#define PARLEY_COMMON_REPORT_NOISED_SCORES_H_

#include <array>
#include <map>
#include <string>

#include "parley/v1/run.pb.h"

namespace parley {

inline constexpr char kTooNoisy[] =
    "the evaluation is too noisy to report; a later run needs more held-out "
    "rows, fewer evaluations or a higher privacy.dp.evaluation_share";

// `counts` has the units, the correct ones and their scaled loss, each with
// `noises` independent noises. Returns the scores and their standard
// deviations, or nothing if they are too noisy.
std::map<std::string, double> NoisedScores(const v1::RunConfig& config,
                                           const std::array<double, 3>& counts,
                                           double noise_multiplier,
                                           double noises);

}  // namespace parley

#endif  // PARLEY_COMMON_REPORT_NOISED_SCORES_H_
