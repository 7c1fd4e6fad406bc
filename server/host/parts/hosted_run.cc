#include "server/host/parts/hosted_run.h"

#include "absl/strings/str_cat.h"
#include "common/features/rules/offered_datasets.h"
#include "common/features/rules/wanted_clients.h"
#include "server/host/run_removal.h"
#include "server/host/run_times.h"
#include "server/run/farewell.h"
#include "server/run/run_files.h"

namespace parley {
namespace {

class HeldSource final : public ChunkSource {
 public:
  HeldSource(std::unique_ptr<ChunkSource> source, DriverRef ref)
      : ref_(std::move(ref)), source_(std::move(source)) {}
  std::optional<ChunkView> Next() override { return source_->Next(); }

 private:
  const DriverRef ref_;  // goes last
  const std::unique_ptr<ChunkSource> source_;
};

class HeldSink final : public ChunkSink {
 public:
  HeldSink(std::unique_ptr<ChunkSink> sink, DriverRef ref)
      : ref_(std::move(ref)), sink_(std::move(sink)) {}
  absl::Status Write(const ChunkHeader& header,
                     absl::Span<const absl::string_view> pieces) override {
    return sink_->Write(header, pieces);
  }
  void LendBuffer(size_t size, FillBuffer fill) override {
    sink_->LendBuffer(size, fill);
  }
  bool whole() const override { return sink_->whole(); }
  absl::StatusOr<uint64_t> Finish() override { return sink_->Finish(); }

 private:
  const DriverRef ref_;  // goes last
  const std::unique_ptr<ChunkSink> sink_;
};

void SetAudience(const v1::RunConfig& config, HostedRun& run) {
  run.cohort = CohortWithinStudy(config);
  run.dataset = WantedOffer(config);
  run.fleet = FinishedFleetOf(config);
}

}  // namespace

RunPtr HostedRun::Queued(v1::RunConfig config, std::string folder, bool resume,
                         const std::string& submitted_by) {
  auto run = std::make_shared<HostedRun>();
  run->name = config.name();
  run->folder = std::move(folder);
  run->resume = resume;
  run->submitted_by = submitted_by;
  run->status.set_run(run->name);
  run->status.set_state(v1::QUEUED);
  run->status.set_rounds(config.stop().rounds());
  run->status.set_folder(run->folder);
  *run->status.mutable_tags() = config.tags();
  run->status.set_submitted_by(submitted_by);
  run->status.set_submit_time(ReadSubmitTime(run->folder));
  SetStudy(config, &run->status);
  SetAudience(config, *run);
  run->config = std::move(config);
  return run;
}

RunPtr HostedRun::Ended(v1::RunStatus status) {
  auto run = std::make_shared<HostedRun>();
  run->name = status.run();
  run->folder = status.folder();
  run->stage = RunStage::kEnded;
  run->status = std::move(status);
  run->status.set_submit_time(ReadSubmitTime(run->folder));
  run->status.set_end_time(ReadEndTime(run->folder));
  run->status.clear_eta_seconds();
  SetAudience(ParseRunFile(run->folder), *run);
  return run;
}

void HostedRun::SetStatus(const v1::RunStatus& latest, absl::Time now) {
  const auto submit_time = status.submit_time();
  status = latest;
  status.set_submit_time(submit_time);
  status_time = now;
  const bool lacks_clients =
      status.state() == v1::WAITING && status.awaited() > 0;
  lacks_clients_since = lacks_clients ? std::min(lacks_clients_since, now)
                                      : absl::InfiniteFuture();
}

v1::RunStatus HostedRun::FinalStatus(v1::RunState state,
                                     std::string detail) const {
  v1::RunStatus ended = status;
  ended.set_state(state);
  ended.set_detail(std::move(detail));
  return ended;
}

void HostedRun::ShowWaitForDiskSpace() {
  wait_reason = absl::StrCat("waiting for disk space in ", folder);
}

void HostedSink::Send(v1::ServerMessage message) {
  if (!more_runs_ || !(message.has_registered() || message.has_goodbye())) {
    return guest_.sink->Send(std::move(message));
  }
  if (message.has_goodbye()) {
    comes_back_ = !registered_ && !run_->takes_clients;
    if (comes_back_ && message.goodbye().results()) {
      v1::ServerMessage notice;
      notice.mutable_notice()->set_text(
          absl::StrCat("run ", run_->name, " has finished"));
      notice.mutable_notice()->set_results_of(run_->name);
      guest_.sink->Send(std::move(notice));
    }
    // A refused client must know which run to stay away from.
    if (message.run().empty()) message.set_run(run_->name);
    goodbye_ = std::move(message);
    return;
  }
  registered_ = true;
  message.mutable_registered()->set_more_runs(true);
  guest_.sink->Send(std::move(message));
}

void HostedSink::SendAhead(v1::ServerMessage message) {
  // What Send may change, or keep to itself, is not to be waited for.
  if (message.has_registered() || message.has_goodbye()) {
    return Send(std::move(message));
  }
  guest_.sink->SendAhead(std::move(message));
}

void HostedSink::Close(const absl::Status& status) {
  if (goodbye_ && !comes_back_) {
    // Whoever may soon be let in is to come to this very run again.
    goodbye_->mutable_goodbye()->set_more_runs(!absl::IsUnavailable(status));
    guest_.sink->Send(*std::move(goodbye_));
  }
  on_close_(comes_back_ ? &guest_ : nullptr);
  if (!comes_back_) guest_.sink->Close(status);
}

std::unique_ptr<ChunkSource> Hold(std::unique_ptr<ChunkSource> source,
                                  DriverRef ref) {
  return std::make_unique<HeldSource>(std::move(source), std::move(ref));
}

std::unique_ptr<ChunkSink> Hold(std::unique_ptr<ChunkSink> sink,
                                DriverRef ref) {
  return std::make_unique<HeldSink>(std::move(sink), std::move(ref));
}

}  // namespace parley
