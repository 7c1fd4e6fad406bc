#include "common/features/gossip_algorithm.h"

#include <google/protobuf/descriptor.h>

#include <algorithm>
#include <cmath>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/config/local_options.h"
#include "common/config/model_options.h"
#include "common/features/pooled_answer.h"
#include "common/features/step_weights.h"
#include "common/wire/spec.h"

namespace parley {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;

// Of a message with one oneof, the number of the field in it that is so named.
int ChoiceOf(const Descriptor& message, absl::string_view name) {
  const FieldDescriptor* field = message.FindFieldByName(std::string(name));
  if (field == nullptr || field->real_containing_oneof() == nullptr) {
    Fatal(__FILE__, __LINE__,
          absl::StrCat(message.name(), " has no kind ", name));
  }
  return field->number();
}

absl::string_view NameOf(const Descriptor& message, int number) {
  return message.FindFieldByNumber(number)->name();
}

void SetCompressor(const v1::Choco& choco, AlgorithmOptions* options) {
  options->consensus_step = choco.consensus_step();
  options->compressor =
      choco.compressor_case() == v1::Choco::COMPRESSOR_NOT_SET
          ? "bfloat16"
          : NameOf(*v1::Choco::descriptor(), choco.compressor_case());
  switch (choco.compressor_case()) {
    case v1::Choco::kTop:
      options->share = choco.top().share();
      break;
    case v1::Choco::kRandom:
      options->share = choco.random().share();
      break;
    case v1::Choco::kCompress:
      options->ratio = choco.compress().ratio();
      break;
    case v1::Choco::kInt8:
    case v1::Choco::kBfloat16:
    case v1::Choco::COMPRESSOR_NOT_SET:
      break;
  }
}

}  // namespace

AlgorithmOptions AlgorithmOptionsOf(const v1::RunConfig& config) {
  const v1::Gossip& gossip = config.gossip();
  AlgorithmOptions options;
  options.seed = config.seed();
  options.weighs_rows = gossip.weights() == v1::Gossip::ROWS;
  // In these runs, a change does not grow with the number of steps.
  // One that Parley 0.6 began lacks equal_steps, and keeps its arithmetic.
  options.weighs_steps = options.weighs_rows && config.has_equal_steps() &&
                         !config.has_loop() &&
                         !DividesStepSize(config.local().step_size());
  options.equal_steps = options.weighs_steps && config.equal_steps();
  if (options.weighs_steps) {
    const auto training = std::make_shared<v1::RunConfig>();
    *training->mutable_local() = config.local();
    options.reach = [training](double steps) {
      v1::UpdateReady answer;
      answer.set_local_steps(static_cast<int64_t>(steps));
      return StepDivisor(*training, {}, /*round=*/1, answer);
    };
  }
  if (gossip.algorithm_case() != v1::Gossip::ALGORITHM_NOT_SET) {
    options.kind = NameOf(*v1::Gossip::descriptor(), gossip.algorithm_case());
  }
  switch (gossip.algorithm_case()) {
    case v1::Gossip::kDSgd:
    case v1::Gossip::ALGORITHM_NOT_SET:
      options.combine = gossip.d_sgd().order() == v1::DSgd::ADAPT_THEN_COMBINE;
      options.momentum = gossip.d_sgd().momentum();
      break;
    case v1::Gossip::kDecentLam:
      options.momentum = gossip.decent_lam().momentum();
      break;
    case v1::Gossip::kChoco:
      SetCompressor(gossip.choco(), &options);
      break;
    case v1::Gossip::kClippedGossip:
      options.combine = true;
      options.momentum = gossip.clipped_gossip().momentum();
      options.radius = gossip.clipped_gossip().radius();
      options.faulty = gossip.clipped_gossip().faulty();
      break;
    case v1::Gossip::kGradientTracking:
      options.combine =
          gossip.gradient_tracking().order() == v1::DSgd::ADAPT_THEN_COMBINE;
      break;
    case v1::Gossip::kD2:
    case v1::Gossip::kPushSum:
    case v1::Gossip::kAdPsgd:
    case v1::Gossip::kExactAverage:
      break;  // without numbers
  }
  if (config.local().has_lbfgs()) options.lbfgs = LbfgsOptionsOf(config);
  if (gossip.has_outer() &&
      (gossip.has_d_sgd() || gossip.has_exact_average())) {
    options.outer = {.step_size = gossip.outer().step_size(),
                     .momentum = gossip.outer().momentum(),
                     .nesterov = gossip.outer().nesterov()};
  }
  return options;
}

AlgorithmOptions AlgorithmOptionsOf(const v1::RunConfig& config,
                                    const ParameterSpec& spec) {
  AlgorithmOptions options = AlgorithmOptionsOf(config);
  options.tensors = TravellingSpec(spec).tensors();
  const SumLayout layout = SumLayoutOf(config, spec);
  options.learned = RangesOf(layout, /*learned=*/true);
  options.statistics = RangesOf(layout, /*learned=*/false);
  options.leaves_out_outliers = config.gossip().leave_out_outliers();
  options.corrects_drift = config.correct_drift();
  if (config.local().pooled_classes()) {
    options.pooled_classes = StatedFacts(config.model()).classes;
  }
  return options;
}

v1::Gossip::AlgorithmCase AlgorithmOf(const AlgorithmOptions& options) {
  return static_cast<v1::Gossip::AlgorithmCase>(
      ChoiceOf(*v1::Gossip::descriptor(), options.kind));
}

v1::Choco::CompressorCase CompressorOf(const AlgorithmOptions& options) {
  return static_cast<v1::Choco::CompressorCase>(
      ChoiceOf(*v1::Choco::descriptor(), options.compressor));
}

// So that a row says all that has no default.
#pragma GCC diagnostic push
#pragma GCC diagnostic error "-Wmissing-field-initializers"

AlgorithmTraits TraitsOf(const AlgorithmOptions& options) {
  if (options.outer) {
    return {.trains_first = true,
            .symmetric = true,
            .fixed = false,
            .averages = AlgorithmOf(options) == v1::Gossip::kExactAverage,
            .states = 1,  // momentum
            .copied_models = 2};
  }
  switch (AlgorithmOf(options)) {
    case v1::Gossip::kDSgd:
      return {.trains_first = options.combine,
              .symmetric = false,
              .fixed = false,
              .states = options.momentum > 0 ? 1 : 0};  // velocity
    case v1::Gossip::kDecentLam:
      return {.trains_first = true,
              .symmetric = true,
              .fixed = false,
              .states = 1};  // momentum
    case v1::Gossip::kGradientTracking:
      return {.trains_first = true,
              .symmetric = true,
              .fixed = false,
              .states = 2,  // tracker, last change
              .sent_models = 2};
    case v1::Gossip::kD2:
      return {.trains_first = true,
              .symmetric = true,
              .fixed = true,
              .states = 1,  // last model and change
              .lazy = true};
    case v1::Gossip::kPushSum:
      return {.trains_first = true,
              .symmetric = false,
              .fixed = false,
              .flows = true,
              .states = 0};
    case v1::Gossip::kChoco:
      return {.trains_first = true,
              .symmetric = true,
              .fixed = true,
              .states = 1,  // public copy
              .edge_states = true};
    case v1::Gossip::kAdPsgd:
      return {.trains_first = false,
              .symmetric = true,
              .fixed = true,
              .pairs = true,
              .states = 1};  // x where Δ began
    case v1::Gossip::kExactAverage:
      return {.trains_first = true,
              .symmetric = false,
              .fixed = false,
              .averages = true,
              .states = options.lbfgs ? Lbfgs::kVectors : 0};
    case v1::Gossip::kClippedGossip:
      return {.trains_first = true,
              .symmetric = true,
              .fixed = true,
              .states = options.momentum > 0 ? 2 : 1,  // sent model, velocity
              .edge_states = true,
              .robust = true};
    case v1::Gossip::ALGORITHM_NOT_SET:
      break;
  }
  Fatal(__FILE__, __LINE__, "no algorithm");
}

#pragma GCC diagnostic pop

int64_t PeerVectors(const AlgorithmTraits& traits, int64_t neighbours) {
  return 2 + traits.states + (traits.edge_states ? neighbours : 0) +
         3 * traits.sent_models;
}

int64_t SentNumbers(const AlgorithmOptions& options, int64_t elements) {
  const double count = std::ceil(options.share * static_cast<double>(elements));
  return std::clamp<int64_t>(static_cast<int64_t>(count),
                             std::min<int64_t>(1, elements), elements);
}

int64_t CompressedBytes(const AlgorithmOptions& options, int64_t size,
                        int64_t elements) {
  switch (CompressorOf(options)) {
    case v1::Choco::kTop:  // and places
      return SentNumbers(options, elements) * (size + 4);
    case v1::Choco::kRandom:
      return SentNumbers(options, elements) * size;
    case v1::Choco::kInt8:
      return elements + 4 * ((elements + kInt8Block - 1) / kInt8Block);
    case v1::Choco::kBfloat16:
      return 2 * elements;
    case v1::Choco::kCompress:
      return static_cast<int64_t>(
          CodecOf(options, size == 8 ? DType::kFloat64 : DType::kFloat32,
                  elements)
              .max_bytes());
    case v1::Choco::COMPRESSOR_NOT_SET:
      break;
  }
  Fatal(__FILE__, __LINE__, "no compressor");
}

Codec CodecOf(const AlgorithmOptions& options, DType dtype, int64_t elements) {
  std::vector<TensorSpec> tensors = options.tensors;
  if (tensors.empty()) {
    elements = std::min(elements, int64_t{1} << 40);  // the limit of a spec
    tensors.push_back({"model", {elements}});
  }
  absl::StatusOr<ParameterSpec> spec =
      ParameterSpec::Create(dtype, std::move(tensors));
  PARLEY_CHECK(spec.ok() && spec->elements() == elements);
  // A peer does not validate the run that its coordinator sends.
  return Codec(*std::move(spec), options.ratio >= 2 ? options.ratio : 2);
}

}  // namespace parley
