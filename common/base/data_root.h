// Confines the files that runs may open to one folder: `--data-root` of
// parley-client and parley-server.
//
// A run file is untrusted and names local files: data and initial models.
// InputFile, OpenTensorFile and ExportedFile open them all through DataPath.
#ifndef PARLEY_COMMON_BASE_DATA_ROOT_H_
#define PARLEY_COMMON_BASE_DATA_ROOT_H_

#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace parley {

// Restricts all threads to `folder`. An empty string, the default, lifts the
// restriction. Returns a file system error if the folder cannot be opened.
absl::Status SetDataRoot(const std::string& folder);

// Also allows the files below `folder`, where the client keeps the output of
// its data sets' commands and SQL.
void AllowCopiesIn(const std::string& folder);

// Pins the file that a path refers to, even if the path changes. Movable.
class DataPath {
 public:
  // Resolves links and "..". With a data root, returns PermissionDenied for a
  // file outside it, or a file system error such as NotFound.
  static absl::StatusOr<DataPath> Find(const std::string& name);
  ~DataPath();
  DataPath(DataPath&& other) noexcept;
  DataPath& operator=(DataPath&&) = delete;

  // The path as it was given, for messages.
  const std::string& name() const { return name_; }
  // The path to open instead. Valid while this object lives.
  const std::string& place() const { return place_; }

 private:
  DataPath(std::string name, std::string place, int fd)
      : name_(std::move(name)), place_(std::move(place)), fd_(fd) {}

  std::string name_, place_;
  int fd_;  // -1 if the path is unrestricted
};

// Exempts the program's own model files from the data root. While this object
// lives, DataPath also finds files below `folder` (which need not exist yet)
// whose names contain ".onnx" or "start.safetensors".
class OwnModels {
 public:
  explicit OwnModels(std::string folder);
  ~OwnModels();
  OwnModels(const OwnModels&) = delete;
  OwnModels& operator=(const OwnModels&) = delete;

 private:
  const std::string folder_;
};

}  // namespace parley

#endif  // PARLEY_COMMON_BASE_DATA_ROOT_H_
