#include "modules/tables/rules/prepare_rules.h"

#include <cmath>
#include <set>
#include <string>

#include "absl/strings/str_cat.h"
#include "common/config/run_queries.h"
#include "common/data/csv/codes.h"
#include "modules/tables/prepare/declared.h"
#include "modules/tables/prepare/fit.h"

namespace parley {
namespace {

class PrepareRules {
 public:
  PrepareRules(const v1::RunConfig& config, Complaints& complaints)
      : config_(config), complaints_(complaints) {}

  void CheckPrepare(const v1::Prepare& prepare) {
    const v1::Model& model = config_.model();
    const v1::Data& data = config_.data();
    if (model.has_custom() || model.has_cnn() || model.has_embedding_mlp()) {
      complaints_.Conflict("data.prepare",
                           absl::StrCat("must not be set with ", KindOf(model),
                                        ", which does not take tabular input"));
    }
    if (!ProbesTrainingRows(config_)) {
      CheckPrepared("diagnostics.average_direction.probe",
                    config_.diagnostics().average_direction().probe());
    }
    CheckPrepared("data.train", data.train());
    CheckPrepared("data.test", data.test());
    if (data.partition().has_feature_shift() && data.held_out() > 0) {
      complaints_.Conflict(
          "data.prepare",
          "cannot be used when data.held_out and data.partition.feature_shift "
          "are both set: remove one of the three");
    }
    if (!prepare.has_auto_() && prepare.column().empty() &&
        data.formula().empty()) {
      complaints_.Missing(
          "data.prepare.column",
          "list at least one column, or set auto {} to prepare all columns");
    }
    std::set<absl::string_view> known;
    for (int i = 0; i < prepare.column_size(); ++i) {
      const v1::PrepareColumn& column = prepare.column(i);
      const std::string path = absl::StrCat("data.prepare.column[", i, "]");
      complaints_.NotEmpty(path + ".name", column.name());
      if (!known.insert(column.name()).second) {
        complaints_.Conflict(
            path + ".name",
            absl::StrCat("is \"", column.name(),
                         "\", which duplicates an earlier column"));
      }
      if (column.has_number()) CheckNumber(path + ".number", column.number());
      if (column.has_number()) CheckRange(path + ".number", column);
      if (column.has_text()) CheckCategories(path + ".text", column.text());
    }
    for (int i = 0; i < prepare.prepared_size(); ++i) {
      if (prepare.prepared(i).kind_case() != v1::PreparedColumn::KIND_NOT_SET) {
        continue;
      }
      complaints_.MissingKind(absl::StrCat("data.prepare.prepared[", i, "]"),
                              *v1::PreparedColumn::descriptor());
    }
  }

 private:
  void CheckPrepared(const std::string& path, const v1::Source& source) {
    if (source.kind_case() == v1::Source::KIND_NOT_SET || source.has_csv()) {
      return;
    }
    complaints_.Conflict(
        "data.prepare",
        absl::StrCat("requires CSV data and cannot be used with ", path, ".",
                     KindOf(source)));
  }

  void CheckNumber(const std::string& path, const v1::PrepareNumber& number) {
    if (number.constant() != 0 &&
        number.missing() != v1::PrepareNumber::CONSTANT) {
      complaints_.Conflict(path + ".constant", "requires missing: CONSTANT");
    }
    if (number.log() && number.constant() <= -1) {
      complaints_.Conflict(
          path + ".constant",
          "must be greater than -1 with log: true, which computes log(1 + x)");
    }
  }

  void CheckRange(const std::string& path, const v1::PrepareColumn& column) {
    const v1::PrepareNumber& number = column.number();
    const std::string low = path + ".low", high = path + ".high";
    if (number.has_low() != number.has_high()) {
      return complaints_.Missing(number.has_low() ? high : low,
                                 "a declared range needs both low and high");
    }
    if (!number.has_low() || !complaints_.InRange(low) ||
        !complaints_.InRange(high)) {
      return;
    }
    if (number.log() && number.low() <= -1) {
      complaints_.Conflict(
          low,
          "must be greater than -1 with log: true, which computes log(1 + x)");
    } else if (number.low() >= number.high()) {
      complaints_.Conflict(high, "must be greater than low");
    } else if (!std::isnormal(PrepareDeclared(column).number().scale())) {
      complaints_.Conflict(high, "is too close to low, or too far from it");
    } else if (number.missing() == v1::PrepareNumber::CONSTANT &&
               (number.constant() < number.low() ||
                number.constant() > number.high())) {
      complaints_.Conflict(path + ".constant",
                           "must be between low and high, because all values "
                           "are clipped to that range");
    }
  }

  void CheckCategories(const std::string& path, const v1::PrepareText& text) {
    if (text.categories().empty()) return;
    if (text.most() != kMostTexts && complaints_.InRange(path + ".most")) {
      complaints_.Conflict(path + ".most",
                           "must not be set with categories, all of which get "
                           "their own feature");
    }
    std::set<std::string> known;
    for (int i = 0; i < text.categories_size(); ++i) {
      const std::string& category = text.categories(i);
      const std::string code = CodeText(category);
      const bool missing = IsMissing(category, KeepsNone(config_));
      if (missing || !known
                          .emplace(ValueOfCode(code) ? WithoutZeroFraction(code)
                                                     : category)
                          .second) {
        complaints_.Conflict(
            absl::StrCat(path, ".categories[", i, "]"),
            absl::StrCat("is \"", category, "\", which ",
                         missing ? "stands for a missing value"
                                 : "duplicates an earlier entry"));
      }
    }
  }

  const v1::RunConfig& config_;
  Complaints& complaints_;
};

}  // namespace

void CheckPrepareRules(const v1::RunConfig& config, Complaints& complaints) {
  if (!config.data().has_prepare()) return;
  PrepareRules(config, complaints).CheckPrepare(config.data().prepare());
}

}  // namespace parley
