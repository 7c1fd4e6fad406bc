#include "modules/tables/survey/dp_survey.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/config/dp_target.h"
#include "common/config/run_queries.h"
#include "common/config/survey_needs.h"
#include "common/features/dp_plan.h"
#include "common/privacy/noise.h"
#include "modules/tables/prepare/noisy_scale.h"
#include "modules/tables/survey/dp_counts.h"

namespace parley {
namespace {

// The first question's share of the budget. Later ones split the rest equally.
constexpr double kMagnitudesShare = 0.375;
// The default of PrepareNumber.clip, which limits the harm of a poor estimate.
constexpr double kNoisyClip = 3;

std::vector<double> WholeCounts(const Tally& sum, absl::string_view entry) {
  std::vector<double> counts;
  for (const int64_t count : sum.Counts(entry)) {
    counts.push_back(static_cast<double>(count) / kCountScale);
  }
  return counts;
}

class DpQuestionnaire final : public Questionnaire {
 public:
  DpQuestionnaire(const v1::RunConfig& config,
                  const std::vector<v1::PrepareColumn>& columns,
                  const std::vector<ClientSummary>& clients)
      : counts_rows_(NeedsRowCount(config)),
        training_share_(1 - config.data().held_out()) {
    for (const ClientSummary& client : clients) {
      const int32_t order = client.summary.renyi_order();
      if (order >= 2 && order <= kMaxRenyiOrder) orders_.insert(order);
    }
    if (columns.empty() && !counts_rows_) return;
    question_.emplace().mutable_magnitudes();
    question_->set_share(columns.empty() ? 1 : kMagnitudesShare);
    for (const auto& column : columns) question_->add_columns(column.name());
    question_->set_target(MeasuresTarget(config.privacy().dp()) &&
                          !columns.empty());
  }

  std::optional<v1::SurveyQuestion> Question() const override {
    return question_;
  }

  absl::Status Take(const Tally& sum, int32_t clients) override {
    const v1::SurveyQuestion asked = *std::exchange(question_, std::nullopt);
    const std::vector<double> bins = WholeCounts(sum, "bins");
    const std::vector<double> units = WholeCounts(sum, "units");
    const std::vector<double> blanks = WholeCounts(sum, "blanks");
    const int width = asked.has_magnitudes() ? kMagnitudeBins : kSpreadBins;
    if (std::ssize(bins) != width * CountedColumns(asked) ||
        units.size() != (asked.has_magnitudes() ? 1 : 0) ||
        blanks.size() != kBlankCounts) {
      return MalformedSurveySum();
    }
    double squares = 0;
    for (const double blank : blanks) squares += blank * blank;
    const double noise = std::sqrt(squares / kBlankCounts);

    if (asked.has_magnitudes()) {
      // Too low a count would make every step too long.
      rows_ = std::max(units[0], noise) * training_share_ / clients;
      // Zooming in further pays only if there is little noise.
      spreads_ = spreads_left_ = units[0] > 100 * noise ? 4 : 2;
    }
    for (int i = 0; i < CountedColumns(asked); ++i) {
      const auto own = absl::MakeConstSpan(bins).subspan(i * width, width);
      Column& column =
          i < asked.columns_size() ? columns_[asked.columns(i)] : target_;
      if (asked.has_magnitudes()) {
        column = {NoisyScale::FromMagnitudes(own, noise),
                  NoisyScale::HasText(own, noise)};
      } else {
        column.scale->Refine(own, noise);
      }
    }
    if (spreads_left_-- > 0) AskForSpreads();
    return absl::OkStatus();
  }

  absl::StatusOr<FittedColumn> Fit(
      const v1::PrepareColumn& way) const override {
    const Column& column = columns_.at(way.name());
    FittedColumn fitted;
    fitted.prepared.set_name(way.name());
    const std::string declare =
        absl::StrCat("add column { name: \"", way.name(), "\" ",
                     column.has_text ? "text { categories: [\"...\", \"...\"] }"
                                     : "number { low: ... high: ... }",
                     " } to data.prepare");
    if (!column.scale) {
      fitted.note = absl::StrCat(
          "column ", way.name(), " is dropped: ",
          column.has_text
              ? "it holds text, whose values privacy.dp does not reveal"
              : "it has too few numbers to be measured through the noise of "
                "privacy.dp",
          "; to use it, ", declare);
      return fitted;
    }
    if (column.has_text) {
      fitted.note = absl::StrCat(
          "column ", way.name(),
          " has some text among its numbers, which privacy.dp treats as "
          "missing; if its values are categories, ",
          declare);
    }
    const v1::PrepareNumber& as = way.number();
    const double centre = column.scale->centre();
    v1::PreparedNumber& out = *fitted.prepared.mutable_number();
    out.set_log(as.log());
    out.set_indicator(as.indicator());
    out.set_fill(as.missing() != v1::PrepareNumber::CONSTANT ? centre
                 : as.log() ? std::log1p(as.constant())
                            : as.constant());
    const bool scaled = as.scale() != v1::PrepareNumber::NONE;
    out.set_offset(scaled ? centre : 0);
    out.set_scale(scaled ? column.scale->scale() : 1);
    if (scaled || as.has_clip()) {
      out.set_high(as.has_clip() ? as.clip() : kNoisyClip);
      out.set_low(-out.high());
    }
    return fitted;
  }

  const v1::DataSummary* Labels() const override { return nullptr; }

  Warnings Complete(v1::RunConfig& config) const override {
    Warnings warnings;
    v1::Dp& dp = *config.mutable_privacy()->mutable_dp();
    if (counts_rows_) dp.set_rows(std::llround(std::clamp(rows_, 1.0, 1e9)));
    if (!dp.has_compose_survey() && dp.survey_share() > 0) {
      dp.set_compose_survey(true);
    }
    // Without sampling, the rounds have the expected cost at every order.
    if (dp.compose_survey() && ProtectsRows(config) &&
        config.local().has_sgd()) {
      dp.mutable_renyi_orders()->Assign(orders_.begin(), orders_.end());
    }
    if (target_.scale) {
      dp.mutable_target()->set_mean(target_.scale->centre());
      dp.mutable_target()->set_deviation(
          std::clamp(target_.scale->scale(), 1e-9, 1e15));
    } else if (MeasuresTarget(dp)) {
      dp.clear_target();
      warnings.push_back(PublicWarning(
          "outcome_values", "privacy.dp.target",
          "the survey could not measure the target, so clipped steps may not "
          "reach it; ",
          kStateTarget));
    }
    return warnings;
  }

 private:
  struct Column {
    std::optional<NoisyScale> scale;  // Nothing if the column is dropped.
    bool has_text = false;
  };

  void AskForSpreads() {
    v1::SurveyQuestion next;
    next.set_share((1 - kMagnitudesShare) / spreads_);
    const auto add = [&next](const Column& column) {
      if (!column.scale) return false;
      next.mutable_spreads()->add_centres(column.scale->centre());
      next.mutable_spreads()->add_radii(column.scale->radius());
      return true;
    };
    for (const auto& [name, column] : columns_) {
      if (add(column)) next.add_columns(name);
    }
    next.set_target(add(target_));
    if (next.has_spreads()) question_ = std::move(next);
  }

  const bool counts_rows_;
  const double training_share_;
  std::optional<v1::SurveyQuestion> question_;
  std::map<std::string, Column> columns_;
  Column target_;
  std::set<int32_t> orders_;  // The Rényi orders that the clients need.
  double rows_ = 0;           // Training units per client.
  int spreads_ = 0;           // Questions of that kind.
  int spreads_left_ = 0;
};

}  // namespace

std::unique_ptr<Questionnaire> MakeDpQuestionnaire(
    const v1::RunConfig& config, const std::vector<v1::PrepareColumn>& columns,
    const std::vector<ClientSummary>& clients) {
  return std::make_unique<DpQuestionnaire>(config, columns, clients);
}

}  // namespace parley
