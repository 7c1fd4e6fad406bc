#include "modules/tables/csv/csv_troubles.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "common/base/printable.h"

namespace parley {
namespace {

constexpr size_t kLongestValue = 40;
constexpr size_t kMostColumnsListed = 100;

}  // namespace

void CsvTroubles::Add(int64_t line, absl::string_view column,
                      absl::string_view value, const char* wrong) {
  ++values_;
  const bool missing = wrong == nullptr;
  // A missing value is not listed if its column is already listed.
  const bool known =
      std::any_of(columns_.begin(), columns_.end(), [&](const Column& c) {
        return c.name == column && (missing || c.wrong != nullptr);
      });
  if (known) return;
  columns_.push_back({line, std::string(column),
                      std::string(value.substr(0, kLongestValue)), wrong});
}

absl::Status CsvTroubles::ToStatus() const {
  if (columns_.empty()) return absl::OkStatus();
  const Column& first = columns_[0];
  std::string text =
      absl::StrCat(path_, ":", first.line, ": column ", first.name);
  if (first.wrong != nullptr) {
    absl::StrAppend(&text, ": ", QuoteValue(first.value), " ", first.wrong);
  } else if (first.value.empty()) {
    absl::StrAppend(&text, ": expected a value, got an empty field");
  } else {
    absl::StrAppend(&text, ": expected a number, got the missing value '",
                    first.value, "'");
  }
  for (const bool missing : {false, true}) {
    size_t listed = 0;
    for (size_t i = 1; i < columns_.size(); ++i) {
      const Column& column = columns_[i];
      if ((column.wrong == nullptr) != missing) continue;
      if (listed == kMostColumnsListed) {
        absl::StrAppend(&text, ", ...");
        break;
      }
      const char* const intro = missing
                                    ? ". Other columns with missing values: "
                                    : ". Other non-numeric columns: ";
      absl::StrAppend(&text, listed++ == 0 ? intro : ", ", column.name);
      if (missing) {
        absl::StrAppend(&text, " (line ", column.line, ")");
      } else {
        absl::StrAppend(&text, " (", QuoteValue(column.value), ")");
      }
    }
  }
  const bool any_text =
      std::any_of(columns_.begin(), columns_.end(),
                  [](const Column& c) { return c.wrong != nullptr; });
  const bool any_missing =
      std::any_of(columns_.begin(), columns_.end(),
                  [](const Column& c) { return c.wrong == nullptr; });
  if (any_text) {
    absl::StrAppend(
        &text,
        ". List non-numeric columns in the ignore option, convert them to "
        "numbers, or one-hot encode them with data { prepare { "
        "auto {} } } in the run file");
  }
  if (any_missing) {
    absl::StrAppend(&text,
                    ". For missing values, list the column in the ignore "
                    "option, drop the rows with skip_missing, or impute them "
                    "with data { prepare { auto {} } }");
  }
  return absl::InvalidArgumentError(text);
}

}  // namespace parley
