#include "server/algorithms/sums/sum_program.h"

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
#include "common/config/workload.h"
#include "common/privacy/sum_graph.h"
#include "common/wire/failure.h"
#include "server/algorithms/attendance.h"
#include "server/algorithms/sums/sum_series.h"
#include "server/algorithms/training.h"
#include "server/round/totals.h"

namespace parley {
namespace {

// An evaluation has room for this many words besides its measures.
constexpr int64_t kMaxWordsInEvaluation = 1 << 17;

int64_t TrainingRowsIn(const Round& round) {
  const v1::TaskOutcome* const total = TotalOf(round.record, v1::TRAIN);
  double rows = total != nullptr ? total->weight() : 0;
  for (const v1::TaskOutcome& task : round.record.outcomes()) {
    if (task.counted()) rows += task.weight();  // 0 in a secure sum.
  }
  return std::llround(std::min(rows, 1e18));
}

std::vector<std::string> Sorted(std::vector<std::string> names) {
  std::ranges::sort(names);
  return names;
}

class SumProgram final : public TrainingProgram, private SumHost {
 public:
  SumProgram(RoundContext* context, ProtocolFactory make_protocol)
      : TrainingProgram(context),
        config_(context->options.config),
        setting_(WorkloadOf(config_).setting),
        protocol_(make_protocol(config_, this)),
        history_(protocol_->history()),
        damaged_(context->options.committed_rounds > 0 &&
                 !protocol_->Restore(context->options.checkpoint)),
        series_(protocol_.get(), Sorted(protocol_->sites())),
        has_model_(!sites().empty()) {
    if (config_.privacy().has_dp()) {
      noise_multiplier_ = PlanDp(config_).value_or(DpPlan()).noise_multiplier;
    }
  }

  ProgramStep Begin(Round& round) override {
    if (damaged_) {
      return step::End{
          v1::FAILED,
          absl::StrCat("cannot resume: the checkpoint lacks a valid state of ",
                       setting_)};
    }
    if (std::string reason = protocol_->finished(); !reason.empty()) {
      return step::End{v1::FINISHED, std::move(reason)};
    }
    if (const Attendance here = Attending(); IsBound() && !here.suffices()) {
      return here.Wait(absl::StrCat("round ", round.number, ": waiting for ",
                                    NameSome(here.missing()), ", because ",
                                    SameSitesRule(),
                                    "; to do without a site, start a new run"));
    }
    ProgramStep step = TrainingProgram::Begin(round);
    auto* const phase = std::get_if<step::RunPhase>(&step);
    if (phase == nullptr) return step;
    training_ = std::move(*phase);
    if (history_ != nullptr) training_.task.clear_payloads();
    training_.payloads.clear();
    training_.check = nullptr;
    if (IsBound()) {
      WarnOfLateSites();
      series_.RequireAllSites(training_);
    }
    const bool same = std::ranges::is_permutation(training_.members, sites());
    if (!std::exchange(ahead_, false) || !same || protocol_->done()) Restart();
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
      return step::End{
          v1::FAILED,
          absl::StrCat("round ", round.number, ": ", taken.message()),
          CauseOf(taken).code()};
    }
    if (protocol_->done()) {
      ProgramStep step = TrainingProgram::AfterPhase(round, outcome);
      // The update's measurements must know whether the round is the last.
      if (round.finished.empty()) round.finished = protocol_->finished();
      return step;
    }
    if (recorded() == nullptr && !Attending().suffices()) return Begin(round);
    step::RunPhase phase = training_;
    phase.members = sites();
    phase.same_clients = IsBound();
    PhasePolicy& policy = phase.policy;
    for (int32_t* count : {&policy.needed, &policy.quorum, &policy.enough}) {
      *count = std::min(*count, static_cast<int32_t>(sites().size()));
    }
    policy.replace = false;
    policy.deadline = context().out.now + policy.time_limit;
    return NextSum(round, std::move(phase));
  }

  ProgramStep AfterUpdate(Round& round) override {
    ProgramStep step = TrainingProgram::AfterUpdate(round);
    auto* const phase = std::get_if<step::RunPhase>(&step);
    if (phase == nullptr || history_ == nullptr || config_.privacy().has_dp())
      return step;
    // The first sum of the next round needs no round trip of its own.
    // Sites may have no held-out rows, which only an evaluation tells.
    ahead_ = round.number < config_.stop().rounds() && round.finished.empty() &&
             evaluated_ == sites() &&
             context().pool.size() == std::ssize(sites()) &&
             std::ranges::is_permutation(phase->members, sites()) &&
             history_->FirstAnswerWords() <= kMaxWordsInEvaluation;
    if (ahead_) Restart();
    if (ahead_ && IsBound()) series_.RequireAllSites(*phase);
    phase->task.clear_payloads();
    series_.AddQuestion(*phase);
    AddHistory(*phase);
    return step;
  }

  void Save(v1::Checkpoint& head) override {
    TrainingProgram::Save(head);
    if (!damaged_) protocol_->Save(head);
  }

 private:
  // The steps of the history that a client has, as long as its session lasts.
  struct Held {
    uint64_t session = 0;
    int64_t steps = 0;
  };

  void Warn(std::string text) override { context().out.Warn(std::move(text)); }
  void WriteResult(const char* file, std::string text) override {
    context().out.Add(effect::WriteResult{file, std::move(text)});
  }
  std::vector<std::string> LateSites() const override {
    std::vector<std::string> late;
    std::ranges::set_difference(context().pool.Sorted(), sites(),
                                std::back_inserter(late));
    return late;
  }

  const std::vector<std::string>& sites() const { return series_.sites(); }

  std::string SameSitesRule() const {
    return absl::StrCat(
        setting_,
        config_.privacy().has_secure_sum() ? " with privacy.secure_sum" : "",
        " needs the same sites in every round");
  }

  bool IsBound() const {
    return NeedsSameClients(config_) && !sites().empty() &&
           context().options.script.empty();
  }

  Attendance Attending() const {
    return {sites(), static_cast<int32_t>(sites().size()),
            [this](const std::string& site) {
              return context().pool.Contains(site);
            }};
  }

  void WarnOfLateSites() {
    std::vector<std::string> late = LateSites();
    if (late.empty() || std::exchange(warned_of_late_sites_, true)) return;
    Warn(absl::StrCat(
        setting_, " does not use ", NameSome(std::move(late)),
        ", which joined after round 1 had begun; raise cohort.min to wait "
        "for all sites"));
  }

  void Restart() {
    if (!has_model_) held_.clear();  // The history starts again too.
    sums_ = 0;
    protocol_->Restart();
  }

  uint64_t SessionOf(const std::string& site) const {
    const Client* const client = context().registry.Find(site);
    return client == nullptr ? 0 : client->session;
  }

  // Makes the phase send each site the steps of the history that it lacks.
  void AddHistory(step::RunPhase& phase) {
    phase.customize = [this, next = std::move(phase.customize)](
                          const std::string& site, v1::Task& task) {
      const Held held = held_[site];
      task.set_history(
          history_->From(held.session == SessionOf(site) ? held.steps : 0));
      if (next) next(site, task);
    };
    phase.observe =
        [this, next = std::move(phase.observe)](const v1::UpdateReady& answer) {
          const std::string& site = answer.task().client();
          held_[site] = {SessionOf(site), history_->steps()};
          if (next) next(answer);
        };
    phase.is_final = [this, next = std::move(phase.is_final)](
                         const v1::TaskFailed& failure) {
      held_.erase(failure.task().client());
      return next && next(failure);
    };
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
    phase.purpose = series_.AddQuestion(phase);
    if (history_ != nullptr) AddHistory(phase);
    summing_ = true;
    return phase;
  }

  // Returns the noise in a sum, as a multiple of the clipping norm.
  double NoiseInSum() const {
    const auto count = static_cast<int32_t>(sites().size());
    // A secure sum has the whole noise even if only its fewest members count.
    const int32_t sharers =
        SharesNoise(config_) ? SumGraph::Of(count).survivors - 1 : 1;
    return noise_multiplier_ * std::sqrt(static_cast<double>(count) / sharers);
  }

  absl::Status TakeSum(Round& round) {
    for (v1::TaskOutcome& task : *round.record.mutable_outcomes()) {
      if (task.counted()) {
        task.set_seconds(task.seconds() +
                         std::exchange(seconds_[task.client()], 0));
      }
    }
    const int64_t rows = config_.privacy().has_dp() ? 0 : TrainingRowsIn(round);
    const std::vector<std::string> before = sites();
    PARLEY_ASSIGN_OR_RETURN(
        SiteSum sum,
        series_.Close(round, v1::TRAIN,
                      NeedsSameClients(config_) ? SameSitesRule() : ""));
    const bool changed =
        std::exchange(rows_, rows) != rows || sum.sites != before;
    if (changed && sums_ > 0) {
      Warn(absl::StrCat(
          "round ", round.number,
          " starts again, because its sites or their rows have changed"));
      Restart();
      return absl::OkStatus();
    }
    sum.loss = WeightedMeans(round.record, v1::TRAIN)["loss"];
    return HandOverSum(std::move(sum));
  }

  absl::Status HandOverSum(SiteSum sum) {
    ++sums_;
    sum.rows = rows_;
    sum.noise = NoiseInSum();
    return protocol_->Take(std::move(sum));
  }

  step::UpdateModel PlanUpdate(const Round&) override {
    ModelChange change = protocol_->Finish(sites(), rows_);
    has_model_ = true;
    return {.rules = {},
            .values = std::move(change.values),
            .first_value = change.first};
  }

  absl::Status TakeSumAhead(const Round& round) {
    PARLEY_ASSIGN_OR_RETURN(SiteSum sum,
                            series_.Close(round, v1::EVALUATE, ""));
    ++sum.round;
    return HandOverSum(std::move(sum));
  }

  ProgramStep AfterEvaluation(Round& round, const PhaseOutcome& outcome) {
    evaluated_ = CountedNames(round.record, v1::EVALUATE);
    ahead_ = ahead_ && evaluated_ == sites() && TakeSumAhead(round).ok();
    return TrainingProgram::AfterPhase(round, outcome);
  }

  const v1::RunConfig& config_;
  const char* const setting_;
  const std::unique_ptr<ModelProtocol> protocol_;
  const SumHistory* const history_;  // It may be null.
  const bool damaged_;               // The checkpoint.
  SumSeries series_;
  bool has_model_;  // A round has finished.
  double noise_multiplier_ = 0;
  int sums_ = 0;      // Those that the protocol has taken since its Restart.
  int64_t rows_ = 0;  // Of the latest sum, or 0 with privacy.dp.
  std::vector<std::string> evaluated_;  // The sites of the latest evaluation.
  std::map<std::string, Held> held_;
  std::map<std::string, double> seconds_;  // Of the round's earlier sums.
  step::RunPhase training_;  // The round's phase, without a question.
  bool summing_ = false;     // The current phase is not an evaluation.
  bool ahead_ = false;       // The evaluation has the next round's first sum.
  bool warned_of_late_sites_ = false;
};

}  // namespace

std::unique_ptr<RoundProgram> MakeSumProgram(RoundContext* context,
                                             ProtocolFactory make_protocol) {
  return std::make_unique<SumProgram>(context, make_protocol);
}

}  // namespace parley
