#include "server/host/folder_archive.h"

#include <algorithm>
#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/str_format.h"
#include "absl/time/clock.h"

namespace parley {
namespace {

constexpr size_t kMaxTarName = 100;

// The offsets are those of "Basic Tar Format" in the manual of GNU tar.
std::string TarBlock(const std::string& name, uint64_t size, char type,
                     const std::string& link = "") {
  std::string block(kTarBlock, '\0');
  const auto put = [&block](size_t offset, const std::string& text) {
    block.replace(offset, text.size(), text);
  };
  put(0, name.substr(0, kMaxTarName));
  put(100, "0000644");
  put(108, "0000000");
  put(116, "0000000");
  if (size < uint64_t{1} << 33) {
    put(124, absl::StrFormat("%011o", size));
  } else {  // Base 256.
    block[124] = '\x80';
    for (int i = 0; i < 8; ++i)
      block[135 - i] = static_cast<char>(size >> 8 * i);
  }
  put(136, absl::StrFormat("%011o", absl::ToUnixSeconds(absl::Now())));
  put(148, std::string(8, ' '));
  block[156] = type;
  put(157, link.substr(0, kMaxTarName));
  put(257, "ustar  ");
  unsigned sum = 0;
  for (const char c : block) sum += static_cast<unsigned char>(c);
  put(148, absl::StrFormat("%06o", sum) + '\0');
  return block;
}

}  // namespace

absl::StatusOr<std::vector<std::string>> ListFilesBelow(
    const std::string& folder) {
  namespace fs = std::filesystem;
  std::vector<std::string> names;
  std::error_code error, gone;
  for (fs::recursive_directory_iterator entry(folder, error), end;
       !error && entry != end; entry.increment(error)) {
    if (entry->is_symlink(gone) || entry->is_regular_file(gone))
      names.push_back(entry->path().lexically_relative(folder));
  }
  if (error) return absl::ErrnoToStatus(error.value(), "cannot list " + folder);
  std::ranges::sort(names);
  return names;
}

std::string TarHeader(const std::string& name, uint64_t size,
                      const std::string& link) {
  std::string header;
  for (const auto& [text, type] :
       {std::pair(link, 'K'), std::pair(name, 'L')}) {
    if (text.size() <= kMaxTarName) continue;
    header += TarBlock("././@LongLink", text.size() + 1, type) + text;
    header.append(kTarBlock - text.size() % kTarBlock, '\0');
  }
  return header + TarBlock(name, size, link.empty() ? '0' : '2', link);
}

}  // namespace parley
