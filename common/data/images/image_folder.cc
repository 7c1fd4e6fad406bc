#include "common/data/images/image_folder.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/huge_pages.h"
#include "common/base/status_macros.h"
#include "common/base/utf8.h"
#include "common/data/images/picture_files.h"
#include "common/data/spelling.h"

namespace parley {
namespace {

struct LabelledPictures {
  std::vector<std::string> files;  // One for each row.
  SourceTargets targets;
};

// Data sets often come as train/CLASS/... and test/CLASS/..., whose parent
// folder would silently give the classes "train" and "test".
absl::Status CheckNotSplits(const std::string& path,
                            const PictureFiles& files) {
  const auto holds_only_folders = [&files](const std::string& name) {
    const std::string prefix = name + "/";
    bool any = false;
    for (const std::string& file : files.pictures) {
      if (!absl::StartsWithIgnoreCase(file, prefix)) continue;
      if (file.find('/', prefix.size()) == std::string::npos) return false;
      any = true;
    }
    return any;
  };
  const auto is_split = [](absl::string_view name) {
    return std::ranges::any_of(
        std::initializer_list<absl::string_view>{"test", "testing", "val",
                                                 "valid", "validation"},
        [name](auto split) { return absl::EqualsIgnoreCase(name, split); });
  };
  if (!std::ranges::any_of(files.subfolders, is_split) ||
      !(holds_only_folders("train") || holds_only_folders("training"))) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(absl::StrCat(
      path,
      ": the subfolders are a training set and a test or validation set, not "
      "classes; specify one of them"));
}

absl::StatusOr<LabelledPictures> ListByClass(
    const ImageFolderOptions& options) {
  const auto invalid = [&options](const auto&... what) {
    return absl::InvalidArgumentError(
        absl::StrCat(options.path, ": ", what...));
  };
  PARLEY_ASSIGN_OR_RETURN(PictureFiles files, ListPictures(options.path));
  PARLEY_RETURN_IF_ERROR(CheckNotSplits(options.path, files));
  LabelledPictures listed;
  SourceTargets& targets = listed.targets;
  const ImageShape& shape = options.transform.shape;
  targets.features = shape.channels * shape.height * shape.width;
  targets.labels = options.labels.empty() ? files.subfolders : options.labels;
  targets.classes = std::ssize(targets.labels);
  std::map<absl::string_view, int64_t> numbers;
  for (const std::string& label : targets.labels) {
    if (!IsUtf8(label)) {
      return invalid("the name of the subfolder ", QuoteFileName(label),
                     " is not valid UTF-8; rename it");
    }
    numbers.emplace(label, std::ssize(numbers));
  }

  std::vector<std::string> without_class;
  for (std::string& file : files.pictures) {
    (absl::StrContains(file, '/') ? listed.files : without_class)
        .push_back(std::move(file));
  }
  if (options.skip_damaged) {
    PARLEY_ASSIGN_OR_RETURN(std::string skipped,
                            RemoveDamagedPictures(options.path, listed.files));
    if (!skipped.empty()) targets.doubts.push_back(std::move(skipped));
  }
  std::vector<int64_t> class_rows(targets.classes);
  for (const std::string& file : listed.files) {
    const absl::string_view label(file.data(), file.find('/'));
    const auto number = numbers.find(label);
    if (number == numbers.end()) {
      return invalid("the subfolder ", QuoteFileName(label),
                     " is not a class of the training set");
    }
    ++class_rows[number->second];
    targets.values.push_back(static_cast<double>(number->second));
  }
  if (listed.files.empty()) {
    return invalid(
        "the pictures have no class; move them into one subfolder for each "
        "class");
  }

  if (std::string doubt = DoubtSpellings("the subfolders", targets.labels);
      !doubt.empty()) {
    targets.doubts.push_back(doubt + "; if they are one class, merge them");
  }
  if (!without_class.empty()) {
    targets.doubts.push_back(absl::StrCat(
        "skipping pictures that are in no class's subfolder: ",
        without_class.size(), ", such as ", QuoteFileName(without_class[0])));
  }
  if (!files.others.empty())
    targets.doubts.push_back(DescribeOtherFiles(files));
  if (const auto empty = std::ranges::find(class_rows, 0);
      empty != class_rows.end()) {
    targets.doubts.push_back(absl::StrCat(
        "classes without pictures: ", std::ranges::count(class_rows, 0),
        ", such as ",
        QuoteFileName(targets.labels[empty - class_rows.begin()])));
  }
  if (std::ranges::any_of(options.transform.mean,
                          [](double mean) { return mean > 1; })) {
    targets.doubts.push_back(
        "data.images.mean is above 1, but pixels are scaled to between 0 and 1 "
        "before it is subtracted; divide mean and std by 255");
  }
  return listed;
}

}  // namespace

template <typename T>
absl::StatusOr<Examples<T>> LoadImageFolder(const ImageFolderOptions& options,
                                            RowFilter filter) {
  PARLEY_ASSIGN_OR_RETURN(const LabelledPictures listed, ListByClass(options));
  const int64_t total = std::ssize(listed.files);
  PARLEY_RETURN_IF_ERROR(filter.Check(total));
  Examples<T> examples;
  examples.rows = filter.count(total);
  examples.features = listed.targets.features;
  if (const absl::Status fits =
          CheckDenseRoom(examples.rows, examples.features, sizeof(T));
      !fits.ok()) {
    return absl::ResourceExhaustedError(absl::StrCat(
        options.path, ": ", fits.message(),
        "; use fewer pictures, or a smaller data.images.height and width"));
  }
  ReserveHugePages(examples.rows * examples.features, examples.dense);
  for (int64_t row = 0; row < total; ++row) {
    if (!filter.Keeps(row)) continue;
    const absl::StatusOr<Picture> picture = ReadPicture(
        options.path, listed.files[row], options.transform.shape.channels);
    if (!picture.ok()) return SuggestSkipping(picture.status());
    const size_t begin = examples.dense.size();
    examples.dense.resize(begin + examples.features);
    TransformPicture(*picture, options.transform, &examples.dense[begin]);
    examples.target.push_back(static_cast<T>(listed.targets.values[row]));
  }
  return examples;
}

absl::StatusOr<SourceTargets> LoadImageFolderTargets(
    const ImageFolderOptions& options) {
  PARLEY_ASSIGN_OR_RETURN(LabelledPictures listed, ListByClass(options));
  return std::move(listed.targets);
}

template absl::StatusOr<Examples<float>> LoadImageFolder(
    const ImageFolderOptions&, RowFilter);
template absl::StatusOr<Examples<double>> LoadImageFolder(
    const ImageFolderOptions&, RowFilter);

}  // namespace parley
