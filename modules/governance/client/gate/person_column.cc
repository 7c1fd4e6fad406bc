#include "modules/governance/client/gate/person_column.h"

#include <algorithm>
#include <map>
#include <variant>

#include "absl/algorithm/container.h"
#include "absl/container/flat_hash_set.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/strip.h"
#include "common/setup/own_data_form.h"
#include "common/wire/checksum.h"
#include "modules/tables/csv/csv_rows.h"
#include "modules/tables/prepare/site_checks.h"
#include "modules/tables/sources/column_types.h"

namespace parley {
namespace {

// A column with fewer values has groups, such as patients and controls.
constexpr int64_t kFewestPersons = 10;
// Codes of diagnoses and procedures have fewer digits.
constexpr int kFewestDigitsOfId = 5;

bool LooksLikeIdentifier(absl::string_view name, const TableCell& cell) {
  if (absl::StartsWithIgnoreCase(name, "zip") ||
      absl::StartsWithIgnoreCase(name, "post"))
    return false;
  const absl::string_view field = cell.text();
  return !field.empty() && absl::ascii_isalpha(field[0]) &&
         std::search_n(field.begin(), field.end(), kFewestDigitsOfId, true,
                       [](char c, bool) { return absl::ascii_isdigit(c); }) !=
             field.end();
}

}  // namespace

bool IsNameOfIdentifier(std::string name) {
  std::erase_if(name, [](char c) { return !absl::ascii_isalnum(c); });
  absl::AsciiStrToLower(&name);
  constexpr absl::string_view kWhole[] = {"id", "pid", "mrn", "ssn",
                                          "nhsnumber"};
  constexpr absl::string_view kPersons[] = {"patient",     "pat",   "person",
                                            "subject",     "subj",  "usubj",
                                            "participant", "member"};
  constexpr absl::string_view kEndings[] = {"",   "id",  "no",
                                            "nr", "num", "number"};
  return absl::c_linear_search(kWhole, name) ||
         absl::c_any_of(kPersons, [&](absl::string_view person) {
           absl::string_view rest = name;
           return absl::ConsumePrefix(&rest, person) &&
                  absl::c_linear_search(kEndings, rest);
         });
}

std::string FindRecurringPersons(const std::string& spec) {
  const CsvOptions csv = std::get<CsvOptions>(*ReadOwnDataForm(spec));
  absl::StatusOr<CsvRows> rows = OpenColumns(csv);
  // The run itself reports a file that cannot be read.
  if (!rows.ok() || !rows->Next().value_or(false)) return "";
  struct Values {
    absl::flat_hash_set<uint64_t> distinct;
    int64_t rows = 0;
  };
  std::map<size_t, Values> candidates;
  for (size_t i = 0; i < rows->layout().file_columns; ++i) {
    const std::string& name = rows->layout().names[i];
    if (!IsConfirmed(csv.confirmed, name) &&
        (IsNameOfIdentifier(name) ||
         LooksLikeIdentifier(name, rows->row()[i]))) {
      candidates[i];
    }
  }
  if (candidates.empty()) return "";
  do {
    for (auto& [i, values] : candidates) {
      if (rows->row().missing(i)) continue;
      values.distinct.insert(Checksum(rows->row().field(i)));
      ++values.rows;
    }
  } while (rows->Next().value_or(false));
  // A few duplicates do not make a group of min_rows rows much smaller.
  for (const auto& [i, values] : candidates) {
    const int64_t persons = std::ssize(values.distinct);
    if (persons >= kFewestPersons && 10 * persons < 9 * values.rows)
      return rows->layout().names[i];
  }
  return "";
}

}  // namespace parley
