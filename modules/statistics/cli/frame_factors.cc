#include "modules/statistics/cli/frame_factors.h"

#include <algorithm>
#include <set>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/strip.h"
#include "common/base/status_macros.h"
#include "common/base/text_mark.h"
#include "common/data/csv/csv_number.h"
#include "common/data/csv/syntax.h"
#include "common/files/file_io.h"
#include "modules/governance/rules/run_needs.h"
#include "modules/statistics/report/sections.h"

namespace parley {
namespace {

bool NamesColumn(const Syntax& x, const std::string& name) {
  return x.kind == Syntax::Kind::kName && x.text == name;
}

// Returns whether the call depends on the order of its first argument's levels.
bool UsesLevelOrder(const Syntax& x) {
  return (x.IsCall("relevel") && !x.args.empty()) ||
         ((x.IsCall("factor") || x.IsCall("as.factor") ||
           x.IsCall("as.numeric")) &&
          x.args.size() == 1);
}

// What a run does with a factor, until a derived column replaces it.
class FactorUses {
 public:
  FactorUses(const std::string& name, const std::vector<std::string>& levels,
             const v1::Data& data, const std::string& formula,
             int first_derived = 0)
      : name_(name),
        has_numerals_(std::ranges::all_of(levels, [](const std::string& level) {
          return std::ranges::all_of(level, absl::ascii_isdigit);
        })) {
    for (int i = first_derived; i < data.derive_size(); ++i) {
      Read(ParseOrName(data.derive(i).expression()));
      if (data.derive(i).name() == name) return;
    }
    Read(ParseOrName(data.where()));
    Read(ParseOrName(formula));
  }

  std::set<std::string> compared, references;
  bool only_tests_labels = true;

 private:
  bool IsFactor(const Syntax& x) const {
    return NamesColumn(x, name_) ||
           (UsesLevelOrder(x) && !x.IsCall("as.numeric") &&
            IsFactor(x.args[0]));
  }

  void ReadLevels(const Syntax& x, std::set<std::string>& levels) {
    if (x.IsCall("c")) {
      for (const Syntax& arg : x.args) ReadLevels(arg, levels);
    } else if (x.kind == Syntax::Kind::kText) {
      levels.emplace(absl::StripPrefix(x.text, kTextMark));
    } else if (x.kind != Syntax::Kind::kConstant) {
      only_tests_labels = false;
      if (x.kind == Syntax::Kind::kNumber && has_numerals_)
        levels.insert(absl::StrFormat("%.15g", x.number));
    }
  }

  void Read(const Syntax& x) {
    if (NamesColumn(x, name_)) only_tests_labels = false;
    const bool compares = x.IsCall("==") || x.IsCall("!=") || x.IsCall("%in%");
    if ((compares || x.IsCall("relevel")) && x.args.size() == 2 &&
        IsFactor(x.args[0]))
      ReadLevels(x.args[1], compares ? compared : references);
    for (const Syntax& arg : x.args) {
      const bool is_tested =
          (compares || x.IsCall("is.na")) && &arg == x.args.data();
      if (!is_tested || !NamesColumn(arg, name_)) Read(arg);
    }
  }

  const std::string name_;
  const bool has_numerals_;  // Only then can a number stand for a level.
};

Syntax LevelSyntax(const std::string& level) {
  return {.kind = Syntax::Kind::kText,
          .text = absl::StrCat(IsMissingMark(level) ? kTextMark : "", level)};
}

Syntax DeclarationOf(const std::string& name,
                     const std::vector<std::string>& levels) {
  std::vector<Syntax> list;
  for (const std::string& level : levels) list.push_back(LevelSyntax(level));
  Syntax factor = MakeCall("factor", {NameSyntax(name), MakeCall("c", list)});
  factor.arg_names[1] = "levels";
  return factor;
}

// Puts `factor` in place of its column wherever the order of its levels
// matters.
void WriteOutFactor(const Syntax& factor, bool uses_order, Syntax& x) {
  for (Syntax& arg : x.args) WriteOutFactor(factor, UsesLevelOrder(x), arg);
  if (uses_order && NamesColumn(x, factor.args[0].text)) x = factor;
}

}  // namespace

absl::Status FrameFactors::Declare(const std::string& formula,
                                   const EventPrinter& events,
                                   v1::RunConfig& config) {
  if (path_.empty()) return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(const std::string text, ReadWhole(path_));
  PARLEY_ASSIGN_OR_RETURN(const Json factors, Json::Parse(text));
  const Syntax model = ParseOrName(formula);
  for (const Json& one : factors.items()) {
    auto& derived = *config.mutable_data()->mutable_derive();
    const std::string name = TextOrEmpty(MemberOrNull(one, "name"));
    std::vector<std::string> levels = TextsInList(MemberOrNull(one, "levels"));
    FactorUses uses(name, levels, config.data(),
                    model.IsCall("~") ? formula : "");
    // A further level of the outcome would be a further class.
    if (model.IsCall("~") && model.args.size() == 2 &&
        NamesColumn(model.args[0], name))
      uses.compared.clear();
    for (const std::string& level : uses.compared) {
      if (std::ranges::count(levels, level) > 0) continue;
      events.Warn(PrivateWarning(
          "column_type", "",
          absl::StrCat("no site has the level ", level, " of ", name)));
      levels.push_back(level);
    }
    if (!MemberOrNull(one, "declare")
             .AsBool()
             .value_or(!uses.only_tests_labels))
      continue;
    if (std::ranges::count(derived, name, &v1::DerivedColumn::name) == 0) {
      v1::DerivedColumn& column = *derived.Add();
      column.set_name(name);
      column.set_expression(Deparse(DeclarationOf(name, levels)));
      std::rotate(derived.begin() + std::ssize(levels_), derived.end() - 1,
                  derived.end());
      levels_.push_back(levels);
      continue;
    }
    // The user's column replaces the factor, which therefore has no name.
    const Syntax factor =
        DeclarationOf(name, TextsInList(MemberOrNull(one, "levels")));
    for (v1::DerivedColumn& column : derived) {
      if (absl::StatusOr<Syntax> x = ParseSyntax(column.expression()); x.ok()) {
        WriteOutFactor(factor, /*uses_order=*/true, *x);
        column.set_expression(Deparse(*x));
      }
      if (column.name() == name) break;
    }
  }
  return absl::OkStatus();
}

void FrameFactors::AddLevelsOfModels(const v1::Data& own,
                                     v1::RunConfig& config) const {
  for (int i = 0; i < std::ssize(levels_) && i < own.derive_size(); ++i) {
    v1::DerivedColumn& column = *config.mutable_data()->mutable_derive(i);
    const auto named_in = [&](const v1::Data& run) {
      FactorUses uses(column.name(), levels_[i], run, run.formula(), i + 1);
      uses.compared.merge(uses.references);
      return uses.compared;
    };
    const std::set<std::string> written = named_in(own);
    std::vector<std::string> levels = levels_[i];
    for (const std::string& level : named_in(config.data())) {
      if (!written.contains(level) && std::ranges::count(levels, level) == 0)
        levels.push_back(level);
    }
    if (levels != levels_[i])
      column.set_expression(Deparse(DeclarationOf(column.name(), levels)));
  }
}

}  // namespace parley
