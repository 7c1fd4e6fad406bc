// Models that are small enough for their dense Hessian, and NumPy to judge it.
#ifndef PARLEY_MODULES_PAPERS_TESTS_CURVATURE_SMALL_PROBLEM_H_
#define PARLEY_MODULES_PAPERS_TESTS_CURVATURE_SMALL_PROBLEM_H_

#include <gtest/gtest.h>

#include <cstdio>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/random.h"
#include "modules/papers/curvature/probe_loss.h"

namespace parley {

inline Point RandomPoint(size_t size, double scale, Rng& rng) {
  Point point(size);
  for (double& x : point) x = scale * rng.Normal();
  return point;
}

// Of 3 features and 300 rows, which are more than one piece.
struct SmallProblem {
  explicit SmallProblem(const ModelOptions& options)
      : model(*MakeModel<double>(options)) {
    Rng rng(1, "problem");
    Examples<double> examples;
    examples.rows = 300;
    examples.features = 3;
    examples.dense = RandomPoint(900, 1, rng);
    for (int i = 0; i < 300; ++i) examples.target.push_back(i % 3);
    rows = Dataset<double>(std::move(examples));
    w = RandomPoint(model->spec().elements(), 0.7, rng);
  }
  static SmallProblem Network(const std::string& activation) {
    return SmallProblem({.kind = "mlp",
                         .features = 3,
                         .classes = 3,
                         .hidden = {4},
                         .activation = activation});
  }

  ProbeLoss Loss() const { return {model.get(), rows}; }
  // Of all rows at once.
  Point GradientAt(const Point& at) const {
    Point gradient(at.size());
    Workspace<double> workspace;
    model->LossAndGradient(at, rows.All(), absl::MakeSpan(gradient), workspace);
    return gradient;
  }
  // At w, row by row, from differences of gradients.
  std::vector<Point> DenseHessian() const {
    constexpr double kStep = 1e-5;
    std::vector<Point> hessian(w.size(), Point(w.size()));
    for (size_t i = 0; i < w.size(); ++i) {
      for (const double step : {kStep, -kStep}) {
        Point at = w;
        at[i] += step;
        AddMultiple(0.5 / step, GradientAt(at), &hessian[i]);
      }
    }
    return hessian;
  }
  // Peers at random around w.
  std::vector<ParameterVector> Peers(int count, double scale) const {
    Rng rng(2, "peers");
    std::vector<ParameterVector> peers;
    for (int j = 0; j < count; ++j) {
      const absl::Span<double> peer =
          peers.emplace_back(DType::kFloat64, w.size()).As<double>();
      for (size_t i = 0; i < w.size(); ++i)
        peer[i] = w[i] + scale * rng.Normal();
    }
    return peers;
  }

  std::unique_ptr<Model<double>> model;
  Dataset<double> rows;
  Point w;
};

// The assertions of `program` hold of the matrix `a` of these rows.
inline void ExpectOfNumPy(const std::vector<Point>& rows,
                          const std::string& program) {
  const std::string command = absl::StrCat(
      "${PARLEY_PYTHON:-/usr/bin/python3} -c 'import sys, numpy as np\n"
      "a = np.frombuffer(sys.stdin.buffer.read()).reshape(",
      rows.size(), ", -1)\n", program, "'");
  FILE* const python = popen(command.c_str(), "w");
  ASSERT_NE(python, nullptr);
  for (const Point& row : rows) {
    EXPECT_EQ(fwrite(row.data(), sizeof(double), row.size(), python),
              row.size());
  }
  EXPECT_EQ(pclose(python), 0);
}

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_TESTS_CURVATURE_SMALL_PROBLEM_H_
