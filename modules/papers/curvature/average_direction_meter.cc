#include "modules/papers/curvature/average_direction_meter.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/measured_rounds.h"
#include "common/config/model_options.h"
#include "common/report/hooks.h"
#include "common/setup/build.h"
#include "modules/papers/curvature/batch_norm.h"
#include "modules/papers/curvature/probe_rows.h"
#include "modules/papers/curvature/training_loss.h"
#include "tools/modules/table.h"

namespace parley {
namespace {

bool IsSmooth(const v1::Model& model) {
  const auto has_no_relu = [](const auto& layers) {
    return layers.hidden().empty() || layers.activation() == v1::Mlp::TANH;
  };
  switch (model.kind_case()) {
    case v1::Model::kLinearRegression:
    case v1::Model::kPoisson:
    case v1::Model::kCox:
    case v1::Model::kLogistic:
    case v1::Model::kSoftmax:
      return true;
    case v1::Model::kMlp:
      return has_no_relu(model.mlp());
    case v1::Model::kEmbeddingMlp:
      return has_no_relu(model.embedding_mlp());
    default:
      return false;
  }
}

template <typename T>
absl::Status CheckProbeRows(const Model<T>& model, const Batch<T>& rows) {
  if (rows.features != model.features()) {
    return absl::InvalidArgumentError(
        absl::StrCat("the data has ", rows.features,
                     " features, but the model expects ", model.features()));
  }
  if (rows.rows < model.fewest_rows()) {
    return absl::InvalidArgumentError(absl::StrCat("the model needs at least ",
                                                   model.fewest_rows(),
                                                   " rows, got ", rows.rows));
  }
  return model.CheckInputs(rows);
}

}  // namespace

absl::StatusOr<AverageDirectionMeter> AverageDirectionMeter::Create(
    const v1::RunConfig& config) {
  const v1::AverageDirection& asked = config.diagnostics().average_direction();
  AverageDirectionMeter meter;
  const DataFacts facts = StatedFacts(config.model());
  if (config.model().has_exported()) {
    PARLEY_ASSIGN_OR_RETURN(meter.exported_, MakeModelOf<float>(config, facts));
  } else {
    PARLEY_ASSIGN_OR_RETURN(meter.model_, MakeModelOf<double>(config, facts));
  }
  absl::StatusOr<Dataset<double>> rows = LoadProbeRows(config);
  absl::Status fits = rows.status();
  if (fits.ok()) {
    Workspace<float> memory;
    fits = meter.exported_
               ? CheckProbeRows(*meter.exported_, InFloat(rows->All(), memory))
               : CheckProbeRows(*meter.model_, rows->All());
  }
  if (!fits.ok()) {
    return absl::Status(
        fits.code(),
        absl::StrCat("cannot load the data for diagnostics.average_direction: ",
                     fits.message()));
  }
  meter.rows_ = meter.exported_ ? InRandomOrder(*rows) : *std::move(rows);
  meter.options_ = {.draws = asked.draws(),
                    .hutchinson_draws = asked.hutchinson_draws(),
                    .lanczos_steps = asked.lanczos_steps(),
                    .smooth = IsSmooth(config.model()),
                    .seed = config.seed()};
  return meter;
}

absl::StatusOr<AverageDirectionReport> AverageDirectionMeter::Measure(
    int64_t round, const std::vector<NamedModel>& peers,
    std::function<bool()> keep_going) {
  std::shared_ptr<const Model<double>> model = model_;
  if (exported_) model = TrainingLossOf(exported_.get(), *peers.front().model);
  ProbeLoss loss(model.get(), rows_, std::move(keep_going));
  options_.round = round;
  return MeasureAverageDirection(loss, peers, options_, &path_);
}

void PapersModule::AddTo(ReportHooks& hooks) {
  hooks.make_meter =
      [](const v1::RunConfig& config) -> absl::StatusOr<PeersMeter> {
    PARLEY_ASSIGN_OR_RETURN(auto meter, AverageDirectionMeter::Create(config));
    return std::bind_front(&AverageDirectionMeter::Measure, std::move(meter));
  };
}

}  // namespace parley
