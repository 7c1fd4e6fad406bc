// Finds and reads the picture files of a folder, within the data root. Errors
// quote the names below the folder as data values (QuoteValue).
#ifndef PARLEY_COMMON_DATA_IMAGES_PICTURE_FILES_H_
#define PARLEY_COMMON_DATA_IMAGES_PICTURE_FILES_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/data/images/picture.h"

namespace parley {

// Paths are relative to the folder, and ordered by the bytes of one component
// after another.
struct PictureFiles {
  std::vector<std::string> subfolders;  // Those directly in the folder.
  std::vector<std::string> pictures;
  std::vector<std::string> others;  // Files without a picture's extension.
};

// Returns whether the name ends in an extension of JPEG or PNG, in any case.
bool HasPictureExtension(absl::string_view name);

// Lists `folder` at all depths, following links. Leaves out hidden entries and
// those that file managers create, such as Thumbs.db. Returns InvalidArgument
// if there is no picture or links lead to a folder twice. Passes on the errors
// of DataPath::Find and of the file system.
absl::StatusOr<PictureFiles> ListPictures(const std::string& folder);

// Returns a warning about `files.others`, which must not be empty.
std::string DescribeOtherFiles(const PictureFiles& files);

// Reads `file`, a path relative to `folder`. Passes on the errors of
// DataPath::Find, the file system and DecodePicture, naming the file.
absl::StatusOr<Picture> ReadPicture(const std::string& folder,
                                    const std::string& file, int64_t channels);

// Removes from `pictures`, which are relative to `folder`, those that are
// damaged or of another format. Returns a warning that counts them, or "" if
// there are none. Returns InvalidArgument if none is left, and ReadPicture's
// other errors.
absl::StatusOr<std::string> RemoveDamagedPictures(
    const std::string& folder, std::vector<std::string>& pictures);

// Adds the remedy to an error of ReadPicture, if the picture is damaged.
absl::Status SuggestSkipping(const absl::Status& status);

// Returns a file or class name as it appears in messages.
std::string QuoteFileName(absl::string_view name);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_IMAGES_PICTURE_FILES_H_
