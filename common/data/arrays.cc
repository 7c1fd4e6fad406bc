#include "common/data/arrays.h"

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <limits>
#include <memory>
#include <set>
#include <system_error>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/data_root.h"
#include "common/base/status_macros.h"
#include "common/files/npz.h"
#include "common/files/parameter_file.h"

namespace parley {
namespace {

namespace fs = std::filesystem;

// One array over all files that have a piece of it.
struct Array {
  std::string name;
  std::vector<std::pair<TensorFile*, size_t>> pieces;
  std::vector<int64_t> shape;  // of a row
  int64_t width = 1;           // numbers in a row

  template <typename T>
  absl::Status ForRows(
      absl::FunctionRef<absl::Status(int64_t row, const T* numbers)> f) const {
    int64_t row = 0;
    for (const auto& [file, tensor] : pieces) {
      PARLEY_RETURN_IF_ERROR(
          file->ReadRows(tensor, DTypeOf<T>(), [&](const char* numbers) {
            return f(row++, reinterpret_cast<const T*>(numbers));
          }));
    }
    return absl::OkStatus();
  }
};

struct Arrays {
  std::vector<std::unique_ptr<TensorFile>> files;
  std::vector<Array> inputs;
  Array target;
  int64_t rows = 0;
  int64_t features = 0;
};

absl::Status Wrong(const std::string& path, absl::string_view what) {
  return absl::InvalidArgumentError(absl::StrCat(path, ": ", what));
}

absl::StatusOr<std::vector<std::unique_ptr<TensorFile>>> OpenFiles(
    const std::string& path, bool* one_array_each) {
  std::vector<std::unique_ptr<TensorFile>> files;
  std::error_code error;
  *one_array_each = false;
  PARLEY_ASSIGN_OR_RETURN(const DataPath found, DataPath::Find(path));
  if (!fs::is_directory(found.place(), error)) {
    PARLEY_ASSIGN_OR_RETURN(files.emplace_back(), OpenTensorFile(path));
    return files;
  }
  std::set<std::string> arrays, others;  // in the order of their names
  for (const fs::directory_entry& entry :
       fs::directory_iterator(found.place(), error)) {
    const std::string file =
        (fs::path(path) / entry.path().filename()).string();
    if (entry.path().extension() == ".npy") {
      arrays.insert(file);
    } else if (IsParameterFile(file)) {
      others.insert(file);
    }
  }
  if (error) {
    return absl::ErrnoToStatus(error.value(),
                               absl::StrCat("cannot read ", path));
  }
  if (arrays.empty() == others.empty()) {
    return Wrong(path,
                 arrays.empty()
                     ? "the folder contains no .npy, .npz or .safetensors files"
                     : "the folder mixes .npy files with .npz or .safetensors "
                       "files; move them to separate folders");
  }
  *one_array_each = others.empty();
  for (const std::string& file : *one_array_each ? arrays : others) {
    PARLEY_ASSIGN_OR_RETURN(files.emplace_back(), *one_array_each
                                                      ? OpenNpy(file)
                                                      : OpenTensorFile(file));
  }
  return files;
}

// The array of this name, from `files`, which have `rows` each; an empty list
// there is filled in.
absl::StatusOr<Array> Find(const Arrays& set, const std::string& path,
                           const std::string& name, bool one_array_each,
                           std::vector<int64_t>* rows) {
  Array array{.name = name};
  std::vector<std::string> there;
  std::vector<int64_t> lengths;
  for (const std::unique_ptr<TensorFile>& file : set.files) {
    for (size_t i = 0; i < file->tensors().size(); ++i) {
      const FileTensor& tensor = file->tensors()[i];
      if (tensor.name != name) {
        there.push_back(tensor.name);
        continue;
      }
      if (tensor.shape.empty()) {
        return Wrong(
            path, absl::StrCat("array ", name, " is a scalar and has no rows"));
      }
      std::vector<int64_t> shape(tensor.shape.begin() + 1, tensor.shape.end());
      if (!array.pieces.empty() && shape != array.shape) {
        return Wrong(
            path, absl::StrCat("array ", name,
                               " has different row shapes in different files: ",
                               absl::StrJoin(shape, "×"), " and ",
                               absl::StrJoin(array.shape, "×")));
      }
      array.shape = std::move(shape);
      array.pieces.emplace_back(file.get(), i);
      lengths.push_back(tensor.shape[0]);
    }
  }
  if (array.pieces.empty() ||
      (!one_array_each && array.pieces.size() != set.files.size())) {
    return Wrong(path, absl::StrCat("array ", name, " is missing; found ",
                                    absl::StrJoin(there, ", ")));
  }
  if (rows->empty()) *rows = lengths;
  if (*rows != lengths) {
    return Wrong(
        path, absl::StrCat("array ", name, " has ", absl::StrJoin(lengths, "+"),
                           " rows, but the other arrays have ",
                           absl::StrJoin(*rows, "+")));
  }
  PARLEY_ASSIGN_OR_RETURN(array.width, ElementsOf(array.shape));
  return array;
}

absl::StatusOr<Arrays> Open(const ArraysOptions& options) {
  Arrays set;
  bool one_array_each;
  PARLEY_ASSIGN_OR_RETURN(set.files, OpenFiles(options.path, &one_array_each));
  std::vector<int64_t> rows;
  PARLEY_ASSIGN_OR_RETURN(set.target, Find(set, options.path, options.target,
                                           one_array_each, &rows));
  std::set<std::string> others;
  for (const std::unique_ptr<TensorFile>& file : set.files) {
    for (const FileTensor& tensor : file->tensors()) {
      if (tensor.name != options.target) others.insert(tensor.name);
    }
  }
  std::vector<std::string> names = options.inputs;
  // Where there is but one on both sides, its name is nobody's matter.
  if (names.empty() || (names.size() == 1 && others.size() == 1)) {
    names.assign(others.begin(), others.end());
  }
  for (const std::string& name : names) {
    PARLEY_ASSIGN_OR_RETURN(
        set.inputs.emplace_back(),
        Find(set, options.path, name, one_array_each, &rows));
    set.features += set.inputs.back().width;
  }
  for (const int64_t n : rows) set.rows += n;
  set.features += set.target.width - 1;
  if (set.inputs.empty() || set.target.width < 1 || set.rows == 0) {
    return Wrong(options.path,
                 "expected a target array and at least one feature array, with "
                 "at least one row");
  }
  if (set.features > std::numeric_limits<int32_t>::max()) {
    return Wrong(
        options.path,
        absl::StrCat("expected at most 2^31 − 1 features, got ", set.features));
  }
  return set;
}

}  // namespace

template <typename T>
absl::StatusOr<Examples<T>> LoadArrays(const ArraysOptions& options,
                                       RowFilter filter) {
  PARLEY_ASSIGN_OR_RETURN(const Arrays set, Open(options));
  PARLEY_RETURN_IF_ERROR(filter.Check(set.rows));
  Examples<T> examples;
  examples.rows = filter.count(set.rows);
  examples.features = set.features;
  PARLEY_RETURN_IF_ERROR(
      CheckDenseRoom(examples.rows, examples.features, sizeof(T)));
  examples.dense.resize(examples.rows * examples.features);
  examples.target.resize(examples.rows);
  int64_t column = 0;
  // `skipped` numbers of each row are no features.
  const auto copy = [&](const Array& array, int64_t skipped) {
    RowFilter rest = filter;
    int64_t to = 0;
    const absl::Status status =
        array.ForRows<T>([&](int64_t row, const T* numbers) -> absl::Status {
          if (!rest.Keeps(row)) return absl::OkStatus();
          if (skipped > 0) examples.target[to] = numbers[0];
          std::copy(numbers + skipped, numbers + array.width,
                    examples.dense.data() + to * examples.features + column);
          ++to;
          return absl::OkStatus();
        });
    column += array.width - skipped;
    return status;
  };
  for (const Array& input : set.inputs) {
    PARLEY_RETURN_IF_ERROR(copy(input, 0));
  }
  PARLEY_RETURN_IF_ERROR(copy(set.target, 1));
  return examples;
}

absl::StatusOr<SourceTargets> LoadArraysTargets(const ArraysOptions& options) {
  PARLEY_ASSIGN_OR_RETURN(const Arrays set, Open(options));
  SourceTargets targets;
  targets.features = set.features;
  targets.values.reserve(set.rows);
  PARLEY_RETURN_IF_ERROR(set.target.ForRows<double>(
      [&](int64_t, const double* numbers) -> absl::Status {
        targets.values.push_back(numbers[0]);
        return absl::OkStatus();
      }));
  return targets;
}

absl::StatusOr<RowShapes> ArraysRowShapes(const ArraysOptions& options) {
  PARLEY_ASSIGN_OR_RETURN(const Arrays set, Open(options));
  RowShapes shapes;
  for (const Array& input : set.inputs) {
    const bool integers =
        std::ranges::any_of(input.pieces, [](const auto& piece) {
          return piece.first->tensors()[piece.second].type->whole;
        });
    shapes.inputs.push_back({input.name, input.shape, integers});
  }
  shapes.targets = {set.target.name, set.target.shape};
  return shapes;
}

absl::StatusOr<std::optional<ImageShape>> ArraysImageShape(
    const ArraysOptions& options) {
  PARLEY_ASSIGN_OR_RETURN(const Arrays set, Open(options));
  const std::vector<int64_t>& shape = set.inputs[0].shape;
  if (set.inputs.size() > 1 || set.target.width > 1 || shape.size() < 2 ||
      shape.size() > 3) {
    return std::nullopt;
  }
  const size_t last = shape.size() - 1;
  return ImageShape{last == 2 ? shape[0] : 1, shape[last - 1], shape[last]};
}

template absl::StatusOr<Examples<float>> LoadArrays(const ArraysOptions&,
                                                    RowFilter);
template absl::StatusOr<Examples<double>> LoadArrays(const ArraysOptions&,
                                                     RowFilter);

}  // namespace parley
