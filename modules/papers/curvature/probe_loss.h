// L, a model's mean loss over fixed rows, with its first two derivatives.
#ifndef PARLEY_MODULES_PAPERS_CURVATURE_PROBE_LOSS_H_
#define PARLEY_MODULES_PAPERS_CURVATURE_PROBE_LOSS_H_

#include <functional>
#include <utility>

#include "absl/functional/function_ref.h"
#include "common/data/dataset.h"
#include "common/model/model.h"
#include "modules/papers/curvature/point.h"

namespace parley {

// Processes the rows in chunks, so memory use does not grow with their number.
// Not thread-safe.
class ProbeLoss {
 public:
  // Borrows `model`, which must have no buffers. `rows` must not be empty.
  // `keep_going`, unless null, is called before each chunk.
  ProbeLoss(const Model<double>* model, Dataset<double> rows,
            std::function<bool()> keep_going = nullptr)
      : model_(*model),
        rows_(std::move(rows)),
        keep_going_(std::move(keep_going)) {}

  const Model<double>& model() const { return model_; }
  // True once `keep_going` returned false or the model failed. Later results
  // are invalid.
  bool stopped() const { return stopped_; }
  const absl::Status& failure() const { return failure_; }

  EvalSums Evaluate(const Point& w);
  // Returns L(w).
  double Gradient(const Point& w, Point* gradient);
  // Returns H·v, where H is the Hessian of L at w.
  Point HessianTimes(const Point& w, const Point& v);

 private:
  // Calls `take` with each chunk and its fraction of the rows.
  void ForEachPiece(
      absl::FunctionRef<void(const Batch<double>&, double share)> take);

  const Model<double>& model_;
  const Dataset<double> rows_;
  const std::function<bool()> keep_going_;
  bool stopped_ = false;
  absl::Status failure_;
  Workspace<double> workspace_;
  Point of_piece_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_CURVATURE_PROBE_LOSS_H_
