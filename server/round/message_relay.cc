#include "server/round/message_relay.h"

#include <cmath>
#include <memory>
#include <utility>
#include <vector>

#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/bridge/app_process.h"
#include "common/bridge/bridge.h"
#include "common/bridge/shared_bytes.h"
#include "common/privacy/fixed_point.h"
#include "common/privacy/masks.h"

namespace parley {
namespace {

constexpr size_t kMaxMessageHeaderBytes = 64 << 10;

void AddRoundTotal(v1::TaskKind kind,
                   const google::protobuf::Map<std::string, double>& metrics,
                   v1::RoundCommitted& record) {
  if (metrics.empty()) return;
  v1::TaskOutcome& total = *record.add_totals();
  total.set_kind(kind);
  for (const auto& [name, value] : metrics) {
    if (std::isfinite(value)) (*total.mutable_scalars())[name] = value;
  }
}

Bridge& BridgeOf(AppProcess* process, Bridge* bridge) {
  if (process != nullptr) return process->bridge();
  PARLEY_CHECK(bridge != nullptr);
  return *bridge;
}

}  // namespace

MessageRelay::MessageRelay(std::unique_ptr<AppProcess> process, Bridge* bridge,
                           Unmask unmask)
    : process_(std::move(process)),
      bridge_(BridgeOf(process_.get(), bridge)),
      unmask_(unmask) {}

MessageRelay::~MessageRelay() { Close(); }

void MessageRelay::Start(
    std::function<void(absl::StatusOr<event::AppStep>)> on_step,
    std::function<void(std::string)> on_line) {
  if (process_ != nullptr) process_->ForwardOutput(std::move(on_line));
  thread_ = std::thread([this, on_step = std::move(on_step)] {
    for (bool more = true; more;) {
      absl::StatusOr<event::AppStep> step = Collect();
      const bool gone = absl::IsAborted(step.status());
      // If the program's own script is gone, the bridge stops the program.
      if (closing_ || (gone && process_ == nullptr)) return;
      more = step.ok() && !step->finish;
      // The app's files and output are complete before the run ends.
      if (!more && process_ != nullptr) {
        const absl::Status end = process_->End();
        if (gone) step = end;
      }
      on_step(std::move(step));
    }
  });
}

void MessageRelay::Close() {
  closing_ = true;
  if (thread_.joinable()) thread_.join();
  if (process_ != nullptr) process_->End().IgnoreError();
}

absl::StatusOr<event::AppStep> MessageRelay::Collect() {
  PARLEY_ASSIGN_OR_RETURN(const ParameterVector block, ShareBytes(""));
  v1::BridgeRequest request;
  request.mutable_collect();
  PARLEY_ASSIGN_OR_RETURN(
      const v1::BridgeResult result,
      bridge_.Call(request, {.memory = {&block}, .cancelled = &closing_}));
  const v1::BridgeStep& given = result.step();
  event::AppStep step = {.finish = given.finish()};
  for (const std::string& text : given.warnings())
    step.warnings.push_back(PublicWarning("app", "", text));
  if (given.has_end_round() || given.finish()) {
    v1::RoundCommitted& record = step.end_round.emplace();
    AddRoundTotal(v1::TRAIN, given.end_round().training(), record);
    AddRoundTotal(v1::EVALUATE, given.end_round().evaluation(), record);
  }
  std::vector<SharedBytes> bodies;
  uint64_t offset = 0;
  for (const uint64_t size : given.body_bytes()) {
    PARLEY_ASSIGN_OR_RETURN(std::string bytes,
                            ReadSharedBytes(block, offset, size));
    const auto owner = std::make_shared<const std::string>(std::move(bytes));
    bodies.push_back({owner, *owner});
    offset += size;
  }
  for (const v1::BridgeStep::Outgoing& message : given.messages()) {
    if (message.id() <= std::exchange(last_id_, message.id()) ||
        message.body() >= bodies.size() ||
        bodies[message.body()].bytes.empty() || message.header().empty() ||
        message.header().size() > kMaxMessageHeaderBytes ||
        !(message.ttl_seconds() > 0)) {
      return absl::InvalidArgumentError("the script sent an invalid message");
    }
    step.messages.push_back({message.id(), message.client(), message.header(),
                             bodies[message.body()],
                             absl::Seconds(message.ttl_seconds())});
  }
  if (given.has_sum()) {
    const v1::BridgeStep::Sum& sum = given.sum();
    if (sum.id() <= std::exchange(last_id_, sum.id()) ||
        sum.question().empty() ||
        sum.question().size() > kMaxMessageHeaderBytes ||
        !(sum.ttl_seconds() > 0) || step.end_round || !step.messages.empty()) {
      return absl::InvalidArgumentError("the script asked for an invalid sum");
    }
    step.sum = {sum.id(),       {sum.clients().begin(), sum.clients().end()},
                sum.question(), sum.scalars(),
                sum.elements(), absl::Seconds(sum.ttl_seconds())};
  }
  return step;
}

void MessageRelay::Deliver(int64_t id,
                           const absl::StatusOr<absl::string_view>& reply,
                           const std::vector<std::string>& summed_clients,
                           double unit) {
  v1::BridgeRequest request;
  v1::BridgeDelivery& delivery = *request.mutable_delivery();
  delivery.set_id(id);
  delivery.set_unit(unit);
  delivery.mutable_clients()->Assign(summed_clients.begin(),
                                     summed_clients.end());
  const absl::StatusOr<ParameterVector> block =
      reply.ok() ? ShareBytes(*reply) : reply.status();
  if (block.ok()) {
    delivery.set_bytes(reply->size());
    return bridge_.Notify(request, {&*block});
  }
  delivery.set_outcome(
      absl::IsUnavailable(reply.status())        ? v1::BridgeDelivery::GONE
      : absl::IsDeadlineExceeded(reply.status()) ? v1::BridgeDelivery::EXPIRED
                                                 : v1::BridgeDelivery::FAILED);
  delivery.set_reason(std::string(block.status().message()));
  bridge_.Notify(request);
}

void MessageRelay::AddToSum(absl::string_view masked) {
  const auto elements = static_cast<int64_t>(masked.size() / sizeof(double));
  if (sum_.elements() == 0) sum_ = ParameterVector(DType::kFloat64, elements);
  PARLEY_CHECK(elements == sum_.elements());
  AddIntegers(DType::kFloat64, elements, masked.data(), sum_.data());
}

void MessageRelay::DeliverSum(const effect::DeliverSum& result) {
  std::vector<double> numbers = result.scalars;
  if (result.unit != 0) {
    numbers.resize(numbers.size() + sum_.elements());
    FromIntegers(sum_, /*begin=*/0, result.unit,
                 absl::MakeSpan(numbers).subspan(result.scalars.size()));
  }
  DiscardSum();
  Deliver(result.id,
          absl::string_view(reinterpret_cast<const char*>(numbers.data()),
                            numbers.size() * sizeof(double)),
          result.clients, result.unit);
}

void MessageRelay::Announce(const effect::Presence& presence) {
  v1::BridgeRequest request;
  request.mutable_presence()->set_client(presence.client);
  request.mutable_presence()->set_present(presence.present);
  bridge_.Notify(request);
}

}  // namespace parley
