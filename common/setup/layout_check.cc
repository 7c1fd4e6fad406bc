#include "common/setup/layout_check.h"

#include <algorithm>
#include <optional>
#include <set>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/status_macros.h"
#include "common/data/row_shapes.h"
#include "common/setup/hooks.h"

namespace parley {
namespace {

using Extents = std::vector<int64_t>;

// The result has no inputs if the source's rows are flat.
absl::StatusOr<RowShapes> RowShapesOf(const DataSource& source) {
  if (const auto* arrays = std::get_if<ArraysOptions>(&source.kind)) {
    return ArraysRowShapes(*arrays);
  }
  if (const auto* idx = std::get_if<IdxOptions>(&source.kind)) {
    return IdxRowShapes(*idx);
  }
  PARLEY_ASSIGN_OR_RETURN(const std::optional<ImageShape> image,
                          ImageShapeOf(source));
  if (!image) return RowShapes();
  return RowShapes{
      {{"the data", {image->channels, image->height, image->width}}}};
}

std::string ShapeText(const Extents& extents) {
  return absl::StrCat("[rows", extents.empty() ? "" : ", ",
                      absl::StrJoin(extents, ", "), "]");
}

// Returns the number of elements in each block of trailing dimensions.
std::set<int64_t> BlockSizes(const Extents& extents) {
  std::set<int64_t> sizes = {1};
  int64_t size = 1;
  for (auto extent = extents.rbegin(); extent != extents.rend(); ++extent) {
    sizes.insert(size *= *extent);
  }
  return sizes;
}

// Returns whether one shape results from the other by merging adjacent
// dimensions, which leaves the numbers in the same order.
bool IsSameLayout(const Extents& first, const Extents& second) {
  const std::set<int64_t> a = BlockSizes(first), b = BlockSizes(second);
  return *a.rbegin() == *b.rbegin() &&
         (std::includes(a.begin(), a.end(), b.begin(), b.end()) ||
          std::includes(b.begin(), b.end(), a.begin(), a.end()));
}

absl::Status CheckCnnLayout(const v1::Cnn& cnn, const RowShape& images) {
  const Extents& shape = images.extents;
  if (cnn.height() > 0) {
    return CheckShape(images, {cnn.channels(), cnn.height(), cnn.width()},
                      "the run's model.cnn takes");
  }
  constexpr int64_t kMostColours = 4;
  if (shape.size() != 3 || shape[2] >= shape[0] ||
      (shape[2] >= shape[1] && shape[2] > kMostColours)) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(absl::StrCat(
      images.name, " has the shape ", ShapeText(shape),
      ", which looks like channels last, but a cnn takes [rows, channels, "
      "height, width]: save it as x.transpose(0, 3, 1, 2), or confirm the "
      "shape with model.cnn.channels, height and width"));
}

}  // namespace

absl::Status CheckLayout(const v1::RunConfig& config,
                         const DataSource& source) {
  const v1::Model& model = config.model();
  if (model.has_custom()) return absl::OkStatus();
  DataSource as_read = source;
  if (auto* const arrays = std::get_if<ArraysOptions>(&as_read.kind)) {
    const auto& inputs = model.exported().inputs();
    arrays->inputs = {inputs.begin(), inputs.end()};
  }
  PARLEY_ASSIGN_OR_RETURN(const RowShapes shapes, RowShapesOf(as_read));
  if (shapes.inputs.empty()) return absl::OkStatus();
  if (config.data().has_images() && shapes.inputs[0].integers) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the array ", shapes.inputs[0].name,
        " holds integers, but the run scales pictures as data.images "
        "specifies, which does not apply to arrays; supply a folder of "
        "pictures, or floats that are already scaled"));
  }
  if (model.has_exported()) {
    return HooksOf<SetupHooks>().exported.check_layout(
        model.exported().path(), shapes,
        /*scaled=*/!std::holds_alternative<ArraysOptions>(source.kind));
  }
  // A row's further targets would become features, and give its answer away.
  if (!IsSameLayout(shapes.targets.extents, {})) {
    return absl::InvalidArgumentError(absl::StrCat(
        shapes.targets.name, " has the shape ",
        ShapeText(shapes.targets.extents),
        ", but a built-in model takes one target per row: save class numbers "
        "instead of one-hot rows, or use an exported model"));
  }
  if (!model.has_cnn() || shapes.inputs.size() > 1) return absl::OkStatus();
  return CheckCnnLayout(model.cnn(), shapes.inputs[0]);
}

absl::Status CheckSameLayout(const DataSource& train, const DataSource& test) {
  PARLEY_ASSIGN_OR_RETURN(const RowShapes of_train, RowShapesOf(train));
  PARLEY_ASSIGN_OR_RETURN(const RowShapes of_test, RowShapesOf(test));
  const size_t inputs = of_train.inputs.size();
  if (inputs != of_test.inputs.size()) return absl::OkStatus();
  for (size_t i = 0; i < inputs; ++i) {
    RowShape given = of_test.inputs[i];
    given.name = absl::StrCat("the test set's ", given.name);
    PARLEY_RETURN_IF_ERROR(CheckShape(
        given, of_train.inputs[i].extents,
        absl::StrCat("the training set's ", of_train.inputs[i].name, " has")));
  }
  return absl::OkStatus();
}

absl::Status CheckShape(const RowShape& given, const Extents& wanted,
                        absl::string_view wanted_by) {
  if (IsSameLayout(given.extents, wanted)) return absl::OkStatus();
  const bool permuted = std::is_permutation(
      wanted.begin(), wanted.end(), given.extents.begin(), given.extents.end());
  return absl::InvalidArgumentError(absl::StrCat(
      given.name, " has the shape ", ShapeText(given.extents), ", but ",
      wanted_by, " ", ShapeText(wanted),
      permuted ? ": transpose it to that order before you save it" : ""));
}

}  // namespace parley
