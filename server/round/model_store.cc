#include "server/round/model_store.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/kernels/kernels.h"
#include "common/wire/failure.h"
#include "common/wire/protocol.h"

namespace parley {
namespace {

double InBfloat16(double value) {
  uint16_t bits = 0;
  Bfloat16KernelsForCpu().from_double(1, &value, &bits);
  Bfloat16KernelsForCpu().to_double(1, &bits, &value);
  return value;
}

}  // namespace

ModelStore::ModelStore(ParameterSpec spec, ParameterVector start,
                       AggregationPipeline pipeline)
    : spec_(std::move(spec)),
      pipeline_(std::move(pipeline)),
      model_(std::make_shared<ParameterVector>(std::move(start))),
      learning_(*model_, pipeline_.watched) {
  for (const auto& [name, aggregator] : pipeline_.aggregators) {
    if (name == kModelPayload) continue;
    states_[name] =
        std::make_shared<ParameterVector>(spec_.dtype(), spec_.elements());
  }
}

SharedTensors ModelStore::Tensors(const std::vector<std::string>& names) const {
  SharedTensors tensors;
  for (const std::string& name : names) {
    const auto fragment =
        std::ranges::find(pipeline_.fragments, name, &Fragment::payload);
    if (fragment != pipeline_.fragments.end()) {
      tensors.push_back(std::make_shared<ParameterVector>(
          ParameterVector::Slice(model_, fragment->begin, fragment->end)));
    } else {
      tensors.push_back(name == kModelPayload ? model_ : states_.at(name));
    }
  }
  return tensors;
}

UpdateView ModelStore::View(const StagedUpdate& update) const {
  // The model's change is the first payload.
  const v1::UpdateReady& header = update.header();
  return ViewOf({header, header.payloads(0).encoding(), update.payload(0)},
                *pipeline_.strategy);
}

void ModelStore::Accumulate(const StagedUpdate& update, double scale) {
  const v1::UpdateReady& header = update.header();
  for (int i = 0; i < header.payloads_size(); ++i) {
    const v1::Payload& payload = header.payloads(i);
    pipeline_.aggregators.at(payload.name())
        ->Accumulate({header, payload.encoding(), update.payload(i), scale});
  }
}

bool ModelStore::settles() const {
  return std::ranges::all_of(pipeline_.aggregators, [](const auto& named) {
    return named.second->settles();
  });
}

void ModelStore::Settle() {
  for (const auto& [name, aggregator] : pipeline_.aggregators)
    aggregator->Settle();
}

void ModelStore::Discard() {
  for (const auto& [name, aggregator] : pipeline_.aggregators)
    aggregator->Reset();
}

uint64_t ModelStore::Assign(absl::Span<const double> values, int64_t first) {
  PARLEY_CHECK(first + std::ssize(values) <= spec_.elements());
  if (spec_.dtype() == DType::kFloat32) {
    std::ranges::copy(values, model_->As<float>().begin() + first);
  } else {
    std::ranges::copy(values, model_->As<double>().begin() + first);
  }
  return model_->Hash();
}

void ModelStore::LeaveToReaders() {
  model_ = std::make_shared<ParameterVector>(model_->Clone());
  for (auto& [name, state] : states_) {
    state = std::make_shared<ParameterVector>(state->Clone());
  }
}

template <typename T>
void ModelStore::Move(int64_t round, int64_t begin,
                      absl::Span<const double> change) {
  ServerOptimizer& optimizer = *pipeline_.optimizer;
  const int64_t end = begin + static_cast<int64_t>(change.size());
  int64_t next = begin;  // The first element that has not moved yet.
  const auto part = [&](int64_t to) {
    return change.subspan(next - begin, to - next);
  };
  for (const ElementRange& buffer : pipeline_.buffers) {
    const int64_t from = std::max(buffer.begin, next);
    const int64_t to = std::min(buffer.end, end);
    if (from >= to) continue;
    if (next < from) optimizer.Step(round, next, part(from), *model_);
    next = from;
    KernelsFor<T>().apply(to - from, 1, part(to).data(),
                          &model_->As<T>()[from]);
    next = to;
  }
  if (next < end) optimizer.Step(round, next, part(end), *model_);
}

template <typename T>
absl::Status ModelStore::UpdateModel(int64_t round,
                                     absl::Span<const double> factors) {
  std::atomic<bool> finite = true;
  const absl::Span<T> model = model_->As<T>();
  const auto apply = [&](MergeRule rule, int64_t begin,
                         absl::Span<const double> block) {
    if (rule == MergeRule::kCopy) {
      for (size_t i = 0; i < block.size(); ++i) {
        // A table of indices that comes back unchanged must stay exact.
        if (pipeline_.travels_rounded &&
            InBfloat16(model[begin + i]) == block[i])
          continue;
        model[begin + i] = static_cast<T>(block[i]);
      }
    } else {
      Move<T>(round, begin, block);
    }
    if (!KernelsFor<T>().all_finite(std::ssize(block), &model[begin])) {
      finite = false;
    }
  };
  Aggregator& aggregator = *pipeline_.aggregators.at(kModelPayload);
  PARLEY_RETURN_IF_ERROR(
      aggregator.Report({round, model_.get(), factors, &warning_}, apply));
  whole_ = pipeline_.optimizer->FinishRound(*model_) ? model_->AllFinite()
                                                     : finite.load();
  return absl::OkStatus();
}

template <typename T>
absl::Status ModelStore::UpdateState(int64_t round, const StateRule& rule,
                                     absl::Span<const double> factors) {
  ParameterVector& state = *states_.at(rule.name);
  const absl::Span<T> values = state.As<T>();
  const auto apply = [&](MergeRule, int64_t begin,
                         absl::Span<const double> mean) {
    for (size_t i = 0; i < mean.size(); ++i) {
      T& value = values[begin + i];
      value = static_cast<T>(rule.keep * value + rule.add * mean[i]);
    }
  };
  Aggregator& aggregator = *pipeline_.aggregators.at(rule.name);
  absl::Status reported = aggregator.Report({round, &state, factors}, apply);
  // After a failure, the state does not match the new model.
  whole_ = whole_ && reported.ok() && state.AllFinite();
  return reported;
}

absl::StatusOr<uint64_t> ModelStore::Aggregate(
    int64_t round, const std::vector<StateRule>& rules,
    absl::Span<const double> factors) {
  const bool narrow = spec_.dtype() == DType::kFloat32;
  auto filters = absl::MakeConstSpan(pipeline_.filters);
  auto stepped = ParameterVector::Slice(model_, 0, spec_.elements());
  if (pipeline_.fragments.size() > 1 && !filters.empty()) {
    const Fragment& fragment = ForRound(pipeline_.fragments, round);
    stepped = ParameterVector::Slice(model_, fragment.begin, fragment.end);
    filters = {&ForRound(pipeline_.filters, round), 1};
  }
  for (const auto& filter : filters) filter->BeforeStep(stepped);
  PARLEY_RETURN_IF_ERROR(narrow ? UpdateModel<float>(round, factors)
                                : UpdateModel<double>(round, factors));
  for (const auto& filter : filters) {
    if (!whole_) break;
    absl::StatusOr<std::string> step = filter->AfterStep(stepped);
    whole_ = step.ok();
    step_ = std::move(step).value_or("");
  }
  for (const StateRule& rule : rules) {
    PARLEY_RETURN_IF_ERROR(narrow ? UpdateState<float>(round, rule, factors)
                                  : UpdateState<double>(round, rule, factors));
  }
  if (!whole_) {
    return WithCause(absl::FailedPreconditionError(
                         "training diverged: the model contains NaN or "
                         "infinity; try a smaller "
                         "local.step_size or server optimizer step size"),
                     v1::Cause::DIVERGED);
  }
  learning_.See(*model_);
  return model_->Hash();
}

std::vector<CheckpointSection> ModelStore::Sections() {
  std::vector<CheckpointSection> sections = {{kModelSection, model_.get()}};
  for (const NamedArray& array : pipeline_.optimizer->state()) {
    sections.push_back({array.name, array.values});
  }
  for (const auto& [name, state] : states_)
    sections.push_back({name, state.get()});
  for (const auto& filter : pipeline_.filters) filter->Save(sections);
  for (const auto& [name, aggregator] : pipeline_.aggregators)
    aggregator->Save(sections);
  return sections;
}

absl::Status ModelStore::Restore(const CheckpointReader& checkpoint) {
  if (checkpoint.spec() != spec_) {
    return absl::InvalidArgumentError(
        "cannot resume: the checkpoint's tensors do not match the run's model");
  }
  PARLEY_RETURN_IF_ERROR(checkpoint.Read(kModelSection, *model_));
  for (const NamedArray& array : pipeline_.optimizer->state()) {
    PARLEY_RETURN_IF_ERROR(checkpoint.Read(array.name, *array.values));
  }
  for (const auto& [name, state] : states_) {
    PARLEY_RETURN_IF_ERROR(checkpoint.Read(name, *state));
  }
  for (const auto& filter : pipeline_.filters) {
    PARLEY_RETURN_IF_ERROR(filter->Restore(checkpoint));
  }
  for (const auto& [name, aggregator] : pipeline_.aggregators) {
    PARLEY_RETURN_IF_ERROR(aggregator->Restore(checkpoint));
  }
  return absl::OkStatus();
}

}  // namespace parley
