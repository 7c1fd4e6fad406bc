// Measures diagnostics.direction_gap during a run.
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/config/measured_rounds.h"
#include "modules/papers/server/direction_meter.h"
#include "server/algorithms/hooks.h"
#include "server/observers/observers.h"
#include "tools/modules/table.h"

namespace parley {
namespace {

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

std::unique_ptr<RoundObserver> MakeDirectionObserver(
    const v1::RunConfig& config, ObserverOptions&& options,
    ObserverHost* host) {
  if (!config.diagnostics().has_direction_gap()) return nullptr;
  return std::make_unique<DirectionObserver>(config, std::move(options), host);
}

}  // namespace

void PapersModule::AddTo(ServerHooks& hooks) {
  hooks.make_observer = MakeDirectionObserver;
}

}  // namespace parley
