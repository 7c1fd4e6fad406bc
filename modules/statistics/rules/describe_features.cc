// Table 1 and the survival curves.
#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "common/features/descriptors/tables.h"
#include "modules/statistics/description/description_counts.h"
#include "modules/statistics/rules/workloads.h"

namespace parley::features {
namespace {

std::string DataDescription(const Request& request) {
  Run run = request.run;
  if (!request.surveys || !ClientsDescribe(run) || Validates(run)) return "";
  const int64_t own = request.pools ? 0 : request.min_rows;
  std::string text =
      "The column names, and the numbers of rows that are used, left out or "
      "missing a value. ";
  if (!run.privacy().has_secure_sum()) {
    absl::StrAppend(
        &text, "The category counts, means and quantiles that cover at least ",
        std::max(run.describe().min_rows(), own), " rows.");
  } else {
    const int32_t sites = std::max(run.cohort().min(), run.cohort().expected());
    absl::StrAppend(
        &text, "In a secure sum: the names of categories with at least ",
        std::max(own, RowsToName(run.describe().min_rows(), sites)),
        " rows here, and category counts, sums and histograms ",
        own > 1 ? absl::StrCat("that cover at least ", own, " rows.")
                : "of any size. The coordinator sees their totals over all "
                  "sites, however small, before it withholds the small ones.");
  }
  if (run.describe().correlations()) {
    text +=
        " Likewise, the sums, squares and products of each pair of numeric "
        "columns.";
  }
  if (!run.describe().weights().empty()) {
    text +=
        " Likewise, the weighted counts and sums, and the number of rows of "
        "weight 0.";
    if (run.describe().has_survival()) {
      text +=
          " The sum of the weights at each time of the curves, which is often "
          "one person's weight. The coordinator averages it with others.";
    }
  }
  if (!run.describe().has_survival()) return text;
  return absl::StrCat(
      text,
      " Each group's times of events and censorings, to three significant "
      "digits and relative to the run's listed times",
      own > 1 ? absl::StrCat(", while at least ", own, " rows are at risk.")
              : ".");
}

}  // namespace

std::vector<Feature> DescribeFeatures() {
  return {
      {.setting = {"describe", [](Run r) { return r.has_describe(); }},
       .needs = Claims{{kNoiselessReports, "its counts and means are exact"},
                       {kCoordinator, "a coordinator pools the descriptions",
                        "describe the data in a separate run"},
                       {kBuiltinTrainer, "it reads the clients' CSV files",
                        "describe them in a separate run"}},
       .removes = kNone,
       .capability =
           Capability{.by = By::kProgram,
                      .advice = ", with --data csv:FILE,target=COLUMN",
                      .when = ClientsDescribe},
       .sends = Disclosures{{Topic::kDescription, DataDescription}},
       .keeps_state = kNone,
       .cost = kNone},

      ClientOption(
          {"describe.by", [](Run r) { return !r.describe().by().empty(); }},
          {.by = By::kProgram,
           .when =
               [](Run r) {
                 return ClientsDescribe(r) && !r.describe().by().empty();
               }}),

      ClientOption({"describe.weights",
                    [](Run r) { return !r.describe().weights().empty(); }},
                   {.by = By::kProgram,
                    .when =
                        [](Run r) {
                          return ClientsDescribe(r) &&
                                 !r.describe().weights().empty();
                        }}),

      ClientOption({"describe.correlations",
                    [](Run r) { return r.describe().correlations(); }},
                   {.by = By::kProgram,
                    .when =
                        [](Run r) {
                          return ClientsDescribe(r) &&
                                 r.describe().correlations();
                        }}),

      ClientOption({"describe.survival",
                    [](Run r) {
                      return ClientsDescribe(r) &&
                             r.describe().has_survival() &&
                             r.describe().survival().times().empty();
                    },
                    "without times"},
                   {.by = By::kProgram,
                    .name = "describe.survival.default_times",
                    .advice = ", or list describe.survival.times"}),
  };
}

}  // namespace parley::features
