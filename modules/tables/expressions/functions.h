// The operators and functions of expressions, and the matching of a call's
// arguments to their parameters.
#ifndef PARLEY_MODULES_TABLES_EXPRESSIONS_FUNCTIONS_H_
#define PARLEY_MODULES_TABLES_EXPRESSIONS_FUNCTIONS_H_

#include <cstddef>
#include <map>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/data/csv/syntax.h"
#include "modules/tables/expressions/expression.h"

namespace parley {

struct ExpressionFunction {
  const char* name;
  // Separated by spaces. "..." stands for any number of positional arguments.
  const char* parameters;
  size_t required;
  Expression::Op op;
  double (*apply)(double, double) = nullptr;
  double second = 0;  // The default of the second argument of kMath.
};

// The arguments of a call, by the names of the parameters.
struct CallArguments {
  const Syntax* operator[](const std::string& name) const {
    const auto found = named.find(name);
    return found == named.end() ? nullptr : found->second;
  }

  std::map<std::string, const Syntax*> named;
  std::vector<const Syntax*> ordered;  // Those of "...", or else all.
};

// Returns InvalidArgument with the message "in PART: WHAT".
absl::Status BadExpression(const Syntax& part, absl::string_view what);

// Returns InvalidArgument, with advice, if the function of `call` is unknown.
absl::StatusOr<const ExpressionFunction*> FindFunction(const Syntax& call);

// Matches by name and then by position, as R does. Returns InvalidArgument for
// a surplus argument, or if one of the first `required` ones is missing.
absl::StatusOr<CallArguments> MatchArguments(const Syntax& call,
                                             absl::string_view parameters,
                                             size_t required);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_EXPRESSIONS_FUNCTIONS_H_
