// The figures of the Local-GD study. A figure without data has no panels.
#ifndef PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_FIGURES_H_
#define PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_FIGURES_H_

#include <string>

#include "modules/papers/study/implicit_bias/results.h"
#include "modules/papers/study/report/figure.h"

namespace parley::implicit_bias {

// A column of the cells, or a number of the arms.
struct Quantity {
  std::string name, label;
  bool log = true;
};

// Plots `y` over the runs, with a panel per sweep and a line per level. Shows
// the exact solvers if `exact`, and otherwise the algorithms that take steps.
// `y` is a column of the cells, "inverse_gap" or "loss_product".
Figure CurveFigure(const StudyResults& results, const Quantity& x,
                   const Quantity& y, bool exact = false);

// Plots final values against L, with a panel per quantity and a line per sweep.
Figure EndFigure(absl::Span<const Arm> arms,
                 absl::Span<const Quantity> quantities);

// Plots final values against L (|ln λ| if `exact`), with a panel per sweep and
// a line per quantity.
Figure SweepFigure(absl::Span<const Arm> arms,
                   absl::Span<const Quantity> quantities,
                   const std::string& label, bool exact = false);

// Plots the gaps of modified_steps next to those of the exact solve, with a
// panel per sweep, and then the distance between their final models against L.
Figure StepsFigure(const StudyResults& results);

// Plots the Foremost algorithm, with a point per partition and a line per L.
Figure HeterogeneityFigure(absl::Span<const Arm> arms);

// Plots the first seed's rows and direction paths, if there are two features.
Figure PlaneFigure(const StudyResults& results);

}  // namespace parley::implicit_bias

#endif  // PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_FIGURES_H_
