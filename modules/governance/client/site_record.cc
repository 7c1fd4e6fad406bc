#include "modules/governance/client/site_record.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/privacy/crypto.h"
#include "common/wire/checksum.h"
#include "modules/governance/client/approvals.h"

namespace parley {
namespace {

constexpr absl::string_view kEntryMagic = "PRLYREC1";
constexpr char kEntryExtension[] = ".run";
constexpr size_t kEntryHeaderBytes = 48;
static_assert(sizeof(RecordEntry::Counts) == 32);

std::string AfterChecksum(absl::string_view content) {
  const uint64_t checksum = Checksum(content);
  return absl::StrCat(
      absl::string_view(reinterpret_cast<const char*>(&checksum), 8), content);
}

std::string EntryHeader(const RecordEntry::Counts& counts) {
  return absl::StrCat(
      kEntryMagic,
      AfterChecksum({reinterpret_cast<const char*>(&counts), sizeof(counts)}));
}

absl::StatusOr<RecordEntry> ReadRecordEntry(const std::string& path) {
  // A read may overlap with the client's write of the counts.
  for (int tries = 0; tries < 3; ++tries) {
    PARLEY_ASSIGN_OR_RETURN(const std::string bytes, ReadWhole(path));
    if (auto entry = ParseRecordEntry(bytes); entry.ok()) return entry;
  }
  return absl::DataLossError(absl::StrCat(
      path, " is damaged or from a later version of Parley; restore it"));
}

}  // namespace

std::string RecordFolder(const std::string& state) { return state + "/record"; }

absl::StatusOr<RecordEntry> ParseRecordEntry(absl::string_view bytes) {
  RecordEntry entry;
  if (bytes.size() >= kEntryHeaderBytes + 8) {
    std::memcpy(&entry.counts, bytes.data() + 16, sizeof(entry.counts));
    const std::string body(bytes.substr(kEntryHeaderBytes + 8));
    if (bytes == EntryHeader(entry.counts) + AfterChecksum(body) &&
        entry.run.ParseFromString(body)) {
      return entry;
    }
  }
  return absl::DataLossError("the record's entry is damaged");
}

absl::StatusOr<SiteRecord> ReadSiteRecord(const std::string& folder,
                                          size_t limit) {
  namespace fs = std::filesystem;
  std::vector<std::pair<fs::file_time_type, std::string>> files;
  std::error_code error, ignored;
  for (fs::directory_iterator file(folder, error), end; !error && file != end;
       file.increment(error)) {
    // This includes the damaged files that a client has set aside.
    const fs::path name = file->path().filename();
    if (name.extension() == kEntryExtension ||
        name.extension().string().starts_with(".damaged-")) {
      files.emplace_back(file->last_write_time(ignored), file->path());
    }
  }
  if (error) return absl::ErrnoToStatus(error.value(), "cannot list " + folder);
  std::ranges::sort(files);
  SiteRecord record;
  record.omitted = files.size() - std::min(limit, files.size());
  for (size_t i = record.omitted; i < files.size(); ++i) {
    absl::StatusOr<RecordEntry> entry = ReadRecordEntry(files[i].second);
    if (entry.ok()) {
      record.entries.push_back(*std::move(entry));
    } else {
      record.problems.emplace_back(entry.status().message());
    }
  }
  std::ranges::stable_sort(record.entries, {}, [](const RecordEntry& entry) {
    return entry.counts.first_seconds;
  });
  return record;
}

RecordWriter::RecordWriter(std::string folder, v1::RecordedRun run)
    : folder_(std::move(folder)), entry_{.run = std::move(run)} {
  const std::string digest =
      Transcript("parley record")
          .Add(SerializeRequest(entry_.run.request()))
          .Add(entry_.run.text().SerializeAsString())
          .Add(entry_.run.approval().SerializeAsString() +
               entry_.run.rejection().SerializeAsString())
          .Digest();
  path_ =
      absl::StrCat(folder_, "/", absl::BytesToHexString(digest.substr(0, 16)),
                   kEntryExtension);
}

absl::Status RecordWriter::Load() {
  absl::StatusOr<RecordEntry> earlier = ReadRecordEntry(path_);
  if (earlier.ok()) {
    entry_ = *std::move(earlier);
    stored_ = true;
  } else if (absl::IsDataLoss(earlier.status())) {
    PARLEY_ASSIGN_OR_RETURN(const std::string aside, SetAside(path_));
    LogWarning("the record's entry ", path_, " is damaged; keeping it as ",
               aside, " and starting a new one");
  } else if (!absl::IsNotFound(earlier.status())) {
    return earlier.status();
  }
  loaded_ = true;
  return absl::OkStatus();
}

bool RecordWriter::OverwriteCounts() const {
  const int fd = open(path_.c_str(), O_WRONLY | O_CLOEXEC);
  if (fd < 0) return false;
  const std::string header = EntryHeader(entry_.counts);
  const bool written =
      pwrite(fd, header.data(), header.size(), 0) == std::ssize(header);
  return close(fd) == 0 && written;
}

absl::Status RecordWriter::Add(uint64_t answers, uint64_t bytes,
                               const std::string& error) {
  if (!loaded_) PARLEY_RETURN_IF_ERROR(Load());
  RecordEntry::Counts& counts = entry_.counts;
  const RecordEntry::Counts before = counts;
  counts.last_seconds = absl::ToUnixSeconds(absl::Now());
  if (counts.first_seconds == 0) counts.first_seconds = counts.last_seconds;
  counts.answers += answers;
  counts.bytes += bytes;
  if (!error.empty() && entry_.run.errors_size() < kMaxErrors &&
      std::ranges::count(entry_.run.errors(), error) == 0) {
    entry_.run.add_errors(error);
    stored_ = false;
  }
  // A sync in each round would slow down fast runs.
  if (stored_ && OverwriteCounts()) return absl::OkStatus();
  absl::Status status = MakeFolders(folder_);
  if (status.ok()) {
    status =
        ReplaceFile(path_, EntryHeader(counts) +
                               AfterChecksum(entry_.run.SerializeAsString()));
  }
  stored_ = status.ok();
  if (!stored_) counts = before;  // The answer will be withheld.
  return status;
}

}  // namespace parley
