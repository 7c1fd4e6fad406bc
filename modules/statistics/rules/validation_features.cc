// The validation of predictions.
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/config/workload.h"
#include "common/features/descriptors/tables.h"
#include "modules/statistics/rules/workloads.h"
#include "modules/statistics/validation/risks.h"

namespace parley::features {
namespace {

std::string ValidationDisclosure(const Request& request) {
  if (!request.surveys) return "";
  const bool secure = request.run.privacy().has_secure_sum();
  const int64_t group =
      ValidationGroupRows(request.run, request.min_rows, request.pools);
  return absl::StrCat(
      "For a validation: the numbers of rows and events, the sums of the "
      "predictions and their errors, counts of concordant pairs, and the sums "
      "for a regression of the outcome on the prediction. ",
      group > 1
          ? absl::StrCat(
                "For groups of at least ", group,
                " rows with similar predictions: their mean prediction, and "
                "the sum of their outcomes, even if that is 0 or 1. ")
          : "The rows and outcomes in about 2,000 bins of the prediction. The "
            "coordinator sees a bin's total even if it is a single row. ",
      "The analyst chooses the model, and thus which rows are similar. ",
      secure ? "All are in a secure sum."
             : "The result shows this site's own measures under its name.");
}

}  // namespace

std::vector<Feature> ValidationFeatures() {
  Feature validation =
      ClientOption({"describe.validation", Validates}, {.by = By::kTrainer});
  validation.sends = Disclosures{{Topic::kEvaluation, ValidationDisclosure}};
  return {std::move(validation)};
}

}  // namespace parley::features
