#include "modules/tables/prepare/column_origin.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/printable.h"
#include "common/data/spelling.h"
#include "modules/tables/expressions/formula.h"

namespace parley {
namespace {

// Returns whether `syntax` has the values of one column, unchanged.
bool KeepsValues(const Syntax& syntax) {
  if (syntax.kind == Syntax::Kind::kName) return true;
  const bool wraps = syntax.IsCall("factor") || syntax.IsCall("as.factor") ||
                     syntax.IsCall("relevel") || syntax.IsCall("I") ||
                     syntax.IsCall("(");
  const bool relabels =
      syntax.args.size() > 2 || std::ranges::count(syntax.arg_names, "labels");
  return wraps && !relabels && !syntax.args.empty() &&
         KeepsValues(syntax.args[0]);
}

}  // namespace

ColumnOrigins::ColumnOrigins(const v1::Data& data, bool takes_options)
    : takes_options_(takes_options) {
  for (const v1::DerivedColumn& column : data.derive()) {
    const auto syntax = ParseSyntax(column.expression());
    if (syntax.ok()) Add(column.name(), *syntax);
  }
  if (const auto formula = ParseFormula(data.formula()); formula.ok()) {
    for (const auto& [name, syntax] : DerivedColumnsOf(*formula)) {
      Add(name, syntax);
    }
  }
}

ColumnOrigins::Origin ColumnOrigins::Find(const std::string& name) const {
  const auto found = derived_.find(NameKey(name));
  return found == derived_.end() ? Origin{{name}} : found->second;
}

void ColumnOrigins::Add(const std::string& name, const Syntax& syntax) {
  Origin origin = {.columns = {}, .is_computed = !KeepsValues(syntax)};
  for (const std::string& input : ColumnsOf(syntax)) {
    const Origin inner = Find(input);
    origin.is_computed = origin.is_computed || inner.is_computed;
    for (const std::string& column : inner.columns) {
      if (std::ranges::count(origin.columns, column) == 0) {
        origin.columns.push_back(column);
      }
    }
  }
  derived_[NameKey(name)] = std::move(origin);
}

std::string ColumnOrigins::FileColumn(const std::string& name) const {
  const Origin origin = Find(name);
  return origin.is_computed ? "" : Printable(origin.columns.front());
}

std::string ColumnOrigins::Advise(const std::string& name, const char* option,
                                  std::vector<std::string> values) const {
  const std::string advice = "; if that is a mistake, correct the file";
  const Origin origin = Find(name);
  if (origin.is_computed) {
    return absl::StrCat(advice, "'s values of ",
                        Printable(absl::StrJoin(origin.columns, " or ")),
                        ", from which it is computed");
  }
  if (!takes_options_) return advice;
  for (std::string& value : values)
    value = absl::StrCat(option, "=", FileColumn(name), ":", Printable(value));
  return absl::StrCat(advice, ", or read it as csv:FILE,",
                      absl::StrJoin(values, ","));
}

}  // namespace parley
