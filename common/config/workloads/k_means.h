// What the layers of model.k_means agree on.
#ifndef PARLEY_COMMON_CONFIG_WORKLOADS_K_MEANS_H_
#define PARLEY_COMMON_CONFIG_WORKLOADS_K_MEANS_H_

namespace parley::k_means {

// The two questions. Round 1 asks for the moments, and each later one for a
// step from the task's model.
inline constexpr char kMoments[] = "moments";
inline constexpr char kStep[] = "step";

// The entries of an answer. For the moments, all rows form one cluster.
inline constexpr char kSizes[] = "sizes";  // By cluster.
inline constexpr char kSums[] = "sums";    // By cluster and feature.
// Only for the moments, by feature.
inline constexpr char kSquares[] = "squares";

inline constexpr char kResultFile[] = "k_means.json";

}  // namespace parley::k_means

#endif  // PARLEY_COMMON_CONFIG_WORKLOADS_K_MEANS_H_
