#include "common/report/run_warnings.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/map_lookup.h"
#include "common/config/dp_target.h"
#include "common/config/goals.h"
#include "common/config/local_options.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/config/weights_column.h"
#include "common/config/workload.h"
#include "common/features/client_state.h"
#include "common/model/shared_loss.h"
#include "common/report/evaluations.h"
#include "common/wire/failure.h"
#include "common/wire/fingerprint.h"

namespace parley {
namespace {

// Differences below this are rounding errors.
constexpr double kRoundingError = 1e-6;
// A classifier with so many times the loss of a guess is useless.
constexpr double kHugeLoss = 10;
// Less is enough if it is known to be the loss of the shared model.
constexpr double kWorseThanGuess = 1.25;
constexpr int64_t kSettlingRounds = 10;

// Returns each class's share of the rows of a confusion matrix.
std::vector<double> ClassShares(const std::vector<int64_t>& confusion) {
  const auto classes = static_cast<size_t>(std::sqrt(confusion.size()));
  std::vector<double> shares(classes);
  double rows = 0;
  for (size_t i = 0; i < classes * classes; ++i) {
    shares[i / classes] += static_cast<double>(confusion[i]);
    rows += static_cast<double>(confusion[i]);
  }
  if (rows <= 0) return {};
  for (double& share : shares) share /= rows;
  return shares;
}

// The constant predictor gives each class its share p as its probability. Its
// accuracy is max p, and its Brier score is Σ p(1 − p), or half of that for two
// classes, where only the second one counts.
std::string CompareWithShares(const EvaluationReport& found, double accuracy,
                              const std::vector<double>& shares) {
  const double majority = *std::max_element(shares.begin(), shares.end());
  // Rows of a single class cannot show that a model is useless.
  if (majority == 1 || accuracy > majority + kRoundingError) return "";
  std::string text = absl::StrFormat(
      "its accuracy is %.1f %%, but always predicting the most frequent class "
      "gives %.1f %%",
      100 * accuracy, 100 * majority);
  const std::optional<double> brier = FindValue(found.measures, "brier");
  if (!brier) return accuracy < majority - kRoundingError ? text : "";
  double constant = 0;
  for (const double p : shares) constant += p * (1 - p);
  if (shares.size() == 2) constant /= 2;
  if (*brier <= constant + kRoundingError) return "";
  absl::StrAppendFormat(&text,
                        "; its Brier score is %.4g against %.4g for the "
                        "constant predictor (lower is better)",
                        *brier, constant);
  return text;
}

}  // namespace

Refusal LeftOut(const std::string& peer) {
  return {peer,
          "its update was left out, because it was far larger than all others",
          NameOfCause(v1::Cause::OUTLIER)};
}

RunWarnings::RunWarnings(const v1::RunConfig& config)
    : classes_(StatedFacts(config.model()).classes),
      weighs_classes_(HasClassWeights(config.local())),
      has_cross_entropy_(
          TargetKindOf(config.model()) != TargetKind::kReal &&
          !config.model().has_exported() && WeightsColumnOf(config).empty() &&
          // The last rounds of a fit by site are about other models.
          !config.local().newton().by_site() &&
          config.model().logistic().loss() != v1::Logistic::EXPONENTIAL),
      has_squared_loss_(HasSquaredLoss(config.model())),
      is_perceptron_(config.model().has_mlp()),
      dp_(config.privacy().dp()),
      divergence_(config),
      has_faults_(config.has_faults()),
      starts_untrained_(!config.start().has_file() &&
                        !config.start().has_run() &&
                        !config.model().has_exported()),
      samples_clients_(SamplesClients(config)),
      trains_own_models_(config.has_personal() || HasPersonalLayers(config)),
      gossip_(config),
      loop_(config),
      corpus_parts_(config.loop().parts()) {
  if (ChoosesBest(config)) ranking_.emplace(config);
  // The metrics of ad_psgd omit peers that are merely slow.
  const bool asks_all_sites =
      !config.data().has_train() && !SamplesClients(config) &&
      WorkloadOf(config).answers == Workload::Answers::kUpdates;
  has_pairs_ = config.gossip().has_ad_psgd();
  if (config.has_gossip() || config.has_loop() || asks_all_sites) {
    site_rounds_.emplace();
  }
  for (const MeasureKind* const goal : GoalsOf(config.stop())) {
    awaited_[absl::StrCat("stop.", goal->name)] = goal->name;
  }
  if (const MeasureKind* const by = BestBy(config)) {
    awaited_["checkpoints.best_by"] = by->name;
  }
  if (config.checkpoints().has_best_by_metric()) {
    awaited_["checkpoints.best_by_metric"] = RankingMeasure(config).name;
  }
  if (config.stop().has_patience()) {
    awaited_["stop.patience"] = RankingMeasure(config).name;
  }
}

std::optional<std::string> RunWarnings::Add(const RoundReport& report) {
  if (site_rounds_ && round_ > 0)
    unreported_rounds_ += std::max<int64_t>(0, report.round - round_ - 1);
  round_ = report.round;
  loop_.Add(report);
  for (const Warning& warning : report.warnings) {
    if (std::ranges::count(stated_, warning) == 0) stated_.push_back(warning);
  }
  if (has_pairs_) {
    // Each peer takes all its steps unless it is lost, even if it reports none.
    counted_rounds_ = report.round;
    for (const std::string& site : report.asked) {
      const auto refusal =
          std::ranges::find(report.refused, site, &Refusal::client);
      int64_t& rounds = (*site_rounds_)[site];
      if (refusal == report.refused.end() || refusal->reason == kSentNoReport)
        rounds = report.round;
    }
  } else if (site_rounds_ && !report.counted.empty()) {
    ++counted_rounds_;
    for (const std::string& site : report.asked)
      site_rounds_->try_emplace(site);
    for (const std::string& site : report.counted) ++(*site_rounds_)[site];
  }
  for (const auto& refusal : report.refused) {
    if (refusal.cause == NameOfCause(v1::Cause::OUTLIER))
      ++outliers_[refusal.client];
  }
  if (report.train_loss) train_loss_ = report.train_loss;
  sites_weigh_classes_ |= report.metrics.contains(kRowWeight);
  final_loss_ = FindValue(report.metrics, kFinalLoss);
  final_r2_ = FindValue(report.metrics, kFinalR2);
  first_batch_loss_ = FindValue(report.metrics, kFirstLoss);
  if (report.round == 1) {
    start_loss_ = FindValue(report.metrics, kStartLoss);
    first_sites_ = report.counted;
  }
  // Another site's rows may be harder.
  if (final_loss_ && !samples_clients_ &&
      !std::ranges::is_permutation(report.counted, first_sites_))
    start_loss_.reset();
  if (report.round > 0 && HasFingerprints(report.round)) {
    is_unchanged_ =
        is_unchanged_.value_or(true) && report.metrics.contains(kUnchanged);
  }
  const bool is_best = ranking_ && ranking_->Add(report);
  if (is_best || (!report.quality().empty() && chosen() == nullptr)) {
    last_ = report.quality();
  }
  std::erase_if(awaited_, [&report](const auto& setting) {
    return NumbersOf(report.quality()).contains(setting.second);
  });
  const std::optional<std::string> of_gossip = gossip_.Add(report);
  const std::optional<std::string> diverges = divergence_.Add(report);
  return diverges ? diverges : of_gossip;
}

const BestRound* RunWarnings::chosen() const {
  return ranking_ && ranking_->best().round > 0 ? &ranking_->best() : nullptr;
}

std::optional<double> RunWarnings::R2() const {
  return final_r2_ ? final_r2_ : FindValue(last_.measures, "r2");
}

std::string RunWarnings::CompareWithConstant() const {
  if (const std::optional<double> r2 = R2()) {
    if (*r2 >= -kRoundingError) return "";
    return absl::StrFormat("its R² is %.3g, but predicting the mean gives 0",
                           *r2);
  }
  const std::vector<double> shares = ClassShares(last_.confusion);
  const auto classes = static_cast<double>(classes_);
  // Such a run gives up accuracy on purpose.
  if (weighs_classes_ || sites_weigh_classes_) {
    const std::optional<double> balanced =
        FindValue(last_.measures, "balanced_accuracy");
    if (!balanced || classes_ < 2 || *balanced >= 1 / classes) return "";
    return absl::StrFormat(
        "its balanced accuracy is %.1f %%, but always predicting one class "
        "gives %.1f %%",
        100 * *balanced, 100 / classes);
  }
  if (last_.accuracy && !shares.empty()) {
    return CompareWithShares(last_, *last_.accuracy, shares);
  }
  if (classes_ < 2) return "";
  // The shares are unknown, but the largest is 1 / classes at least.
  if (last_.accuracy) {
    if (*last_.accuracy >= 1 / classes) return "";
    return absl::StrFormat(
        "its accuracy is %.1f %%, but always predicting the most frequent "
        "class gives %.1f %% or more",
        100 * *last_.accuracy, 100 / classes);
  }
  // The first round's training loss is mostly that of the initial model.
  const std::optional<double> loss = final_loss_ ? final_loss_ : train_loss_;
  if (!has_cross_entropy_ || round_ < 2 || !loss ||
      *loss <= std::log(classes) + kRoundingError) {
    return "";
  }
  return absl::StrFormat(
      "its training loss is %.4g, but equal class probabilities give %.4g",
      *loss, std::log(classes));
}

std::string RunWarnings::CompareWithStart() const {
  if (final_loss_ && !std::isfinite(*final_loss_))
    return "its loss is not finite, or it predicts the same for all rows";
  // The rows of a few clients may be harder than those of the first round.
  if (samples_clients_) return "";
  // Overfitting explains a high loss on other rows, and chance explains one in
  // training, but neither explains both.
  std::optional<double> loss = final_loss_;
  const std::optional<double> in_training =
      first_batch_loss_ ? first_batch_loss_ : train_loss_;
  if (last_.loss && in_training && !CompareWithConstant().empty()) {
    loss = std::min(*last_.loss, *in_training);
  }
  if (!loss) return "";
  // Only a known cross-entropy gives a confusion matrix.
  const double classes = has_cross_entropy_ ? static_cast<double>(classes_)
                                            : std::sqrt(last_.confusion.size());
  // A short run may not have undone a poor start yet.
  const bool has_had_time =
      round_ >= kSettlingRounds || (start_loss_ && *loss > *start_loss_);
  // Noise and the weights of classes can raise a useful model's loss as far.
  const bool is_comparable = !weighs_classes_ && !dp_.has_epsilon();
  if (classes >= 2 && is_comparable && has_had_time &&
      *loss > kWorseThanGuess * std::log(classes)) {
    return absl::StrFormat(
        "its loss is %.4g, but equal class probabilities give %.4g",
        last_.loss.value_or(*loss), std::log(classes));
  }
  if (!final_loss_ || !start_loss_) return "";
  // A model that already fits almost perfectly may double its loss by chance,
  // but any stable step of least squares improves on an untrained one.
  double slack = std::abs(*start_loss_) / 2;
  if (!starts_untrained_) {
    slack += 0.1;
  } else if (has_squared_loss_) {
    slack = *start_loss_ / 20;
  }
  if (*final_loss_ <= *start_loss_ + slack) return "";
  return absl::StrFormat("its loss is %.4g, but was %.4g at the start",
                         *final_loss_, *start_loss_);
}

std::string RunWarnings::JudgeEvaluation() const {
  // A shorter run may be a test, or may not have undone a poor start.
  constexpr int64_t kFewestRounds = 5;
  if (!last_.loss || !train_loss_ || round_ < kFewestRounds ||
      !has_cross_entropy_ || classes_ < 2 || weighs_classes_ ||
      dp_.has_epsilon()) {
    return "";
  }
  const double guess = std::log(static_cast<double>(classes_));
  if (std::min(*last_.loss, *train_loss_) > 2 * guess) {
    return absl::StrFormat(
        "its loss is %.4g, but equal class probabilities give %.4g",
        *last_.loss, guess);
  }
  // Of fewer rows, the AUC may be a half by chance.
  constexpr int64_t kFewestRows = 100;
  const int64_t rows =
      std::reduce(last_.confusion.begin(), last_.confusion.end());
  if (is_perceptron_ && rows >= kFewestRows &&
      FindValue(last_.measures, "auc") == 0.5) {
    return "it predicts the same for all rows, because its units have died";
  }
  return "";
}

bool RunWarnings::HasChangedNothing() const {
  if (trains_own_models_) return false;
  // One round of a user's functions that report nothing tests the setup.
  if (is_unchanged_.value_or(false)) return round_ > 1 || train_loss_;
  return starts_untrained_ && !samples_clients_ && final_loss_ && start_loss_ &&
         std::abs(*final_loss_ - *start_loss_) < kRoundingError * *start_loss_;
}

std::string RunWarnings::MissedRounds() const {
  if (!site_rounds_) return "";
  return MissedRoundsText(*site_rounds_, counted_rounds_);
}

std::string MissedRoundsText(const std::map<std::string, int64_t>& counted,
                             int64_t rounds) {
  std::string sites;
  for (const auto& [site, count] : counted) {
    if (count == rounds) continue;
    absl::StrAppend(&sites, sites.empty() ? "" : ", ", site, " (", count, ")");
  }
  if (sites.empty()) return "";
  return absl::StrCat("these sites counted in only some of the ", rounds,
                      " rounds: ", sites);
}

std::string RunWarnings::JudgeNoised() const {
  std::string doubt;
  const char* advice =
      "more rows or a higher privacy.dp.epsilon make the noise smaller";
  if (last_.accuracy && classes_ >= 2) {
    const double margin = NoiseMargin(last_.measures, "accuracy");
    const double chance = 1 / static_cast<double>(classes_);
    if (*last_.accuracy - margin > chance) return "";
    doubt = absl::StrFormat(
        "accuracy is %.1f ± %.1f %%, and guessing gives %.1f %%",
        100 * *last_.accuracy, 100 * margin, 100 * chance);
  } else if (has_squared_loss_ && last_.loss) {
    // Without the target's scale, only a loss near its cap is suspect.
    const double margin = NoiseMargin(last_.measures, "loss");
    const double limit =
        dp_.has_target() ? TargetVariance(dp_) / 2 : 0.75 * MaxUnitLoss(dp_);
    if (*last_.loss + margin < limit) return "";
    doubt = absl::StrFormat(
        "loss is %.4g ± %.3g, and %s", *last_.loss, margin,
        dp_.has_target()
            ? absl::StrFormat("predicting the mean gives about %.4g if the "
                              "rough deviation in privacy.dp.target is right",
                              limit)
            : absl::StrCat("each row's loss is cut off at ", MaxUnitLoss(dp_)));
    if (!dp_.has_target()) advice = kStateTarget;
  } else {
    return "";
  }
  return absl::StrCat(
      "the run does not show that the model has learned: its noised held-out ",
      doubt, "; ", advice);
}

void RunWarnings::FailIfDiverged(v1::RunStatus& status) const {
  // A smaller rise is enough if the result has learned nothing. Otherwise, a
  // best round is from before the divergence.
  const bool has_risen = divergence_.HasWorsened() ||
                         (chosen() != nullptr && divergence_.HasDoubled());
  // A regression that has hardly moved has an R² just below 0, and its loss may
  // rise by chance.
  const bool is_like_mean = R2().value_or(-1) > -0.05;
  const bool is_ruined =
      has_risen && !is_like_mean && !CompareWithConstant().empty();
  if (has_faults_) return;
  const auto mostly_left_out = std::ranges::find_if(
      outliers_,
      [this](const auto& site) { return 2 * site.second >= round_; });
  if (status.state() == v1::FINISHED && site_rounds_ &&
      mostly_left_out != outliers_.end() && !divergence_.HasDiverged()) {
    status.set_detail(absl::StrCat(
        "the model lacks the rows of ", mostly_left_out->first,
        ", whose update was far larger than all others in at least half of the "
        "rounds; check the scale of its data, or try a smaller step size"));
    status.set_state(v1::FAILED);
    status.mutable_cause()->set_code(v1::Cause::OUTLIER);
    return;
  }
  const std::string useless = JudgeEvaluation();
  if (chosen() != nullptr && !is_ruined && useless.empty()) return;
  const bool is_unstable = site_rounds_ && divergence_.IsUnstable();
  if (status.state() != v1::FINISHED) {
    // It has ended for another reason, but its model is no result either.
    if (divergence_.HasDiverged() || is_ruined || is_unstable ||
        !useless.empty() || !CompareWithStart().empty())
      status.mutable_cause()->set_code(v1::Cause::DIVERGED);
    return;
  }
  // A loss that is huge from the first round on never grows.
  const double guess = std::log(static_cast<double>(classes_));
  // After ten rounds, neither a poor start nor chance explains three times
  // that. The noise of a private run may, and so may the weight of a rare
  // class.
  const bool is_settled =
      round_ >= kSettlingRounds && !dp_.has_epsilon() && !weighs_classes_;
  const double most = is_settled ? 3 : kHugeLoss;
  const bool is_huge = has_cross_entropy_ && classes_ >= 2 && round_ >= 2 &&
                       train_loss_.value_or(0) > most * guess;
  if (divergence_.HasDiverged()) {
    status.set_detail(divergence_.Verdict().value_or(""));
  } else if (site_rounds_ && round_ <= 3 && divergence_.HasTripledAtOnce()) {
    // Only a run that asks the same sites in each round has comparable losses.
    status.set_detail(
        "training has diverged: its loss has more than tripled; try a smaller "
        "step size");
  } else if (is_unstable) {
    status.set_detail(
        "training is unstable: its loss has jumped above its first value, and "
        "has not settled again; try a smaller step size");
  } else if (is_huge) {
    status.set_detail(absl::StrFormat(
        "training has diverged: its loss is %.4g, but equal class "
        "probabilities give %.4g; try a smaller step size, and check the scale "
        "of each site's data",
        *train_loss_, guess));
  } else if (is_ruined) {
    status.set_detail(absl::StrCat(
        "training has diverged: its loss has risen, and the model is worse "
        "than a constant predictor: ",
        CompareWithConstant(), "; try a smaller step size"));
  } else if (HasChangedNothing()) {
    status.set_detail(kHasNotChanged);
    status.set_state(v1::FAILED);
    return;
  } else if (const std::string how =
                 useless.empty() ? CompareWithStart() : useless;
             !how.empty()) {
    status.set_detail(absl::StrCat(
        "training has ended at a useless model: ", how, "; try a ",
        final_loss_ && final_loss_ < start_loss_ ? "different" : "smaller",
        " step size, and check the scale of the features"));
  } else {
    return;
  }
  for (const auto& [site, rounds] : outliers_) {
    absl::StrAppend(status.mutable_detail(),
                    ". First check the scale of the data at ", site,
                    ", whose update was far larger than all others");
  }
  status.set_state(v1::FAILED);
  status.mutable_cause()->set_code(v1::Cause::DIVERGED);
}

Warnings RunWarnings::Get() const {
  Warnings warnings = stated_;
  const auto warn = [&warnings](const char* code, absl::string_view subject,
                                const auto&... parts) {
    warnings.push_back(PublicWarning(code, subject, parts...));
  };
  if (const std::string missed = MissedRounds(); !missed.empty()) {
    warn("missed_rounds", "cohort", missed);
  }
  for (const auto& [site, rounds] : outliers_) {
    warn("outlier", site, "the update of ", site, " was left out of ", rounds,
         rounds == 1 ? " round" : " rounds",
         ", because it was far larger than all others; check the step size, "
         "and the scale of its data");
  }
  if (unreported_rounds_ > 0) {
    warn("missing_reports", "", "the metrics and their counts lack ",
         unreported_rounds_,
         " rounds whose reports did not arrive; the model includes them");
  }
  if (round_ == 0) return warnings;
  if (site_rounds_ && std::ssize(*site_rounds_) < corpus_parts_) {
    warn("unused_parts", "loop.parts", "the run trained on at most ",
         site_rounds_->size(), " of the ", corpus_parts_,
         " parts of the corpus (loop.parts), because no more sites took part");
  }
  gossip_.AppendWarnings(&warnings);
  if (const auto verdict = divergence_.Verdict())
    warn("diverging", "", *verdict);
  for (const auto& [setting, measure] : awaited_) {
    warn("not_evaluated", setting, setting,
         " had no effect, because no evaluation reported ", measure);
  }
  if (const BestRound* const best = chosen()) {
    if (const std::string caveat = ranking_->Caveat(); !caveat.empty()) {
      warn("best_round", "", caveat);
    }
  }
  if (dp_.has_epsilon() && NoiseMargin(last_.measures, "loss") > 0) {
    if (const std::string doubt = JudgeNoised(); !doubt.empty()) {
      warn("not_learned", "", doubt);
    }
  } else if (const std::string how = CompareWithConstant(); !how.empty()) {
    warn("not_learned", "",
         "the model is worse than a constant predictor: ", how,
         ". Check the step size, the number of rounds and the features");
  }
  return warnings;
}

}  // namespace parley
