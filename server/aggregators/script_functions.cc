#include "server/aggregators/script_functions.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cmath>
#include <csignal>
#include <cstring>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/base/stop_signals.h"
#include "common/bridge/bridge.h"
#include "common/config/goals.h"
#include "common/config/workload.h"
#include "common/report/round_report.h"
#include "common/wire/encoding.h"
#include "common/wire/spec.h"

namespace parley {
namespace {

constexpr int64_t kDecodeBlock = 2048;  // elements
constexpr size_t kMaxMetricName = 128;  // bytes, as for a client's metrics

absl::StatusOr<ParameterVector> SharedVector(DType dtype, int64_t elements) {
  ParameterVector vector(dtype, elements);
  PARLEY_RETURN_IF_ERROR(vector.Share());
  return vector;
}

absl::StatusOr<v1::BridgeResult> CallScript(
    Bridge& bridge, const v1::BridgeRequest& request,
    absl::Span<const ParameterVector* const> memory) {
  absl::StatusOr<v1::BridgeResult> result =
      bridge.Call(request, {.memory = memory});
  if (absl::IsAborted(result.status())) {
    // The script may have given a reason before it ended.
    return absl::AbortedError(StopSignals::Reason(SIGTERM));
  }
  if (result.ok() && !result->interrupted().empty()) {
    return absl::CancelledError(result->interrupted());
  }
  return result;
}

absl::Status ReadDescriptor(int descriptor, char* out, int64_t bytes) {
  for (int64_t done = 0; done < bytes;) {
    const ssize_t got = pread(descriptor, out + done, bytes - done, done);
    if (got <= 0) {
      return absl::ErrnoToStatus(got < 0 ? errno : EIO,
                                 "cannot read the strategy's state");
    }
    done += got;
  }
  return absl::OkStatus();
}

absl::Status CheckCentralMetrics(const std::map<std::string, double>& metrics) {
  const auto bad = [](const auto&... what) {
    return absl::FailedPreconditionError(
        absl::StrCat("evaluate_central returned ", what...));
  };
  if (metrics.empty() || metrics.size() > kMaxRoundMetrics) {
    return bad(metrics.size(), " metrics; expected 1 to ", kMaxRoundMetrics);
  }
  for (const auto& [name, value] : metrics) {
    // metrics.jsonl has the confusion matrix under that name.
    if (name.empty() || name.size() > kMaxMetricName || name == "confusion") {
      return bad("a metric named \"", Printable(name),
                 "\"; a name must have 1 to ", kMaxMetricName,
                 " bytes and must not be \"confusion\"");
    }
    if (!std::isfinite(value)) {
      return bad(value, " for the metric \"", Printable(name),
                 "\"; metrics must be finite");
    }
    if (name == "accuracy" && (value < 0 || value > 1)) {
      return bad("the accuracy ", value, "; expected a fraction from 0 to 1");
    }
  }
  return absl::OkStatus();
}

}  // namespace

bool ScriptAggregates(const v1::RunConfig& config,
                      absl::Span<const CustomStrategy> strategies) {
  return config.aggregation().custom().name() == kScriptStrategy &&
         absl::c_none_of(strategies, [](const CustomStrategy& strategy) {
           return strategy.name == kScriptStrategy;
         });
}

absl::Status CheckNeedsNoScript(const v1::RunConfig& config,
                                absl::Span<const CustomStrategy> strategies) {
  if (WorkloadOf(config).has_app) {
    return absl::FailedPreconditionError(
        "the run sets messages, so it needs its app, which is not available "
        "here; start it with `parley run APP`, or submit it to a queue that "
        "has --apps");
  }
  const bool aggregates = ScriptAggregates(config, strategies);
  if (!aggregates && !config.evaluation().custom()) return absl::OkStatus();
  const char* const function = aggregates ? "aggregate" : "evaluate_central";
  return absl::FailedPreconditionError(
      absl::StrCat(aggregates ? "aggregation.custom.name is \"python\""
                              : "evaluation.custom is true",
                   ": the run needs the Python function ", function,
                   ", which is not available here; such a run works only with "
                   "parley.run(..., ",
                   function, "=...) or parley.serve(..., ", function, "=...)"));
}

absl::StatusOr<std::unique_ptr<ScriptFunctions>> ScriptFunctions::Create(
    Bridge* bridge, ParameterSpec spec, Executor* executor) {
  std::unique_ptr<ScriptFunctions> functions(
      new ScriptFunctions(bridge, std::move(spec), executor));
  PARLEY_RETURN_IF_ERROR(functions->state_.Share());
  return functions;
}

ScriptFunctions::ScriptFunctions(Bridge* bridge, ParameterSpec spec,
                                 Executor* executor)
    : bridge_(*bridge), spec_(std::move(spec)), executor_(executor) {}

absl::Status ScriptFunctions::Begin(const v1::RunConfig& config) {
  v1::BridgeRequest request;
  *request.mutable_begin()->mutable_config() = config;
  *request.mutable_begin()->mutable_spec() = SpecToProto(spec_);
  return CallScript(bridge_, request, {}).status();
}

absl::Status ScriptFunctions::LoadState(
    uint64_t bytes, absl::FunctionRef<absl::Status(char*)> read) {
  PARLEY_ASSIGN_OR_RETURN(
      ParameterVector state,
      SharedVector(DType::kFloat32, static_cast<int64_t>((bytes + 3) / 4)));
  PARLEY_RETURN_IF_ERROR(read(state.data()));
  state_ = std::move(state);
  return absl::OkStatus();
}

void ScriptFunctions::DecodeTrained(const Contribution& update,
                                    const ParameterVector& model,
                                    char* out) const {
  const UpdateView view = {
      .encoding = update.encoding,
      .data = update.data,
      .divisor = update.answer.already_weighted() ? update.answer.weight() : 1};
  const v1::Encoding native = NativeEncoding(spec_.dtype());
  const int64_t size = EncodedSize(native);
  for (size_t i = 0; i < spec_.tensors().size(); ++i) {
    const TensorSpec& tensor = spec_.tensors()[i];
    const int64_t last = spec_.offset(i) + tensor.elements();
    for (int64_t begin = spec_.offset(i); begin < last; begin += kDecodeBlock) {
      const int64_t n = std::min(kDecodeBlock, last - begin);
      double values[kDecodeBlock];
      DecodeRange(view, begin, begin + n, values);
      if (tensor.merge != MergeRule::kCopy) {  // It is a change.
        for (int64_t k = 0; k < n; ++k) values[k] *= update.scale;
        FoldEncoded(native, 1, model.data() + begin * size, n, values);
      }
      Encode(DType::kFloat64, reinterpret_cast<const char*>(values), n, native,
             out + begin * size);
    }
  }
}

absl::StatusOr<ParameterVector> ScriptFunctions::Aggregate(
    int64_t round, const ParameterVector& model,
    absl::Span<const Contribution> updates) {
  v1::BridgeRequest request;
  request.mutable_aggregate()->set_round(round);
  for (const Contribution& update : updates) {
    v1::BridgeAggregate::Update& out =
        *request.mutable_aggregate()->add_updates();
    out.set_client(update.answer.task().client());
    out.set_examples(update.answer.weight());
    out.set_local_steps(update.answer.local_steps());
    *out.mutable_metrics() = update.answer.scalars();
  }
  const int64_t count = std::ssize(updates);
  PARLEY_ASSIGN_OR_RETURN(
      ParameterVector models,
      SharedVector(spec_.dtype(), (count + 1) * spec_.elements()));
  PARLEY_ASSIGN_OR_RETURN(ParameterVector next,
                          SharedVector(spec_.dtype(), spec_.elements()));
  PARLEY_ASSIGN_OR_RETURN(const ParameterVector next_state,
                          SharedVector(DType::kFloat32, 0));
  std::memcpy(models.data(), model.data(), model.bytes());
  ParallelFor(executor_, count, 1, [&](int64_t begin, int64_t end) {
    for (int64_t i = begin; i < end; ++i) {
      DecodeTrained(updates[i], model, models.data() + (i + 1) * model.bytes());
    }
  });
  // The first client's COPY tensors, which the script does not write.
  std::memcpy(next.data(), models.data() + model.bytes(), model.bytes());
  PARLEY_RETURN_IF_ERROR(
      CallScript(bridge_, request, {&models, &next, &state_, &next_state})
          .status());
  if (!next.AllFinite()) {
    return absl::FailedPreconditionError(
        "aggregate returned NaN or infinite values");
  }
  struct stat file;
  if (fstat(next_state.descriptor(), &file) != 0) {
    return absl::ErrnoToStatus(errno, "cannot read the strategy's state");
  }
  PARLEY_RETURN_IF_ERROR(LoadState(file.st_size, [&](char* out) {
    return ReadDescriptor(next_state.descriptor(), out, file.st_size);
  }));
  return next;
}

absl::StatusOr<std::map<std::string, double>> ScriptFunctions::Evaluate(
    int64_t round, const ParameterVector& model) {
  if (evaluated_.descriptor() < 0) {
    PARLEY_ASSIGN_OR_RETURN(evaluated_,
                            SharedVector(spec_.dtype(), spec_.elements()));
  }
  std::memcpy(evaluated_.data(), model.data(), model.bytes());
  v1::BridgeRequest request;
  request.mutable_evaluate_central()->set_round(round);
  PARLEY_ASSIGN_OR_RETURN(const v1::BridgeResult result,
                          CallScript(bridge_, request, {&evaluated_, &state_}));
  std::map<std::string, double> metrics(result.metrics().begin(),
                                        result.metrics().end());
  PARLEY_RETURN_IF_ERROR(CheckCentralMetrics(metrics));
  return metrics;
}

}  // namespace parley
