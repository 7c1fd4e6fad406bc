// What theory says of Local-GD on linear models, to be held against what was
// measured. That it tends to the centralized direction is of arXiv 2412.07971
// (abstract); the formulas here are derived, not taken from it.
#ifndef PARLEY_MODULES_PAPERS_ANALYSIS_IMPLICIT_BIAS_THEORY_H_
#define PARLEY_MODULES_PAPERS_ANALYSIS_IMPLICIT_BIAS_THEORY_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "modules/papers/analysis/least_squares.h"
#include "modules/papers/analysis/max_margin.h"
#include "modules/papers/analysis/signed_rows.h"

namespace parley {

// -------------------------------------------------- separable: w ≈ ŵ·ln t + w̃

// (derived) What a round adds to the clock t. Once the gradient g hardly
// changes within a round, L steps u ← (1 − ημ)·u − η·g from u = 0 end at −g
// times (1 − (1 − ημ)^L)/μ, which is ηL without FedProx's μ. Nothing where ημ
// >= 2: those steps do not settle.
std::optional<double> TimeOfRound(double step_size, int64_t steps,
                                  double proximal);

// A run as measured: one number a round that was measured, t rising.
struct DirectionCurve {
  std::vector<double> t;         // rounds times TimeOfRound
  std::vector<double> gap;       // DirectionGap to the max-margin direction
  std::vector<double> norm;      // ‖w‖
  std::vector<double> log_loss;  // ln f
};

// A curve against ln t over its last factor of ten. It bends, and its points
// are no sample: a standard error of `line` would mean nothing.
struct DecadeSlope {
  LineFit line;
  // The slope between any two of its points is within this of the line's.
  double within = 0;
  std::optional<double> before;  // the slope in the factor of ten before
};

struct DirectionFits {
  int64_t first = 0;        // index of the first point that was fitted
  DecadeSlope inverse_gap;  // of 1/gap; (derived) see LimitOffset
  DecadeSlope norm;         // of ‖w‖; (derived) it tends to 1/γ
  // (derived) f·t·γ² tends to 1: its least and most over the last factor of
  // ten, and its last value.
  double loss_least = 0;
  double loss_most = 0;
  double loss_last = 0;
};

// FailedPrecondition: less than a factor of ten, fewer than 3 points in it, or
// w stands still.
absl::StatusOr<DirectionFits> FitDirection(const DirectionCurve& curve,
                                           double margin);

// (derived) With ŵ = Σ α_n z_n and every row's weight c_n in f, z_n·w̃ =
// ln(c_n/α_n) on the support vectors, from which the gap tends to
// γ·‖w̃ − its part along ŵ‖/ln t.
struct LimitOffset {
  // 1/gap grows by so much as ln t grows by 1.
  double inverse_gap_slope = 0;
  // False: there are rows beside the span of the support vectors. What w̃ has
  // there depends on the whole path, and the slope above is the most that the
  // limit can be. On the way there it may be more.
  bool spans_rows = false;
};

// `weights`: c_n, one a row, > 0. FailedPrecondition: the rows are not
// separable, some dual is next to 0 or not unique, so that w̃ is not defined by
// it, w̃ lies along ŵ, or there are too many support vectors.
absl::StatusOr<LimitOffset> FindLimitOffset(const SignedRows& rows,
                                            absl::Span<const double> weights,
                                            const MaxMargin& max_margin);

// m, the least z·ŵ of the rows that are not on the margin, where it is 1;
// infinite if all are. (derived) Such a row pulls with t^−m against the 1/t of
// those, so that what LimitOffset leaves out falls like t^−(m−1).
double NextMargin(const SignedRows& rows, const MaxMargin& max_margin);

// -------------------------------------------------------------- not separable

// (derived) To first order in η, L local steps move the fixed point of Local-GD
// on the logistic loss from the minimum w* to w* + (η(L−1)/2)·direction, with
// direction = H⁻¹·Σ p_i H_i ∇f_i(w*): the gradients and Hessians of the
// clients' mean losses f_i, and H = Σ p_i H_i. `shares`: p_i >= 0, their sum 1;
// a client without rows is left out. Dense: features³ operations.
// FailedPrecondition: H is singular; more than kMaxBiasFeatures features.
inline constexpr int64_t kMaxBiasFeatures = 1500;
absl::StatusOr<std::vector<double>> FirstOrderBias(
    absl::Span<const SignedRows> clients, absl::Span<const double> shares,
    absl::Span<const double> minimum);

// β, the largest eigenvalue of any H_i, by power iteration. (derived)
// FirstOrderBias expands (1 − ηH_i)^L, and so needs ηLβ well below 1.
double LargestCurvature(absl::Span<const SignedRows> clients,
                        absl::Span<const double> minimum);

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_ANALYSIS_IMPLICIT_BIAS_THEORY_H_
