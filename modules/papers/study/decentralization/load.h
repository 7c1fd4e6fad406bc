// Loads and validates the file of a decentralization study.
#ifndef PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_LOAD_H_
#define PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_LOAD_H_

#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "parley/v1/study.pb.h"

namespace parley::decentralization {

// Like LoadStudyConfig, with the defaults and rules of decentralization.proto.
absl::StatusOr<v1::StudyConfig> Load(
    absl::string_view text, const std::string& path,
    absl::Span<const std::string> overrides = {});

// Applies --quick: keeps a tenth of the steps and at most three seeds and three
// step sizes, and appends "-quick" to the name.
void MakeQuick(v1::StudyConfig* study);

// Returns InvalidArgument if the study cannot train or compare its exported
// model, in the simulator or with `processes`. Also fails if it is unreadable.
absl::Status CheckExportedModel(const v1::StudyConfig& study, bool processes);

// Returns InvalidArgument if a peer has fewer rows than its share of a batch.
// Also returns the errors of ProbeData.
absl::Status CheckBatchesFit(const v1::StudyConfig& study);

}  // namespace parley::decentralization

#endif  // PARLEY_MODULES_PAPERS_STUDY_DECENTRALIZATION_LOAD_H_
