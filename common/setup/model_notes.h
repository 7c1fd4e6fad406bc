// Metadata in a saved model file that describes the model and its inputs.
#ifndef PARLEY_COMMON_SETUP_MODEL_NOTES_H_
#define PARLEY_COMMON_SETUP_MODEL_NOTES_H_

#include "absl/status/statusor.h"
#include "common/files/safetensors.h"
#include "parley/v1/run.pb.h"

namespace parley {

inline constexpr char kModelNote[] = "model";
// The optional metadata key for the round that produced the model.
inline constexpr char kRoundNote[] = "parley_round";
// Each of these is a sentence that limits the use of an exact fit's model.
inline constexpr char kUnfinishedNote[] = "parley.unfinished";
inline constexpr char kMeanInterceptNote[] = "parley.mean_intercept";
inline constexpr char kUnfinishedFit[] =
    "the fit has not finished, so its coefficients are not estimates; resume "
    "it or fit the model again";
inline constexpr char kMeanIntercept[] =
    "the model was fitted with intercept_per_site, but predicts with the "
    "sites' mean intercept here, so it is calibrated for none of them";
// The warnings about the result, as a JSON list (common/base/warning.h).
inline constexpr char kWarningsNote[] = "parley.warnings";
// Marks the model of a run's best round, and its copies.
inline constexpr char kBestNote[] = "parley_best";
// With privacy.dp: a bound on the privacy loss of the model, its delta, the
// protected unit, and what the bound does not cover, if anything.
inline constexpr char kEpsilonNote[] = "dp_epsilon";
inline constexpr char kDeltaNote[] = "dp_delta";
inline constexpr char kUnitNote[] = "dp_unit";
inline constexpr char kNotCoveredNote[] = "dp_not_covered";
// The part of the bound that the initial model has contributed.
inline constexpr char kStartEpsilonNote[] = "dp_start_epsilon";
// privacy.dp.target as text, for runs that start from the model.
inline constexpr char kTargetNote[] = "dp_target";

// Returns those notes, with the whole budget as the bound, or none.
FileNotes PrivacyNotes(const v1::RunConfig& config);

// Returns those among a file's notes. If Parley 0.3 wrote them, they also say
// that the bound leaves out where the run started.
FileNotes PrivacyNotesIn(const FileNotes& file);

// Returns PrivacyNotes, "columns" and "class_names" as JSON lists, unless they
// are empty, and "model", which is ModelPart as text, unless the model is
// custom. StateFacts must have been applied to `config`.
FileNotes ModelNotes(const v1::RunConfig& config);

// Parses the model's description. Returns NotFound if it is absent, as for
// custom models and files of Parley 0.1, and InvalidArgument if it is
// malformed.
absl::StatusOr<v1::RunConfig> ModelOfNotes(const FileNotes& notes);

// Returns the fields needed to use the model: its definition, its precision,
// the preparation of its inputs, and the personal layers that it lacks.
v1::RunConfig ModelPart(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_COMMON_SETUP_MODEL_NOTES_H_
