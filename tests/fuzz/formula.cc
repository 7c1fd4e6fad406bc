// A run's formula, and the design that a coordinator's survey gives it.
#include "modules/tables/expressions/formula.h"

#include <string>
#include <vector>

#include "common/base/log.h"
#include "modules/tables/prepare/formula_columns.h"
#include "modules/tables/prepare/formula_design.h"
#include "tests/fuzz/target.h"

namespace parley {

PARLEY_FUZZ(formula) {
  v1::Data data;
  data.set_formula(std::string(input));
  const absl::StatusOr<FormulaColumns> columns = FormulaColumns::Create(data);
  if (!columns.ok()) return;
  const Formula& formula = columns->formula();
  PARLEY_CHECK(std::ssize(formula.terms) <= kMaxFormulaTerms);
  for (size_t i = 0; i < formula.variables.size(); ++i) {
    const v1::PrepareColumn as = columns->Implied(i, v1::Privacy());
    FittedColumn fitted = {.low = -1, .high = 100};
    fitted.prepared.set_name(as.name());
    if (as.has_text() || (!as.has_number() && as.name().size() % 2 == 0)) {
      for (const char* level : {"1", "B", "a"}) {
        fitted.prepared.mutable_text()->add_text(level);
      }
      fitted.prepared.mutable_text()->set_others(input.size() % 2 == 0);
    } else {
      fitted.prepared.mutable_number()->set_scale(2);
      for (int x = 1; x < 100; ++x) fitted.quantiles.Add(x);
    }
    if (!columns->Finish(as, fitted).ok()) return;
    *data.mutable_prepare()->add_prepared() = fitted.prepared;
  }
  const auto design = FormulaDesign::Create(data);
  if (!design.ok()) return;
  std::vector<double> row((*design)->features());
  for (const char* field : {"1", "-5", "1e9"}) {
    for (size_t i = 0; i < formula.variables.size(); ++i) {
      PARLEY_CHECK(!(*design)->Make(i, TableCell::Read(field), row.data()));
    }
  }
}

}  // namespace parley
