// local.newton at a site: the derivatives at the round's model, or the answers
// to the requests of the analyses that follow the fit.
#include "modules/statistics/client/fit.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/sdk/row_weights.h"
#include "client/sdk/sum_trainer.h"
#include "client/session/disclosure_rules.h"
#include "client/session/site.h"
#include "client/session/site_workload.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/complaints.h"
#include "common/config/ranges.h"
#include "common/config/workload.h"
#include "modules/statistics/fit/fit_declaration.h"
#include "modules/statistics/fit/fit_design.h"
#include "modules/statistics/fit/likelihood.h"
#include "modules/statistics/fit/site_effects.h"
#include "modules/statistics/rules/workloads.h"
#include "modules/tables/prepare/set_sketch.h"
#include "modules/tables/question/site_intercept.h"
#include "parley/v1/fit.pb.h"

namespace parley {
namespace {

// A site answers only what the run's settings, and so its approval, announce.
bool IsAnnounced(const v1::FitRequest& request, const FitShape& shape) {
  if (request.coefficients_size() != shape.terms() ||
      request.capacity() > kMaxSketchChunks ||
      request.strata_size() * shape.horizons.size() > kMaxBaselines ||
      !std::ranges::all_of(request.coefficients(),
                           [](double x) { return std::isfinite(x); }))
    return false;
  switch (request.kind()) {
    case v1::FitRequest::DERIVATIVES:
      return true;
    case v1::FitRequest::GRADIENT_PRODUCTS:
      return shape.robust;
    case v1::FitRequest::TIMES:
    case v1::FitRequest::SQUARED_TIMES:
      return shape.hazards_test != FitShape::TimeScale::kNone;
    case v1::FitRequest::BASELINES:
    case v1::FitRequest::STRATUM_BASELINES:
    case v1::FitRequest::STRATUM_LABELS:
      return !shape.horizons.empty() &&
             request.capacity() <= kStratumLabelChunks;
    case v1::FitRequest::INTERCEPT:
      return shape.intercept == FitShape::Intercept::kPerSite;
    default:
      return false;
  }
}

class FitSumTrainer final : public SumTrainer {
 public:
  FitSumTrainer(const v1::RunConfig& config, Dataset<double> rows,
                double effective_rows)
      : config_(config),
        shape_(FitShapeOf(config)),
        treatment_(WeightsOriginOf(config, FitDesignOf(config)).treatment),
        rows_(std::move(rows)),
        effective_rows_(effective_rows),
        likelihood_(shape_, rows_.All()),
        pooled_terms_(shape_.features + 1) {
    if (!shape_.horizons.empty())
      strata_ = likelihood_.Strata(kDefaultSiteMinRows);
  }

  absl::Status Declare(Declarations& site) override {
    PARLEY_ASSIGN_OR_RETURN(Permit permit, DeclareDesign(config_, rows_.All(),
                                                         site, &pooled_terms_));
    CoverDerivatives(permit);
    for (const char* entry : {"fit:site_effects", "fit:fractional",
                              "fit:pooled_terms", "fit:treatment"})
      permit.Covers(entry);
    if (!shape_.horizons.empty() && site.options().threshold.min_rows > 0) {
      min_at_risk_ = site.options().rule.min_persons;
      strata_ = likelihood_.Strata(min_at_risk_);
      permit =
          DeclareBaselines(shape_, rows_.All(), likelihood_, strata_, site);
    }
    permit.Covers("fit:extras");
    permit.Covers("fit:texts");
    return absl::OkStatus();
  }

  double rows() const override { return effective_rows_; }

  absl::Status CheckLimits(const v1::Site& site) const override {
    const int64_t coefficients =
        shape_.features +
        (shape_.intercept == FitShape::Intercept::kNone ? 0 : 1);
    // The coordinator hears this, so it does not state the number of rows.
    if (rows() < site.min_rows_per_term() * static_cast<double>(coefficients)) {
      return RefusedBySite(
          absl::StrCat("the fit has ", coefficients,
                       " coefficients, and this site has too few training rows "
                       "for that many: it requires ",
                       FormatNumber(site.min_rows_per_term()), " for each"),
          "min_rows_per_term");
    }
    return CheckClusters(site.min_rows());
  }

  absl::StatusOr<SumAnswer> Answer(const SumRequest& request) override {
    const int64_t terms = shape_.terms();
    const ParameterVector* const model = request.model;
    v1::FitQuestion question;
    if (model == nullptr ||
        !question.ParseFromString(request.task.question()) ||
        question.terms() != terms || model->dtype() != DType::kFloat64 ||
        model->elements() < terms || !model->AllFinite() ||
        !MayAnswer(question)) {
      return absl::InvalidArgumentError(
          "protocol error (a bug or a Parley version mismatch): the request of "
          "local.newton does not match the run's model");
    }
    const auto coefficients = model->As<double>().first(terms);
    const bool fitting = question.requests().empty();
    Derivatives derivatives = fitting ? likelihood_.At(coefficients)
                                      : likelihood_.ValueAt(coefficients);
    if (question.saturated())
      derivatives.extras = {likelihood_.saturated_log_likelihood()};
    if (question.site_effects() && shape_.weights)
      derivatives.fractional = {
          HasFractionalWeights(shape_, rows_.All()) ? 1.0 : 0.0};
    if (question.site_effects() &&
        shape_.intercept == FitShape::Intercept::kCommon)
      derivatives.site_effects = SiteEffectSums(derivatives);
    if (question.site_effects() && config_.privacy().has_secure_sum())
      derivatives.pooled_terms = pooled_terms_;
    if (question.has_treatment())
      derivatives.treatment = TreatmentSums(
          shape_, rows_.All(), static_cast<int>(question.treatment()));
    derivatives.imputed_rows = std::ranges::count(rows_.imputed(), 1);
    Tally tally = fitting ? TallyDerivatives(derivatives) : Tally();
    int part = 0;
    for (const v1::FitRequest& one : question.requests()) {
      if (request.cancelled != nullptr && *request.cancelled) {
        return absl::CancelledError("the task was cancelled");
      }
      PARLEY_ASSIGN_OR_RETURN(Derivatives answer,
                              AnswerRequest(one, request.task.task().client()));
      answer.imputed_rows = derivatives.imputed_rows;
      tally.entries().merge(TallyDerivatives(answer, ++part).entries());
    }
    // A step that overshoots must not fail the task, or change the shape of a
    // secure sum.
    constexpr double kMaxLoss = 1e100;
    const auto count = static_cast<double>(derivatives.rows);
    const double loss = 0 - derivatives.log_likelihood / count;
    SumAnswer answer = {.sums = std::move(tally),
                        .result = {.examples = count}};
    answer.result.metrics["loss"] = std::abs(loss) < kMaxLoss ? loss : kMaxLoss;
    return answer;
  }

 private:
  bool MayAnswer(const v1::FitQuestion& question) const {
    return question.requests_size() <= shape_.requests &&
           (!question.has_treatment() ||
            treatment_ == static_cast<int>(question.treatment())) &&
           std::ranges::all_of(question.requests(), [this](const auto& one) {
             return IsAnnounced(one, shape_);
           });
  }

  // Sums with and without clusters differ only by the clusters of several rows.
  absl::Status CheckClusters(int64_t min_rows) const {
    for (const int64_t least : {1, 2}) {
      const int64_t small = std::ranges::count_if(
          likelihood_.clusters(), [&](const auto& cluster) {
            return std::ssize(cluster) >= least &&
                   std::ssize(cluster) < min_rows;
          });
      const int64_t all = std::ranges::count_if(
          likelihood_.clusters(),
          [&](const auto& cluster) { return std::ssize(cluster) >= least; });
      if (small == 0 || all >= min_rows) continue;
      return RefusedBySite(
          absl::StrCat("local.newton.cluster sets fewer than ", min_rows,
                       " rows at this site apart from the others"),
          "min_rows");
    }
    return absl::OkStatus();
  }

  absl::StatusOr<Derivatives> AnswerRequest(const v1::FitRequest& request,
                                            const std::string& site) {
    const absl::Span<const double> at = request.coefficients();
    StringCounts texts;
    switch (request.kind()) {
      case v1::FitRequest::BASELINES:
      case v1::FitRequest::STRATUM_BASELINES: {
        Derivatives answer = likelihood_.ValueAt(at);
        answer.extras = BaselineExtras(request);
        answer.uniform_sites =
            std::ranges::any_of(strata_, [](const BaselineStratum& stratum) {
              return std::ranges::count(stratum.merged, true) > 0;
            });
        return answer;
      }
      case v1::FitRequest::STRATUM_LABELS:
        for (const auto& [label, sums] : BaselinesByLabel(at)) {
          if (label.size() <= kMaxStratumLabelBytes) texts[label] = 1;
        }
        break;
      case v1::FitRequest::INTERCEPT: {
        PARLEY_ASSIGN_OR_RETURN(
            const std::string entry,
            SealIntercept(site, at, likelihood_.OwnIntercept(at)));
        texts[entry] = 1;
        break;
      }
      default:
        return likelihood_.At(at, request.kind());
    }
    Derivatives answer = likelihood_.ValueAt(at);
    answer.texts = MakeSetSketch(texts, request.capacity());
    return answer;
  }

  // The label is empty if the site is the only stratum.
  std::map<std::string, std::vector<BaselineSums>> BaselinesByLabel(
      absl::Span<const double> coefficients) {
    std::map<std::string, std::vector<BaselineSums>> baselines;
    for (auto& [key, sums] : likelihood_.Baselines(coefficients, strata_)) {
      for (BaselineSums& one : sums) {
        double& at_risk = one[BaselineSums::kAtRisk];
        if (at_risk < static_cast<double>(min_at_risk_)) at_risk = 0;
      }
      const auto label = rows_.stratum_labels().find(key);
      if (label != rows_.stratum_labels().end())
        baselines[label->second] = std::move(sums);
      else if (!shape_.stratum)
        baselines[""] = std::move(sums);
    }
    return baselines;
  }

  std::vector<double> BaselineExtras(const v1::FitRequest& request) {
    const auto baselines = BaselinesByLabel(request.coefficients());
    std::vector<double> extras;
    const auto append = [&extras](const BaselineSums& one, int size) {
      extras.insert(extras.end(), one.sums.begin(), one.sums.begin() + size);
    };
    for (size_t k = 0; k < shape_.horizons.size(); ++k) {
      for (const std::string& label : request.strata())
        append(
            baselines.contains(label) ? baselines.at(label)[k] : BaselineSums(),
            BaselineSums::kSums);
      if (request.kind() != v1::FitRequest::BASELINES) continue;
      BaselineSums total;
      for (const auto& [label, sums] : baselines) total.Add(sums[k].sums);
      append(total, BaselineSums::kUncheckedSums);
    }
    return extras;
  }

  const v1::RunConfig config_;
  const FitShape shape_;
  const std::optional<int> treatment_;  // As in WeightsOrigin.
  const Dataset<double> rows_;
  const double effective_rows_;
  Likelihood likelihood_;
  std::vector<double> pooled_terms_;
  std::vector<BaselineStratum> strata_;
  int64_t min_at_risk_ = 0;
};

// Returns InvalidArgument if an entry does not precede its time.
absl::StatusOr<std::unique_ptr<SumTrainer>> MakeFitSumTrainer(
    const v1::RunConfig& config, Dataset<double> rows) {
  const FitShape shape = FitShapeOf(config);
  const Batch<double> all = rows.All();
  const int64_t first = all.features - shape.auxiliary();
  const auto value = [&all](int64_t row, int64_t column) {
    return all.dense[row * all.features + column];
  };
  for (int64_t i = 0; shape.entry && i < all.rows; ++i) {
    const double entry = value(i, first + shape.weights + shape.offset);
    if (entry < value(i, shape.features)) continue;
    return absl::InvalidArgumentError(absl::StrCat(
        "a row's entry time ", QuoteValue(absl::StrCat(entry)),
        " is not before its exit time, so it is never at risk; leave such rows "
        "out with a filter (--where or data.where)"));
  }
  return std::make_unique<FitSumTrainer>(config, std::move(rows),
                                         shape.weights
                                             ? EffectiveRows(first, all)
                                             : static_cast<double>(all.rows));
}

}  // namespace

SumSettings FitSumSettings(const v1::RunConfig& config) {
  if (!FitsExactly(config)) return {};
  return {.from_float64 =
              [config](Dataset<double> train, const Dataset<double>&) {
                return MakeFitSumTrainer(config, std::move(train));
              },
          .auxiliary = FitShapeOf(config).auxiliary()};
}

}  // namespace parley
