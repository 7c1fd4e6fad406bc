#include "client/program/peer_watcher.h"

#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/gossip/ensemble.h"
#include "client/gossip/meeting/meeting_driver.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/config/measured_rounds.h"
#include "common/features/rules/diagnostics_rules.h"
#include "common/features/rules/validate.h"
#include "common/files/peer_models.h"
#include "common/report/hooks.h"

namespace parley {
namespace {

class PeerWatcher final : public RoundWatcher {
 public:
  PeerWatcher(PeerWatcherOptions options, const GossipRun& run,
              const GossipDriverSeams& seams)
      : options_(std::move(options)),
        name_(run.node.machine.hello.name()),
        spec_(run.spec),
        clock_(*seams.clock),
        ensemble_(options_.config, spec_, options_.folder),
        meetings_({.hello = run.node.machine.hello,
                   .patience = run.node.machine.edge_timeout,
                   .longest = absl::Seconds(options_.config.diagnostics()
                                                .average_direction()
                                                .wait_seconds())},
                  seams.transport, seams.clock, seams.control) {}

  absl::Status HasRoomFor(int64_t peers) const {
    const int64_t bytes =
        MeasuringBytes(peers, spec_.bytes(), spec_.elements());
    if (bytes <= options_.max_model_bytes) return absl::OkStatus();
    return absl::FailedPreconditionError(absl::StrCat(
        "diagnostics.average_direction needs ", bytes,
        " bytes on the first peer to hold the models of ", peers,
        " peers, which exceeds --max-model-bytes ", options_.max_model_bytes));
  }

  absl::Status LoadRows() {
    if (!meter_) meter_ = HooksOf<ReportHooks>().make_meter(options_.config);
    return meter_->status();
  }

  AverageDirectionReport AfterRound(const EndedRound& ended,
                                    const PeerState& state) override {
    if (ensemble_.IsBeforeDecay(ended.round, ended.last_round)) {
      Keep(kBeforeDecay, ended.round, state);
    }
    AverageDirectionReport found;
    if (!Attends(ended)) {
      meetings_.Pass(ended.round);
      return found;
    }
    meetings_.Attend({ended, state.omega() != 0}, state.Model(),
                     [&](const auto& peers, const auto& keep_going) {
                       return Measure(ended.round, peers, keep_going, &found);
                     });
    return found;
  }

  void BeforeAverage(int64_t last_round, const PeerState& state) override {
    meetings_.End();
    Keep(kAtEnd, last_round, state);
  }

  void Stop() override { meetings_.End(); }

  PeerLinkListener* Accept(PeerOrigin origin,
                           std::unique_ptr<PeerLink> link) override {
    return meetings_.Accept(std::move(origin), std::move(link));
  }

 private:
  bool Attends(const EndedRound& ended) const {
    if (!MeasuresAverageDirection(options_.config, ended.round,
                                  ended.last_round)) {
      return false;
    }
    if (ended.names.front() != name_) return true;
    const absl::Status room = HasRoomFor(std::ssize(ended.names));
    if (!room.ok()) {
      LogWarning("round ", ended.round,
                 ": skipping diagnostics.average_direction: ", room.message());
    }
    return room.ok();
  }

  absl::Status Measure(int64_t round, const std::vector<NamedModel>& peers,
                       const std::function<bool()>& keep_going,
                       AverageDirectionReport* found) {
    if (const absl::Status loaded = LoadRows(); !loaded.ok()) {
      LogError(loaded.message());  // may quote a file: not for the others
      return absl::FailedPreconditionError(
          "the peer that computes this diagnostic cannot read its data; see "
          "its log");
    }
    const v1::Site& site = options_.site;
    const absl::Time end =
        site.has_max_task_minutes()
            ? clock_.Now() + absl::Minutes(site.max_task_minutes())
            : absl::InfiniteFuture();
    absl::StatusOr<AverageDirectionReport> measured = (**meter_)(
        round, peers, [&] { return clock_.Now() < end && keep_going(); });
    if (measured.ok()) {
      *found = *std::move(measured);
      return absl::OkStatus();
    }
    if (clock_.Now() < end) return measured.status();
    return absl::FailedPreconditionError(
        "the peer that computes this diagnostic exceeded max_task_minutes in "
        "its site file");
  }

  void Keep(const char* when, int64_t round, const PeerState& state) const {
    if (!options_.config.gossip().keep_ensemble() || state.omega() == 0) return;
    const absl::Status kept = ensemble_.Keep(when, name_, round, state.Model());
    if (kept.ok()) {
      LogInfo("saved this peer's model after round ", round, " to ",
              ensemble_.PathOf(when, name_));
    } else {
      LogError("cannot save this peer's model after round ", round, ": ",
               kept.message());
    }
  }

  const PeerWatcherOptions options_;
  const std::string name_;
  const ParameterSpec spec_;
  Clock& clock_;
  const Ensemble ensemble_;
  std::optional<absl::StatusOr<PeersMeter>> meter_;  // once tried
  MeetingDriver meetings_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<RoundWatcher>> MakePeerWatcher(
    PeerWatcherOptions options, const GossipRun& run,
    const GossipDriverSeams& seams) {
  const bool measures = options.config.diagnostics().has_average_direction();
  if (!measures && !options.config.gossip().keep_ensemble()) return nullptr;
  // Where the trainer is a program's own, nobody here has.
  if (measures) PARLEY_RETURN_IF_ERROR(CheckRun(options.config));
  auto watcher = std::make_unique<PeerWatcher>(std::move(options), run, seams);
  if (measures && run.node.machine.hello.index() == 0) {
    PARLEY_RETURN_IF_ERROR(watcher->HasRoomFor(seams.plan->peers()));
    PARLEY_RETURN_IF_ERROR(watcher->LoadRows());
  }
  return watcher;
}

}  // namespace parley
