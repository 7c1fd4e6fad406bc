// The studies that --paper runs.
#ifndef PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_PAPER_PARTS_H_
#define PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_PAPER_PARTS_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "modules/papers/study/implicit_bias/plan.h"

namespace parley::implicit_bias {

struct PaperPart {
  std::string name;   // of its study, and of its folder
  std::string about;  // a description of its data, with credit
  std::string text;   // its study file, with $0 and $1 for the first files
  std::vector<std::string> files = {};  // their names; their paths once found
  std::string missing = "";  // a file not found; the part is then skipped
  Plan plan = {};
};

// Loads all parts with `overrides`, for subfolders of `folder`. Searches
// `data`, which may be "", recursively for their files. Returns InvalidArgument
// for a bad override or ambiguous file, and NotFound if `data` suits no part.
absl::StatusOr<std::vector<PaperPart>> LoadPaperParts(
    const std::string& data, const std::string& folder,
    absl::Span<const std::string> overrides);

// Generates any data that the part needs in `folder`, the part's own folder.
absl::Status PreparePaperPart(const PaperPart& part, const std::string& folder);

}  // namespace parley::implicit_bias

#endif  // PARLEY_MODULES_PAPERS_STUDY_IMPLICIT_BIAS_PAPER_PARTS_H_
