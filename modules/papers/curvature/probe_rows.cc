#include "modules/papers/curvature/probe_rows.h"

#include <algorithm>
#include <cstdint>
#include <utility>
#include <vector>

#include "common/base/random.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/setup/build.h"

namespace parley {
namespace {

template <typename T>
absl::StatusOr<std::vector<Dataset<T>>> LoadSets(v1::RunConfig config) {
  const v1::AverageDirection& asked = config.diagnostics().average_direction();
  std::vector<Dataset<T>> sets;
  if (ProbesTrainingRows(config)) {
    PARLEY_ASSIGN_OR_RETURN(const Partitioned<T> all, LoadAllParts<T>(config));
    for (int64_t i = 0; i < all.parts(); ++i) sets.push_back(all.train(i));
    return sets;
  }
  if (asked.has_probe()) *config.mutable_data()->mutable_test() = asked.probe();
  PARLEY_ASSIGN_OR_RETURN(sets.emplace_back(), LoadTest<T>(config));
  return sets;
}

template <typename T>
void AppendRow(const Batch<T>& from, int64_t row, Examples<double>* to) {
  ++to->rows;
  to->features = from.features;
  to->sparse = from.sparse();
  to->target.push_back(from.target[row]);
  if (!from.sparse()) {
    const T* const begin = from.dense + row * from.features;
    to->dense.insert(to->dense.end(), begin, begin + from.features);
    return;
  }
  if (to->row_begin.empty()) to->row_begin.push_back(0);
  const int64_t begin = from.row_begin[row], end = from.row_begin[row + 1];
  to->column.insert(to->column.end(), from.column + begin, from.column + end);
  to->value.insert(to->value.end(), from.value + begin, from.value + end);
  to->row_begin.push_back(std::ssize(to->value));
}

// Read as the run reads rows, so that they are rounded alike.
template <typename T>
absl::StatusOr<Dataset<double>> DrawRows(const v1::RunConfig& config) {
  PARLEY_ASSIGN_OR_RETURN(const std::vector<Dataset<T>> sets,
                          LoadSets<T>(config));
  int64_t left = 0;
  for (const Dataset<T>& set : sets) left += set.rows();
  const int64_t wanted =
      std::min(left, config.diagnostics().average_direction().rows());
  if (wanted < 1) return absl::InvalidArgumentError("the data set has no rows");
  Examples<double> drawn;
  if (!sets.front().sparse()) {
    // CheckDenseSize counts floats, and a double takes two.
    PARLEY_RETURN_IF_ERROR(CheckDenseSize(2 * wanted, sets.front().features()));
    drawn.dense.reserve(wanted * sets.front().features());
  }
  Rng rng(config.seed(), "probe");
  for (const Dataset<T>& set : sets) {
    for (int64_t row = 0; row < set.rows(); ++row, --left) {
      if (std::cmp_less(rng.Below(left), wanted - drawn.rows)) {
        AppendRow(set.All(), row, &drawn);
      }
    }
  }
  return Dataset<double>(std::move(drawn));
}

}  // namespace

absl::StatusOr<Dataset<double>> LoadProbeRows(const v1::RunConfig& config) {
  return DTypeOf(config) == DType::kFloat32 ? DrawRows<float>(config)
                                            : DrawRows<double>(config);
}

}  // namespace parley
