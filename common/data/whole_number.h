// Reads indices and counts from text files.
#ifndef PARLEY_COMMON_DATA_WHOLE_NUMBER_H_
#define PARLEY_COMMON_DATA_WHOLE_NUMBER_H_

#include <cmath>
#include <cstdint>
#include <optional>

#include "absl/strings/string_view.h"
#include "common/data/parse_number.h"

namespace parley {

// Accepts any spelling of a whole number, such as pandas' 1.0, R's 1e+05 and
// NumPy's 1.000000000000000000e+00. Returns nullopt for other text, and from
// 2^53 on, where a double no longer tells neighbours apart.
inline std::optional<int64_t> ParseWholeNumber(absl::string_view word) {
  double value = 0;
  if (ParseNumber(word, value) != nullptr || value != std::floor(value) ||
      std::fabs(value) >= 0x1p53) {
    return std::nullopt;
  }
  return static_cast<int64_t>(value);
}

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_WHOLE_NUMBER_H_
