#include "server/aggregators/script_aggregator.h"

#include <algorithm>
#include <utility>

#include "common/base/status_macros.h"

namespace parley {
namespace {

constexpr char kScriptStateSection[] = "script.state";

}  // namespace

ScriptAggregator::ScriptAggregator(std::shared_ptr<ScriptFunctions> script,
                                   const v1::Aggregation& config,
                                   const Strategy* strategy,
                                   const ParameterSpec& spec,
                                   Executor* executor)
    : script_(std::move(script)),
      strategy_(*strategy),
      spec_(spec),
      bounds_(strategy, spec, executor, {}, config.max_update_norm()),
      full_step_(config.has_plain() && config.plain().step_size() == 1 &&
                 !config.has_schedule()) {}

void ScriptAggregator::Accumulate(const Contribution& contribution) {
  updates_.emplace_back(contribution).scale *=
      bounds_.BoundingScale(ViewOf(contribution, strategy_));
}

template <typename T>
void ScriptAggregator::ReportModel(absl::Span<const T> next,
                                   absl::Span<const T> model, Sink sink) const {
  constexpr int64_t kBlock = 2048;
  for (size_t t = 0; t < spec_.tensors().size(); ++t) {
    const TensorSpec& tensor = spec_.tensors()[t];
    // Adding the difference instead would round the script's numbers.
    const bool replaces = full_step_ || tensor.merge == MergeRule::kCopy;
    const int64_t end = spec_.offset(t) + tensor.elements();
    for (int64_t begin = spec_.offset(t); begin < end; begin += kBlock) {
      const int64_t n = std::min(kBlock, end - begin);
      double block[kBlock];
      std::copy_n(next.data() + begin, n, block);
      if (!replaces) {
        for (int64_t i = 0; i < n; ++i) block[i] -= model[begin + i];
      }
      sink(replaces ? MergeRule::kCopy : MergeRule::kMean, begin,
           absl::MakeConstSpan(block, n));
    }
  }
}

absl::Status ScriptAggregator::Report(const Context& context, Sink sink) {
  const ParameterVector& model = *context.values;
  PARLEY_ASSIGN_OR_RETURN(
      const ParameterVector next,
      script_->Aggregate(context.round, model, std::exchange(updates_, {})));
  if (spec_.dtype() == DType::kFloat32) {
    ReportModel(next.As<float>(), model.As<float>(), sink);
  } else {
    ReportModel(next.As<double>(), model.As<double>(), sink);
  }
  return absl::OkStatus();
}

void ScriptAggregator::Save(std::vector<CheckpointSection>& sections) const {
  sections.push_back({kScriptStateSection, &script_->state()});
}

absl::Status ScriptAggregator::Restore(const CheckpointReader& checkpoint) {
  PARLEY_ASSIGN_OR_RETURN(const uint64_t begin,
                          checkpoint.FindWhole(kScriptStateSection));
  const uint64_t bytes =
      std::ranges::find(checkpoint.head().sections(), kScriptStateSection,
                        &v1::Checkpoint::Section::name)
          ->bytes();
  return script_->LoadState(bytes, [&](char* out) {
    return checkpoint.file().Read(begin, out, bytes);
  });
}

}  // namespace parley
