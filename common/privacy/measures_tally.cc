#include "common/privacy/measures_tally.h"

#include <algorithm>
#include <vector>

#include "common/base/status_macros.h"
#include "common/measures/model_measures.h"

namespace parley {
namespace {

constexpr char kMeasureCounts[] = "measures:counts";
constexpr char kMeasureReals[] = "measures:reals";
constexpr char kMeasureScores[] = "measures:scores";
constexpr char kMeasurePairs[] = "measures:pairs";
constexpr int kCalibrationBins = 15;

// A fixed part of the bins of score_bins.h: those of the probabilities from
// 2^-16 to 1 - 2^-16. The first and the last also take the rows beyond them.
struct ScoreGrid {
  static constexpr uint64_t kHalfPlace = 0x3F000000;
  static constexpr uint64_t kReach = uint64_t{15} << 23;

  explicit ScoreGrid(int64_t classes)
      : first_class(classes == 2 ? 1 : 0),
        scored(classes > ClassMeasures::kMatrixClasses
                   ? 0
                   : classes - first_class) {
    while (scored * bins() > ScoreBins::kMostBins) ++shift;
  }

  uint64_t low() const { return (kHalfPlace - kReach) >> shift; }
  uint64_t bins() const { return ((kHalfPlace + kReach) >> shift) - low() + 1; }

  const uint64_t first_class;
  const uint64_t scored;  // The number of classes that have bins.
  uint32_t shift = 17;
};

// Returns the rows of the class and the other rows of each bin in turn. A bin
// that is wider than the grid's counts at its centre.
std::vector<int64_t> DenseScores(const v1::ClassMeasures& measures) {
  const ScoreGrid grid(measures.classes());
  std::vector<int64_t> counts(2 * grid.scored * grid.bins());
  uint64_t key = 0;
  for (int i = 0; i < measures.bin_size(); ++i) {
    key += measures.bin(i);
    const uint64_t of_class = (key >> 32) - grid.first_class;
    if (of_class >= grid.scored) continue;
    const uint64_t centre =
        (2 * (key & 0xFFFFFFFF) + 1) << measures.shift() >> 1;
    const uint64_t bin = std::clamp(centre >> grid.shift, grid.low(),
                                    grid.low() + grid.bins() - 1);
    const size_t at = 2 * (of_class * grid.bins() + bin - grid.low());
    counts[at] += static_cast<int64_t>(measures.of_class(i));
    counts[at + 1] += static_cast<int64_t>(measures.of_others(i));
  }
  return counts;
}

bool SparseScores(const std::vector<int64_t>& counts,
                  v1::ClassMeasures& measures) {
  const ScoreGrid grid(measures.classes());
  if (counts.size() != 2 * grid.scored * grid.bins()) return false;
  measures.set_shift(grid.shift);
  uint64_t last = 0;
  for (uint64_t i = 0; 2 * i < counts.size(); ++i) {
    if (counts[2 * i] == 0 && counts[2 * i + 1] == 0) continue;
    const uint64_t key = ((grid.first_class + i / grid.bins()) << 32) +
                         grid.low() + i % grid.bins();
    measures.add_bin(key - last);
    measures.add_of_class(counts[2 * i]);
    measures.add_of_others(counts[2 * i + 1]);
    last = key;
  }
  return true;
}

// Returns a message of the right shape with all numbers 0.
v1::Measures EmptyMeasures(int64_t classes) {
  v1::Measures measures;
  if (classes == 0) {
    measures.mutable_of_reals();
  } else {
    *measures.mutable_of_classes() = ClassMeasures(classes).ToProto();
  }
  return measures;
}

// Visits the counts and sums of a message in the order of the tally. `count`
// returns the new value.
template <typename Count, typename Real>
void VisitMeasures(v1::Measures& message, Count count, Real real) {
  if (message.has_of_reals()) {
    v1::RealMeasures& m = *message.mutable_of_reals();
    m.set_examples(count(m.examples()));
    for (v1::ExactSum* sum :
         {m.mutable_absolute_error(), m.mutable_squared_error(),
          m.mutable_target(), m.mutable_squared_target()}) {
      real(*sum);
    }
    return;
  }
  v1::ClassMeasures& m = *message.mutable_of_classes();
  m.set_examples(count(m.examples()));
  m.set_correct(count(m.correct()));
  m.set_unscored(count(m.unscored()) != 0);
  m.mutable_confident_examples()->Resize(kCalibrationBins, 0);
  m.mutable_confident_hits()->Resize(kCalibrationBins, 0);
  while (m.confidence_size() < kCalibrationBins) m.add_confidence();
  for (auto* field :
       {m.mutable_confusion(), m.mutable_actual(), m.mutable_predicted(),
        m.mutable_hit(), m.mutable_confident_examples(),
        m.mutable_confident_hits()}) {
    for (uint64_t& value : *field) value = count(value);
  }
  for (v1::ExactSum& sum : *m.mutable_confidence()) real(sum);
  real(*m.mutable_squared_error());
}

}  // namespace

absl::Status TallyMeasures(absl::string_view measures, int64_t classes,
                           Tally& tally) {
  if (v1::Measures pairs;
      pairs.ParseFromString(std::string(measures)) && pairs.has_of_survival()) {
    const v1::SurvivalMeasures& m = pairs.of_survival();
    tally.entries()[kMeasurePairs] = {
        1, {m.examples(), m.events(), m.pairs(), m.concordant(), m.tied()}};
    return absl::OkStatus();
  }
  PARLEY_ASSIGN_OR_RETURN(const ModelMeasures checked,
                          ModelMeasures::FromBytes(measures, classes));
  v1::Measures message;
  if (checked.empty() || !message.ParseFromString(checked.ToBytes())) {
    return absl::OkStatus();
  }
  std::vector<int64_t> counts;
  std::vector<ExactSum> reals;
  bool finite = true;
  VisitMeasures(
      message, [&](uint64_t count) { return counts.emplace_back(count); },
      [&](const v1::ExactSum& sum) {
        finite = finite && !sum.not_finite();
        reals.push_back(ExactSum::FromProto(sum).value_or(ExactSum()));
      });
  if (!finite) {
    return absl::InvalidArgumentError("the model's errors are not finite");
  }
  tally.SetCounts(kMeasureCounts, counts);
  tally.SetReals(kMeasureReals, reals);
  if (classes > 0) {
    tally.SetCounts(kMeasureScores, DenseScores(message.of_classes()));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> MeasuresOfTally(const Tally& sum, int64_t classes) {
  if (const auto pairs = sum.Counts(kMeasurePairs); pairs.size() == 5) {
    v1::Measures message;
    v1::SurvivalMeasures& m = *message.mutable_of_survival();
    m.set_examples(pairs[0]);
    m.set_events(pairs[1]);
    m.set_pairs(pairs[2]);
    m.set_concordant(pairs[3]);
    m.set_tied(pairs[4]);
    return message.SerializeAsString();
  }
  const std::vector<int64_t> counts = sum.Counts(kMeasureCounts);
  const std::vector<ExactSum> reals = sum.Reals(kMeasureReals);
  if (counts.empty()) return "";
  v1::Measures message = EmptyMeasures(classes);
  size_t next_count = 0;
  size_t next_real = 0;
  VisitMeasures(
      message,
      [&](uint64_t) {
        return next_count++ < counts.size() ? counts[next_count - 1] : 0;
      },
      [&](v1::ExactSum& real) {
        if (next_real++ < reals.size()) real = reals[next_real - 1].ToProto();
      });
  if (next_count != counts.size() || next_real != reals.size() ||
      (classes > 0 && !SparseScores(sum.Counts(kMeasureScores),
                                    *message.mutable_of_classes()))) {
    return absl::InvalidArgumentError(
        "the sum of the clients' measures does not match the model");
  }
  return message.SerializeAsString();
}

}  // namespace parley
