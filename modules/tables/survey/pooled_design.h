// Checks a model's columns against the training rows of all pinned sites. The
// sites add up the columns' products, and each then computes from the totals
// the leverage of its own persons. modules/governance/RULES.md has the rules.
#ifndef PARLEY_MODULES_TABLES_SURVEY_POOLED_DESIGN_H_
#define PARLEY_MODULES_TABLES_SURVEY_POOLED_DESIGN_H_

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/privacy/tally.h"
#include "modules/tables/answers/declarations.h"
#include "modules/tables/survey/survey_result.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/survey.pb.h"

namespace parley {

// The code of the warning with which a site asks for the check.
inline constexpr char kPooledDesign[] = "pooled_design";

// Returns whether runs of this kind can have the check. Its survey need not
// have taken place.
bool CanPoolDesign(const v1::RunConfig& config);

// Returns whether the run's model serves to predict, so that it may lack some
// features. That would bias the estimates of an exact fit.
bool OnlyPredicts(const v1::RunConfig& config);

// Identifies the features and classes of a surveyed run.
uint64_t DigestOfDesign(const v1::RunConfig& config);

// Returns the answer of a site with the CSV data `spec`. If the columns isolate
// none of its persons, it adds them to site.pending().checked(). A site that
// does not pool its design sends zeros.
absl::StatusOr<Tally> TallyDesign(const v1::SurveyQuestion::Design& question,
                                  v1::RunConfig config, const std::string& spec,
                                  Declarations& site);

// The coordinator's part, which removes features until no site objects.
// Thread-compatible.
class DesignCheck {
 public:
  // Takes the results of ApplySurvey. Fails if the model has too many columns.
  static absl::StatusOr<DesignCheck> Create(v1::RunConfig surveyed,
                                            SurveyNotes notes);

  // Returns the open question, or nothing once the design has passed.
  std::optional<v1::SurveyQuestion> Question() const;
  // Takes the sum of the answers. Fails if the run cannot be made safe.
  absl::Status Take(const Tally& sum);

  // The methods below require that the design has passed.

  const v1::RunConfig& config() const { return config_; }
  SurveyNotes Notes() const;
  // The training rows of the sites that have taken part.
  int64_t rows() const { return rows_; }

 private:
  DesignCheck(v1::RunConfig surveyed, SurveyNotes notes);

  absl::Status TakeProducts(const Tally& sum);
  absl::Status TakeObjections(const std::vector<int64_t>& isolating);
  // `isolating` has an entry for each feature.
  void RemoveFeatures(absl::Span<const int64_t> isolating);

  v1::RunConfig config_;
  SurveyNotes notes_;
  std::vector<double> products_;  // Empty until the sites have added them up.
  int64_t rows_ = 0;
  int attempts_ = 0;
  bool has_passed_ = false;
  std::set<std::string> reduced_;  // The columns that have lost a feature.
  double lost_share_ = 0;          // Of the features' variance.
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SURVEY_POOLED_DESIGN_H_
