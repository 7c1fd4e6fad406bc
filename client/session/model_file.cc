#include "client/session/model_file.h"

#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/files/file_hash.h"
#include "common/files/file_io.h"

namespace parley {
namespace {

constexpr absl::Duration kPause = absl::Seconds(1);  // between attempts
constexpr absl::Duration kLook = absl::Milliseconds(50);
constexpr double kMostFiles = 8;  // of the largest size that there may be
constexpr std::chrono::hours kInUse{1};  // after it was written or wanted

struct RemoteFile {
  std::string run;
  v1::RunFile kind;
  int64_t bytes;
  std::string hash;
  const char* suffix;  // of the downloaded file's name
};

// As a full disk is, and a coordinator that sends many files already.
bool IsPassing(const absl::Status& status) {
  return absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status) ||
         absl::IsResourceExhausted(status) || IsDiskFull(status);
}

// Whether the file is there, whole.
bool Is(const std::string& path, const RemoteFile& model) {
  int64_t bytes = 0;
  const absl::StatusOr<std::string> hash = HashFile(path, &bytes);
  return hash.ok() && bytes == model.bytes && *hash == model.hash;
}

// Bounds what runs leave in the folder: beyond so many times the largest file
// that there may be the oldest ones go, but for those that may be in use.
absl::Status MakeRoom(const std::string& folder, double bytes, double most) {
  namespace fs = std::filesystem;
  std::error_code error;
  std::multimap<fs::file_time_type, fs::path> files;
  for (const auto& entry : fs::directory_iterator(folder, error)) {
    bytes += static_cast<double>(entry.file_size(error));
    files.emplace(entry.last_write_time(error), entry.path());
  }
  for (const auto& [written, path] : files) {
    if (bytes <= kMostFiles * most) return absl::OkStatus();
    if (written > fs::file_time_type::clock::now() - kInUse) break;
    const auto size = static_cast<double>(fs::file_size(path, error));
    if (fs::remove(path, error)) bytes -= size;
  }
  if (bytes <= kMostFiles * most) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat(folder,
                   " is full of models that were used in the last hour; raise "
                   "--max-model-bytes, or delete the models of finished runs"));
}

absl::StatusOr<std::string> MakeTemporary() {
  std::error_code error;
  std::string folder =
      (std::filesystem::temp_directory_path(error) / "parley-XXXXXX").string();
  if (mkdtemp(folder.data()) == nullptr) return FileError("create", folder);
  return folder;
}

absl::Status Fetch(CoordinatorTransport& transport, const RemoteFile& model,
                   const std::string& path,
                   const std::function<bool()>& goes_on) {
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileAppender::Open(path));
  const auto size = static_cast<uint64_t>(model.bytes);
  if (file->size() > size) PARLEY_RETURN_IF_ERROR(file->Cut(0));
  const auto take = [&](absl::string_view bytes) -> absl::Status {
    if (!goes_on()) return absl::CancelledError("the client is shutting down");
    if (file->size() + bytes.size() > size) {
      return absl::DataLossError(
          "the download is damaged: the model file is larger than the "
          "coordinator announced");
    }
    return file->Append(bytes);
  };
  bool said = false;
  while (file->size() < size) {
    const uint64_t before = file->size();
    const absl::Status status =
        transport.ReadModelFile(model.run, model.kind, file->size(), take);
    if (file->size() == size) break;
    if (status.ok()) {
      return absl::DataLossError(
          absl::StrCat("the coordinator's model file is truncated: got ",
                       file->size(), " of ", size, " bytes"));
    }
    if (!IsPassing(status)) return status;
    if (file->size() > before) continue;
    if (!std::exchange(said, true)) {
      LogWarning("cannot download the run's model file yet, retrying: ",
                 status.message());
    }
    for (absl::Duration waited; waited < kPause; waited += kLook) {
      if (!goes_on()) {
        return absl::CancelledError("the client is shutting down");
      }
      absl::SleepFor(kLook);
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<std::shared_ptr<const ModelFile>> FetchChecked(
    CoordinatorTransport& transport, const RemoteFile& model,
    const ModelFileOptions& options) {
  if (model.bytes < 1) {
    return absl::InvalidArgumentError(
        absl::StrCat("protocol error (is the coordinator a different Parley "
                     "version?): the run's model file has an invalid size of ",
                     model.bytes, " bytes"));
  }
  if (model.bytes > options.max_bytes) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the run's model file has ", model.bytes,
        " bytes, but this client's limit is ", options.max_bytes,
        "; raise --max-model-bytes if there is memory for several copies"));
  }
  if (model.hash.size() != 32 ||
      model.hash.find_first_not_of("0123456789abcdef") != std::string::npos) {
    return absl::InvalidArgumentError(
        "protocol error (is the coordinator a different Parley version?): the "
        "run's model file has an invalid hash: expected 32 hexadecimal "
        "digits");
  }
  std::string folder, temporary;
  if (options.state_folder.empty()) {
    PARLEY_ASSIGN_OR_RETURN(temporary, MakeTemporary());
    folder = temporary;
  } else {
    folder = absl::StrCat(options.state_folder, "/models");
    PARLEY_RETURN_IF_ERROR(MakeFolders(folder));
  }
  const std::string path = absl::StrCat(folder, "/", model.hash, model.suffix);
  auto result = std::make_shared<const ModelFile>(path, temporary);
  if (Is(path, model)) {
    std::error_code ignored;
    std::filesystem::last_write_time(
        path, std::filesystem::file_time_type::clock::now(), ignored);
    return result;
  }
  PARLEY_RETURN_IF_ERROR(MakeRoom(folder, static_cast<double>(model.bytes),
                                  static_cast<double>(options.max_bytes)));
  const std::string part = path + ".part";
  for (int attempt = 0; attempt < 2; ++attempt) {
    PARLEY_RETURN_IF_ERROR(Fetch(transport, model, part, options.goes_on));
    std::error_code error;
    if (Is(part, model)) {
      std::filesystem::rename(part, path, error);
      if (error) return FileError("rename", part);
      LogInfo("downloaded the run's model file, ", model.bytes, " bytes");
      return result;
    }
    // What an earlier process had begun may be damaged.
    std::filesystem::remove(part, error);
  }
  return absl::DataLossError(
      "the download or the coordinator's copy is damaged: the model file does "
      "not match the hash in the run's configuration");
}

}  // namespace

ModelFile::~ModelFile() {
  if (temporary_.empty()) return;
  std::error_code ignored;
  std::filesystem::remove_all(temporary_, ignored);
}

absl::StatusOr<std::shared_ptr<const ModelFile>> FetchModelFile(
    CoordinatorTransport& transport, const v1::RunConfig& config,
    const ModelFileOptions& options) {
  const v1::Exported& model = config.model().exported();
  return FetchChecked(transport,
                      {config.name(), v1::RUN_FILE_EXPORTED, model.bytes(),
                       model.hash(), ".onnx"},
                      options);
}

absl::StatusOr<std::shared_ptr<const ModelFile>> FetchStartFile(
    CoordinatorTransport& transport, const v1::Registered& registered,
    const ModelFileOptions& options) {
  const v1::StartFile& start = registered.start_file();
  return FetchChecked(transport,
                      {registered.config().name(), v1::RUN_FILE_START,
                       start.bytes(), start.hash(), ".start.safetensors"},
                      options);
}

}  // namespace parley
