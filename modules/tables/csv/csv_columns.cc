#include "modules/tables/csv/csv_columns.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "common/base/nearest.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/data/spelling.h"
#include "modules/tables/expressions/expression.h"

namespace parley {
namespace {

constexpr size_t kFewNames = 20;
constexpr char kNoSuchColumnMark[] = "parley/no-such-column";

// The ways in which a column's name may match, best first.
enum class NameMatch { kExact, kUnicodeForm, kCase };

bool Same(absl::string_view a, absl::string_view b, NameMatch match) {
  if (match == NameMatch::kExact) return a == b;
  return match == NameMatch::kCase ? NameKey(a) == NameKey(b)
                                   : ComposedText(a) == ComposedText(b);
}

// Returns the file's name for a column that may have been renamed.
std::string FileNameOf(const CsvOptions& options, const std::string& name) {
  for (const auto& [from, to] : options.renamed) {
    if (ComposedText(to) == ComposedText(name)) return from;
  }
  return name;
}

// Returns the features that the run asks for, or none if it takes all.
const std::vector<std::string>& ListedFeatures(const CsvOptions& options) {
  const bool made = options.maker && !options.maker->columns().empty();
  return made ? options.maker->columns() : options.columns;
}

constexpr char kOneFoldOfPersons[] =
    "this site's folds consist of persons (its unit_column), so a run may call "
    "fold() only once, in its filter";

// Calls `visit` for each part of `x` that is an `op`.
template <typename Visit>
void ForEachInput(Expression& x, Expression::Op op, Visit visit) {
  if (x.op == op) visit(x);
  for (Expression& arg : x.args) ForEachInput(arg, op, visit);
}

class ColumnAssigner {
 public:
  ColumnAssigner(const CsvOptions& options, CsvLayout& layout)
      : options_(options),
        features_(ListedFeatures(options)),
        layout_(layout) {}

  absl::StatusOr<std::set<size_t>> Assign() && {
    layout_.file_columns = layout_.names.size();
    access_.assign(layout_.file_columns, kQuestion);
    PARLEY_RETURN_IF_ERROR(CheckQuestion());
    PARLEY_ASSIGN_OR_RETURN(const std::vector<size_t> renamed, FindRenamed());
    PARLEY_RETURN_IF_ERROR(FindTarget());
    PARLEY_RETURN_IF_ERROR(Hide());
    PARLEY_RETURN_IF_ERROR(FindRoles());
    PARLEY_RETURN_IF_ERROR(Rename(renamed));
    PARLEY_RETURN_IF_ERROR(FindOutcome());
    PARLEY_RETURN_IF_ERROR(BindExpressions());
    PARLEY_RETURN_IF_ERROR(FindFeatures());
    PARLEY_RETURN_IF_ERROR(FindRequired());
    for (const Access access : access_) {
      layout_.hidden.push_back(access != kQuestion);
    }
    return std::move(inputs_);
  }

 private:
  // Who may name a column. Each level includes those before it.
  enum Access {
    kQuestion,
    kGrouping,  // Settings that could name an ignored column in Parley 0.3.
    kSite,
  };

  absl::Status Error(absl::string_view what) const {
    return absl::InvalidArgumentError(absl::StrCat(
        options_.path, ":", std::max<int64_t>(layout_.header, 1), ": ", what));
  }
  absl::Status Twice(const std::string& name) const {
    return Error(absl::StrCat("two columns are named ", name));
  }

  absl::Status CheckDistinct() const {
    std::set<absl::string_view> names;
    for (const std::string& name : layout_.names) {
      if (!name.empty() && !names.insert(name).second) return Twice(name);
    }
    return absl::OkStatus();
  }

  absl::StatusOr<size_t> Column(const std::string& name,
                                Access access = kSite) {
    for (const NameMatch match :
         {NameMatch::kExact, NameMatch::kUnicodeForm, NameMatch::kCase}) {
      std::optional<size_t> found;
      for (size_t i = 0; i < layout_.names.size(); ++i) {
        if (access_[i] > access || !Same(layout_.names[i], name, match)) {
          continue;
        }
        if (found) return Twice(name);
        found = i;
      }
      if (!found) continue;
      if (match == NameMatch::kUnicodeForm) layout_.names[*found] = name;
      if (match == NameMatch::kCase) {
        std::string note =
            absl::StrCat("using column ", layout_.names[*found], " as ", name,
                         " (the names differ only in case)");
        if (!absl::c_linear_search(layout_.notes, note)) {
          layout_.notes.push_back(std::move(note));
        }
      }
      return *found;
    }
    absl::Status error =
        Error(NoSuchColumn(options_, "the header", name, layout_.names));
    error.SetPayload(kNoSuchColumnMark, absl::Cord());
    return error;
  }

  absl::Status CheckQuestion() {
    for (const auto& [name, syntax] : options_.derived) {
      PARLEY_ASSIGN_OR_RETURN(Expression x,
                              CheckExpression(syntax, layout_.derived));
      if (const auto model = options_.models.find(name);
          model != options_.models.end()) {
        ForEachInput(x, Expression::Op::kPredict,
                     [&](Expression& call) { call.model = model->second; });
      }
      layout_.derived.push_back({name, std::move(x)});
    }
    if (!options_.where) return absl::OkStatus();
    PARLEY_ASSIGN_OR_RETURN(layout_.filter,
                            CheckCondition(*options_.where, layout_.derived));
    return absl::OkStatus();
  }

  // Returns the place in a row of the derived column with this name, if any.
  std::optional<size_t> Derived(absl::string_view name) const {
    for (size_t i = options_.derived.size(); i-- > 0;) {
      if (options_.derived[i].first == name) return layout_.file_columns + i;
    }
    return std::nullopt;
  }

  // Finds the derived column or the file's column that `setting` names.
  absl::StatusOr<size_t> Named(const std::string& name, Access access,
                               absl::string_view setting = "") {
    if (const std::optional<size_t> derived = Derived(name)) return *derived;
    return WithSetting(
        Column(is_renamed_ ? name : FileNameOf(options_, name), access),
        setting);
  }
  static absl::StatusOr<size_t> WithSetting(absl::StatusOr<size_t> column,
                                            absl::string_view setting) {
    if (column.ok() || setting.empty()) return column;
    absl::Status error = absl::InvalidArgumentError(
        absl::StrCat(column.status().message(), " (", setting, " names it)"));
    if (IsNoSuchColumn(column.status()))
      error.SetPayload(kNoSuchColumnMark, absl::Cord());
    return error;
  }

  absl::Status FindTarget() {
    if (options_.target.empty()) return absl::OkStatus();
    const absl::StatusOr<size_t> target = Named(options_.target, kSite);
    if (target.ok()) layout_.target = *target;
    return options_.without_target ? absl::OkStatus() : target.status();
  }

  // Applies the options `ignore` and `use`.
  absl::Status Hide() {
    std::vector<Access> access(access_.size(),
                               options_.use.empty() ? kQuestion : kSite);
    for (const std::string& name : options_.use) {
      PARLEY_ASSIGN_OR_RETURN(
          const size_t used,
          WithSetting(Column(FileNameOf(options_, name)), "the use option"));
      access[used] = kQuestion;
    }
    for (const std::string& name : options_.ignore) {
      if (!options_.hides_ignored) {
        PARLEY_ASSIGN_OR_RETURN(const size_t ignored, Named(name, kSite));
        taken_.insert(ignored);
        continue;
      }
      PARLEY_ASSIGN_OR_RETURN(const size_t ignored,
                              Column(FileNameOf(options_, name)));
      taken_.insert(ignored);
      access[ignored] = std::max(access[ignored], kGrouping);
    }
    // A column under the same name is probably a copy, and is just as private.
    for (const auto& [copy, first] : layout_.namesakes) {
      if (taken_.contains(first)) {
        taken_.insert(copy);
        access[copy] = std::max(access[copy], access[first]);
      }
    }
    // A derived column may have replaced the target, and still reads it.
    if (layout_.target) {
      const auto own = Column(FileNameOf(options_, options_.target));
      if (own.ok()) access[*own] = kQuestion;
    }
    access_ = std::move(access);
    return absl::OkStatus();
  }

  const char* DurationSetting() const {
    return options_.outcome == CsvOptions::Outcome::kEvent
               ? "model.cox.time"
               : "model.poisson.exposure";
  }

  absl::Status FindRoles() {
    if (!options_.group.empty()) {
      PARLEY_ASSIGN_OR_RETURN(layout_.group, Named(options_.group, kGrouping));
      taken_.insert(*layout_.group);
    }
    if (!options_.unit.empty()) {
      PARLEY_ASSIGN_OR_RETURN(
          layout_.unit,
          WithSetting(Column(FileNameOf(options_, options_.unit), kGrouping),
                      "privacy.dp.unit_column"));
      taken_.insert(*layout_.unit);
    }
    if (!options_.duration.empty()) {
      PARLEY_ASSIGN_OR_RETURN(
          layout_.duration,
          Named(options_.duration,
                options_.HasQuestion() || !options_.use.empty() ? kQuestion
                                                                : kGrouping,
                DurationSetting()));
      taken_.insert(*layout_.duration);
    }
    return absl::OkStatus();
  }

  absl::Status FindOutcome() {
    if (!options_.outcome_column.empty()) {
      if (layout_.target) reserved_.insert(*layout_.target);
      const absl::StatusOr<size_t> outcome =
          Named(options_.outcome_column, kQuestion, "data.outcome");
      if (!outcome.ok() && !options_.without_target) return outcome.status();
      layout_.target = outcome.ok() ? std::optional(*outcome) : std::nullopt;
    }
    if (!layout_.target) {
      if (options_.without_target) return absl::OkStatus();
      return absl::InvalidArgumentError(absl::StrCat(
          options_.path,
          ": no outcome is named: set data.outcome in the run file, or read "
          "the file as csv:FILE,target=COLUMN"));
    }
    taken_.insert(*layout_.target);
    if (layout_.duration != layout_.target) return absl::OkStatus();
    return Error(absl::StrCat("column ", options_.duration,
                              " cannot be both the target and ",
                              DurationSetting()));
  }

  // Adds the derived columns that `expression` reads.
  void AddInputs(Expression& expression, std::set<size_t>& columns) const {
    ForEachInput(expression, Expression::Op::kDerived,
                 [&](const Expression& x) {
                   columns.insert(layout_.file_columns + x.index);
                 });
  }

  // Adds the derived columns on which those in `columns` depend.
  void AddSources(std::set<size_t>& columns) {
    for (size_t i = layout_.derived.size(); i-- > 0;) {
      if (!columns.contains(layout_.file_columns + i)) continue;
      AddInputs(layout_.derived[i].expression, columns);
    }
  }

  // Returns a set that contains the derived columns which the reader needs.
  std::set<size_t> NeededColumns() {
    std::set<size_t> needed;
    for (const auto* names :
         {&features_, &options_.required, &options_.auxiliary}) {
      for (const std::string& name : *names) {
        const auto derived = Derived(absl::StripPrefix(name, kIdentifierMark));
        if (derived) needed.insert(*derived);
      }
    }
    for (size_t i = 0; features_.empty() && i < layout_.derived.size(); ++i) {
      const size_t column = layout_.file_columns + i;
      if (!reserved_.contains(column)) needed.insert(column);
    }
    if (layout_.target && !options_.without_target) {
      needed.insert(*layout_.target);
    }
    if (layout_.duration) needed.insert(*layout_.duration);
    if (layout_.group) needed.insert(*layout_.group);
    if (layout_.filter) AddInputs(*layout_.filter, needed);
    AddSources(needed);
    return needed;
  }

  absl::Status Bind(Expression& expression, absl::string_view setting) {
    absl::Status status;
    ForEachInput(expression, Expression::Op::kSite, [&](Expression& x) {
      x.op = Expression::Op::kConstant;
      x.text = options_.site;
      if (!x.text.empty()) return;
      status = Error(absl::StrCat(
          setting,
          " needs the name of the site: read the file as csv:FILE,site=NAME"));
    });
    ForEachInput(expression, Expression::Op::kColumn, [&](Expression& x) {
      if (!status.ok()) return;
      const auto column = WithSetting(Column(x.text, kQuestion), setting);
      status = column.status();
      if (column.ok()) inputs_.insert(x.index = *column);
    });
    return status;
  }

  // Makes a fold keep each person's rows together. Several folds, or one in a
  // column, could tell a person from the others by a hidden ID.
  absl::Status BindFilter(Expression& filter) {
    using Op = Expression::Op;
    std::vector<Expression*> folds;
    ForEachInput(filter, Op::kFold, [&](Expression& x) {
      if (options_.person.empty()) return;
      const Expression* const by =
          x.args.empty() ? nullptr : x.args[0].args.data();
      if (by != nullptr &&
          (by->op != Op::kColumn || by->text != options_.person))
        return;
      x.args.clear();
      folds.push_back(&x);
    });
    PARLEY_RETURN_IF_ERROR(Bind(filter, "data.where"));
    if (folds.empty()) return absl::OkStatus();
    if (folds.size() > 1) return Error(kOneFoldOfPersons);
    PARLEY_ASSIGN_OR_RETURN(
        const size_t person,
        Column(FileNameOf(options_, options_.person), kGrouping));
    folds[0]->args.push_back({Op::kStratum,
                              Expression::Type::kNumber,
                              {{.op = Op::kColumn, .index = person}}});
    return absl::OkStatus();
  }

  // Reserves the file's columns that `expression` reads, if they are there.
  void Reserve(Expression& expression) {
    ForEachInput(expression, Expression::Op::kColumn, [&](const Expression& x) {
      const absl::StatusOr<size_t> column = Column(x.text, kQuestion);
      if (column.ok()) reserved_.insert(*column);
    });
  }

  // Finds the columns that the expressions read, and appends the derived ones.
  absl::Status BindExpressions() {
    std::set<size_t> response;
    if (layout_.target) response.insert(*layout_.target);
    if (layout_.duration) response.insert(*layout_.duration);
    AddSources(response);
    reserved_.insert(response.begin(), response.end());
    const std::set<size_t> needed = NeededColumns();
    if (layout_.filter) {
      PARLEY_RETURN_IF_ERROR(BindFilter(*layout_.filter));
    }
    for (size_t i = 0; i < layout_.derived.size(); ++i) {
      DerivedColumn& column = layout_.derived[i];
      const bool is_needed = needed.contains(layout_.file_columns + i);
      if (is_needed) {
        bool has_fold = false;
        ForEachInput(column.expression, Expression::Op::kFold,
                     [&](const Expression& x) { has_fold |= x.args.empty(); });
        if (has_fold && !options_.person.empty())
          return Error(kOneFoldOfPersons);
        PARLEY_RETURN_IF_ERROR(Bind(
            column.expression, "the derived column " + Printable(column.name)));
      }
      if (response.contains(layout_.file_columns + i)) {
        Reserve(column.expression);
      }
      if (!is_needed) column = {};
    }
    for (const DerivedColumn& column : layout_.derived) {
      for (size_t i = 0; i < access_.size(); ++i) {
        if (layout_.names[i] == column.name) access_[i] = kSite;
      }
      layout_.names.push_back(column.name);
      access_.push_back(kQuestion);
    }
    return absl::OkStatus();
  }

  // Like the target, a required column may be named as in the file.
  std::string NewName(const std::string& name) const {
    const bool own = name == options_.target && options_.outcome_column.empty();
    return own && layout_.target ? layout_.names[*layout_.target] : name;
  }

  absl::Status FindRequired() {
    std::set<size_t> required;
    for (const std::string& name : options_.required) {
      PARLEY_ASSIGN_OR_RETURN(const size_t column,
                              Named(NewName(name), kQuestion));
      required.insert(column);
    }
    if (!options_.without_target) {
      required.insert(layout_.auxiliary.begin(), layout_.auxiliary.end());
    }
    if (options_.skip_missing) {
      for (size_t i = 0; i < layout_.features.size(); ++i) {
        const size_t column = layout_.features[i];
        if (!absl::c_linear_search(
                options_.may_lack,
                features_.empty() ? layout_.names[column] : features_[i])) {
          required.insert(column);
        }
      }
      if (layout_.duration) required.insert(*layout_.duration);
      if (!options_.without_target) required.insert(*layout_.target);
    }
    layout_.required.assign(required.begin(), required.end());
    return absl::OkStatus();
  }

  // Appends a derived column that numbers the values of the column `name`, and
  // that nothing can name.
  absl::StatusOr<size_t> NumberIdentifiers(const std::string& name) {
    using Op = Expression::Op;
    PARLEY_ASSIGN_OR_RETURN(const size_t column, Named(name, kGrouping));
    reserved_.insert(column);
    const Expression id =
        column < layout_.file_columns
            ? Expression{.op = Op::kColumn, .index = column}
            : Expression{.op = Op::kDerived,
                         .index = column - layout_.file_columns};
    layout_.names.push_back(absl::StrCat("cluster(", name, ")"));
    layout_.derived.push_back(
        {layout_.names.back(),
         {Op::kStratum, Expression::Type::kNumber, {id}}});
    access_.push_back(kSite);
    return layout_.names.size() - 1;
  }

  absl::Status FindFeatures() {
    for (const std::string& name : options_.auxiliary) {
      PARLEY_ASSIGN_OR_RETURN(layout_.auxiliary.emplace_back(),
                              name.starts_with(kIdentifierMark)
                                  ? NumberIdentifiers(name.substr(1))
                                  : Named(name, kQuestion));
      reserved_.insert(layout_.auxiliary.back());
    }
    const Access access = options_.HasQuestion() ? kQuestion : kGrouping;
    // A linear search for each feature of a wide file would take minutes.
    absl::flat_hash_map<std::string, size_t> places;
    for (size_t i = 0; i < layout_.names.size(); ++i) {
      if (access_[i] <= access) places.emplace(layout_.names[i], i);
    }
    for (const std::string& name : features_) {
      const auto place = places.find(name);
      size_t feature;
      if (place != places.end()) {
        feature = place->second;
      } else {
        PARLEY_ASSIGN_OR_RETURN(feature, Column(name, access));
      }
      if (taken_.contains(feature)) {
        return Error(
            absl::StrCat("column ", name,
                         " is required as a feature by the run, but the target "
                         "or ignore option for this file also names it"));
      }
      layout_.features.push_back(feature);
    }
    if (features_.empty()) TakeOthers();
    if (layout_.features.empty()) {
      return Error(
          "expected at least one feature column besides the target "
          "and the ignored columns");
    }
    return absl::OkStatus();
  }

  absl::StatusOr<std::vector<size_t>> FindRenamed() {
    std::vector<size_t> places;
    for (const auto& [from, to] : options_.renamed) {
      PARLEY_ASSIGN_OR_RETURN(places.emplace_back(), Column(from));
    }
    return places;
  }

  absl::Status Rename(const std::vector<size_t>& places) {
    is_renamed_ = true;
    for (size_t i = 0; i < places.size(); ++i) {
      layout_.names[places[i]] = options_.renamed[i].second;
    }
    // The names are compared with those in other sites' files.
    if (features_.empty() && options_.by_name) {
      for (std::string& name : layout_.names) name = ComposedText(name);
    }
    return CheckDistinct();
  }

  void TakeOthers() {
    for (const auto& [copy, first] : layout_.namesakes) {
      if (taken_.contains(first) || reserved_.contains(first))
        reserved_.insert(copy);
    }
    for (size_t i = 0; i < layout_.names.size(); ++i) {
      if (access_[i] == kQuestion && !taken_.contains(i) &&
          !reserved_.contains(i) && !layout_.names[i].empty()) {
        layout_.features.push_back(i);
      }
    }
    if (!options_.by_name || layout_.header == 0) return;
    std::sort(layout_.features.begin(), layout_.features.end(),
              [&](size_t a, size_t b) {
                return layout_.names[a] < layout_.names[b];
              });
    const size_t num_shown = std::min(layout_.features.size(), kFewNames);
    std::vector<std::string> names;
    for (size_t i = 0; i < num_shown; ++i) {
      names.push_back(layout_.names[layout_.features[i]]);
    }
    layout_.notes.push_back(absl::StrCat(
        "using these feature columns, in this order: ",
        absl::StrJoin(names, ", "),
        num_shown < layout_.features.size() ? ", ..." : "",
        "; all clients must use the same columns (set data.columns in the run "
        "file to enforce this)"));
  }

  const CsvOptions& options_;
  const std::vector<std::string>& features_;
  CsvLayout& layout_;
  std::vector<Access> access_;  // For each of layout_.names.
  std::set<size_t> taken_;      // Columns that cannot be features.
  std::set<size_t> reserved_;   // Columns that are features only if listed.
  std::set<size_t> inputs_;     // The file's columns that expressions read.
  bool is_renamed_ = false;
};

}  // namespace

bool IsNoSuchColumn(const absl::Status& error) {
  return error.GetPayload(kNoSuchColumnMark).has_value();
}

std::string AnchorColumn(const CsvOptions& options) {
  const std::vector<std::string>& features = ListedFeatures(options);
  std::string name = options.target;
  if (options.without_target && !features.empty()) {
    name = features[0];
  } else if (name.empty() && !options.use.empty()) {
    name = options.use[0];
  } else if (name.empty() && !options.without_target) {
    name = options.outcome_column;
  }
  const bool derived = absl::c_any_of(options.derived, [&](const auto& column) {
    return column.first == name;
  });
  return derived ? "" : FileNameOf(options, name);
}

absl::StatusOr<std::set<size_t>> AssignCsvColumns(const CsvOptions& options,
                                                  CsvLayout& layout) {
  return ColumnAssigner(options, layout).Assign();
}

std::string NoSuchColumn(const CsvOptions& options, absl::string_view owner,
                         const std::string& name,
                         std::vector<std::string> names) {
  const auto key = [&](const std::string& column) {
    return NameKey(FileNameOf(options, column));
  };
  std::set<std::string> used = {key(options.target)}, ignored;
  for (const std::string& column : options.use) used.insert(key(column));
  for (const std::string& column : options.ignore) ignored.insert(key(column));
  const size_t hidden = std::erase_if(names, [&](const std::string& column) {
    return (!options.use.empty() && !used.contains(key(column))) ||
           (options.hides_ignored && ignored.contains(key(column)));
  });
  return absl::StrCat(NoSuch(owner, "column", Printable(name), names),
                      hidden > 0 ? ", not counting what the site hides" : "",
                      NameKey(name) == "site"
                          ? "; for the name of the site, write site()"
                          : "");
}

}  // namespace parley
