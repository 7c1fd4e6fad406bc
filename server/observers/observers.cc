#include "server/observers/observers.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/config/privacy_text.h"
#include "common/report/metrics_log.h"
#include "server/algorithms/hooks.h"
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
  int64_t ChosenRound() const override {
    return chooses_ ? best_.best().round : 0;
  }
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
  if (auto added = HooksOf<ServerHooks>().make_observer(
          config, std::move(options), host)) {
    observers.push_back(std::move(added));
  }
  return observers;
}

}  // namespace parley
