#include "modules/statistics/fit/fit_design.h"

#include "absl/strings/str_cat.h"
#include "modules/statistics/fit/fit_options.h"
#include "modules/tables/prepare/categories.h"
#include "modules/tables/prepare/formula_design.h"
#include "modules/tables/prepare/reference.h"

namespace parley {
namespace {

void AddTermsOf(const v1::PreparedColumn& column,
                std::vector<DesignTerm>& terms) {
  const std::string& name = column.name();
  const std::string reference = ShownCategory(column.text().reference());
  const auto add_level = [&](const std::string& level, bool optional) {
    terms.push_back({.name = absl::StrCat(name, ": ", ShownCategory(level)),
                     .column = name,
                     .optional = optional,
                     .r_name = absl::StrCat(name, level)});
    if (reference.empty()) return;
    absl::StrAppend(&terms.back().name, " (vs ", reference, ")");
  };
  if (column.has_number()) {
    const v1::PreparedNumber& number = column.number();
    terms.push_back({number.log() ? absl::StrCat("log(1 + ", name, ")") : name,
                     name, number.offset(), number.scale()});
    if (number.indicator()) add_level("(missing)", true);
    return;
  }
  for (const std::string& text : column.text().text()) {
    const bool missing = text == kMissingCategory;
    add_level(missing ? "(missing)" : text, missing);
  }
  if (column.text().others()) add_level("(other)", true);
}

}  // namespace

FitShape FitShapeOf(const v1::RunConfig& config) {
  const v1::Model& model = config.model();
  FitShape shape = {.family = model.has_cox()        ? Family::kCox
                              : model.has_poisson()  ? Family::kPoisson
                              : model.has_logistic() ? Family::kLogistic
                                                     : Family::kLinear,
                    .features = model.features()};
  if (model.linear_regression().bias() || model.logistic().bias() ||
      model.poisson().bias()) {
    shape.intercept = config.local().newton().intercept_per_site()
                          ? FitShape::Intercept::kPerSite
                          : FitShape::Intercept::kCommon;
  }
  AddFitOptions(config, shape);
  return shape;
}

FitDesign FitDesignOf(const v1::RunConfig& config) {
  FitDesign design = {FitShapeOf(config), {}, config.local().newton().ridge()};
  const v1::Data& data = config.data();
  design.from_formula = !data.formula().empty();
  if (!design.from_formula) {
    for (const v1::PreparedColumn& column : data.prepare().prepared()) {
      AddTermsOf(column, design.terms);
    }
  } else if (const auto formula = FormulaDesign::Create(data); formula.ok()) {
    for (const FormulaFeature& x : (*formula)->description()) {
      design.terms.push_back({x.name, x.column, x.offset, x.scale,
                              x.may_be_empty, x.term, x.r_name, x.is_cell});
    }
  }
  if (!data.has_prepare()) {
    for (const std::string& name : data.columns()) {
      design.terms.push_back({name, name});
    }
  }
  if (std::ssize(design.terms) != design.shape.features) {
    design.terms.clear();
    for (int64_t i = 1; i <= design.shape.features; ++i) {
      design.terms.push_back({absl::StrCat("feature ", i), ""});
    }
  }
  for (DesignTerm& term : design.terms) {
    if (term.r_name.empty()) term.r_name = term.name;
    if (!term.group.empty()) continue;
    term.group = term.column.empty() ? term.name : term.column;
  }
  if (design.shape.intercept == FitShape::Intercept::kCommon) {
    design.terms.push_back({.name = "(intercept)", .r_name = "(Intercept)"});
  }
  return design;
}

}  // namespace parley
