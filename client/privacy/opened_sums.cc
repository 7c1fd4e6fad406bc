#include "client/privacy/opened_sums.h"

#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <limits>

#include "absl/strings/str_cat.h"
#include "client/tasks/failure_marks.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/privacy/crypto.h"
#include "common/wire/checksum.h"
#include "common/wire/failure.h"

namespace parley {
namespace {

struct OpenedRecord {
  char subject[kKeyBytes];
  char survivors[kKeyBytes];
  int64_t round;
  uint64_t input;
  uint64_t checksum;

  absl::string_view bytes() const { return {subject, sizeof *this}; }
  uint64_t Hash() const {
    return Checksum(bytes().substr(0, sizeof *this - sizeof checksum));
  }
};
static_assert(sizeof(OpenedRecord) == 88);

// No sum has this round, which cannot be negated.
constexpr int64_t kNoRound = std::numeric_limits<int64_t>::min();

// A crash may tear the records of the last sum, whose answer was then never
// sent. Returns whether the file's `rest` can be that.
bool IsTornWrite(absl::string_view rest) {
  constexpr size_t kMostRecordsOfSum = 2;
  OpenedRecord record;
  if (rest.size() > kMostRecordsOfSum * sizeof record) return false;
  for (; rest.size() >= sizeof record; rest.remove_prefix(sizeof record)) {
    std::memcpy(&record, rest.data(), sizeof record);
    if (record.checksum == record.Hash()) return false;
  }
  return true;
}

absl::Status ConflictingSum(v1::Cause::Code cause, int64_t round) {
  const absl::Status error = absl::FailedPreconditionError(absl::StrCat(
      "this client has already taken part in a secure sum of the same model ",
      round != 0 ? absl::StrCat("in round ", std::abs(round)) : "or question",
      cause == v1::Cause::SUM_OVER_OTHER_CLIENTS
          ? ", over other clients"
          : ", to which it contributed another result",
      "; a second sum would reveal the difference",
      cause == v1::Cause::SUM_WITH_OTHER_RESULT
          ? " (if the site's rows have changed, restore them or start a new "
            "run)"
          : ""));
  return Marked(WithCause(error, cause, std::abs(round)), kPublicMark);
}

}  // namespace

absl::StatusOr<OpenedSums> OpenedSums::Open(std::string path) {
  OpenedSums opened(std::move(path));
  if (opened.path_.empty()) return opened;
  const absl::StatusOr<std::string> file = ReadWhole(opened.path_);
  if (absl::IsNotFound(file.status())) return opened;
  PARLEY_RETURN_IF_ERROR(file.status());
  OpenedRecord record;
  for (uint64_t& at = opened.file_bytes_; at + sizeof record <= file->size();
       at += sizeof record) {
    std::memcpy(&record, file->data() + at, sizeof record);
    if (record.checksum != record.Hash() || record.round == kNoRound) {
      if (IsTornWrite(absl::string_view(*file).substr(at))) break;
      return absl::DataLossError(
          absl::StrCat(opened.path_,
                       " is damaged; it records the secure sums that this "
                       "client has taken part in during the run, so that no "
                       "second sum can reveal its result. Restore it, or "
                       "delete it to take part without that protection"));
    }
    const std::string subject(record.subject, kKeyBytes);
    opened.sums_[{subject, record.round}] = {
        subject, std::string(record.survivors, kKeyBytes), record.round,
        record.input};
  }
  return opened;
}

absl::Status OpenedSums::Allows(const OpenedSum& sum) const {
  const auto first = sums_.lower_bound({sum.subject, kNoRound});
  if (first == sums_.end() || first->second.subject != sum.subject) {
    return absl::OkStatus();
  }
  if (!sum.survivors.empty() && first->second.survivors != sum.survivors) {
    return ConflictingSum(v1::Cause::SUM_OVER_OTHER_CLIENTS,
                          first->second.round);
  }
  const auto same = sums_.find({sum.subject, sum.round});
  const auto twin = sums_.find({sum.subject, -sum.round});
  const bool conflicts =
      same != sums_.end()
          ? same->second.input != sum.input
          : twin != sums_.end() &&
                (sum.round < 0 || twin->second.input >> 32 != sum.unscaled);
  return conflicts ? ConflictingSum(v1::Cause::SUM_WITH_OTHER_RESULT, sum.round)
                   : absl::OkStatus();
}

absl::Status OpenedSums::Record(absl::Span<const OpenedSum> sums) {
  // Another object may have appended to the file, and its records count too.
  std::error_code absent;
  if (std::filesystem::file_size(path_, absent) > file_bytes_ && !absent) {
    PARLEY_ASSIGN_OR_RETURN(*this, Open(path_));
  }
  std::string bytes;
  for (const OpenedSum& sum : sums) {
    PARLEY_RETURN_IF_ERROR(Allows(sum));
    if (sums_.contains({sum.subject, sum.round})) continue;
    OpenedRecord record = {{}, {}, sum.round, sum.input, 0};
    sum.subject.copy(record.subject, kKeyBytes);
    sum.survivors.copy(record.survivors, kKeyBytes);
    record.checksum = record.Hash();
    absl::StrAppend(&bytes, record.bytes());
  }
  if (!path_.empty() && !bytes.empty()) {
    const std::string folder = std::filesystem::path(path_).parent_path();
    if (file_bytes_ == 0) PARLEY_RETURN_IF_ERROR(MakeFolders(folder));
    PARLEY_ASSIGN_OR_RETURN(const auto file, FileAppender::Open(path_));
    if (file->size() > file_bytes_) {
      PARLEY_RETURN_IF_ERROR(file->Cut(file_bytes_));
    }
    PARLEY_RETURN_IF_ERROR(file->Append(bytes));
    PARLEY_RETURN_IF_ERROR(file->Sync());
    if (file_bytes_ == 0) PARLEY_RETURN_IF_ERROR(SyncFolder(folder));
    file_bytes_ += bytes.size();
  }
  for (const OpenedSum& sum : sums)
    sums_.insert({{sum.subject, sum.round}, sum});
  return absl::OkStatus();
}

}  // namespace parley
