// Rules for data.outcome, data.where and data.derive.
#ifndef PARLEY_MODULES_TABLES_RULES_QUESTION_RULES_H_
#define PARLEY_MODULES_TABLES_RULES_QUESTION_RULES_H_

#include <vector>

#include "common/config/complaints.h"
#include "common/features/descriptors/feature.h"
#include "parley/v1/run.pb.h"

namespace parley {

void CheckQuestionRules(const v1::RunConfig& config, Complaints& complaints);

namespace features {
std::vector<Feature> PrepareFeatures();
std::vector<Feature> QuestionFeatures();
}  // namespace features

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_RULES_QUESTION_RULES_H_
