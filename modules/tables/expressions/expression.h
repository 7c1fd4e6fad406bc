// Checks the functions and types of a row filter or a derived column. The
// result is evaluated by modules/tables/csv/csv_evaluator.h.
#ifndef PARLEY_MODULES_TABLES_EXPRESSIONS_EXPRESSION_H_
#define PARLEY_MODULES_TABLES_EXPRESSIONS_EXPRESSION_H_

#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "common/data/csv/syntax.h"

namespace parley {

inline constexpr int kMaxDerivedColumns = 100;
inline constexpr int kMaxFolds = 20;
// The values of all lists in one expression, such as c(...) and 1:10.
inline constexpr size_t kMaxListedValues = 2000;

class RowModel;

struct Expression {
  enum class Type {
    kMissing,  // The constant NA, which fits every type.
    kLogical,
    kNumber,
    kDate,      // Days since 1970-01-01; a constant is in UTC if `flag` is set.
    kQuantity,  // A number or a date, depending on the row.
    kText,
    kField,  // A column of the file, which is read as the operation requires.
  };
  enum class Op {
    kConstant,  // `number` or `text`.
    kColumn,    // The file's column `text`; the reader sets `index`.
    kDerived,   // The derived column at `index`.
    kSame,      // The argument.
    kMath,      // `function` of one or two numbers.
    kAdd,
    kSubtract,  // `flag` is set if the user has named the result's unit.
    kEqual,
    kOrder,    // `function` of two numbers or dates.
    kExtreme,  // Likewise of any number of them; `flag` skips missing ones.
    kAnd,
    kOr,
    kNot,
    kIsMissing,
    kStartsWith,
    kIfElse,
    // The following two yield a position from 1, or NA.
    kMatch,   // Of the first argument among the others.
    kCut,     // Of its interval between the others; see `flag` and `number`.
    kChoose,  // The argument at the position that the first one gives.
    kAsNumber,
    // The following two read a field in the format `text`, unless it is empty.
    kAsDate,
    kAsTime,   // If `flag` is set, a time without a zone is in UTC.
    kStratum,  // A number that identifies the combination of the arguments.
    kPredict,  // What `model` predicts from the arguments.
    kFold,     // From 1 to `number`, by any argument or else by the whole row.
    kSite,     // The reader replaces it by a constant.
  };

  Op op = Op::kConstant;
  Type type = Type::kMissing;
  std::vector<Expression> args = {};
  double number = 0;  // For kCut, 1 if both outer breaks are included.
  std::string text = {};
  std::string key = {};  // The reader's form of `text` for comparisons.
  size_t index = 0;
  bool flag = false;  // For kCut, whether intervals are closed on the right.
  double (*function)(double, double) = nullptr;
  std::shared_ptr<const RowModel> model = {};  // The reader sets it.

  // Whether the values are categories, as those of factor and cut are.
  bool is_factor = false;
  // A factor's constants in their order, or empty if the rows determine them.
  std::vector<Expression> levels = {};
  std::string reference = {};  // The level that relevel puts first, or empty.
};

struct DerivedColumn {
  std::string name;
  Expression expression;
};

// A name means the last of `derived` that has it, or else a column of the file.
// Returns InvalidArgument, quoting the faulty part, for an unknown function or
// for arguments of the wrong number or type.
absl::StatusOr<Expression> CheckExpression(
    const Syntax& syntax, absl::Span<const DerivedColumn> derived = {});

// Like CheckExpression, but also requires a result that is true or false.
absl::StatusOr<Expression> CheckCondition(
    const Syntax& syntax, absl::Span<const DerivedColumn> derived = {});

// Returns the levels of a factor or a condition in R's order, as they appear in
// the derived column, or none if the expression does not determine them.
std::vector<std::string> LevelsOf(const Expression& expression);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_EXPRESSIONS_EXPRESSION_H_
