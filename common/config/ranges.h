// The range of every number in a run file, as its option `setting` states it.
#ifndef PARLEY_COMMON_CONFIG_RANGES_H_
#define PARLEY_COMMON_CONFIG_RANGES_H_

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include <limits>
#include <optional>
#include <string>
#include <vector>

#include "common/config/complaints.h"

namespace parley {

struct Range {
  double low = std::numeric_limits<double>::lowest();
  double high = std::numeric_limits<double>::max();
  bool low_open = false;   // low itself is not allowed
  bool high_open = false;  // high itself is not allowed
  bool required = false;

  bool Holds(double x) const;    // false for NaN and infinity
  std::string ToString() const;  // "must be > 0 and <= 1"
};

// Returns nothing if the field states no range. For a number, that is a bug.
std::optional<Range> FindRange(const google::protobuf::FieldDescriptor& field);

// A number as people write it: 1.5, 20000, 1e+09.
std::string FormatNumber(double x);

// Adds to *problems the numbers and enum values in `message`, a run or a study,
// that are out of range or missing. Their paths begin with `prefix`.
void CheckRanges(const google::protobuf::Message& message,
                 const std::string& prefix, std::vector<Problem>* problems);

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_RANGES_H_
