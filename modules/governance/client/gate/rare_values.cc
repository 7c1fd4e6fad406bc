#include "modules/governance/client/gate/rare_values.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"

namespace parley {
namespace {

constexpr int64_t kMaxCountedValues = 100;

void AddSources(const Expression& x,
                absl::Span<const std::set<size_t>> of_derived,
                std::set<size_t>& sources) {
  if (x.op == Expression::Op::kColumn) sources.insert(x.index);
  if (x.op == Expression::Op::kDerived) {
    sources.insert(of_derived[x.index].begin(), of_derived[x.index].end());
  }
  for (const Expression& arg : x.args) AddSources(arg, of_derived, sources);
}

}  // namespace

std::vector<std::set<size_t>> SourcesOfColumns(const CsvLayout& layout) {
  std::vector<std::set<size_t>> sources(layout.names.size());
  const size_t first = sources.size() - layout.derived.size();
  for (size_t i = 0; i < first; ++i) sources[i] = {i};
  for (size_t i = first; i < sources.size(); ++i) {
    AddSources(layout.derived[i - first].expression,
               absl::MakeConstSpan(sources).subspan(first), sources[i]);
  }
  return sources;
}

RareValues::RareValues(const CsvLayout& layout, Options options)
    : options_(options),
      labels_(options.labels ? layout.target : std::nullopt) {
  if (labels_ && *labels_ < layout.file_columns)
    columns_[*labels_].only_source = labels_;
  std::vector<size_t> read = layout.features;
  read.insert(read.end(), layout.auxiliary.begin(), layout.auxiliary.end());
  for (const auto& index : {layout.target, layout.duration, layout.group}) {
    if (index) read.push_back(*index);
  }
  const std::vector<std::set<size_t>> sources = SourcesOfColumns(layout);
  for (const size_t index : read) {
    if (index < layout.file_columns) continue;
    const Expression& x =
        layout.derived[index - layout.file_columns].expression;
    // A copy of a column, as entry times are, has only the file's own values.
    if (x.op == Expression::Op::kColumn && !x.is_factor && index != labels_)
      continue;
    Column& column = columns_[index];
    column.derived = true;
    column.has_levels =
        options.levels && (x.is_factor || x.type == Expression::Type::kText);
    if (sources[index].size() != 1) continue;
    column.only_source = *sources[index].begin();
    columns_[*column.only_source];
  }
}

std::string RareValues::Key() const {
  std::string key = absl::StrCat(options_.labels, options_.levels);
  for (const auto& [index, column] : columns_)
    absl::StrAppend(&key, ",", index);
  return key;
}

void RareValues::Add(const TableRow& row, int64_t person) {
  ++rows_;
  const int64_t most = std::max(options_.min_persons, kMaxCountedValues);
  for (auto& [index, column] : columns_) {
    const bool fits = index == labels_ || std::ssize(column.values) <= most ||
                      column.values.contains(row.field(index));
    Value& value = fits ? column.values[row.field(index)] : column.surplus;
    ++value.rows;
    if (IsRare(value)) value.persons.insert(person);
  }
}

bool RareValues::IsRare(const Value& value) const {
  return std::ssize(value.persons) < options_.min_persons;
}

bool RareValues::HasRareValue(const Column& column) const {
  return std::ranges::any_of(column.values, [this](const auto& entry) {
    return IsRare(entry.second);
  });
}

bool RareValues::SetsFewApart(const Column& column) const {
  for (const auto& [usual, most] : column.values) {
    if (most.rows == rows_ || 2 * most.rows < rows_) continue;
    Value others = column.surplus;
    for (const auto& [text, value] : column.values) {
      if (text != usual)
        others.persons.insert(value.persons.begin(), value.persons.end());
    }
    if (IsRare(others)) return true;
  }
  return false;
}

// A run could use such a column of the file itself, as a categorical one.
bool RareValues::Recodes(const Column& column) const {
  return column.only_source &&
         columns_.at(*column.only_source).values.size() <= kMaxRecodedValues;
}

std::optional<size_t> RareValues::Find() const {
  for (const auto& [index, column] : columns_) {
    if (!column.derived || Recodes(column)) continue;
    // The groups of factor(x) are the file's, and not of the analyst's making.
    const bool regroups =
        column.has_levels && (!column.only_source ||
                              columns_.at(*column.only_source).values.size() !=
                                  column.values.size());
    if (SetsFewApart(column) || (regroups && HasRareValue(column)))
      return index;
  }
  return std::nullopt;
}

bool RareValues::HasRareLabel() const {
  return labels_ && !Recodes(columns_.at(*labels_)) &&
         HasRareValue(columns_.at(*labels_));
}

}  // namespace parley
