// Remembers a cross-site study's finished runs in its folder.
#ifndef PARLEY_MODULES_PAPERS_STUDY_CROSS_SITE_RUN_RECORD_H_
#define PARLEY_MODULES_PAPERS_STUDY_CROSS_SITE_RUN_RECORD_H_

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "common/base/json.h"
#include "common/files/file_io.h"
#include "modules/papers/study/cross_site/site_runner.h"

namespace parley {

// Locks the folder while it lives. Thread-compatible.
class RunRecord {
 public:
  // Makes the folder. Returns FailedPrecondition if it is in use or has files
  // of something else, and InvalidArgument if the record is damaged.
  static absl::StatusOr<RunRecord> Open(const std::string& folder);

  // Tells this study's runs on a coordinator from those of an equal one.
  const std::string& id() const { return id_; }

  // Returns nothing unless the latest run of this name had this key.
  std::optional<SiteRunResult> Find(const SiteRun& run) const;
  absl::Status Keep(const SiteRun& run, const SiteRunResult& result);

 private:
  absl::Status Save() const;

  std::unique_ptr<FolderLock> lock_;
  std::string path_;
  std::string id_;
  std::map<std::string, Json> runs_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_STUDY_CROSS_SITE_RUN_RECORD_H_
