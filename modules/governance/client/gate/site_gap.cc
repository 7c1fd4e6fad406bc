#include "modules/governance/client/gate/site_gap.h"

#include <cmath>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "client/sdk/sum_trainer.h"
#include "common/base/status_macros.h"
#include "common/config/survey_needs.h"
#include "modules/governance/client/gate/rare_values.h"
#include "modules/governance/client/gate/row_census.h"
#include "modules/tables/csv/csv_rows.h"
#include "modules/tables/expressions/formula.h"
#include "modules/tables/prepare/categories.h"
#include "modules/tables/question/lacking_variables.h"
#include "modules/tables/survey/fit_gaps.h"

namespace parley {
namespace {

class GapTrainer final : public Trainer, private SumTrainer {
 public:
  // `inner` has sums, or is null if the site is left out.
  GapTrainer(const v1::SiteGap& gap, std::unique_ptr<Trainer> inner)
      : blob_(gap.SerializeAsString()), inner_(std::move(inner)) {}

  absl::StatusOr<TrainResult> Train(const TrainTask&,
                                    ParameterVector&) override {
    return absl::UnimplementedError("this site sends only the sums of a fit");
  }
  absl::StatusOr<TrainResult> Evaluate(const TrainTask&,
                                       const ParameterVector&) override {
    return absl::UnimplementedError("this site sends only the sums of a fit");
  }
  SumTrainer* AsSums() override { return this; }

 private:
  // No limit on rows applies to a site that sends no sums.
  double rows() const override {
    return inner_ ? inner_->AsSums()->rows() : INFINITY;
  }
  absl::Status CheckLimits(const v1::Site& site) const override {
    return inner_ ? inner_->AsSums()->CheckLimits(site) : absl::OkStatus();
  }
  absl::StatusOr<SumAnswer> Answer(const SumRequest& request) override {
    // The protocol requires a positive weight.
    SumAnswer answer = {.result = {.examples = 1e-30}};
    if (inner_) {
      PARLEY_ASSIGN_OR_RETURN(answer, inner_->AsSums()->Answer(request));
    }
    answer.result.blobs[kLackingBlob] = blob_;
    return answer;
  }

  const std::string blob_;
  const std::unique_ptr<Trainer> inner_;
};

}  // namespace

void FindLackingVariables(const std::string& spec, const v1::RunConfig& config,
                          v1::SiteGap& gap) {
  v1::RunConfig strict = config;
  strict.mutable_local()->mutable_newton()->clear_lacking();
  CsvOptions csv = ReaderOptions(spec, strict, RowReader::kSurvey);
  const std::vector<std::string> columns = ReplaceLackingVariables(config, csv);
  if (columns.empty()) return;
  gap.mutable_variables()->Assign(columns.begin(), columns.end());
  gap.set_left_out(config.local().newton().lacking() == v1::Newton::OMIT_SITE);
  const Formula formula = *ParseFormula(config.data().formula());
  const auto lacks = [&](int variable) {
    return absl::c_linear_search(columns, formula.variables[variable].column);
  };
  for (const FormulaTerm& term : formula.terms) {
    if (absl::c_any_of(term.variables, lacks)) gap.add_terms(term.label);
  }
}

absl::Status FindLackingLevels(const std::string& spec,
                               const v1::RunConfig& config, v1::SiteGap& gap) {
  const CsvOptions csv = ReaderOptions(spec, config, RowReader::kTrainer);
  const auto& prepared = config.data().prepare().prepared();
  for (int i = 0; i < prepared.size(); ++i) {
    if (!prepared[i].has_text()) continue;
    PARLEY_ASSIGN_OR_RETURN(CsvRows rows, CsvRows::Open(csv));
    const size_t column = rows.layout().features[i];
    // Such a variable is site(), or is lacking as a whole.
    if (SourcesOfColumns(rows.layout())[column].empty()) continue;
    const v1::PreparedText& as = prepared[i].text();
    const Categories categories(as);
    std::map<std::optional<int>, std::string> unseen = {
        {Categories::kReference, as.reference()}};
    for (int k = 0; k < as.text_size(); ++k) unseen[k] = as.text(k);
    while (!unseen.empty()) {
      PARLEY_ASSIGN_OR_RETURN(const bool more, rows.Next());
      if (!more) break;
      unseen.erase(categories.FindLevel(rows.row()[column]));
    }
    for (const auto& [index, level] : unseen) {
      gap.add_levels(
          absl::StrCat(prepared[i].name(), ": ", ShownCategory(level)));
      gap.set_left_out(config.local().newton().lacking() ==
                       v1::Newton::OMIT_SITE);
    }
  }
  return absl::OkStatus();
}

void ApplyGap(const v1::SiteGap& gap, const v1::Data& data,
              v1::DataSummary& summary) {
  if (gap.left_out()) {
    summary.Clear();
    summary.mutable_flow();
    for (const std::string& name : ColumnsToRead(data)) {
      summary.add_column()->set_name(name);
    }
  }
  for (int i = summary.column_size(); i-- > 0;) {
    if (!absl::c_linear_search(gap.variables(), summary.column(i).name()))
      continue;
    summary.mutable_column()->DeleteSubrange(i, 1);
  }
}

absl::StatusOr<std::unique_ptr<Trainer>> WithGap(
    const v1::SiteGap& gap, absl::StatusOr<std::unique_ptr<Trainer>> trainer) {
  if (gap.left_out()) return std::make_unique<GapTrainer>(gap, nullptr);
  if (gap.ByteSizeLong() == 0 || !trainer.ok() ||
      (*trainer)->AsSums() == nullptr)
    return trainer;
  return std::make_unique<GapTrainer>(gap, *std::move(trainer));
}

}  // namespace parley
