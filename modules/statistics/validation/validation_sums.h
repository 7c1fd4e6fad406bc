// The sums of a validation, and their form as a tally. README.md has the
// methods.
#ifndef PARLEY_MODULES_STATISTICS_VALIDATION_VALIDATION_SUMS_H_
#define PARLEY_MODULES_STATISTICS_VALIDATION_VALIDATION_SUMS_H_

#include <array>
#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "common/privacy/tally.h"
#include "modules/statistics/fit/derivatives.h"
#include "modules/statistics/validation/risks.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/validation.pb.h"

namespace parley {

inline constexpr char kValidationBlob[] = "validation";
// In the answer to step 0: the min_rows of a site that pools its bins.
inline constexpr char kBlockRowsBlob[] = "validation.block_rows";
inline constexpr char kValidationReals[] = "validation:reals";
inline constexpr char kValidationBins[] = "validation:bins";
inline constexpr int kMaxValidationBins = 2500;
inline constexpr int kCalibrationGroups = 10;

// Convert between a prediction and its score, on which the outcome is
// regressed. The score of a risk of 0 or 1 is finite.
double ScoreOfPrediction(const v1::Validation& settings, double prediction);
double PredictionOfScore(const v1::Validation& settings, double score);

// The model that regresses the outcome on the score, or that has the score as
// its offset and one constant feature.
FitShape CalibrationShape(const v1::Validation& settings, bool slope);

// Sums over rows with the prediction p, the outcome y and the weight w, which
// is 1 unless it makes up for censoring.
struct PredictionBin {
  void Add(const PredictionBin& other);
  double weight() const { return cases + controls; }

  double rows = 0;
  double cases = 0;         // Σwy
  double controls = 0;      // Σw(1 − y)
  double case_squares = 0;  // Σ(wy)²
  double control_squares = 0;
  double predictions = 0;  // Σp
};

// Returns the weight of the pairs whose case is in a later bin than their
// control, and half of that of the pairs within a bin.
double ConcordantWeight(const std::vector<PredictionBin>& bins);

// How many of some rows are followed up to the horizon.
struct HorizonCounts {
  double at_risk = 0;
  // Only for all rows: those of the sites at which FewAreAtRisk.
  double thinly_followed = 0;
  // Only for a group: the estimated number of rows without an event when its
  // follow-up ends, if that is before the horizon.
  double cut_short = 0;
};

struct ValidationSums {
  // The order is part of the protocol.
  enum Total {
    kRows,
    kFilteredOut,
    kIncomplete,
    kEvents,            // Σy
    kObserved,          // Σwy
    kObservedSquares,   // Σwy²
    kObservedVariance,  // Of Σwy, by Greenwood's formula.
    kPredicted,         // Σp
    kScores,
    kScoreSquares,
    kAbsoluteErrors,       // Σw|y − p|
    kSquaredErrors,        // Σw(y − p)²
    kSquaredErrorSquares,  // Σ(w(y − p)²)²
    kLogLoss,
    kCertainRows,   // Their risk is 0 or 1.
    kMergingSites,  // They have merged rows before binning them.
    // A row is in n comparable pairs at its site, of which c are concordant.
    kPairs,              // Σn
    kConcordant,         // Σc
    kPairSquares,        // Σn²
    kConcordantSquares,  // Σc²
    kPairProducts,       // Σnc
    kTotals
  };

  std::array<double, kTotals> totals = {};
  // Bins lack the sum of the predictions, and of a quantity have only the rows.
  std::vector<PredictionBin> bins, groups;
  // What ConcordantWeight(bins) lacks for the pairs within the sites.
  double binning_error = 0;
  std::optional<Derivatives> slope, intercept;
  // With ValidationQuestion.follow_up: of all rows, and then of each group.
  std::vector<HorizonCounts> follow_up;
};

Tally TallyValidation(const ValidationSums& sums);

// Returns InvalidArgument unless `tally` is a sum of answers to the question.
absl::StatusOr<ValidationSums> ValidationOfTally(
    const v1::Validation& settings, const v1::ValidationQuestion& question,
    const Tally& tally);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_VALIDATION_VALIDATION_SUMS_H_
