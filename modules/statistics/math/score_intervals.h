// 95 % confidence intervals of a fixed model's scores on independent rows. They
// need only the score and counts, because sites send no predictions.
#ifndef PARLEY_MODULES_STATISTICS_MATH_SCORE_INTERVALS_H_
#define PARLEY_MODULES_STATISTICS_MATH_SCORE_INTERVALS_H_

namespace parley {

struct ScoreInterval {
  double low;
  double high;
};

// All counts must be positive.

// The score interval of Wilson (1927, JASA 22:209).
ScoreInterval AccuracyInterval(double accuracy, double rows);

// Method 5 of Newcombe (2006, Statistics in Medicine 25:559): a score interval
// with a symmetric form of Hanley and McNeil's variance.
ScoreInterval AucInterval(double auc, double positives, double negatives);

// Approximates Harrell's C by an AUC with `events` rows on either side. This is
// conservative: in simulations it covers the true value in 98 to 99 % of cases.
ScoreInterval ConcordanceInterval(double c_index, double events);

// Assumes normal errors with mean 0, so that rows · (rmse / σ)² is chi-squared
// with `rows` degrees of freedom. It is too narrow if errors have long tails.
ScoreInterval RmseInterval(double rmse, double rows);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_MATH_SCORE_INTERVALS_H_
