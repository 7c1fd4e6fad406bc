#include "client/program/check/check_report.h"

#include <cstdio>
#include <cstdlib>
#include <string>

#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "common/base/printable.h"

namespace parley {
namespace {

void PrintCheckLine(absl::string_view result, absl::string_view check,
                    absl::string_view text) {
  constexpr size_t kLongestText = 2000;
  absl::PrintF(
      "  %-8s %-12s %s\n", result, check,
      Printable(absl::StrReplaceAll(text, {{"\n", "; "}}), kLongestText));
  std::fflush(stdout);
}

}  // namespace

void CheckReport::Heading(absl::string_view text) {
  absl::PrintF("%s\n", Printable(text));
}

void CheckReport::Pass(absl::string_view check, absl::string_view finding) {
  PrintCheckLine("ok", check, finding);
}

void CheckReport::Warn(absl::string_view check, absl::string_view finding,
                       absl::string_view remedy) {
  ++warnings_;
  PrintCheckLine("warning", check, finding);
  PrintCheckLine("", "  remedy:", remedy);
}

void CheckReport::Fail(absl::string_view check, absl::string_view finding,
                       absl::string_view remedy) {
  if (tolerates_) return Warn(check, finding, remedy);
  ++failures_;
  PrintCheckLine("FAILED", check, finding);
  PrintCheckLine("", "  remedy:", remedy);
}

void CheckReport::Skip(absl::string_view check, absl::string_view reason) {
  ++skipped_;
  PrintCheckLine("not run", check, reason);
}

int CheckReport::Finish() {
  absl::PrintF("%d failed, %d with a warning, %d not run\n", failures_,
               warnings_, skipped_);
  return failures_ == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}

}  // namespace parley
