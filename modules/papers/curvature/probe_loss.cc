#include "modules/papers/curvature/probe_loss.h"

#include "modules/papers/curvature/batch_norm.h"

namespace parley {

void ProbeLoss::ForEachPiece(
    absl::FunctionRef<void(const Batch<double>&, double)> take) {
  of_piece_.resize(model_.spec().elements());
  for (const Batch<double>& piece : EqualBatches(rows_.All())) {
    stopped_ = stopped_ || (keep_going_ && !keep_going_());
    if (stopped_) return;
    take(piece,
         static_cast<double>(piece.rows) / static_cast<double>(rows_.rows()));
    failure_ = workspace_.TakeFailure();
    stopped_ = !failure_.ok();
  }
}

EvalSums ProbeLoss::Evaluate(const Point& w) {
  EvalSums sums;
  ForEachPiece([&](const Batch<double>& piece, double) {
    sums.Add(model_.Evaluate(w, piece, workspace_));
  });
  return sums;
}

double ProbeLoss::Gradient(const Point& w, Point* gradient) {
  gradient->assign(w.size(), 0);
  double loss = 0;
  ForEachPiece([&](const Batch<double>& piece, double share) {
    loss += share * model_.LossAndGradient(w, piece, absl::MakeSpan(of_piece_),
                                           workspace_);
    AddMultiple(share, of_piece_, gradient);
  });
  return loss;
}

Point ProbeLoss::HessianTimes(const Point& w, const Point& v) {
  Point product(w.size());
  ForEachPiece([&](const Batch<double>& piece, double share) {
    model_.HessianVectorProduct(w, v, piece, absl::MakeSpan(of_piece_),
                                workspace_);
    AddMultiple(share, of_piece_, &product);
  });
  return product;
}

}  // namespace parley
