#include "modules/tables/question/column_predictor.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/config/ranges.h"
#include "common/config/run_queries.h"
#include "common/setup/build.h"
#include "common/setup/hooks.h"
#include "common/setup/sources.h"
#include "modules/tables/csv/table_cell.h"
#include "modules/tables/question/site_intercept.h"

namespace parley {
namespace {

absl::Status UnusableModel(absl::string_view why) {
  return absl::InvalidArgumentError(
      absl::StrCat("the model of predict() cannot be used: ", why));
}

// Keeps one output of a single row, and the sum of the others.
template <typename T>
struct OutputSink final : PredictionSink<T> {
  void Take(const Predictions<T>& predictions) override {
    for (int64_t i = 0; i < predictions.width; ++i)
      (i == output ? value : others) += predictions.values[i];
  }

  int64_t output = 0;
  double value = 0;
  double others = 0;
};

template <typename T>
class ColumnPredictor final : public RowModel {
 public:
  static absl::StatusOr<std::shared_ptr<const RowModel>> Create(
      v1::ColumnModel source, size_t arguments) {
    auto made = std::make_shared<ColumnPredictor>();
    const v1::RunConfig& run = source.run();
    made->maker_ = MakerOf(run);
    made->columns_ = made->maker_ ? made->maker_->columns().size()
                                  : run.data().columns().size();
    const int64_t features =
        made->maker_ ? made->maker_->features() : run.data().columns_size();
    if (features != run.model().features() || arguments < made->columns_ ||
        arguments > made->columns_ + 1) {
      return UnusableModel("its inputs are not the named columns of a table");
    }
    PARLEY_ASSIGN_OR_RETURN(made->model_,
                            MakeModelOf<T>(run, StatedFacts(run.model())));
    if (source.parameters_size() != made->model_->spec().elements()) {
      return UnusableModel("its parameters do not match its description");
    }
    made->parameters_.assign(source.parameters().begin(),
                             source.parameters().end());
    source.clear_parameters();
    made->source_ = std::move(source);
    return made;
  }

  Prediction Predict(const std::vector<TableCell>& inputs) const override {
    absl::Span<const TableCell> cells = inputs;
    double baseline = source_.baseline_hazard();
    if (const auto& keys = source_.stratum_keys(); !keys.empty()) {
      double key = 0;
      if (cells.empty() || cells.back().ToNumber(key) != nullptr) return {NAN};
      const auto found = std::ranges::find(keys, key);
      if (found == keys.end()) return {NAN};
      baseline =
          source_.stratum_hazards(static_cast<int>(found - keys.begin()));
      cells.remove_suffix(1);
    }
    if (cells.size() < columns_) return {NAN};
    const v1::Data& data = source_.run().data();
    const bool has_formula = !data.formula().empty();

    // The last number is any time or exposure, which the offset replaces.
    std::vector<double> row(source_.run().model().features() + 1, 1);
    double offset = 0;
    for (size_t i = 0; i < cells.size(); ++i) {
      const bool prepared = maker_ != nullptr && i < columns_;
      const TableCell cell = cells[i].WithNone(
          has_formula && prepared &&
          data.prepare().prepared(static_cast<int>(i)).has_text());
      // A formula imputes nothing, and an unknown category is not its
      // reference.
      if (cell.missing() ? has_formula || !prepared
                         : has_formula && prepared && maker_->Imputes(i, cell))
        return {NAN};
      const char* const error =
          prepared ? maker_->Make(i, cell, row.data())
                   : cell.ToNumber(i < columns_ ? row[i] : offset);
      if (error != nullptr) return {NAN, error, i};
    }
    const std::vector<T> features(row.begin(), row.end());
    const T target = 1;
    const bool has_duration = source_.run().model().has_cox() ||
                              !DurationColumnOf(source_.run().model()).empty();
    Workspace<T> workspace;
    OutputSink<T> sink;
    sink.output = source_.output();
    model_->Evaluate(parameters_,
                     {.rows = 1,
                      .features = std::ssize(row) - (has_duration ? 0 : 1),
                      .dense = features.data(),
                      .target = &target},
                     workspace, &sink);
    return {Result(sink, offset, baseline)};
  }

 private:
  double Result(const OutputSink<T>& output, double offset,
                double baseline) const {
    const v1::Model& model = source_.run().model();
    if (model_->target_kind() != TargetKind::kReal) {
      const double score = std::log(output.value / output.others) + offset;
      return source_.link() ? score : 1 / (1 + std::exp(-score));
    }
    if (!model.has_cox() && !model.has_poisson()) return output.value + offset;
    const double rate = output.value * std::exp(offset);
    if (source_.link()) return std::log(rate);
    return source_.has_horizon() ? -std::expm1(-baseline * rate) : rate;
  }

  v1::ColumnModel source_;
  std::shared_ptr<const FeatureMaker>
      maker_;  // Null if the columns are the features.
  size_t columns_ = 0;
  std::unique_ptr<Model<T>> model_;
  std::vector<T> parameters_;
};

}  // namespace

absl::StatusOr<std::shared_ptr<const RowModel>> MakeColumnPredictor(
    const v1::ColumnModel& model, size_t arguments, absl::string_view site) {
  const v1::Model& kind = model.run().model();
  if (!LearnsTables(kind) && !kind.has_poisson() && !kind.has_cox()) {
    return UnusableModel(
        "it must be a regression, softmax, mlp or trees. For other models, let "
        "each site add the output of parley predict to its table, or use "
        "evaluation.only");
  }
  v1::ColumnModel source = model;
  v1::RunConfig& run = *source.mutable_run() = {};
  *run.mutable_model() = kind;
  *run.mutable_data() = model.run().data();
  ReadAsNewRows(run);
  std::vector<Problem> problems;
  CheckRanges(kind, "model.", &problems);
  if (!problems.empty() || model.parameters().empty() ||
      model.stratum_keys_size() != model.stratum_hazards_size())
    return UnusableModel("its settings are out of range");
  if (!model.stratum_keys().empty()) --arguments;
  for (const std::string& entry : model.sealed_intercepts()) {
    if (SiteOfIntercept(entry) != site) continue;
    const int last = model.parameters_size() - 1;
    PARLEY_ASSIGN_OR_RETURN(
        const double intercept,
        UnsealIntercept(entry,
                        absl::MakeConstSpan(model.parameters()).first(last)));
    source.set_parameters(last, intercept);
  }

  const WorkloadModel own = WorkloadModelOf(run);
  if (own.make_model == nullptr)
    return ColumnPredictor<double>::Create(std::move(source), arguments);
  PARLEY_ASSIGN_OR_RETURN(auto predictor,
                          ColumnPredictor<float>::Create(source, arguments));
  PARLEY_RETURN_IF_ERROR(
      own.check_parameters(run, std::vector<float>(model.parameters().begin(),
                                                   model.parameters().end())));
  return predictor;
}

}  // namespace parley
