#include "modules/tables/cli/picture_summary.h"

#include <algorithm>
#include <filesystem>
#include <set>
#include <system_error>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/data/images/image_folder.h"
#include "common/data/images/picture_files.h"

namespace parley {
namespace {

std::string PictureRunFile(const ImageFolderOptions& options, int64_t rows) {
  const std::string& folder = options.path;
  std::error_code error;
  const std::string path = std::filesystem::absolute(folder, error);
  return absl::StrFormat(
      "\nmodel { cnn { conv { channels: 16 } conv { channels: 32 } } }\n"
      "data {\n"
      "  train { image_folder { path: \"%s\"%s } }\n"
      "  images { height: 32 width: 32 mean: [0.5, 0.5, 0.5] std: [0.25, 0.25, "
      "0.25] }\n"
      "  partition { parts: %d }\n"
      "  held_out: 0.2\n"
      "}\n"
      "local { sgd { epochs: 1 } step_size { initial: 0.05 } }\n"
      "stop { rounds: 20 }\n",
      absl::Utf8SafeCEscape(error ? folder : path),
      options.skip_damaged ? " skip_damaged: true" : "",
      std::clamp<int64_t>(rows / 5, 1, 4));
}

}  // namespace

absl::StatusOr<std::string> SummarizePictures(
    const ImageFolderOptions& options) {
  const std::string& folder = options.path;
  PARLEY_ASSIGN_OR_RETURN(const SourceTargets targets,
                          LoadImageFolderTargets(options));
  PARLEY_ASSIGN_OR_RETURN(const PictureFiles files, ListPictures(folder));
  std::set<int64_t> widths, heights;
  std::vector<std::string> failures;
  bool damaged = false;
  for (const std::string& file : files.pictures) {
    if (!absl::StrContains(file, '/')) continue;  // It has no class.
    const absl::StatusOr<Picture> picture = ReadPicture(folder, file, 3);
    if (picture.ok()) {
      widths.insert(picture->width);
      heights.insert(picture->height);
    } else if (!options.skip_damaged) {
      damaged = damaged || absl::IsInvalidArgument(picture.status());
      failures.emplace_back(picture.status().message());
    }
  }
  if (!failures.empty() || widths.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "cannot read ", failures.size(), " of ", targets.values.size(),
        " pictures:\n", absl::StrJoin(failures, "\n"),
        damaged ? "\nto leave out damaged pictures, use "
                  "images:FOLDER,skip_damaged=yes"
                : ""));
  }
  std::string text = absl::StrFormat(
      "# %s: %d pictures, %d to %d pixels wide and %d to %d high\n",
      Printable(folder), targets.values.size(), *widths.begin(),
      *widths.rbegin(), *heights.begin(), *heights.rbegin());
  for (const std::string& doubt : targets.doubts) {
    absl::StrAppend(&text, "#   ", doubt, "\n");
  }
  std::vector<int64_t> rows(targets.labels.size());
  for (const double label : targets.values) ++rows[static_cast<size_t>(label)];
  absl::StrAppend(&text, "#\n# pictures  class\n");
  for (size_t i = 0; i < rows.size(); ++i) {
    absl::StrAppendFormat(&text, "# %8d  %s\n", rows[i],
                          Printable(targets.labels[i]));
  }
  return text + PictureRunFile(options, std::ssize(targets.values));
}

}  // namespace parley
