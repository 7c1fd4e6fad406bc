#include "common/report/description_file.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/report/html_report.h"
#include "common/report/result_files.h"

namespace parley {
namespace {

constexpr char kWhyNoDescription[] =
    " has no description: either its run file lacks describe {}, or its "
    "clients "
    "have not answered";

}  // namespace

absl::StatusOr<Json> ReadDescription(const std::string& folder) {
  const auto file =
      FileReader::Open(absl::StrCat(folder, "/", kDescriptionFile));
  if (absl::IsNotFound(file.status())) {
    return absl::NotFoundError(absl::StrCat(folder, kWhyNoDescription));
  }
  PARLEY_RETURN_IF_ERROR(file.status());
  PARLEY_ASSIGN_OR_RETURN(const std::string text,
                          (*file)->Read(0, (*file)->size()));
  absl::StatusOr<Json> description = Json::Parse(text);
  if (!description.ok())
    return (*file)->Invalid(description.status().message());
  return description;
}

absl::StatusOr<Json> RunInReport(absl::string_view page) {
  PARLEY_ASSIGN_OR_RETURN(const Json data, DataOfReport(page));
  const Json* const runs = data.Find("runs");
  return runs == nullptr || runs->items().empty() ? Json() : runs->items()[0];
}

absl::StatusOr<Json> DescriptionInReport(absl::string_view page) {
  PARLEY_ASSIGN_OR_RETURN(const Json run, RunInReport(page));
  const Json* const description = run.Find("description");
  if (description != nullptr && description->is_object()) return *description;
  return absl::NotFoundError(absl::StrCat("the run", kWhyNoDescription));
}

}  // namespace parley
