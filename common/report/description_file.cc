#include "common/report/description_file.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/statistics/description_counts.h"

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

absl::StatusOr<Json> DescriptionInReport(absl::string_view page) {
  constexpr absl::string_view kStart = "id=\"data\">";
  page.remove_prefix(std::min(page.size(), page.find(kStart)));
  page.remove_prefix(std::min(page.size(), kStart.size()));
  // ReportJson escapes this character.
  PARLEY_ASSIGN_OR_RETURN(const Json data,
                          Json::Parse(page.substr(0, page.find('<'))));
  const Json* const runs = data.Find("runs");
  const Json* const description = runs == nullptr || runs->items().empty()
                                      ? nullptr
                                      : runs->items()[0].Find("description");
  if (description != nullptr && description->is_object()) return *description;
  return absl::NotFoundError(absl::StrCat("the run", kWhyNoDescription));
}

}  // namespace parley
