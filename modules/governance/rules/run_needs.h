// What a run needs of a study's plan. Checking, applying and drafting a plan
// all start from this.
#ifndef PARLEY_MODULES_GOVERNANCE_RULES_RUN_NEEDS_H_
#define PARLEY_MODULES_GOVERNANCE_RULES_RUN_NEEDS_H_

#include <set>
#include <string>
#include <vector>

#include "common/data/csv/syntax.h"
#include "parley/v1/run.pb.h"

namespace parley {

struct ColumnUse {
  enum Role {
    kOutcome,
    kTime,
    kCovariate,
    kWeight,
    kIdentifier,  // It only identifies persons, which any listed column may.
    kDescribed,   // Any of the first four roles allows this.
  };
  Role role;
  // A column's name or an expression, without transformations such as log() and
  // factor(), which every plan allows except in weights.
  Syntax value;
};

struct RunNeeds {
  std::set<v1::StudyPlan::Analysis> analyses;
  std::vector<ColumnUse> uses;
  std::set<std::string> conditions;  // ConditionsOf(data.where).
  // The entries of data.prepare.column that set ranges, categories or values.
  std::vector<v1::PrepareColumn> declarations;
};

// The run need not be valid or have its defaults. An invalid expression counts
// as a name. Of a plan that lists no weights, only survival curves need
// kWeight.
RunNeeds NeedsOf(const v1::RunConfig& config, bool plan_lists_weights = true);

// The derived column in which `parley validate` has the predictions.
inline constexpr char kPredictionColumn[] = "(prediction)";

// Returns whether the column is that one, or is named after its expression.
// Like a formula's terms, these need no definition
// in a plan, and count as uses of what they read.
bool IsUnnamedTerm(const v1::RunConfig& config,
                   const v1::DerivedColumn& column);

// Parses an expression without its outer parentheses. If it is invalid, returns
// it as a name.
Syntax ParseOrName(const std::string& text);
Syntax NameSyntax(std::string name);

// Returns the operands of & in `text`, as Deparse prints them.
std::set<std::string> ConditionsOf(const std::string& text);
// The reverse of ConditionsOf.
std::string JoinConditions(const std::set<std::string>& conditions);

// Returns whether the plan lets a run use the column in that role.
bool HasRole(const v1::StudyPlan& plan, const std::string& column,
             ColumnUse::Role role);

// Returns the derived columns of the plan, and all that its expressions read.
std::set<std::string> ColumnsInDefinitions(const v1::StudyPlan& plan);

// Returns the plan's derived columns that the run reads, directly or through
// others, in the plan's order.
std::vector<v1::DerivedColumn> PlannedColumnsRead(const v1::StudyPlan& plan,
                                                  const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_RULES_RUN_NEEDS_H_
