// model.trees: each round grows one tree for each output, from several sums
// over the same sites.
#include <algorithm>
#include <cmath>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/features/tree_options.h"
#include "common/features/tree_summary.h"
#include "common/privacy/sum_graph.h"
#include "common/trees/booster.h"
#include "server/algorithms/attendance.h"
#include "server/algorithms/programs.h"
#include "server/algorithms/training.h"
#include "server/round/totals.h"

namespace parley {
namespace {

// An evaluation has room for this many words besides its measures.
constexpr int64_t kMaxWordsInEvaluation = 1 << 17;

// Returns the sorted names of the clients whose tasks of that kind counted.
std::vector<std::string> SitesThatDid(v1::TaskKind kind, const Round& round) {
  std::vector<std::string> sites;
  for (const v1::TaskOutcome& task : round.record.outcomes()) {
    if (task.counted() && task.kind() == kind) sites.push_back(task.client());
  }
  std::ranges::sort(sites);
  return sites;
}

int64_t TrainingRowsIn(const Round& round) {
  const v1::TaskOutcome* const total = TotalOf(round.record, v1::TRAIN);
  double rows = total != nullptr ? total->weight() : 0;
  for (const v1::TaskOutcome& task : round.record.outcomes()) {
    if (task.counted()) rows += task.weight();  // 0 in a secure sum.
  }
  return std::llround(std::min(rows, 1e18));
}

// If a site is lost or its rows change, the round's trees are grown anew. With
// NeedsSameClients, the sites of the first sum are those of the whole run.
class TreesProgram final : public TrainingProgram {
 public:
  explicit TreesProgram(RoundContext* context)
      : TrainingProgram(context),
        config_(context->options.config),
        booster_(TreeSettingsOf(config_)) {
    if (config_.privacy().has_dp()) {
      noise_multiplier_ = PlanDp(config_).value_or(DpPlan()).noise_multiplier;
    }
    if (context->options.committed_rounds == 0) return;
    damaged_ = !booster_.Restore(context->options.checkpoint.trees_state());
    for (const auto& [site, rounds] : booster_.state().site_rounds()) {
      sites_.push_back(site);
    }
    std::ranges::sort(sites_);
  }

  ProgramStep Begin(Round& round) override {
    if (damaged_) {
      return step::End{v1::FAILED,
                       "cannot resume: the checkpoint lacks a valid state of "
                       "model.trees"};
    }
    if (const Attendance sites = Attending(); IsBound() && !sites.suffices()) {
      return sites.Wait(absl::StrCat(
          "round ", round.number, ": waiting for ", NameSome(sites.missing()),
          ", because model.trees with privacy.secure_sum needs the same sites "
          "in every round; to train without a site, start a new run"));
    }
    ProgramStep step = TrainingProgram::Begin(round);
    auto* const phase = std::get_if<step::RunPhase>(&step);
    if (phase == nullptr) return step;
    training_ = std::move(*phase);
    training_.task.clear_payloads();
    training_.payloads.clear();
    training_.check = nullptr;
    if (IsBound()) {
      WarnOfLateSites();
      RequireAllSites(training_);
    }
    const bool same = std::ranges::is_permutation(training_.members, sites_);
    if (!std::exchange(ahead_, false) || !same || booster_.done()) Restart();
    return NextSum(round, training_);
  }

  ProgramStep AfterPhase(Round& round, const PhaseOutcome& outcome) override {
    if (!std::exchange(summing_, false)) return AfterEvaluation(round, outcome);
    if (!outcome.complete) {
      // A secure sum gives up after a few attempts, and Begin then waits.
      const bool waits = training_.policy.wait && !outcome.hopeless &&
                         outcome.refusals.empty();
      return waits ? Begin(round) : TrainingProgram::AfterPhase(round, outcome);
    }
    if (const absl::Status taken = TakeSum(round); !taken.ok()) {
      return step::End{v1::FAILED, absl::StrCat("round ", round.number, ": ",
                                                taken.message())};
    }
    if (booster_.done()) return TrainingProgram::AfterPhase(round, outcome);
    if (recorded() == nullptr && !Attending().suffices()) return Begin(round);
    step::RunPhase phase = training_;
    phase.members = sites_;
    PhasePolicy& policy = phase.policy;
    for (int32_t* count : {&policy.needed, &policy.quorum, &policy.enough}) {
      *count = std::min(*count, static_cast<int32_t>(sites_.size()));
    }
    policy.replace = false;
    policy.deadline = context().out.now + policy.time_limit;
    return NextSum(round, std::move(phase));
  }

  ProgramStep AfterUpdate(Round& round) override {
    if (booster_.full()) {
      round.finished =
          "the trees have reached the largest size that clients can be sent";
    }
    ProgramStep step = TrainingProgram::AfterUpdate(round);
    auto* const phase = std::get_if<step::RunPhase>(&step);
    if (phase == nullptr || config_.privacy().has_dp()) return step;
    // The first histograms of the next round need no round trip of their own.
    // Sites may have no held-out rows, which only an evaluation tells.
    ahead_ = round.number < config_.stop().rounds() && round.finished.empty() &&
             evaluated_ == sites_ &&
             context().pool.size() == std::ssize(sites_) &&
             std::ranges::is_permutation(phase->members, sites_) &&
             booster_.RootWords() <= kMaxWordsInEvaluation;
    if (ahead_) Restart();
    if (ahead_ && IsBound()) RequireAllSites(*phase);
    phase->task.clear_payloads();
    AddQuestion(*phase);
    return step;
  }

  void Save(v1::Checkpoint& head) override {
    TrainingProgram::Save(head);
    if (damaged_) return;
    head.set_trees_state(booster_.state().SerializeAsString());
    if (booster_.rounds() == 0) return;
    context().out.Add(effect::WriteResult{
        kTreeSummaryFile, TreeSummaryToJson(config_, booster_.state())});
  }

 private:
  // The steps of the history that a client has, as long as its session lasts.
  struct Held {
    uint64_t session = 0;
    int64_t steps = 0;
  };

  bool IsBound() const {
    return NeedsSameClients(config_) && !sites_.empty() &&
           context().options.script.empty();
  }

  Attendance Attending() const {
    return {sites_, static_cast<int32_t>(sites_.size()),
            [this](const std::string& site) {
              return context().pool.Contains(site);
            }};
  }

  void RequireAllSites(step::RunPhase& phase) const {
    phase.members = sites_;
    PhasePolicy& policy = phase.policy;
    policy.needed = policy.quorum = static_cast<int32_t>(sites_.size());
    policy.replace = policy.optional = false;
  }

  void WarnOfLateSites() {
    std::vector<std::string> late;
    std::ranges::set_difference(context().pool.Sorted(), sites_,
                                std::back_inserter(late));
    if (late.empty() || std::exchange(warned_of_late_sites_, true)) return;
    context().out.Warn(absl::StrCat(
        "the trees do not use ", NameSome(std::move(late)),
        ", which joined after the first secure sum; raise cohort.min to wait "
        "for all sites"));
  }

  void Restart() {
    if (booster_.rounds() == 0) held_.clear();  // The bins may change.
    booster_.Restart();
  }

  uint64_t SessionOf(const std::string& site) const {
    const Client* const client = context().registry.Find(site);
    return client == nullptr ? 0 : client->session;
  }

  // Makes the phase ask the booster's question, and collect the answers.
  void AddQuestion(step::RunPhase& phase) {
    phase.task.set_question(booster_.question());
    phase.customize = [this](const std::string& site, v1::Task& task) {
      const Held held = held_[site];
      task.set_history(booster_.HistoryFrom(
          held.session == SessionOf(site) ? held.steps : 0));
    };
    phase.observe =
        [this, next = std::move(phase.observe)](const v1::UpdateReady& answer) {
          const std::string& site = answer.task().client();
          held_[site] = {SessionOf(site), booster_.steps()};
          if (next) next(answer);
        };
    phase.is_final = [this, next = std::move(phase.is_final)](
                         const v1::TaskFailed& failure) {
      held_.erase(failure.task().client());
      return next && next(failure);
    };
    if (booster_.done()) return;
    phase.check = [this,
                   next = std::move(phase.check)](v1::UpdateReady& answer) {
      PARLEY_RETURN_IF_ERROR(booster_.CheckAnswer(answer.tally()));
      return next ? next(answer) : absl::OkStatus();
    };
    sum_ = {};
    phase.accumulator = &sum_;
  }

  step::RunPhase NextSum(Round& round, step::RunPhase phase) {
    // The record has one counted task for each site, which took all their time.
    auto& tasks = *round.record.mutable_outcomes();
    for (const v1::TaskOutcome& task : tasks) {
      if (task.counted()) seconds_[task.client()] = task.seconds();
    }
    tasks.erase(std::remove_if(tasks.begin(), tasks.end(),
                               [](const auto& task) { return task.counted(); }),
                tasks.end());
    round.record.clear_totals();
    phase.purpose = absl::StrCat("trees", booster_.sums_taken());
    AddQuestion(phase);
    summing_ = true;
    return phase;
  }

  // Returns the noise in a sum, as a multiple of the clipping norm.
  double NoiseInSum() const {
    const auto sites = static_cast<int32_t>(sites_.size());
    // A secure sum has the whole noise even if only its fewest members count.
    const int32_t sharers =
        SharesNoise(config_) ? SumGraph::Of(sites).survivors - 1 : 1;
    return noise_multiplier_ * std::sqrt(static_cast<double>(sites) / sharers);
  }

  absl::Status TakeSum(Round& round) {
    for (v1::TaskOutcome& task : *round.record.mutable_outcomes()) {
      if (task.counted()) {
        task.set_seconds(task.seconds() +
                         std::exchange(seconds_[task.client()], 0));
      }
    }
    const std::vector<std::string> sites = SitesThatDid(v1::TRAIN, round);
    const int64_t rows = config_.privacy().has_dp() ? 0 : TrainingRowsIn(round);
    const bool changed = sites != sites_ || rows != rows_;
    sites_ = sites;
    rows_ = rows;
    if (changed && booster_.sums_taken() > 0) {
      context().out.Warn(absl::StrCat(
          "round ", round.number,
          " starts again, because its sites or their rows have changed"));
      Restart();
      return absl::OkStatus();
    }
    PARLEY_RETURN_IF_ERROR(
        booster_.CheckRange(static_cast<double>(rows),
                            WeightedMeans(round.record, v1::TRAIN)["loss"]));
    return booster_.Take(sum_.Take(), NoiseInSum());
  }

  step::UpdateModel PlanUpdate(const Round&) override {
    Booster::Change change = booster_.Finish(sites_, rows_);
    return {.rules = {},
            .values = std::move(change.values),
            .first_value = change.first};
  }

  ProgramStep AfterEvaluation(Round& round, const PhaseOutcome& outcome) {
    evaluated_ = SitesThatDid(v1::EVALUATE, round);
    ahead_ = ahead_ && evaluated_ == sites_ && booster_.Take(sum_.Take()).ok();
    return TrainingProgram::AfterPhase(round, outcome);
  }

  const v1::RunConfig& config_;
  Booster booster_;
  double noise_multiplier_ = 0;
  bool damaged_ = false;
  std::vector<std::string> sites_;      // Of the latest sum, sorted.
  int64_t rows_ = 0;                    // Theirs, or 0 with privacy.dp.
  std::vector<std::string> evaluated_;  // The sites of the latest evaluation.
  std::map<std::string, Held> held_;
  std::map<std::string, double> seconds_;  // Of the round's earlier sums.
  step::RunPhase training_;  // The round's phase, without a question.
  TallySum sum_;
  bool summing_ = false;  // The current phase is not an evaluation.
  bool ahead_ = false;    // The evaluation has the next round's first sum.
  bool warned_of_late_sites_ = false;
};

}  // namespace

std::unique_ptr<RoundProgram> MakeTreesProgram(RoundContext* context) {
  return std::make_unique<TreesProgram>(context);
}

}  // namespace parley
