#include "client/session/discretion.h"

#include <cstddef>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/tasks/failure_marks.h"
#include "common/base/printable.h"
#include "common/config/run_queries.h"
#include "common/wire/failure.h"

namespace parley {
namespace {

constexpr size_t kMost = 2000;

bool IsWordAt(absl::string_view text, size_t i) {
  return i < text.size() &&
         absl::ascii_isalnum(static_cast<unsigned char>(text[i]));
}

// From `at` on; else as many as there are.
size_t FindOpening(absl::string_view text, size_t at) {
  while ((at = text.find('\'', at)) != text.npos) {
    if (at == 0 || !IsWordAt(text, at - 1)) return at;  // else an apostrophe
    ++at;
  }
  return text.size();
}

size_t FindClosing(absl::string_view text, size_t at) {
  while ((at = text.find('\'', at)) != text.npos) {
    const bool doubled = text.substr(at, 2) == "''";
    // A name from the run file may have a stray quote, which must not be closed
    // by the one that opens a value.
    const bool opens = text[at - 1] == ' ' || text[at - 1] == '(';
    if (!doubled && !opens && !IsWordAt(text, at + 1)) return at;
    at += doubled ? 2 : 1;
  }
  return text.size();
}

// Shortens each absolute path to the name of its file.
std::string WithoutFolders(absl::string_view text) {
  std::string told;
  for (size_t at = 0; at < text.size();) {
    const bool begins_path =
        text[at] == '/' &&
        (at == 0 || absl::StrContains(" :=(\"", text[at - 1]));
    size_t file = at;
    // A folder's name may have spaces, but one before a slash begins a path.
    for (size_t i = at + 1; begins_path && i < text.size(); ++i) {
      if (absl::StrContains(",:;\"\n", text[i])) break;
      if (text[i] != '/') continue;
      if (text[i - 1] == ' ' || i == at + 1) break;  // The latter is a URL.
      file = i;
    }
    absl::StrAppend(&told, file > at ? ".../" : text.substr(at, 1));
    at = file + 1;
  }
  return told;
}

}  // namespace

std::string WithoutValues(absl::string_view reason) {
  std::string told;
  for (size_t at = 0; at < reason.size();) {
    const size_t open = FindOpening(reason, at);
    absl::StrAppend(&told, reason.substr(at, open - at));
    if (open == reason.size()) break;
    told += "'...'";
    at = FindClosing(reason, open + 1) + 1;
  }
  return Printable(WithoutFolders(told), kMost);
}

absl::string_view ReasonToReport(const v1::RunConfig& config,
                                 const absl::Status& error) {
  if (!config.privacy().has_dp()) return error.message();
  if (HasMark(error, kStepsMark) && !ProtectsRows(config)) {
    return "a round takes more local steps than this site allows "
           "(max_local_steps in its site file)";
  }
  if (HasMark(error, kPublicMark) || HasMark(error, kOverLimitMark) ||
      HasMark(error, kKeysLostMark)) {
    return error.message();
  }
  return "the client failed; with privacy.dp, the reason is only in its own "
         "log";
}

v1::Cause CauseToReport(const v1::RunConfig& config,
                        const absl::Status& error) {
  if (ReasonToReport(config, error) != error.message()) {
    return MakeCause(v1::Cause::OTHER);
  }
  return CauseOf(error);
}

bool ReportsProgress(const v1::RunConfig& config) {
  return !config.privacy().has_dp() || ProtectsRows(config);
}

}  // namespace parley
