// model.k_means: the clusters.
#include "common/config/workloads/k_means.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/report/workloads/workload_report.h"

namespace parley {
namespace {

absl::Status ReadClusters(const std::string& folder, const v1::RunConfig&,
                          ReportRun* run) {
  const std::string path = absl::StrCat(folder, "/", k_means::kResultFile);
  const absl::StatusOr<std::string> text = ReadWhole(path);
  if (absl::IsNotFound(text.status())) return absl::OkStatus();
  PARLEY_RETURN_IF_ERROR(text.status());
  absl::StatusOr<Json> json = Json::Parse(*text);
  for (const char* name : {"features", "sizes", "centroids"}) {
    const Json* const list = json.ok() ? json->Find(name) : nullptr;
    if (list != nullptr && list->is_array()) continue;
    return absl::InvalidArgumentError(
        absl::StrCat(path, " is damaged; remove it for a report without it"));
  }
  run->result = *std::move(json);
  return absl::OkStatus();
}

}  // namespace

WorkloadReport KMeansReport() {
  return {.name = "k_means", .read = ReadClusters, .shows_early = true};
}

}  // namespace parley
