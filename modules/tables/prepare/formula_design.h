// The design matrix of a run's formula, as R's model.matrix builds it.
#ifndef PARLEY_MODULES_TABLES_PREPARE_FORMULA_DESIGN_H_
#define PARLEY_MODULES_TABLES_PREPARE_FORMULA_DESIGN_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "modules/tables/csv/csv.h"
#include "modules/tables/expressions/formula.h"
#include "modules/tables/prepare/categories.h"
#include "modules/tables/prepare/spline.h"
#include "parley/v1/run.pb.h"

namespace parley {

inline constexpr int64_t kMaxFormulaFeatures = 10'000;

// A column x of the design matrix. The model's feature is (x − offset) / scale.
struct FormulaFeature {
  std::string name;    // Such as "sex: M (vs F) × age".
  std::string r_name;  // Such as "sexM:age".
  std::string term;    // Such as "sex:age".
  std::string column;  // The CSV or derived column, or else `term`.
  double offset = 0;
  double scale = 1;
  bool may_be_empty = false;  // Perhaps no row has its levels.
  bool is_cell = false;       // It is of an interaction with a factor.
};

// Computes the features from the formula's variables. For each row, Make must
// be called for all columns in their order. Immutable and thread-safe.
class FormulaDesign final : public FeatureMaker {
 public:
  // Returns InvalidArgument if data.formula is invalid, does not match
  // data.prepare.prepared, or has more than kMaxFormulaFeatures. If `lenient`
  // is set, Make never fails, and imputes a number that it cannot read.
  static absl::StatusOr<std::shared_ptr<const FormulaDesign>> Create(
      const v1::Data& data, bool lenient = false);

  const std::vector<FormulaFeature>& description() const { return features_; }

  const std::vector<std::string>& columns() const override { return names_; }
  int64_t features() const override { return std::ssize(features_); }
  const char* Make(size_t column, const TableCell& cell,
                   double* row) const override;
  bool Imputes(size_t column, const TableCell& cell) const override;

 private:
  // A feature is the product of one part of each variable in its term: of the
  // number, a function of the spline's basis, or the indicator of a level.
  struct Use {
    size_t feature;
    int part;
    bool first, last;  // Among the variables of the term.
  };
  struct Variable {
    v1::PreparedColumn as;
    Categories categories;
    std::vector<std::string> levels;  // The reference first. Empty for numbers.
    std::optional<NaturalSpline> spline;
    std::vector<Use> uses;
  };

  explicit FormulaDesign(bool lenient) : lenient_(lenient) {}

  absl::Status AddVariable(const FormulaVariable& variable,
                           const v1::PreparedColumn& as, bool for_new_rows);
  // `first_parts` has 1 for a factor that is coded by contrasts, and else 0.
  absl::Status AddTerm(const Formula& formula, const FormulaTerm& term,
                       const std::vector<int>& first_parts);
  void ChooseScale(const FormulaTerm& term, bool centres,
                   FormulaFeature& feature) const;
  static std::optional<int> FindLevel(const Variable& variable,
                                      const TableCell& cell);

  const bool lenient_;
  std::vector<std::string> names_;
  std::vector<Variable> variables_;
  std::vector<FormulaFeature> features_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_FORMULA_DESIGN_H_
