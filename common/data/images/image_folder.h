// Loads a folder of JPEG and PNG pictures with one subfolder for each class.
// Rows are ordered by the bytes of the subfolder's name, then of the file's
// path.
#ifndef PARLEY_COMMON_DATA_IMAGES_IMAGE_FOLDER_H_
#define PARLEY_COMMON_DATA_IMAGES_IMAGE_FOLDER_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/data/dataset.h"
#include "common/data/images/image_transform.h"
#include "common/data/row_filter.h"
#include "common/data/targets.h"

namespace parley {

struct ImageFolderOptions {
  std::string path;
  ImageTransform transform = {};
  // The labels of the training set that this folder goes with, if any. A
  // target is then the position of the subfolder's name in this list.
  std::vector<std::string> labels = {};
  // Whether pictures that cannot be decoded are left out, with a warning.
  bool skip_damaged = false;
};

// Decodes the pictures that the filter keeps. Returns InvalidArgument if the
// folder is not laid out by class or a picture is damaged, and
// ResourceExhausted if a picture or the whole set is too large. Passes on the
// errors of DataPath::Find and of the file system.
template <typename T>
absl::StatusOr<Examples<T>> LoadImageFolder(const ImageFolderOptions& options,
                                            RowFilter filter = RowFilter());

// Lists the folder. Pictures are decoded only for `skip_damaged`.
absl::StatusOr<SourceTargets> LoadImageFolderTargets(
    const ImageFolderOptions& options);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_IMAGES_IMAGE_FOLDER_H_
