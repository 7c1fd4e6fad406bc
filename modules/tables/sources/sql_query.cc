#include "modules/tables/sources/sql_query.h"

#include <set>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/string_view.h"
#include "absl/time/clock.h"
#include "common/base/log.h"
#include "common/base/printable.h"

namespace parley {

absl::Status SqlLimits::CheckTime(absl::Time deadline) const {
  if (cancelled != nullptr && *cancelled)
    return absl::CancelledError("the query was cancelled");
  if (absl::Now() < deadline) return absl::OkStatus();
  return absl::OutOfRangeError(absl::StrCat("the query takes more than ",
                                            absl::FormatDuration(time),
                                            " (max_query_minutes)"));
}

absl::StatusOr<std::unique_lock<std::mutex>> SqlLimits::AwaitTurn() const {
  static std::mutex running;
  std::unique_lock turn(running, std::defer_lock);
  while (!turn.try_lock()) {
    PARLEY_RETURN_IF_ERROR(CheckTime(absl::InfiniteFuture()));
    absl::SleepFor(absl::Milliseconds(20));
  }
  return turn;
}

std::string WarningLinesOf(const SqlTable& table, const CsvRows& rows) {
  std::set<std::string> lines;
  for (const auto& warnings : {rows.layout().doubts, rows.UnusedEdits()}) {
    for (const Warning& warning : warnings) {
      if (warning.code == kNumbersAsText) continue;
      LogWarning(table.name, ": ", warning.text);
      if (!warning.is_public) continue;
      lines.insert(TypedCsvNote(absl::StrCat(
          kWarningNote,
          table.hidden ? kHiddenTableWarning
                       : Printable(table.name + ": " + warning.text, 1000))));
    }
  }
  return absl::StrJoin(lines, "");
}

}  // namespace parley
