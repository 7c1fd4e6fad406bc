// The sum of clipped gradients in one step of DP-SGD.
#ifndef PARLEY_COMMON_MODEL_CLIPPED_SUM_H_
#define PARLEY_COMMON_MODEL_CLIPPED_SUM_H_

#include <cstdint>
#include <vector>

#include "absl/types/span.h"
#include "common/model/local_solver.h"
#include "common/model/model.h"

namespace parley {

// Gradients are clipped to this fraction of the clipping norm C. The rest is a
// margin for rounding, which a new unit changes for the other units too.
//
// At most 256 gradients are added in float, with an error of at most
// 256²/2 · 2^-24 · C = C/512, and these blocks are added in double. If the
// units come in a random order, a new one in effect takes another's place and
// sends that one to the end. This changes two blocks, and so costs at most
// 4 · C/512 = 0.79 % of C. The remainder covers the norms, and the final
// rounding to float of a sum that is up to 16,000 · C long.
inline constexpr double kClippedFraction = 0.99;

// Returns whether the model takes all of the unit's rows (see TakesRow). The
// model must have clipping().
template <typename T>
bool TakesUnit(const Model<T>& model, const Batch<T>& all,
               absl::Span<const int64_t> rows);

// Sums the gradients of units, each clipped. A unit is one row or several, and
// its gradient is the mean over them. A unit adds nothing if the model does not
// take it, or if its squared norm is not a finite T. The memory needed does not
// grow with the number of units. Thread-compatible.
template <typename T>
class ClippedSum {
 public:
  // `model` must have clipping(). It, `source` and `w` are borrowed; `w` may
  // change between a Finish and the next Add. `class_weights` may be empty.
  ClippedSum(const Model<T>& model, BatchSource<T>& source,
             absl::Span<const T> w, absl::Span<const double> class_weights,
             double clip_norm);

  // Adds the unit that consists of these rows of the source, at least one.
  void Add(absl::Span<const int64_t> rows);
  // Writes the sum, which has the size of `w`, and starts a new one.
  void Finish(absl::Span<T> sum);

 private:
  Batch<T> Gather(absl::Span<const int64_t> rows);
  void AddWaitingRows();

  const Model<T>& model_;
  BatchSource<T>& source_;
  const absl::Span<const T> w_;
  const std::vector<T> class_weights_;
  const double limit_;
  Workspace<T> workspace_;
  std::vector<int64_t> waiting_;  // Units of one row, until a block is full.
  std::vector<T> part_;           // A block's sum, or one unit's gradient.
  std::vector<double> total_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_MODEL_CLIPPED_SUM_H_
