// Reads study files, which hold a StudyConfig in protobuf text format, and
// applies the rules that all studies share.
#ifndef PARLEY_MODULES_PAPERS_STUDY_PIPELINE_STUDY_FILE_H_
#define PARLEY_MODULES_PAPERS_STUDY_PIPELINE_STUDY_FILE_H_

#include <set>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "common/config/complaints.h"
#include "parley/v1/study.pb.h"

namespace parley {

inline constexpr int kMaxCells = 10000;
inline constexpr size_t kLongestStudyLabel = 32;

// Parses `text`, applies `overrides`, makes paths absolute, and checks the name
// and the ranges of the study's own section. `complete` then fills in that
// study's defaults and adds its problems, with paths in the study file. Returns
// InvalidArgument with all errors, each with its line in `path`.
absl::StatusOr<v1::StudyConfig> LoadStudyConfig(
    absl::string_view text, const std::string& path,
    absl::Span<const std::string> overrides,
    absl::FunctionRef<void(v1::StudyConfig*, std::vector<Problem>*)> complete);

// Returns a text that LoadStudyConfig reads back as `config`.
std::string PrintStudy(const v1::StudyConfig& config);

// Checks that the label of the list element at `path` can be part of a run's
// name and is not among *labels, and adds it there. `element` says what the
// list holds, such as "arm".
void CheckLabel(const std::string& path, const std::string& label,
                absl::string_view element, std::set<std::string>* labels,
                Complaints& complaints);

// Returns true if the study's `section` may expand to `count` runs, and
// otherwise complains.
bool CheckRunCount(const std::string& section, double count,
                   Complaints& complaints);

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_STUDY_PIPELINE_STUDY_FILE_H_
