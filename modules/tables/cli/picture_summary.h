// What `parley data` prints for a folder of pictures.
#ifndef PARLEY_MODULES_TABLES_CLI_PICTURE_SUMMARY_H_
#define PARLEY_MODULES_TABLES_CLI_PICTURE_SUMMARY_H_

#include <string>

#include "absl/status/statusor.h"
#include "common/data/images/image_folder.h"

namespace parley {

// Decodes every picture, and returns a run file that trains on the folder, with
// the classes and picture sizes as comments. Returns InvalidArgument, listing
// all pictures that cannot be read and are not skipped, or the errors of
// LoadImageFolderTargets.
absl::StatusOr<std::string> SummarizePictures(
    const ImageFolderOptions& options);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CLI_PICTURE_SUMMARY_H_
