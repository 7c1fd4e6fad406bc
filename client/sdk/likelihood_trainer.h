// The exact derivatives of a client's log-likelihood, for local.newton.
#ifndef PARLEY_CLIENT_SDK_LIKELIHOOD_TRAINER_H_
#define PARLEY_CLIENT_SDK_LIKELIHOOD_TRAINER_H_

#include "absl/types/span.h"
#include "common/statistics/derivatives.h"
#include "parley/v1/fit.pb.h"

namespace parley {

// One call at a time.
class LikelihoodTrainer {
 public:
  virtual ~LikelihoodTrainer() = default;

  virtual const FitShape& shape() const = 0;
  // Returns the number of training rows. With weights w, this is their
  // effective number (Σw)²/Σw² (Kish 1965), to which a tiny weight adds little.
  virtual double rows() const = 0;

  // As Likelihood::At and Likelihood::ValueAt.
  virtual Derivatives Differentiate(absl::Span<const double> coefficients,
                                    v1::FitRequest::Kind kind) = 0;
  virtual Derivatives ValueAt(absl::Span<const double> coefficients) = 0;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SDK_LIKELIHOOD_TRAINER_H_
