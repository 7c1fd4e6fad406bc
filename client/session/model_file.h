// Downloads an exported model, or a gossip run's initial model, from the
// coordinator, once, resuming after lost connections.
#ifndef PARLEY_CLIENT_SESSION_MODEL_FILE_H_
#define PARLEY_CLIENT_SESSION_MODEL_FILE_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "client/session/coordinator_transport.h"
#include "common/base/data_root.h"
#include "parley/v1/run.pb.h"

namespace parley {

// The downloaded file. It outlives this object only in a state folder.
class ModelFile {
 public:
  // If `temporary` is not empty, the destructor removes that folder.
  ModelFile(std::string path, std::string temporary)
      : path_(std::move(path)),
        temporary_(std::move(temporary)),
        own_(path_.substr(0, path_.rfind('/'))) {}
  ~ModelFile();
  ModelFile(const ModelFile&) = delete;
  ModelFile& operator=(const ModelFile&) = delete;

  const std::string& path() const { return path_; }

 private:
  const std::string path_, temporary_;
  const OwnModels own_;  // in the file's folder
};

struct ModelFileOptions {
  std::string state_folder;  // caches the file for later runs; may be empty
  int64_t max_bytes = 0;
  // Polled during the download and between retries; false cancels it.
  std::function<bool()> goes_on;
};

// Fetches config.model.exported, retrying while the coordinator is unreachable.
// Returns FailedPrecondition if the file is too large, Cancelled if `goes_on`
// returns false, DataLoss if the file does not match, or an error from the file
// system or the coordinator.
absl::StatusOr<std::shared_ptr<const ModelFile>> FetchModelFile(
    CoordinatorTransport& transport, const v1::RunConfig& config,
    const ModelFileOptions& options);

// Fetches registered.start_file in the same way.
absl::StatusOr<std::shared_ptr<const ModelFile>> FetchStartFile(
    CoordinatorTransport& transport, const v1::Registered& registered,
    const ModelFileOptions& options);

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_MODEL_FILE_H_
