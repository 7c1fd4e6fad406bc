// The exact derivatives of a client's log-likelihood, for local.newton.
#ifndef PARLEY_CLIENT_SDK_LIKELIHOOD_TRAINER_H_
#define PARLEY_CLIENT_SDK_LIKELIHOOD_TRAINER_H_

#include <cstdint>

#include "absl/types/span.h"
#include "common/statistics/derivatives.h"

namespace parley {

// One call at a time.
class LikelihoodTrainer {
 public:
  virtual ~LikelihoodTrainer() = default;

  virtual const FitShape& shape() const = 0;
  virtual int64_t rows() const = 0;  // For training.

  // `coefficients` has one number for each of the shape's terms.
  virtual Derivatives Differentiate(absl::Span<const double> coefficients) = 0;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SDK_LIKELIHOOD_TRAINER_H_
