// The scores of a cross-site study with their intervals, and its verdicts.
#ifndef PARLEY_MODULES_PAPERS_STUDY_CROSS_SITE_FINDINGS_H_
#define PARLEY_MODULES_PAPERS_STUDY_CROSS_SITE_FINDINGS_H_

#include <string>
#include <vector>

#include "common/base/json.h"
#include "modules/papers/study/cross_site/cross_site.h"
#include "parley/v1/run.pb.h"

namespace parley {

struct CrossSiteFindings {
  // Has "sites", "held_out", "level", "scores" (a flat object for each measure,
  // model and site), "verdicts" and "notes".
  Json json;
  // One for each measure, with a line for each model. Texts are not escaped.
  std::vector<std::vector<std::vector<std::string>>> tables;
  std::vector<std::string> verdicts;
  std::vector<std::string> notes;
};

CrossSiteFindings FindingsOfMatrix(const CrossSiteMatrix& matrix,
                                   const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_STUDY_CROSS_SITE_FINDINGS_H_
