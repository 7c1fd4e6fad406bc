#include "tools/sim/simulated_fleet.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "common/features/client_features.h"

namespace parley {
namespace {

// After this time, no message of an ended session is under way.
constexpr absl::Duration kSettleTime = absl::Milliseconds(2);

}  // namespace

SimulatedFleet::SimulatedFleet(Options options)
    : options_(std::move(options)),
      world_(*options_.world),
      longest_(absl::Seconds(options_.config->cohort().check_in_seconds())),
      rng_(options_.config->seed(), "fleet") {
  // The file of an exported model may require further features.
  if (options_.config->model().has_exported()) return;
  features_.emplace();
  for (const ClientFeature& feature : RequiredFeatures(*options_.config)) {
    features_->push_back(feature.name);
  }
}

void SimulatedFleet::Start(const std::vector<int64_t>& devices) {
  for (const int64_t device : devices) {
    Schedule(device, world_.Now() + longest_ * rng_.Uniform());
  }
  SetTimer();
}

void SimulatedFleet::Stop() {
  stopped_ = true;
  for (auto& [device, present] : present_) {
    present.session->Stop("the run is over");
  }
}

DailyWindow SimulatedFleet::WindowOf(int64_t device) const {
  return {options_.config->seed(), device, options_.behaviour.availability};
}

void SimulatedFleet::Schedule(int64_t device, absl::Time earliest) {
  due_.emplace(WindowOf(device).NextAvailable(earliest), device);
}

void SimulatedFleet::SetTimer() {
  if (due_.empty() || due_.top().first >= timer_at_) return;
  if (timer_ != 0) world_.Cancel(timer_);
  timer_at_ = due_.top().first;
  timer_ = world_.RunAt(timer_at_, [this] {
    timer_ = 0;
    timer_at_ = absl::InfiniteFuture();
    if (stopped_) return;
    if (const absl::Duration limit = 3 * (absl::Hours(24) + longest_) +
                                     10 * options_.behaviour.train_time;
        world_.Now() - selected_at_ > limit) {
      return options_.on_error(absl::FailedPreconditionError(absl::StrCat(
          "no device was selected for ", absl::FormatDuration(limit),
          " of virtual time; lower cohort.min, or raise the number of devices "
          "or their availability")));
    }
    const int64_t device = due_.top().second;
    due_.pop();
    CheckIn(device);
    SetTimer();
  });
}

void SimulatedFleet::CheckIn(int64_t device) {
  Present& present = present_[device];
  // This applies if the device vanishes before the coordinator names a time.
  present.absence = longest_ * (1 - 0.5 * rng_.Uniform());
  present.transport = std::make_unique<InProcessTransport>(
      InProcessTransport::Options{.world = &world_,
                                  .coordinator = options_.coordinator,
                                  .client = "device",
                                  .faults = &present});
  SessionDriverOptions options;
  options.incarnation = ++incarnations_;
  options.once = true;
  options.pace = {.longest = longest_};  // As if it had kept its state.
  options.only_features = features_;
  options.on_away = [&present](const CheckInPace& pace) {
    present.absence = pace.absence;
  };
  options.on_joined = [this, &present](const v1::Registered&) {
    selected_at_ = world_.Now();
    if (rng_.Uniform() >= options_.behaviour.dropout) return;
    // Even the fastest device takes half of the average time.
    const absl::Duration fastest = options_.behaviour.train_time / 2;
    VanishAt(present, world_.Now() + fastest * rng_.Uniform());
  };
  auto session = options_.make_session(device, std::move(options),
                                       present.transport.get());
  if (!session.ok()) {
    present_.erase(device);
    return options_.on_error(session.status());
  }
  present.session = *std::move(session);
  VanishAt(present, WindowOf(device).AvailableUntil(world_.Now()));
  present.session->Start(
      [this, device](const absl::Status& status) { OnDone(device, status); });
}

// The coordinator gets no Leave, and has to wait for the device's lease.
void SimulatedFleet::VanishAt(Present& present, absl::Time when) {
  if (when >= present.vanishes_at) return;
  if (present.vanishes != 0) world_.Cancel(present.vanishes);
  present.vanishes_at = when;
  present.vanishes = world_.RunAt(when, [&present] {
    present.vanished = true;
    present.session->Stop("the device is not available");
  });
}

void SimulatedFleet::OnDone(int64_t device, const absl::Status& status) {
  if (const TimerId id = present_[device].vanishes) world_.Cancel(id);
  if (!status.ok() && !stopped_) options_.on_error(status);
  world_.RunAt(world_.Now() + kSettleTime, [this, device] {
    Schedule(device, world_.Now() + present_[device].absence);
    present_.erase(device);
    SetTimer();
  });
}

}  // namespace parley
