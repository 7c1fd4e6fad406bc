#include "server/store/sealed_sum_file.h"

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <system_error>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/privacy/sum_graph.h"
#include "common/wire/checksum.h"

namespace parley {
namespace {

constexpr absl::string_view kSealedMagic = "PRLYSUM1";
constexpr absl::string_view kSealedPrefix = "secure-sum-";

struct PartHeader {
  uint64_t bytes;
  uint64_t checksum;
};

absl::Status WritePart(FileReplacer& file, absl::string_view part) {
  const PartHeader header = {part.size(), Checksum(part)};
  PARLEY_RETURN_IF_ERROR(
      file.Write({reinterpret_cast<const char*>(&header), sizeof header}));
  return file.Write(part);
}

// Reads the part at `at` into the memory that `place` returns for its size, and
// advances `at`. Returns false if it is damaged, or if `place` returns null.
bool ReadPart(const FileReader& file, uint64_t& at,
              absl::FunctionRef<char*(uint64_t)> place) {
  PartHeader header = {};
  if (!file.Read(at, reinterpret_cast<char*>(&header), sizeof header).ok()) {
    return false;
  }
  at += sizeof header;
  char* const part =
      header.bytes <= file.size() - at ? place(header.bytes) : nullptr;
  return part != nullptr &&
         file.Read(std::exchange(at, at + header.bytes), part, header.bytes)
             .ok() &&
         Checksum(absl::string_view(part, header.bytes)) == header.checksum;
}

bool IsConsistent(const v1::SealedSum& sum) {
  const v1::Roster& roster = sum.roster();
  const auto ascends = [&roster](const auto& members) {
    return !members.empty() && *members.rbegin() < roster.size() &&
           absl::c_adjacent_find(members, std::greater_equal<>()) ==
               members.end();
  };
  uint32_t index = 0;
  return roster.size() >= kMinSumClients && roster.size() <= kMaxSumClients &&
         std::cmp_equal(roster.members_size(), roster.size()) &&
         absl::c_all_of(
             roster.members(),
             [&index](const auto& one) { return one.index() == index++; }) &&
         ascends(sum.dealers()) && ascends(sum.survivors()) &&
         absl::c_includes(sum.dealers(), sum.survivors()) &&
         sum.survivors_size() >= SumGraph::Of(roster).survivors;
}

}  // namespace

std::string SealedSumPath(const std::string& folder, const v1::SealedSum& sum) {
  return absl::StrCat(folder, "/", kSealedPrefix, sum.purpose());
}

absl::Status WriteSealedSum(const std::string& folder, const v1::SealedSum& sum,
                            absl::Span<const ParameterVector> payloads,
                            bool durable) {
  PARLEY_ASSIGN_OR_RETURN(const auto file,
                          FileReplacer::Create(SealedSumPath(folder, sum)));
  PARLEY_RETURN_IF_ERROR(file->Write(kSealedMagic));
  PARLEY_RETURN_IF_ERROR(WritePart(*file, sum.SerializeAsString()));
  for (const ParameterVector& payload : payloads) {
    PARLEY_RETURN_IF_ERROR(
        WritePart(*file, absl::string_view(payload.data(), payload.bytes())));
  }
  return file->Commit(durable);
}

absl::StatusOr<v1::SealedSum> ReadSealedSum(
    const FileReader& file, absl::Span<ParameterVector> payloads) {
  uint64_t at = kSealedMagic.size();
  std::string head;
  v1::SealedSum sum;
  bool whole = file.Read(0, at).value_or("") == kSealedMagic &&
               ReadPart(file, at,
                        [&head](uint64_t bytes) {
                          head.resize(bytes);
                          return head.data();
                        }) &&
               sum.ParseFromString(head) && IsConsistent(sum);
  for (ParameterVector& payload : payloads) {
    whole =
        whole &&
        (payload.bytes() == 0 || ReadPart(file, at, [&payload](uint64_t bytes) {
           return std::cmp_equal(bytes, payload.bytes()) ? payload.data()
                                                         : nullptr;
         }));
  }
  if (!whole) return absl::DataLossError(file.path() + " is damaged");
  return sum;
}

std::vector<v1::SealedSum> ReadSealedSums(const std::string& folder) {
  std::vector<std::string> paths;
  std::error_code error;  // A run without a folder has none.
  for (const auto& entry : std::filesystem::directory_iterator(folder, error)) {
    if (absl::StartsWith(entry.path().filename().string(), kSealedPrefix) &&
        !entry.path().has_extension()) {
      paths.push_back(entry.path());
    }
  }
  std::sort(paths.begin(), paths.end());
  std::vector<v1::SealedSum> sums;
  for (const std::string& path : paths) {
    const auto file = FileReader::Open(path);
    auto sum = file.ok() ? ReadSealedSum(**file) : file.status();
    if (sum.ok()) {
      sums.push_back(*std::move(sum));
    } else {
      LogWarning(sum.status().message(),
                 "; if the run needs this secure sum, its clients will repeat "
                 "it only among themselves");
    }
  }
  return sums;
}

}  // namespace parley
