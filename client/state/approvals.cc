#include "client/state/approvals.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <system_error>
#include <tuple>

#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/privacy/crypto.h"

namespace parley {
namespace {

constexpr size_t kRequestIdDigits = 32;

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

}  // namespace

absl::string_view DecisionName(Decision decision) {
  return decision == Decision::kPending    ? "pending"
         : decision == Decision::kApproved ? "approved"
                                           : "rejected";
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

std::string ApprovalFolder::PathOf(const Entry& entry) const {
  return absl::StrCat(path_, "/", absl::Hex(entry.run_id, absl::kZeroPad16),
                      ".", entry.id, ".", DecisionName(entry.decision));
}

absl::StatusOr<std::vector<ApprovalFolder::Entry>> ApprovalFolder::List(
    std::optional<uint64_t> run_id) const {
  std::vector<Entry> entries;
  std::error_code error;
  for (std::filesystem::directory_iterator file(path_, error), end;
       !error && file != end; file.increment(error)) {
    std::optional<Entry> entry =
        ParseRequestName(file->path().filename().string());
    struct stat facts = {};
    if (!entry || (run_id && entry->run_id != *run_id) ||
        stat(file->path().c_str(), &facts) != 0) {
      continue;
    }
    entry->received = absl::TimeFromTimespec(facts.st_mtim);
    entry->changed = absl::TimeFromTimespec(facts.st_ctim);
    entries.push_back(*std::move(entry));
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

absl::Status ApprovalFolder::Decide(const Entry& entry,
                                    Decision decision) const {
  Entry decided = entry;
  decided.decision = decision;
  const std::string from = PathOf(entry);
  if (std::rename(from.c_str(), PathOf(decided).c_str()) != 0) {
    return FileError("rename", from);
  }
  return SyncFolder(path_);
}

void ApprovalFolder::Remove(const Entry& entry) const {
  std::error_code ignored;  // A request that remains is only listed in vain.
  std::filesystem::remove(PathOf(entry), ignored);
}

}  // namespace parley
