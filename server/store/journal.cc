#include "server/store/journal.h"

#include <algorithm>
#include <cstring>

#include "absl/memory/memory.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/wire/checksum.h"
#include "common/wire/valid_text.h"
#include "google/protobuf/io/coded_stream.h"

namespace parley {
namespace {

constexpr absl::string_view kJournalMagic = "PRLYJNL1";
constexpr size_t kHead = sizeof(uint32_t) + sizeof(uint64_t);
constexpr uint64_t kBlock = 1 << 20;

uint64_t RecordChecksum(uint32_t length, absl::string_view body) {
  return Checksum(
      {{reinterpret_cast<const char*>(&length), sizeof(length)}, body});
}

// As it stands in the file.
std::string Framed(absl::string_view body) {
  const uint32_t length = static_cast<uint32_t>(body.size());
  const uint64_t checksum = RecordChecksum(length, body);
  std::string bytes(kHead, '\0');
  std::memcpy(bytes.data(), &length, sizeof(length));
  std::memcpy(bytes.data() + sizeof(length), &checksum, sizeof(checksum));
  bytes.append(body.data(), body.size());
  return bytes;
}

// Whether `begin`, the first bytes of a record of `length` bytes, are the head
// of one message that fills it, as in all that we write.
bool IsFilledByOne(absl::string_view begin, uint32_t length) {
  google::protobuf::io::CodedInputStream in(
      reinterpret_cast<const uint8_t*>(begin.data()),
      static_cast<int>(begin.size()));
  const uint32_t tag = in.ReadTag();
  uint32_t size = 0;
  return tag != 0 && (tag & 7) == 2 && in.ReadVarint32(&size) &&
         uint64_t{size} + in.CurrentPosition() == length;
}

// Reads records wherever they may begin, a block of the file at a time.
class RecordReader {
 public:
  explicit RecordReader(const FileReader* file) : file_(file) {}

  // The body of the whole record that begins at `at`, up to the next call;
  // empty where there is none. `unsure`: `at` may be anywhere.
  absl::StatusOr<absl::string_view> ReadAt(uint64_t at, bool unsure) {
    if (file_->size() - at < kHead) return absl::string_view();
    const uint64_t left = file_->size() - at - kHead;
    PARLEY_ASSIGN_OR_RETURN(
        absl::string_view bytes,
        Bytes(at, kHead + std::min<uint64_t>(left, kMessageHead)));
    uint32_t length;
    uint64_t checksum;
    std::memcpy(&length, bytes.data(), sizeof(length));
    std::memcpy(&checksum, bytes.data() + sizeof(length), sizeof(checksum));
    if (length == 0 || length > left) return absl::string_view();
    // Not to read, and sum up, much for a length that is none.
    if ((unsure || length > kBlock) &&
        !IsFilledByOne(bytes.substr(kHead, length), length)) {
      return absl::string_view();
    }
    PARLEY_ASSIGN_OR_RETURN(bytes, Bytes(at, kHead + length));
    const absl::string_view body = bytes.substr(kHead);
    return RecordChecksum(length, body) == checksum ? body
                                                    : absl::string_view();
  }

 private:
  static constexpr uint64_t kMessageHead = 10;  // a tag and a length, at most

  absl::StatusOr<absl::string_view> Bytes(uint64_t at, uint64_t bytes) {
    if (at < begin_ || at + bytes > begin_ + block_.size()) {
      block_.resize(std::min(std::max(bytes, kBlock), file_->size() - at));
      begin_ = at;
      PARLEY_RETURN_IF_ERROR(file_->Read(at, block_.data(), block_.size()));
    }
    return absl::string_view(block_).substr(at - begin_, bytes);
  }

  const FileReader* const file_;
  uint64_t begin_ = 0;  // of block_
  std::string block_;
};

}  // namespace

absl::StatusOr<JournalHealth> ScanJournal(
    const std::string& path, absl::FunctionRef<void(absl::string_view)> take) {
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileReader::Open(path));
  JournalHealth health;
  PARLEY_ASSIGN_OR_RETURN(
      const std::string magic,
      file->Read(0, std::min<uint64_t>(file->size(), kJournalMagic.size())));
  // A file shorter than its magic was torn as it was made.
  const bool begins = absl::StartsWith(kJournalMagic, magic);
  if (begins && magic.size() < kJournalMagic.size()) {
    health.torn_bytes = magic.size();
    return health;
  }
  (begins ? health.whole_bytes : health.damaged_bytes) = kJournalMagic.size();
  RecordReader records(file.get());
  bool found = false;
  // Behind a record that is damaged the next one may begin anywhere.
  for (uint64_t at = kJournalMagic.size(); at < file->size();) {
    const uint64_t due =
        std::max<uint64_t>(health.whole_bytes, kJournalMagic.size());
    PARLEY_ASSIGN_OR_RETURN(const absl::string_view body,
                            records.ReadAt(at, /*unsure=*/at != due));
    if (body.empty()) {
      ++at;
      continue;
    }
    health.damaged_bytes += at - due;
    at += kHead + body.size();
    health.whole_bytes = at;
    found = true;
    take(body);
  }
  if (!begins && !found) {
    if (absl::StartsWith(magic,
                         kJournalMagic.substr(0, kJournalMagic.size() - 1))) {
      return file->Invalid("is not a journal of this version of Parley");
    }
    return absl::DataLossError(absl::StrCat(
        path, " is damaged or not a journal: it has no intact record"));
  }
  health.torn_bytes = file->size() - health.whole_bytes;
  return health;
}

v1::JournalRecord::KindCase KindOf(absl::string_view record) {
  google::protobuf::io::CodedInputStream in(
      reinterpret_cast<const uint8_t*>(record.data()),
      static_cast<int>(record.size()));
  return static_cast<v1::JournalRecord::KindCase>(in.ReadTag() >> 3);
}

absl::StatusOr<JournalContents> ReadJournal(const std::string& path) {
  JournalContents contents;
  const auto take = [&contents](absl::string_view record) {
    // What is of a newer version is KIND_NOT_SET.
    (void)contents.records.emplace_back().ParseFromArray(
        record.data(), static_cast<int>(record.size()));
  };
  PARLEY_ASSIGN_OR_RETURN(static_cast<JournalHealth&>(contents),
                          ScanJournal(path, take));
  return contents;
}

absl::StatusOr<std::unique_ptr<Journal>> Journal::Open(
    const std::string& path, JournalContents* contents) {
  absl::StatusOr<JournalContents> found = ReadJournal(path);
  if (absl::IsNotFound(found.status())) found = JournalContents();
  PARLEY_RETURN_IF_ERROR(found.status());
  PARLEY_ASSIGN_OR_RETURN(
      auto journal, Open(path, static_cast<const JournalHealth&>(*found)));
  if (contents != nullptr) *contents = *std::move(found);
  return journal;
}

absl::StatusOr<std::unique_ptr<Journal>> Journal::Open(
    const std::string& path, const JournalHealth& health) {
  PARLEY_ASSIGN_OR_RETURN(auto file, FileAppender::Open(path));
  if (file->size() > health.whole_bytes) {
    PARLEY_RETURN_IF_ERROR(file->Cut(health.whole_bytes));
  }
  if (file->size() == 0) PARLEY_RETURN_IF_ERROR(file->Append(kJournalMagic));
  return absl::WrapUnique(new Journal(std::move(file)));
}

absl::Status Journal::Append(const v1::JournalRecord& record) {
  return file_->Append(Framed(Serialize(record)));
}

absl::StatusOr<std::string> MendJournal(const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileReplacer::Create(path));
  absl::Status status = file->Write(kJournalMagic);
  const auto take = [&](absl::string_view record) {
    if (status.ok()) status = file->Write(Framed(record));
  };
  PARLEY_RETURN_IF_ERROR(ScanJournal(path, take).status());
  PARLEY_RETURN_IF_ERROR(status);
  PARLEY_ASSIGN_OR_RETURN(std::string aside, SetAside(path));
  PARLEY_RETURN_IF_ERROR(file->Commit());
  return aside;
}

}  // namespace parley
