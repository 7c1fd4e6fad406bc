#include "common/features/rules/image_rules.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/config/model_options.h"
#include "common/config/text_format.h"
#include "common/data/images/picture_files.h"

namespace parley {
namespace {

constexpr int64_t kMaxInputSide = 16384;  // As in run.proto.

int64_t ValuesOf(const ImageShape& shape) {
  return shape.channels * shape.height * shape.width;
}

void CheckImageTransform(const v1::Images& images, Complaints& complaints) {
  const ImageTransform transform = TransformOf(images);
  const int64_t channels = transform.shape.channels;
  const int32_t longer = std::max(images.height(), images.width());
  if (images.shorter_side() > 0 && images.shorter_side() < longer) {
    complaints.Conflict(
        "data.images.shorter_side",
        absl::StrCat("is ", images.shorter_side(), ": must be at least ",
                     longer, ", so that the crop fits into every picture"));
  }
  for (const auto& [name, size] : {std::pair("mean", images.mean_size()),
                                   std::pair("std", images.std_size())}) {
    if (size == 0 || size == channels) continue;
    complaints.Conflict(absl::StrCat("data.images.", name),
                        absl::StrCat("has ", size, " entries: must have ",
                                     channels, ", one for each channel"));
  }
  for (int c = 0; c < channels; ++c) {
    const double mean = c < images.mean_size() ? images.mean(c) : 0;
    const double deviation = c < images.std_size() ? images.std(c) : 1;
    if (deviation > 0 && std::isfinite(mean) &&
        (std::fabs(mean) + 1) / deviation > std::numeric_limits<float>::max()) {
      return complaints.Conflict(
          "data.images", "has a mean and std that make the pixels overflow");
    }
  }
}

void CheckImageModel(const v1::Model& model, const v1::Images& images,
                     Complaints& complaints) {
  // CheckExportedImages compares an exported model with its file.
  if (model.has_exported() || model.kind_case() == v1::Model::KIND_NOT_SET) {
    return;
  }
  if (model.has_custom()) {
    return complaints.Conflict("data.images",
                               "must not be set with a custom model, whose "
                               "clients read their pictures themselves");
  }
  if (model.has_embedding_mlp() || TargetKindOf(model) == TargetKind::kReal) {
    return complaints.Conflict(
        "data.images",
        "requires a model that classifies pictures: cnn, mlp with loss "
        "CROSS_ENTROPY, softmax, logistic or exported");
  }
  const ImageShape shape = TransformOf(images).shape;
  const ImageShape of_cnn = StatedFacts(model).image;
  if (of_cnn.height > 0 && of_cnn != shape) {
    complaints.Conflict(
        "data.images",
        absl::StrCat("gives pictures of ", DescribeShape(shape),
                     ", but model.cnn takes ", DescribeShape(of_cnn)));
  } else if (model.has_features() && model.features() != ValuesOf(shape)) {
    complaints.Conflict(
        "data.images",
        absl::StrCat("gives ", ValuesOf(shape),
                     " features, but model.features is ", model.features()));
  }
}

}  // namespace

ImageTransform TransformOf(const v1::Images& images) {
  return {
      .shape = {images.grayscale() ? 1 : 3, images.height(), images.width()},
      .shorter_side = images.shorter_side(),
      .mean = {images.mean().begin(), images.mean().end()},
      .std = {images.std().begin(), images.std().end()}};
}

void TakeImageSizes(v1::RunConfig* config) {
  const v1::Data& data = config->data();
  // ProbeData finds the sizes of data.train.
  if (data.has_train() || !HasImageSize(data.images())) return;
  const ImageShape shape = TransformOf(data.images()).shape;
  const v1::Model& model = config->model();
  if (model.has_cnn()) {
    v1::Cnn* const cnn = config->mutable_model()->mutable_cnn();
    if (cnn->has_channels() || cnn->has_height() || cnn->has_width()) return;
    cnn->set_channels(static_cast<int32_t>(shape.channels));
    cnn->set_height(static_cast<int32_t>(shape.height));
    cnn->set_width(static_cast<int32_t>(shape.width));
  } else if (!model.class_names().empty() && !model.has_features() &&
             !model.has_custom() && !model.has_exported()) {
    // Without class names the size stays open, so that clients are surveyed.
    config->mutable_model()->set_features(ValuesOf(shape));
  }
}

void CheckImageRules(const v1::RunConfig& config, Complaints& complaints) {
  const v1::Data& data = config.data();
  const bool has_folder =
      data.train().has_image_folder() || data.test().has_image_folder() ||
      config.diagnostics().average_direction().probe().has_image_folder();
  if (!data.has_images()) {
    if (!has_folder) return;
    return complaints.Missing(
        "data.images",
        "an image_folder requires at least its height and width");
  }
  if (data.has_train() && !has_folder) {
    return complaints.Conflict(
        "data.images",
        "applies only to pictures, but neither data.train nor data.test is an "
        "image_folder");
  }
  if (data.has_prepare()) {
    return complaints.Conflict(
        "data.images",
        "must not be set with data.prepare, which is for CSV data");
  }
  if (data.has_by_name() && !data.by_name()) {
    return complaints.Conflict(
        "data.by_name",
        "must not be false with data.images: subfolders are matched to classes "
        "by name");
  }
  if (!HasImageSize(data.images())) return;
  CheckImageTransform(data.images(), complaints);
  CheckImageModel(config.model(), data.images(), complaints);
}

absl::StatusOr<ImageFolderOptions> OwnFolderOptions(const v1::Data& data,
                                                    ImageFolderOptions folder) {
  if (!data.has_images()) {
    return absl::InvalidArgumentError(
        "the run does not take pictures: its run file has no data.images, "
        "which says how they are resized and normalized");
  }
  // A model file's metadata has not been validated as a run file has.
  std::vector<Problem> problems;
  Complaints complaints(&problems);
  CheckImageTransform(data.images(), complaints);
  if (!HasImageSize(data.images()) || !problems.empty() ||
      data.images().shorter_side() > kMaxInputSide) {
    return absl::InvalidArgumentError(
        absl::StrCat("data.images is invalid: ", OneLineText(data.images())));
  }
  folder.transform = TransformOf(data.images());
  return folder;
}

absl::StatusOr<TargetMap> MapOfSubfolders(const v1::Model& model,
                                          const SourceTargets& folder) {
  const TargetKind kind = TargetKindOf(model);
  std::vector<std::string> names = ClassNamesOf(model);
  const bool numbered = names.empty();
  for (int64_t i = 0; numbered && i < StatedFacts(model).classes; ++i) {
    names.push_back(absl::StrCat(i));
  }
  if (kind == TargetKind::kReal || names.empty()) {
    return absl::InvalidArgumentError(
        "a folder of pictures requires a classifier whose classes are known");
  }
  absl::StatusOr<TargetMap> map = TargetMap::CreateFor(kind, folder, names);
  if (map.ok()) return map;
  for (const std::string& label : folder.labels) {
    const SourceTargets one = {.values = {0}, .labels = {label}};
    if (TargetMap::CreateFor(TargetKind::kClass, one, names).ok()) continue;
    constexpr size_t kListed = 20;
    return absl::InvalidArgumentError(absl::StrCat(
        "the subfolder ", QuoteFileName(label),
        " is not one of the run's classes: ",
        absl::StrJoin(absl::MakeConstSpan(names).subspan(0, kListed), ", "),
        names.size() > kListed ? ", ..." : "",
        numbered ? "; list the subfolders' names in the run file, as model { "
                   "class_names: [...] }"
                 : "; rename it or move it out of the folder"));
  }
  return map;
}

bool HasImageSize(const v1::Images& images) {
  return std::min(images.height(), images.width()) > 0 &&
         std::max(images.height(), images.width()) <= kMaxInputSide;
}

std::string DescribeShape(const ImageShape& shape) {
  return absl::StrCat(shape.channels, " × ", shape.height, " × ", shape.width,
                      " (channels, height, width)");
}

}  // namespace parley
