#include "modules/governance/client/row_history.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <set>
#include <tuple>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/files/private_file.h"
#include "common/wire/checksum.h"

namespace parley {
namespace {

constexpr size_t kRowHistoryHeaderBytes = 16;
constexpr uint64_t kMaxRowHistoryBytes = 64 << 20;
constexpr size_t kMaxSketchBytes = 32 << 20;
constexpr size_t kMaxGroupBytes = 16 << 20;

std::string RowHistoryHeader(absl::string_view body) {
  const uint64_t checksum = Checksum(body);
  return std::string("PRLYROW1")
      .append(reinterpret_cast<const char*>(&checksum), sizeof(checksum));
}

// Most runs use the rows of an earlier one. Their sets add nothing once they
// have ended, and would make each later run slower.
void DropRepeats(v1::RowHistory& history) {
  constexpr int kLatestKept = 8;
  // The sketches of Parley 0.5 refer to their sets by the run's name.
  std::set<std::string> named;
  for (const v1::ColumnSketch& sketch : history.sketches()) {
    if (sketch.rows() == 0) named.insert(sketch.run());
  }
  auto& sets = *history.mutable_sets();
  std::set<std::tuple<uint64_t, std::string, uint64_t, bool, std::string, bool>>
      seen;
  int kept = 0;
  for (int i = 0; i < sets.size(); ++i) {
    const v1::RowSet& set = sets[i];
    const bool is_new =
        seen.emplace(DigestOf(set), set.dataset(), set.first_row(),
                     set.accepted(), set.partners(), set.pooled())
            .second;
    // The position of an approved set says which sets the approval covers.
    const bool is_needed =
        set.approved() || set.pooled_terms() || named.contains(set.run());
    if (is_new || is_needed || i >= sets.size() - kLatestKept)
      sets.SwapElements(kept++, i);
  }
  sets.DeleteSubrange(kept, sets.size() - kept);
}

void TrimRowHistory(v1::RowHistory& history) {
  DropRepeats(history);
  history.mutable_sets()->DeleteSubrange(
      0, std::max(0, history.sets_size() - RowHistory::kMaxEntries));
  const auto keep_latest = [](auto& list, size_t most) {
    int first = list.size();
    for (size_t bytes = 0; first > 0; --first) {
      bytes += list[first - 1].ByteSizeLong();
      if (bytes > most) break;
    }
    list.DeleteSubrange(0, first);
  };
  keep_latest(*history.mutable_sketches(), kMaxSketchBytes);
  keep_latest(*history.mutable_groups(), kMaxGroupBytes);
  history.mutable_similar()->DeleteSubrange(
      0, std::max(0, history.similar_size() - RowHistory::kMaxEntries));
}

}  // namespace

std::string RowHistoryPath(const std::string& state, const std::string& site) {
  if (!state.empty()) return state + "/row-history";
  return site.empty() ? "" : site + ".row-history";
}

absl::StatusOr<v1::RowHistory> RowHistory::Read() const {
  if (path_.empty()) {
    MutexLock lock(mu_);
    return in_memory_;
  }
  v1::RowHistory history;
  const auto file = FileReader::Open(path_);
  if (absl::IsNotFound(file.status())) return history;
  PARLEY_RETURN_IF_ERROR(file.status());
  PARLEY_ASSIGN_OR_RETURN(
      std::string body,
      (*file)->Read(0, std::min((*file)->size(), kMaxRowHistoryBytes)));
  const std::string header = body.substr(0, kRowHistoryHeaderBytes);
  body.erase(0, kRowHistoryHeaderBytes);
  const auto are_whole = [](const auto& sets) {
    return std::ranges::count(sets, kRowTables * kRowBuckets,
                              &v1::RowSet::counts_size) == sets.size();
  };
  if (header == RowHistoryHeader(body) && history.ParseFromString(body) &&
      std::ranges::all_of(history.sketches(),
                          [](const auto& sketch) {
                            return sketch.basis_size() % kRowBuckets == 0 &&
                                   sketch.second_basis_size() % kRowBuckets ==
                                       0;
                          }) &&
      are_whole(history.sets()) &&
      std::ranges::all_of(history.groups(), [&](const auto& sketch) {
        return (!sketch.groups().empty() || sketch.pooled().empty()) &&
               are_whole(sketch.groups()) && are_whole(sketch.pooled()) &&
               are_whole(sketch.cells());
      })) {
    return history;
  }
  return absl::DataLossError(
      absl::StrCat(path_,
                   " is damaged or from a later version of Parley; restore it, "
                   "or delete it to forget the rows of earlier runs"));
}

absl::Status RowHistory::Update(
    absl::FunctionRef<void(v1::RowHistory&)> change) {
  if (path_.empty()) {
    MutexLock lock(mu_);
    change(in_memory_);
    TrimRowHistory(in_memory_);
    return absl::OkStatus();
  }
  const std::string folder = std::filesystem::path(path_).parent_path();
  if (!folder.empty()) PARLEY_RETURN_IF_ERROR(MakeFolders(folder));
  const std::string lock = path_ + ".lock";
  const int fd = open(lock.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  if (fd < 0) return FileError("open", lock);
  const absl::Cleanup unlock = [fd] { close(fd); };
  while (flock(fd, LOCK_EX) != 0) {
    if (errno != EINTR) return FileError("lock", lock);
  }
  PARLEY_ASSIGN_OR_RETURN(v1::RowHistory history, Read());
  change(history);
  TrimRowHistory(history);
  const std::string body = history.SerializeAsString();
  // The sketches of a small site are nearly its rows.
  const auto replace =
      history.sketches().empty() ? ReplaceFile : ReplacePrivateFile;
  return replace(path_, RowHistoryHeader(body) + body);
}

}  // namespace parley
