#include "modules/tables/csv/csv_edits.h"

#include <algorithm>
#include <charconv>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/base/text_mark.h"
#include "common/data/csv/codes.h"
#include "common/data/spelling.h"
#include "modules/tables/csv/csv_columns.h"

namespace parley {
namespace {

// Unlike ReadNumber, this does not take yes and no for numbers.
std::optional<double> NumeralOf(absl::string_view text, Decimal decimal) {
  double x = 0;
  if (TruthOf(text) || ReadNumber(text, decimal, x) != nullptr) {
    return std::nullopt;
  }
  return x;
}

std::string Trimmed(absl::string_view text) {
  return std::string(absl::StripAsciiWhitespace(text));
}

}  // namespace

absl::StatusOr<CsvEdits> CsvEdits::Create(const CsvOptions& options,
                                          const CsvLayout& layout) {
  CsvEdits edits(layout.decimal);
  const auto find = [&](const char* option,
                        const std::string& name) -> absl::StatusOr<Column*> {
    const auto end = layout.names.end() - std::ssize(layout.derived);
    auto at = std::ranges::find(layout.names.begin(), end, ComposedText(name),
                                ComposedText);
    // Runs match names in any case, so their advice may use another site's.
    if (at == end && std::ranges::count(layout.names.begin(), end,
                                        NameKey(name), NameKey) == 1) {
      at = std::ranges::find(layout.names.begin(), end, NameKey(name), NameKey);
    }
    if (at == end) {
      return absl::InvalidArgumentError(
          absl::StrCat(options.path, ": cannot ", option, " values: ",
                       NoSuchColumn(options, "the file", name,
                                    {layout.names.begin(), end})));
    }
    Column& column = edits.columns_[at - layout.names.begin()];
    column.name = name;
    return &column;
  };
  for (size_t option = 0; option < options.replaced.size(); ++option) {
    const auto& [first, old_value, new_value] = options.replaced[option];
    const std::string text =
        absl::StrCat(first, ":", old_value, "=", new_value);
    // The name ends at the first colon that makes it a column's.
    size_t colon = first.size();
    absl::StatusOr<Column*> column = find("replace", Trimmed(first));
    const absl::Status missing = column.status();
    while (!column.ok()) {
      colon = text.find(':', colon + 1);
      if (colon == text.npos || colon > text.rfind('=')) return missing;
      column = find("replace", Trimmed(text.substr(0, colon)));
    }
    // The old value ends at whichever equals sign makes it match a field.
    for (size_t equals = text.find('=', colon); equals != text.npos;
         equals = text.find('=', equals + 1)) {
      std::string from = Trimmed(text.substr(colon + 1, equals - colon - 1));
      if (from.empty()) continue;
      edits.Add({std::move(from), Trimmed(text.substr(equals + 1)), option},
                **column);
    }
  }
  for (const size_t place : layout.codes) edits.columns_[place].is_text = true;
  for (const auto& [name, factor] : options.scaled) {
    PARLEY_ASSIGN_OR_RETURN(Column* const column, find("scale", name));

    column->factor = column->factor.value_or(1) * factor;
  }
  for (const auto& [name, type] : options.types) {
    PARLEY_ASSIGN_OR_RETURN(Column* const column,
                            find("declare the type of", name));

    column->is_text = type == "text";
    column->is_number = type == "number" || type == "integer";
    column->is_boolean = type == "boolean";
    column->is_literal =
        column->is_text && options.only_empty_is_missing == true;
  }
  for (const size_t place : layout.literal)
    edits.columns_[place].is_literal = true;
  if (layout.target && options.outcome == CsvOptions::Outcome::kEvent)
    edits.columns_[*layout.target].is_event = true;
  // All readers must agree on which rows are one person's.
  if (layout.unit) edits.columns_[*layout.unit].is_unit = true;
  if (layout.declared.empty()) return edits;
  for (const auto& id : {layout.unit, layout.group}) {
    if (id) edits.columns_[*id].is_id = true;
  }
  if (layout.target) edits.columns_[*layout.target].is_target = true;
  for (auto& [place, column] : edits.columns_) {
    column.may_have_text_na =
        place < layout.declared.size() &&
        (layout.declared[place].type == ColumnType::kText ||
         layout.declared[place].type == ColumnType::kCategory);
  }
  return edits;
}

void CsvEdits::Add(Replacement replacement, Column& column) const {
  const size_t index = column.replacements.size();
  const std::string& from =
      column.replacements.emplace_back(std::move(replacement)).from;
  column.by_text[ComposedText(from)] = index;
  if (IsClearlyCode(CodeText(from)) || IsLongCode(from)) return;
  std::optional<double> number = NumeralOf(from, decimal_);
  if (!number) number = NumeralOf(from, Decimal::kPoint);
  if (number) column.by_number[*number] = index;
}

void CsvEdits::Apply(std::vector<absl::string_view>& fields) {
  for (auto& [place, column] : columns_) {
    if (place >= fields.size()) continue;
    absl::string_view& field = fields[place];
    if (!column.may_have_text_na || field != "NA") field = Edit(column, field);
    if (column.is_number) field = field == kTextMark ? "" : Unmarked(field);
    if (column.is_boolean && (field == "1" || field == "0"))
      field = field == "1" ? "t" : "f";
    if (column.is_boolean || (column.is_event && field.size() == 1)) {
      if (const auto truth = SqlTruthOf(field))
        field = *truth ? "TRUE" : "FALSE";
    }
    // PostgreSQL prints NaN among numbers.
    if ((column.is_literal && !field.empty() && field != "NaN" &&
         IsMissing(field)) ||

        (column.is_text && !IsMissing(field) && !IsMarkedText(field)))
      field = column.marked = absl::StrCat(kTextMark, field);
    if ((column.is_id || column.is_target) && field == "NA") field = "";
    if (column.is_id && field == kTextMark) field = "";
    if (column.is_id && !IsMissing(Unmarked(field))) field = Unmarked(field);
    if (column.is_unit) {
      field = column.composed = ComposedText(field);
    }
  }
}

void CsvEdits::ApplyToLevels(std::vector<ColumnInfo>& declared) && {
  for (auto& [place, column] : columns_) {
    if (place >= declared.size() || declared[place].levels.empty()) continue;
    std::vector<std::string> levels;
    bool all_numbers = true;
    for (const std::string& level : declared[place].levels) {
      const std::string field = absl::StrCat(kTextMark, level);
      const absl::string_view edited = Edit(column, field);
      if (IsMissing(edited, /*keeps_none=*/true)) continue;
      all_numbers = all_numbers && edited != field && ValueOfCode(edited);
      std::string name(Unmarked(edited));
      if (std::ranges::count(levels, name) == 0)
        levels.push_back(std::move(name));
    }
    if (all_numbers) {
      declared[place].type = ColumnType::kNumber;
      levels.clear();
    }
    declared[place].levels = std::move(levels);
  }
}

absl::string_view CsvEdits::Edit(Column& column,
                                 absl::string_view field) const {
  const auto replace = [&](size_t index) -> absl::string_view {
    std::vector<std::string>& matched = column.replacements[index].matched;
    if (matched.size() < 2) {
      std::string text(WithoutZeroFraction(CodeText(field, decimal_)));
      if (matched.empty() || matched[0] != text)
        matched.push_back(std::move(text));
    }
    return column.replacements[index].to;
  };
  if (!column.by_text.empty()) {
    const auto text = column.by_text.find(ComposedText(Unmarked(field)));
    if (text != column.by_text.end()) return replace(text->second);
  }
  if (column.by_number.empty() && !column.factor) return field;
  const std::optional<double> x = NumeralOf(field, decimal_);
  if (!x) return field;
  const auto number = column.by_number.find(*x);
  if (number != column.by_number.end() && !IsMarkedText(field))
    return replace(number->second);
  if (!column.factor) return field;
  // With an exponent, the decimal mark cannot be taken for a thousands mark.
  char text[32];
  char* const end = std::to_chars(text, text + sizeof text, *x * *column.factor,
                                  std::chars_format::scientific)
                        .ptr;
  if (decimal_ == Decimal::kComma) std::replace(text, end, '.', ',');
  return column.scaled.assign(text, end);
}

std::vector<std::string> CsvEdits::Unused() const {
  std::vector<std::string> warnings;
  for (const auto& [place, column] : columns_) {
    for (const Replacement& replacement : column.replacements) {
      const std::vector<std::string>& matched = replacement.matched;
      if (matched.size() > 1) {
        warnings.push_back(absl::StrCat(
            "the replace option changed both ", QuoteValue(matched[0]), " and ",
            QuoteValue(matched[1]), " in column ", column.name,
            "; if they are different codes, give each its own replace option"));
      }
      // Each option is reported once, with its longest old value.
      if (std::ranges::any_of(column.replacements, [&](const auto& other) {
            return other.option == replacement.option &&
                   (!other.matched.empty() || &other > &replacement);
          })) {
        continue;
      }
      warnings.push_back(absl::StrCat(
          "the replace option changed nothing: column ", column.name,
          " has no value ", QuoteValue(replacement.from)));
    }
    if (column.factor && column.scaled.empty()) {
      warnings.push_back(
          absl::StrCat("the scale option changed nothing: column ", column.name,
                       " has no numbers"));
    }
  }
  return warnings;
}

}  // namespace parley
