// What modules add to the reading of data.
#ifndef PARLEY_COMMON_DATA_HOOKS_H_
#define PARLEY_COMMON_DATA_HOOKS_H_

#include <tuple>
#include <utility>

#include "common/base/hooks.h"
#include "common/data/csv/csv_options.h"
#include "common/data/dataset.h"
#include "common/data/row_filter.h"
#include "common/data/targets.h"

namespace parley {

// These are LoadTargets, LoadRows and LoadWhole of source.h, for tables.
struct DataHooks {
  template <typename T>
  using Rows = Hook<absl::StatusOr<Examples<T>>(const CsvOptions&, RowFilter)>;
  template <typename T>
  using Whole = Hook<absl::StatusOr<std::pair<Examples<T>, SourceTargets>>(
      const CsvOptions&)>;

  Hook<absl::StatusOr<SourceTargets>(const CsvOptions&)> load_targets;
  std::tuple<Rows<float>, Rows<double>, Whole<float>, Whole<double>> load;
};

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_HOOKS_H_
