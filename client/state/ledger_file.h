// The file of a privacy ledger (see FORMAT.md): a secret, and records that
// several processes append.
#ifndef PARLEY_CLIENT_STATE_LEDGER_FILE_H_
#define PARLEY_CLIENT_STATE_LEDGER_FILE_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace parley {

// Of the copies of a ledger's length.
inline constexpr char kLengthSuffix[] = ".length";

// Returns the paths of the regular files in `folder`, sorted, or none if it
// cannot be listed.
std::vector<std::string> RegularFilesIn(const std::string& folder);

// It holds no descriptor or lock between calls. Its methods return DataLoss if
// the file is damaged, shortened, replaced or missing, or an error of the file
// system. Thread-compatible.
class LedgerFile {
 public:
  // Takes one record. An error means that the file is damaged.
  using Reader = absl::FunctionRef<absl::Status(absl::string_view)>;

  // Copies of the file's length are kept beside it and, unless it is empty, in
  // `state_folder`. They reveal that a ledger was deleted or shortened.
  LedgerFile(std::string path, const std::string& state_folder);

  // Passes the records that it has not yet seen to `read`.
  absl::Status Read(Reader read);

  // The same, but creates the file if there never was one. Then appends the
  // record that `decide` returns, unless it is empty, and passes that to `read`
  // too. No other process writes in between. On success all records are on the
  // disk.
  absl::Status Update(Reader read, absl::FunctionRef<std::string()> decide);

  // Returns DataLoss if `state_folder` has the length of a ledger that is not
  // among `known`, and that was longer than the first of them is.
  static absl::Status CheckNoneIsLost(const std::string& state_folder,
                                      const std::vector<std::string>& known);

  const std::string& path() const { return path_; }
  // Names the copies of the length, for messages.
  std::string LengthPathsText() const;
  // Empty before the first successful call.
  const std::string& secret() const { return secret_; }

 private:
  absl::Status Damaged(absl::string_view how) const;
  // Returns the least length that the file must have; 0 if it may be new.
  uint64_t KnownLength() const;
  absl::Status RecordLength() const;
  // These require the lock.
  absl::Status Start();
  absl::Status CatchUp(Reader read);
  absl::Status Append(absl::string_view bytes);

  const std::string path_;
  std::vector<std::string> length_paths_;
  std::string secret_;
  uint64_t end_ = 0;  // Of the records that were read.
};

// Passes the whole records in `bytes`, which start at `offset` of the file, to
// `read`, and advances `offset` past each. A torn last record is left over.
absl::Status ReadLedgerRecords(absl::string_view bytes, uint64_t& offset,
                               LedgerFile::Reader read);

}  // namespace parley

#endif  // PARLEY_CLIENT_STATE_LEDGER_FILE_H_
