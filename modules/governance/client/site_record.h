// The record of what has left a site: a folder with one file for each run.
// FORMAT.md specifies the files.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_SITE_RECORD_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_SITE_RECORD_H_

#include <cstddef>
#include <cstdint>
#include <limits>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "parley/v1/site_record.pb.h"

namespace parley {

// Returns the folder of the record within a client's --state.
std::string RecordFolder(const std::string& state);

struct RecordEntry {
  struct Counts {
    int64_t first_seconds = 0;  // Unix times of the first and last message.
    int64_t last_seconds = 0;
    uint64_t answers = 0;
    uint64_t bytes = 0;
  };
  Counts counts;
  v1::RecordedRun run;
};

// Parses an entry's file. Returns DataLoss if it is damaged.
absl::StatusOr<RecordEntry> ParseRecordEntry(absl::string_view bytes);

struct SiteRecord {
  std::vector<RecordEntry> entries;   // Ordered by their first message.
  std::vector<std::string> problems;  // One for each file that cannot be read.
  size_t omitted = 0;                 // Entries beyond the limit.
};

// Reads the `limit` entries that changed last. Fails if it cannot list
// `folder`.
absl::StatusOr<SiteRecord> ReadSiteRecord(
    const std::string& folder,
    size_t limit = std::numeric_limits<size_t>::max());

// Adds to the entry of one run, which an earlier process may have begun.
// Thread-compatible.
class RecordWriter {
 public:
  static constexpr int kMaxErrors = 10;

  RecordWriter(std::string folder, v1::RecordedRun run);

  // Counts a message before it is sent. `error` is its text if it reports a
  // failure. On success the entry is on the disk. Only its counts may not have
  // been synced. Errors are those of the file system.
  absl::Status Add(uint64_t answers, uint64_t bytes,
                   const std::string& error = "");

  const v1::RecordedRun& run() const { return entry_.run; }

 private:
  // Takes over the counts and errors of an existing file.
  absl::Status Load();
  bool OverwriteCounts() const;

  const std::string folder_;
  std::string path_;
  RecordEntry entry_;
  bool loaded_ = false;
  bool stored_ = false;  // The file has entry_.run.
};

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_SITE_RECORD_H_
