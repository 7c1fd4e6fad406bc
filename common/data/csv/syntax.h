// The syntax of row filters, derived columns and model formulas, which is a
// subset of R's.
#ifndef PARLEY_COMMON_DATA_CSV_SYNTAX_H_
#define PARLEY_COMMON_DATA_CSV_SYNTAX_H_

#include <cstddef>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace parley {

inline constexpr size_t kMaxSyntaxBytes = 10000;
inline constexpr int kMaxSyntaxNesting = 50;
inline constexpr int kMaxSyntaxCalls = 1000;  // Operators and functions.

// A node of a syntax tree. As in R, operators and "(" are calls. A minus sign
// is a call too, so a parsed number is never negative.
struct Syntax {
  // A constant is TRUE, FALSE or NA. Inf is a number.
  enum class Kind { kNumber, kText, kName, kConstant, kCall };

  bool IsCall(absl::string_view function) const {
    return kind == Kind::kCall && text == function;
  }

  Kind kind = Kind::kNumber;
  double number = 0;
  std::string text = {};  // The text, name, constant, function or operator.
  std::vector<Syntax> args = {};
  // One for each of `args`; "" if the argument is positional.
  std::vector<std::string> arg_names = {};
};

// Parses `text` with R's precedence, without checking functions or types. Other
// spellings become R's: && and `and` become &, || and `or` become |, `not`
// becomes !, ** becomes ^, `in` becomes %in%, and [...] becomes c(...).
// Returns InvalidArgument, with the position, for a mistake or if one of the
// limits above is exceeded.
absl::StatusOr<Syntax> ParseSyntax(absl::string_view text);

// Returns a call with positional arguments.
Syntax MakeCall(std::string function, std::vector<Syntax> args);

// Returns the text that R prints, such as "I(age^2)". Parsing it gives an
// equivalent tree. A name is in backticks if it needs them.
std::string Deparse(const Syntax& syntax);

// Returns the names in `syntax`, each once, in the order of their first use.
std::vector<std::string> ColumnsOf(const Syntax& syntax);

// Returns the first call of the function in `syntax`, or null.
const Syntax* FindCall(const Syntax& syntax, absl::string_view function);

}  // namespace parley

#endif  // PARLEY_COMMON_DATA_CSV_SYNTAX_H_
