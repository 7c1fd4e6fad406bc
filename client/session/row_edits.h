// How a site changes its training rows, so that its answers reveal no person.
#ifndef PARLEY_CLIENT_SESSION_ROW_EDITS_H_
#define PARLEY_CLIENT_SESSION_ROW_EDITS_H_

#include <cstdint>
#include <map>

#include "common/data/dataset.h"

namespace parley {

struct RowEdits {
  bool empty() const { return !trains_on_all && constants.empty(); }

  // Gives these features of dense rows their constant values.
  template <typename T>
  void SetConstants(Examples<T>& rows) const {
    for (int64_t row = 0; row < rows.rows; ++row) {
      for (const auto& [feature, value] : constants)
        rows.dense[row * rows.features + feature] = static_cast<T>(value);
    }
  }

  // The site holds out no rows, whatever data.held_out says.
  bool trains_on_all = false;
  // The features that it withholds, and the value that replaces each of them.
  std::map<int64_t, double> constants = {};
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_ROW_EDITS_H_
