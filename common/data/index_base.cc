#include "common/data/index_base.h"

#include "absl/status/statusor.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "common/data/input/line_reader.h"

namespace parley {

std::optional<bool> CommentSaysZeroBased(absl::string_view comment) {
  if (absl::StrContains(comment, "Column indices are zero")) return true;
  if (absl::StrContains(comment, "Column indices are one")) return false;
  return std::nullopt;
}

std::optional<bool> FileSaysZeroBased(const std::string& path) {
  absl::StatusOr<LineReader> lines = LineReader::Open(path);
  while (lines.ok() && lines->Next().value_or(false)) {
    const absl::string_view line = absl::StripAsciiWhitespace(lines->line());
    if (const std::optional<bool> zero = CommentSaysZeroBased(line)) {
      return zero;
    }
    if (!line.empty() && line[0] != '#') break;
  }
  return std::nullopt;
}

}  // namespace parley
