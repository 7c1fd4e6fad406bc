// Minimizes a convex loss from its gradients alone, one round at a time.
#ifndef PARLEY_COMMON_MODEL_LBFGS_H_
#define PARLEY_COMMON_MODEL_LBFGS_H_

#include <cstdint>

#include "absl/types/span.h"
#include "common/model/parameters.h"

namespace parley {

struct LbfgsOptions {
  // The objective is the loss plus `ridge`/2 times the squares of the first
  // `weights` parameters. The others are intercepts.
  double ridge = 0;
  int64_t weights = 0;
};

// L-BFGS (Nocedal and Wright 2006, algorithm 7.4). Its line search judges a
// point by the slope there, so that a round needs nothing but the sum of the
// gradients. Equal inputs give equal bits, which lets each gossip peer keep its
// own copy. Thread-compatible.
class Lbfgs {
 public:
  // The memory, in vectors of the model's size.
  static constexpr int kPairs = 30;
  static constexpr int kVectors = 3 + 2 * kPairs;

  Lbfgs(const LbfgsOptions& options, int64_t elements);

  // Takes the loss's gradient at `x`, which it overwrites, and moves `x` to the
  // point for the next round. Once it has converged, `x` stays as it is unless
  // the gradient changes.
  void Step(absl::Span<double> gradient, absl::Span<double> x);

  // Forgets all earlier rounds.
  void Reset();

  // All that later steps depend on. server/store/SCHEMA.md has the layout.
  ParameterVector& state() { return state_; }

 private:
  enum Scalar {
    kPhase,
    kLength,       // Of the step under trial, as a multiple of the direction.
    kBacktracks,   // On the present direction.
    kStoredPairs,  // Ever; the oldest ones are overwritten.
    kSteps,        // The accepted ones.
    kRecentGain,   // The decrease of the objective in this block of steps.
    kTotalGain,
    kScalars
  };
  enum Phase { kFresh, kCentred, kSearching, kConverged };
  enum Vector { kBase, kBaseGradient, kDirection, kFirstPair };

  double& scalar(Scalar which) { return state_.As<double>()[which]; }
  absl::Span<double> vector(int64_t which) {
    return state_.As<double>().subspan(kScalars + which * elements_, elements_);
  }

  void Judge(absl::Span<const double> gradient, absl::Span<double> x);
  // Returns whether the latest steps have gained next to nothing.
  bool NoteGain(double gain);
  // Makes `x` the base of the next search. No step is longer than `longest`.
  void SearchFrom(absl::Span<const double> gradient, double longest,
                  absl::Span<double> x);
  void FindDirection();
  void MoveTo(double length, absl::Span<double> x);
  void Finish(absl::Span<double> x);

  const LbfgsOptions options_;
  const int64_t elements_;
  ParameterVector state_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_MODEL_LBFGS_H_
