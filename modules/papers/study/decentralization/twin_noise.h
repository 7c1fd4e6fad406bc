// A control's Gaussian noise, whose covariance comes from its twin's peers.
#ifndef PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_TWIN_NOISE_H_
#define PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_TWIN_NOISE_H_

#include <cstdint>
#include <vector>

#include "common/base/random.h"
#include "common/model/parameters.h"

namespace parley::decentralization {

// Let Ξ = (1/m) Σ (w_j − w̄)(w_j − w̄)ᵀ for m models of n parameters (arXiv
// 2306.02913), and let z be standard normal. Then ε = m^−½ Σ z_j (w_j − w̄) has
// covariance Ξ, and the isotropic ε = (Tr Ξ/n)^½ z has the same trace.
// Thread-compatible.
class TwinNoise {
 public:
  explicit TwinNoise(bool isotropic) : isotropic_(isotropic) {}

  // Draws m independent ε for the first n parameters of `models`. Both m and n
  // must be the same in every call.
  void Draw(const std::vector<ParameterVector>& models, int64_t n, Rng& rng);
  // Adds ε_j from the last Draw to `point`.
  void Add(int j, ParameterVector* point) const;

 private:
  template <typename T>
  void DrawAs(const std::vector<ParameterVector>& models, Rng& rng);

  const bool isotropic_;
  int64_t n_ = 0;
  ParameterVector deviations_, drawn_;  // m×n
};

}  // namespace parley::decentralization

#endif  // PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_TWIN_NOISE_H_
