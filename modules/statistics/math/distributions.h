// The distributions behind p-values and confidence intervals. The tails keep
// their relative precision however small they are.
#ifndef PARLEY_MODULES_STATISTICS_MATH_DISTRIBUTIONS_H_
#define PARLEY_MODULES_STATISTICS_MATH_DISTRIBUTIONS_H_

namespace parley {

// Returns the probability that a chi-squared variable exceeds x.
double ChiSquaredTail(double x, double degrees);

// Returns the probability that Student's t exceeds |t| in magnitude. With
// infinite degrees of freedom, it is a standard normal variable.
double TwoSidedTail(double t, double degrees);

// Returns the probability that Fisher's F exceeds f.
double FisherTail(double f, double numerator_degrees,
                  double denominator_degrees);

// Returns the t > 0 whose TwoSidedTail is `probability`.
double CriticalValue(double probability, double degrees);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_MATH_DISTRIBUTIONS_H_
