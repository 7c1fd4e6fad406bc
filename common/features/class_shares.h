// With local.pooled_classes, each site reports the share of each class in its
// rows as a metric. Their means by rows come back as values of the later tasks.
#ifndef PARLEY_COMMON_FEATURES_CLASS_SHARES_H_
#define PARLEY_COMMON_FEATURES_CLASS_SHARES_H_

#include <map>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"

namespace parley {

// A round has at most 1,000 metrics.
inline constexpr int kMaxPooledClasses = 900;

inline std::string ClassShareName(size_t index) {
  return absl::StrCat("class_share.", index);
}

// Returns the shares among these metrics or values, or none.
inline std::vector<double> ClassSharesIn(
    const std::map<std::string, double>& numbers) {
  std::vector<double> shares;
  for (auto found = numbers.find(ClassShareName(0)); found != numbers.end();
       found = numbers.find(ClassShareName(shares.size()))) {
    shares.push_back(found->second);
  }
  return shares;
}

inline void AddClassShares(const std::vector<double>& shares,
                           std::map<std::string, double>& numbers) {
  for (size_t i = 0; i < shares.size(); ++i) {
    numbers[ClassShareName(i)] = shares[i];
  }
}

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_CLASS_SHARES_H_
