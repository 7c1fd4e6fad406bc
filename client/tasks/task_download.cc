#include "client/tasks/task_download.h"

#include <utility>

#include "client/tasks/failure_marks.h"
#include "client/tasks/held_model.h"
#include "client/tasks/loop_model.h"
#include "common/base/status_macros.h"
#include "common/wire/spec.h"

namespace parley {

bool TaskDownload::IsCoded() const {
  return task_.payloads_size() == 1 && task_.payloads(0).coded();
}

bool TaskDownload::IsEmpty() const {
  return task_.payloads().empty() ||
         (IsCoded() && task_.payloads(0).bytes() == 0);
}

absl::StatusOr<ChunkSink*> TaskDownload::Sink(const ParameterSpec& spec,
                                              LoopModel* loop) {
  if (sink_) return &*sink_;
  if (chain_) return &*chain_;
  if (task_.kind() == v1::MESSAGE && !task_.payloads().empty()) {
    PARLEY_RETURN_IF_ERROR(CheckMessagePayload(task_.payloads()));
    return &chain_.emplace(task_.payloads(0).bytes());
  }
  if (!task_.payloads().empty()) elements_ = TravellingSpec(spec).elements();
  if (IsCoded()) {
    const v1::Payload& payload = task_.payloads(0);
    PARLEY_RETURN_IF_ERROR(
        CheckCodedPayload(payload, spec, elements_ * SizeOf(spec.dtype())));
    return &chain_.emplace(payload.bytes());
  }
  payloads_.resize(task_.payloads_size());
  std::vector<PayloadTarget> targets;
  for (int i = 0; i < task_.payloads_size(); ++i) {
    if (loop != nullptr) {
      PARLEY_ASSIGN_OR_RETURN(payloads_[i], loop->TargetOf(task_.payloads(i)));
    } else {
      PARLEY_RETURN_IF_ERROR(CheckPayload(task_.payloads(i), spec));
      payloads_[i] = spares_.Take(spec.dtype(), elements_);
    }
    targets.push_back({task_.payloads(i).encoding(), &payloads_[i]});
  }
  return &sink_.emplace(std::move(targets));
}

absl::StatusOr<bool> TaskDownload::MaybeAdopt(v1::Chunk& chunk) {
  if (!sink_ || payloads_.size() != 1 || payloads_[0].is_slice()) return false;
  ParameterVector& model = payloads_[0];
  const size_t size = chunk.data().size();
  if (task_.payloads(0).encoding() != NativeEncoding(model.dtype()) ||
      std::cmp_not_equal(size, model.bytes())) {
    return false;
  }
  spares_.Keep(std::exchange(
      model,
      ParameterVector::Adopt(model.dtype(), std::move(*chunk.mutable_data()))));
  PARLEY_RETURN_IF_ERROR(
      sink_->Write({chunk.payload(), chunk.offset(), chunk.checksum()},
                   {absl::string_view(model.data(), size)}));
  return true;
}

uint64_t TaskDownload::received() const {
  if (chain_) return chain_->bytes().size();
  return sink_ ? sink_->received() : 0;
}

absl::string_view TaskDownload::message() const {
  if (task_.kind() != v1::MESSAGE || !chain_) return {};
  return chain_->bytes();
}

absl::Status TaskDownload::Finish(Workbench& bench) {
  if (task_.kind() == v1::MESSAGE) return absl::OkStatus();
  if (bench.loop != nullptr && (sink_ || chain_)) {
    PARLEY_RETURN_IF_ERROR(bench.loop->Advance(
        task_, chain_ ? absl::string_view(chain_->bytes()) : ""));
    Release();
    payloads_.push_back(
        ParameterVector::Slice(bench.loop->model(), 0, elements_));
    return absl::OkStatus();
  }
  if (!chain_) {
    if (bench.held_model && !payloads_.empty()) {
      bench.held_model->Replace(task_, payloads_[0]);
    }
    return absl::OkStatus();
  }
  if (bench.held_model == nullptr) {
    return InvalidRequest(
        "the coordinator sent a compressed model, but the run does not "
        "compress downloads");
  }
  absl::StatusOr<ParameterVector> model =
      bench.held_model->Advance(task_, chain_->bytes(), spares_);
  chain_.reset();
  if (!model.ok()) return Marked(model.status(), kPublicMark);
  payloads_.push_back(*std::move(model));
  return absl::OkStatus();
}

void TaskDownload::Release() {
  chain_.reset();
  for (ParameterVector& values : std::exchange(payloads_, {})) {
    spares_.Keep(std::move(values));
  }
}

}  // namespace parley
