#include "modules/tables/prepare/mixed_column.h"

#include <algorithm>
#include <cstdint>
#include <set>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/printable.h"
#include "common/data/csv/csv_number.h"

namespace parley {
namespace {

// Up to so many different numbers may be codes, such as stages 1, 2, 3 and 3a.
constexpr size_t kMostCodes = 12;
// From so many different values on, "70 kg" is taken for a measurement.
constexpr size_t kFewestQuantities = 5;

// Whether the text is one number with a unit or a sign, as "70 kg" or "<0.4".
bool IsQuantity(absl::string_view text) {
  const size_t first = text.find_first_of("0123456789");
  if (first == absl::string_view::npos) return false;
  const absl::string_view before = text.substr(0, first);
  return std::none_of(before.begin(), before.end(), absl::ascii_isalpha) &&
         text.find_first_not_of("0123456789., ", first) >
             text.find_last_of("0123456789");
}

// Row counts over all clients.
struct Mixture {
  int64_t numbers = 0;       // without frequent values such as yes and no
  int64_t rare_numbers = 0;  // whose values no client reports
  int64_t texts = 0;
  bool only_numbers_at_a_client = false;
  std::set<std::string> codes, quantities;  // frequent values
  std::vector<std::string> clients_with_text;

  void Add(const ClientColumn& column) {
    const v1::ColumnSummary& summary = *column.summary;
    int64_t all = summary.numbers();
    int64_t frequent = 0;
    for (const v1::TextCount& value : summary.text()) {
      double number = 0;
      if (TruthOf(value.text())) {
        all -= value.rows();
      } else if (ParseNumber(value.text(), number) == nullptr) {
        frequent += value.rows();
        codes.insert(value.text());
      } else if (IsQuantity(value.text())) {
        quantities.insert(value.text());
      }
    }
    numbers += all;
    rare_numbers += all - frequent;
    texts += summary.texts();
    if (summary.texts() > 0) {
      clients_with_text.push_back(column.client);
    } else if (all > 0) {
      only_numbers_at_a_client = true;
    }
  }
};

}  // namespace

absl::StatusOr<std::string> CheckMixedColumn(
    const std::string& name, const std::vector<ClientColumn>& columns) {
  Mixture all;
  for (const ClientColumn& column : columns) all.Add(column);
  std::sort(all.clients_with_text.begin(), all.clients_with_text.end());
  const std::string clients = absl::StrJoin(all.clients_with_text, ", ");
  const std::string found =
      absl::StrCat("column ", name, " has ", all.numbers, " numbers and ",
                   all.texts, " non-numeric values",
                   clients.empty() ? "" : absl::StrCat(" (at ", clients, ")"));
  const std::string remedy = absl::StrCat(
      ". `parley data FILE` shows such values. Correct them in the file or "
      "with csv:FILE,replace=",
      name, ":TEXT=NUMBER (NA for a missing value), or add type=", name,
      ":number if they are numbers with leading zeros; if they are "
      "categories, ",
      "add column { name: \"", name,
      "\" text {} } to data.prepare, or in a formula write factor(", name, ")");
  // So few rare numbers may be codes, or a rare yes or no.
  const int64_t few = std::max<int64_t>(kMostCodes, all.numbers / 4);
  const bool varied = all.codes.size() > kMostCodes || all.rare_numbers > few;
  if (varied && (all.numbers >= all.texts || all.only_numbers_at_a_client)) {
    return absl::InvalidArgumentError(absl::StrCat(found, remedy));
  }
  if (all.numbers > all.texts / 20) {
    return absl::StrCat(found, ", and is encoded as categories", remedy);
  }
  if (all.quantities.size() >= kFewestQuantities) {
    if (all.quantities.size() > kMostCodes) {
      return absl::InvalidArgumentError(absl::StrCat(
          "column ", name, " has many numbers with a unit or a sign, such as ",
          QuoteValue(Printable(*all.quantities.begin(), 40)),
          ", which would be categories", remedy));
    }
    return absl::StrCat("column ", name, " is encoded as categories, but \"",
                        *all.quantities.begin(),
                        "\" and other values look like numbers with a unit",
                        remedy);
  }
  return std::string();
}

}  // namespace parley
