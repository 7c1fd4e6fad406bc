#include "modules/governance/client/approvals.h"

#include <fcntl.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <system_error>
#include <tuple>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/time/clock.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/privacy/crypto.h"

namespace parley {
namespace {

constexpr size_t kRequestIdDigits = 32;
constexpr char kApproverExtension[] = "by";

std::string RequestId(absl::string_view bytes) {
  return absl::BytesToHexString(Sha256(bytes)).substr(0, kRequestIdDigits);
}

bool HasHexDigits(absl::string_view text, size_t digits) {
  return text.size() == digits &&
         text.find_first_not_of("0123456789abcdef") == text.npos;
}

// Reads "RUN.ID.DECISION", and returns nullopt for other files.
std::optional<ApprovalFolder::Entry> ParseRequestName(absl::string_view name) {
  const std::vector<absl::string_view> parts = absl::StrSplit(name, '.');
  ApprovalFolder::Entry entry;
  if (parts.size() != 3 || !HasHexDigits(parts[0], 16) ||
      !IsRequestId(parts[1]) || !absl::SimpleHexAtoi(parts[0], &entry.run_id)) {
    return std::nullopt;
  }
  entry.id = std::string(parts[1]);
  for (const Decision decision :
       {Decision::kPending, Decision::kApproved, Decision::kRejected}) {
    entry.decision = decision;
    if (parts[2] == DecisionName(decision)) return entry;
  }
  return std::nullopt;
}

// The writer may be root, so it follows no link that the client's user has
// left, and lets that user read the file whatever its umask is.
absl::Status WriteApprover(const std::string& target, absl::string_view by,
                           DifferenceChoice differences) {
  // The client may be reading the choice that this replaces.
  // The portable build's glibc 2.28 lacks gettid().
  const std::string path =
      absl::StrCat(target, ".", syscall(SYS_gettid), ".part");
  unlink(path.c_str());
  const int fd =
      open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
  if (fd < 0) return FileError("write", path);
  const absl::Cleanup closer = [&] {
    close(fd);
    unlink(path.c_str());
  };
  (void)fchmod(fd, 0644);
  std::string line =
      absl::StrCat(absl::ToUnixSeconds(absl::Now()), " ", Printable(by), "\n");
  if (differences != v1::SmallDifference::ASK)
    absl::StrAppend(&line, WordsOfChoice(differences).name, "\n");
  const bool written =
      write(fd, line.data(), line.size()) == std::ssize(line) &&
      fsync(fd) == 0 && std::rename(path.c_str(), target.c_str()) == 0;
  return written ? absl::OkStatus() : FileError("write", path);
}

}  // namespace

absl::string_view DecisionName(Decision decision) {
  return decision == Decision::kPending    ? "pending"
         : decision == Decision::kApproved ? "approved"
                                           : "rejected";
}

const ChoiceWords& WordsOfChoice(DifferenceChoice choice) {
  for (const ChoiceWords& words : kDifferenceChoices) {
    if (words.choice == choice) return words;
  }
  return std::end(kDifferenceChoices)[-1];
}

absl::StatusOr<DifferenceChoice> ChoiceNamed(absl::string_view name) {
  if (name.empty()) return v1::SmallDifference::ASK;
  for (const ChoiceWords& words : kDifferenceChoices) {
    if (words.name == name) return words.choice;
  }
  return absl::InvalidArgumentError(
      absl::StrCat("the choice for the differences is \"", Printable(name),
                   "\": must be accept, leave-out or ask"));
}

bool IsRequestId(absl::string_view text) {
  return HasHexDigits(text, kRequestIdDigits);
}

std::string SerializeRequest(const v1::RunRequest& request) {
  std::string bytes;
  {
    google::protobuf::io::StringOutputStream stream(&bytes);
    google::protobuf::io::CodedOutputStream coded(&stream);
    coded.SetSerializationDeterministic(true);
    (void)request.SerializeToCodedStream(&coded);
  }
  return bytes;
}

std::string IdOfRequest(const v1::RunRequest& request) {
  return RequestId(SerializeRequest(request));
}

std::string ApprovalFolder::PathOf(const Entry& entry,
                                   absl::string_view extension) const {
  return absl::StrCat(
      path_, "/", absl::Hex(entry.run_id, absl::kZeroPad16), ".", entry.id, ".",
      extension.empty() ? DecisionName(entry.decision) : extension);
}

absl::StatusOr<std::vector<ApprovalFolder::Entry>> ApprovalFolder::List(
    std::optional<uint64_t> run_id) const {
  std::vector<Entry> entries;
  std::error_code error;
  // A decision renames a file, which a listing can miss under both names.
  bool is_complete = false;
  for (int tries = 0; tries < 3 && !is_complete; ++tries) {
    is_complete = true;
    entries.clear();
    for (std::filesystem::directory_iterator file(path_, error), end;
         !error && file != end; file.increment(error)) {
      std::optional<Entry> entry =
          ParseRequestName(file->path().filename().string());
      if (!entry || (run_id && entry->run_id != *run_id)) continue;
      struct stat facts = {};
      if (stat(file->path().c_str(), &facts) != 0) {
        is_complete = false;
        continue;
      }
      entry->received = absl::TimeFromTimespec(facts.st_mtim);
      entry->changed = absl::TimeFromTimespec(facts.st_ctim);
      entries.push_back(*std::move(entry));
    }
  }
  if (error) {
    return absl::ErrnoToStatus(error.value(),
                               absl::StrCat("cannot list ", path_));
  }
  std::sort(entries.begin(), entries.end(), [](const Entry& a, const Entry& b) {
    return std::tie(a.received, a.id) < std::tie(b.received, b.id);
  });
  return entries;
}

absl::StatusOr<v1::RunRequest> ApprovalFolder::Read(const Entry& entry) const {
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileReader::Open(PathOf(entry)));
  PARLEY_ASSIGN_OR_RETURN(
      const std::string bytes,
      file->Read(0, std::min<uint64_t>(file->size(), kMaxRequestBytes)));
  v1::RunRequest request;
  if (RequestId(bytes) != entry.id || !request.ParseFromString(bytes)) {
    return absl::DataLossError(
        absl::StrCat(file->path(),
                     " is damaged, so this request and any decision on it are "
                     "ignored; you may delete the file"));
  }
  return request;
}

absl::Status ApprovalFolder::Add(const v1::RunRequest& request) const {
  PARLEY_ASSIGN_OR_RETURN(std::vector<Entry> pending, List());
  // The run's earlier request is about to be removed.
  std::erase_if(pending, [&request](const Entry& entry) {
    return entry.decision != Decision::kPending ||
           entry.run_id == request.run_id();
  });
  for (size_t i = 0; i + kMaxPending <= pending.size(); ++i) Remove(pending[i]);
  const std::string bytes = SerializeRequest(request);
  if (bytes.size() > kMaxRequestBytes) {
    return absl::FailedPreconditionError(
        absl::StrCat("the request and its column names exceed ",
                     kMaxRequestBytes, " bytes"));
  }
  Entry entry;
  entry.run_id = request.run_id();
  entry.id = RequestId(bytes);
  return ReplaceFile(PathOf(entry), bytes);
}

bool ApprovalFolder::Changes(const Entry& entry, Decision decision,
                             DifferenceChoice differences) const {
  return decision != entry.decision ||
         (decision == Decision::kApproved &&
          differences != ApprovalOf(entry).differences());
}

absl::Status ApprovalFolder::Decide(const Entry& entry, Decision decision,
                                    absl::string_view by,
                                    DifferenceChoice differences) const {
  const std::string from = PathOf(entry);
  const std::string to = PathOf(entry, DecisionName(decision));
  if (entry.decision == Decision::kApproved && from != to)
    RemoveSupersededPlans(entry);
  if (decision != Decision::kPending && Changes(entry, decision, differences) &&
      access(from.c_str(), F_OK) == 0) {
    PARLEY_RETURN_IF_ERROR(
        WriteApprover(PathOf(entry, kApproverExtension), by, differences));
  }
  if (std::rename(from.c_str(), to.c_str()) != 0) {
    return FileError("rename", from);
  }
  return SyncFolder(path_);
}

void ApprovalFolder::RemoveSupersededPlans(const Entry& entry) const {
  const absl::StatusOr<v1::RunRequest> plan = Read(entry);
  if (!plan.ok() || !plan->plan()) return;
  std::vector<Entry> versions =
      List(entry.run_id).value_or(std::vector<Entry>());
  std::erase_if(versions, [&](const Entry& other) {
    return other.decision != Decision::kApproved ||
           Read(other).value_or(v1::RunRequest()).client() != plan->client();
  });
  const std::optional<Entry> in_force = LastApproved(versions);
  for (const Entry& other : versions) {
    if (in_force->id == entry.id && other.id != entry.id) Remove(other);
  }
}

v1::Approval ApprovalFolder::ApprovalOf(const Entry& entry) const {
  const std::pair<std::string, std::string> lines = absl::StrSplit(
      ReadWhole(PathOf(entry, kApproverExtension)).value_or(""), '\n');
  const std::pair<absl::string_view, absl::string_view> words =
      absl::StrSplit(lines.first, absl::MaxSplits(' ', 1));
  int64_t seconds = 0;
  const bool known = absl::SimpleAtoi(words.first, &seconds);
  v1::Approval approval;
  approval.set_request_id(entry.id);
  if (known) approval.set_by(Printable(words.second));
  approval.set_unix_seconds(known ? seconds
                                  : absl::ToUnixSeconds(entry.changed));
  if (entry.decision == Decision::kApproved)
    approval.set_differences(
        ChoiceNamed(lines.second).value_or(v1::SmallDifference::ASK));
  return approval;
}

std::optional<ApprovalFolder::Entry> ApprovalFolder::LastApproved(
    const std::vector<Entry>& entries) const {
  const auto time = [this](const Entry& entry) {
    return std::pair(ApprovalOf(entry).unix_seconds(), entry.changed);
  };
  std::optional<Entry> last;
  for (const Entry& entry : entries) {
    if (entry.decision == Decision::kApproved &&
        (!last || time(entry) >= time(*last)))
      last = entry;
  }
  return last;
}

void ApprovalFolder::Remove(const Entry& entry) const {
  std::error_code ignored;  // A request that remains is only listed in vain.
  if (std::filesystem::remove(PathOf(entry), ignored)) {
    std::filesystem::remove(PathOf(entry, kApproverExtension), ignored);
  }
}

}  // namespace parley
