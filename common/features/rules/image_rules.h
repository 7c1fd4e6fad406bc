// The rules of data.images and of sources that are folders of pictures.
#ifndef PARLEY_COMMON_FEATURES_RULES_IMAGE_RULES_H_
#define PARLEY_COMMON_FEATURES_RULES_IMAGE_RULES_H_

#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/config/complaints.h"
#include "common/data/images/image_folder.h"
#include "common/data/images/image_transform.h"
#include "common/data/targets.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns how the run's pictures become the input of its model.
ImageTransform TransformOf(const v1::Images& images);

// Sets the sizes of the model's input that follow from data.images and that the
// run file omits. Call it before FillDefaults.
void TakeImageSizes(v1::RunConfig* config);

void CheckImageRules(const v1::RunConfig& config, Complaints& complaints);

// Completes the options of a folder that the run file does not name. Returns
// InvalidArgument if the run has no data.images.
absl::StatusOr<ImageFolderOptions> OwnFolderOptions(const v1::Data& data,
                                                    ImageFolderOptions folder);

// Maps the subfolders in `folder` to the model's classes: by model.class_names
// or, if there are none, by the numbers that the subfolders are named after.
// Returns InvalidArgument if a subfolder is none of the classes.
absl::StatusOr<TargetMap> MapOfSubfolders(const v1::Model& model,
                                          const SourceTargets& folder);

// Returns false if the height or width is missing or out of range.
bool HasImageSize(const v1::Images& images);

std::string DescribeShape(const ImageShape& shape);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_RULES_IMAGE_RULES_H_
