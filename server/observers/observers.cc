#include "server/observers/observers.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/config/measured_rounds.h"
#include "common/config/privacy_text.h"
#include "common/report/metrics_log.h"
#include "modules/papers/server/direction_meter.h"
#include "server/observers/best_model.h"

namespace parley {
namespace {

// Puts the privacy loss of the committed rounds into the status.
class PrivacyObserver final : public RoundObserver {
 public:
  PrivacyObserver(const v1::RunConfig& config, const ObserverOptions& options)
      : delta_(ModelDelta(config.privacy().dp())) {
    if (options.committed_rounds == 0) return;
    // If the file is lost, the status has no epsilon until the next round.
    ForEachRound(absl::StrCat(options.folder, "/", kMetricsFile),
                 [this](const RoundReport& round) { epsilon_ = round.epsilon; })
        .IgnoreError();
  }

  void OnCommit(const v1::RoundCommitted&, const RoundReport& report) override {
    epsilon_ = report.epsilon;
  }
  void Describe(v1::RunStatus& status) const override {
    if (epsilon_) status.set_epsilon(std::max(*epsilon_, status.epsilon()));
    status.set_delta(delta_);
  }

 private:
  const double delta_;
  std::optional<double> epsilon_;
};

class BestModelObserver final : public RoundObserver {
 public:
  BestModelObserver(const v1::RunConfig& config, const ObserverOptions& options,
                    ObserverHost* host)
      : host_(*host),
        spec_(options.spec),
        central_(EvaluatesCentrally(config)),
        requested_(config.checkpoints().best()),
        chooses_(ChoosesBest(config)),
        best_(config, options.folder, options.committed_rounds, options.notes) {
  }

  void OnCommit(const v1::RoundCommitted&, const RoundReport& report) override {
    // The clients' results cannot be compared with the coordinator's.
    if (central_ && report.test_set.empty()) return;
    evaluated_ = evaluated_ || !report.quality().empty();
    if (!best_.Take(report)) return;
    host_.Write(
        [this, best = best_.best()] {
          return best_.Write(best, spec_, host_.model());
        },
        nullptr);
  }
  absl::Status BeforeCheckpoint() override { return best_.Sync(); }
  void AfterCheckpoint() override { best_.Settle(); }
  void OnEnd() override {
    if (best_.best().round > 0) {
      host_.Say(LogLevel::kInfo,
                absl::StrCat("the best model is from ", ToText(best_.best()),
                             ", saved as ", kBestFile));
      // If the best round is the run's result, RunWarnings has this.
      if (const std::string caveat = best_.Caveat();
          !caveat.empty() && !chooses_) {
        host_.Say(LogLevel::kInfo, caveat);
      }
    } else if (evaluated_) {
      host_.Say(requested_ ? LogLevel::kWarning : LogLevel::kInfo,
                absl::StrCat("no best model was chosen, because ", kNoRanking));
    }
  }

 private:
  ObserverHost& host_;
  const ParameterSpec spec_;
  const bool central_;
  const bool requested_;  // The run file asks for a best model.
  const bool chooses_;
  BestModel best_;
  bool evaluated_ = false;
};

class DirectionObserver final : public RoundObserver {
 public:
  DirectionObserver(const v1::RunConfig& config, ObserverOptions options,
                    ObserverHost* host)
      : host_(*host),
        config_(config),
        values_(std::move(options.next_values)),
        meter_({config, std::move(options.start), options.folder,
                options.committed_rounds, options.parallel}) {}

  std::string Preparation() const override {
    return "computing the centralized solution with which "
           "diagnostics.direction_gap compares the model";
  }

  void Prepare(const OnDone& done) override {
    const auto next = std::make_shared<absl::StatusOr<std::string>>();
    host_.Compute([this, next] { *next = meter_.PrepareNext(); },
                  [this, next, done] {
                    if (!next->ok() || ended_)
                      return done(Named(next->status()));
                    if (!(*next)->empty()) {
                      Say(**next);
                      return Prepare(done);
                    }
                    for (const auto& fact : SentencesOf(meter_.facts()))
                      Say(fact);
                    host_.Write([this] { return meter_.WriteFacts(); },
                                [done](const absl::Status& written) {
                                  done(Named(written));
                                });
                  });
  }

  void OnUpdate(int64_t round, const UpdateView& update) override {
    meter_.Observe(round, update, host_.model());
  }

  void Measure(int64_t round, bool changed, v1::RoundCommitted* findings,
               const OnDone& done) override {
    host_.Compute(
        [this, round, changed, values = values_] {
          changed ? meter_.RoundTaken(round, values) : meter_.Forget();
        },
        nullptr);
    const int per_decade = config_.diagnostics().direction_gap().per_decade();
    if (round < config_.stop().rounds() &&
        !(changed && IsMeasured(round, per_decade))) {
      return done(absl::OkStatus());
    }
    const auto found = std::make_shared<absl::StatusOr<Numbers>>();
    host_.Compute([this, found] { *found = meter_.Measure(host_.model()); },
                  [found, findings, done] {
                    if (found->ok()) {
                      findings->mutable_direction()->insert((*found)->begin(),
                                                            (*found)->end());
                    }
                    done(Named(found->status()));
                  });
  }

  void OnCommit(const v1::RoundCommitted& round,
                const RoundReport& report) override {
    values_ = {round.next_values().begin(), round.next_values().end()};
    if (!report.direction.empty()) latest_ = report.direction;
  }

  void Describe(v1::RunStatus& status) const override {
    if (latest_.contains("gap")) status.set_direction_gap(latest_.at("gap"));
    if (latest_.contains("log_loss"))
      status.set_log_loss(latest_.at("log_loss"));
  }

  void OnEnd() override {
    ended_ = true;
    Cancel();
  }
  void Cancel() override { meter_.Cancel(); }

 private:
  using Numbers = std::map<std::string, double>;

  static absl::Status Named(const absl::Status& status) {
    return {status.code(),
            absl::StrCat("diagnostics.direction_gap: ", status.message())};
  }
  void Say(const std::string& text) {
    host_.Say(LogLevel::kInfo, absl::StrCat("direction_gap: ", text));
  }

  ObserverHost& host_;
  const v1::RunConfig& config_;
  Numbers values_;  // That the current round's clients were sent.
  Numbers latest_;
  bool ended_ = false;
  DirectionMeter meter_;
};

}  // namespace

Observers MakeObservers(const v1::RunConfig& config, ObserverOptions options,
                        ObserverHost* host) {
  Observers observers;
  if (config.privacy().has_dp()) {
    observers.push_back(std::make_unique<PrivacyObserver>(config, options));
  }
  if (!options.folder.empty() && KeepsBest(config, options.spec)) {
    observers.push_back(
        std::make_unique<BestModelObserver>(config, options, host));
  }
  if (config.diagnostics().has_direction_gap()) {
    observers.push_back(
        std::make_unique<DirectionObserver>(config, std::move(options), host));
  }
  return observers;
}

}  // namespace parley
