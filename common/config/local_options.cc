#include "common/config/local_options.h"

#include "absl/strings/str_cat.h"
#include "common/config/model_options.h"
#include "common/config/step_schedule.h"

namespace parley {

LocalSolverOptions SolverOptionsOf(const v1::LocalAlgorithm& local) {
  LocalSolverOptions options;
  options.momentum = local.momentum();
  options.weight_decay = local.weight_decay();
  options.proximal = local.proximal();
  options.clip_norm = local.clip_norm();
  if (local.has_adam_w()) {
    options.adam_w = AdamWOptions{.beta1 = local.adam_w().beta1(),
                                  .beta2 = local.adam_w().beta2(),
                                  .epsilon = local.adam_w().epsilon()};
  }
  switch (local.kind_case()) {
    case v1::LocalAlgorithm::kGd:
      options.full_batch = true;
      options.steps = local.gd().steps();
      break;
    case v1::LocalAlgorithm::kSgd:
      options.batch_size = local.sgd().batch_size();
      options.steps = local.sgd().steps();
      options.epochs = local.sgd().epochs();
      break;
    case v1::LocalAlgorithm::kNewton:
    case v1::LocalAlgorithm::kExactProx:
    case v1::LocalAlgorithm::KIND_NOT_SET:
      break;
  }
  return options;
}

LbfgsOptions LbfgsOptionsOf(const v1::RunConfig& config) {
  const v1::Model& model = config.model();
  const int64_t outputs = model.has_softmax() ? model.classes() : 1;
  return {.ridge = config.local().lbfgs().ridge(),
          .weights = outputs * model.features()};
}

bool HasClassWeights(const v1::LocalAlgorithm& local) {
  return local.class_weight() != v1::LocalAlgorithm::CLASS_WEIGHT_UNSPECIFIED ||
         local.class_weights_size() > 0;
}

absl::StatusOr<std::vector<double>> ClassWeightsOf(
    const v1::RunConfig& config, std::vector<int64_t> class_rows) {
  const v1::LocalAlgorithm& local = config.local();
  const int64_t classes = StatedFacts(config.model()).classes;
  if (local.class_weights_size() > 0) {
    if (local.class_weights_size() != classes) {
      return absl::InvalidArgumentError(absl::StrCat(
          "local.class_weights has ", local.class_weights_size(),
          " entries: must have one for each of the ", classes, " classes"));
    }
    return std::vector<double>(local.class_weights().begin(),
                               local.class_weights().end());
  }
  if (local.class_weight() != v1::LocalAlgorithm::BALANCED) {
    return std::vector<double>();
  }
  class_rows.resize(classes);
  return BalancingWeights({class_rows.begin(), class_rows.end()});
}

std::vector<double> BalancingWeights(const std::vector<double>& counts) {
  double rows = 0, with_rows = 0;
  for (const double count : counts) {
    rows += count;
    with_rows += count > 0 ? 1 : 0;
  }
  std::vector<double> weights;
  for (const double count : counts) {
    weights.push_back(count > 0 ? rows / (with_rows * count) : 1);
  }
  return weights;
}

double StepSizeOf(const v1::StepSize& step_size, int64_t round,
                  int64_t local_steps) {
  double eta = step_size.initial();
  if (DividesStepSize(step_size)) {
    eta /= static_cast<double>(local_steps);
  }
  return ScheduledStepSize(eta, step_size, round);
}

std::string WhyNotCentralized(const v1::LocalAlgorithm& local) {
  if (local.has_exact_prox()) {
    return "must be false with local.exact_prox, which takes no gradient steps";
  }
  LocalSolverOptions solver = SolverOptionsOf(local);
  if (!solver.full_batch && solver.steps == 0 &&
      local.kind_case() != v1::LocalAlgorithm::KIND_NOT_SET) {
    return "the centralized baseline needs the same number of steps on every "
           "client: set "
           "local.sgd.steps, or set centralized: false";
  }
  // It holds clients together; centralized descent is alone.
  solver.proximal = 0;
  if (!TakesPlainSteps(solver)) {
    return "must be false with momentum, weight_decay, clip_norm or adam_w: "
           "the centralized baseline uses plain gradient descent";
  }
  return "";
}

}  // namespace parley
