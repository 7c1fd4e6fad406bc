#include "modules/papers/study/decentralization/surfaces.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/random.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/setup/build.h"
#include "modules/papers/curvature/loss_surface.h"
#include "modules/papers/study/pipeline/cell_folder.h"
#include "server/round/run_model.h"

namespace parley::decentralization {
namespace {

// Uses as many training rows as the run's sharpness measurements.
template <typename T>
absl::StatusOr<std::vector<double>> LossesAround(
    const std::string& folder, const v1::RunConfig& config,
    const LossSurfaceOptions& options) {
  PARLEY_ASSIGN_OR_RETURN(const auto model,
                          MakeModelOf<T>(config, StatedFacts(config.model())));
  PARLEY_ASSIGN_OR_RETURN(const ParameterVector solution,
                          LoadRunModel(folder, model->spec()));
  PARLEY_ASSIGN_OR_RETURN(const Partitioned<T> parts, LoadAllParts<T>(config));
  const Dataset<T> all = parts.Training();
  const int64_t wanted = config.diagnostics().average_direction().rows();
  const Dataset<T> rows =
      all.Select(Rng(config.seed(), "surface rows")
                     .Sample(all.rows(), std::min(all.rows(), wanted)));
  PARLEY_RETURN_IF_ERROR(model->CheckInputs(rows.All()));
  return MeasureLossSurface(*model, solution, rows, options);
}

absl::StatusOr<Figure::Panel> SurfacePanel(const std::string& folder,
                                           const v1::StudyConfig& study,
                                           const Setting& setting,
                                           const ArmResult& arm) {
  Cell cell = MakeCell(RunOf(study, setting, arm.arm, *arm.best, 1));
  PARLEY_RETURN_IF_ERROR(StateDataFacts({&cell, 1}));
  const LossSurfaceOptions options = {
      .points = study.decentralization().surface_points(),
      .seed = cell.config.seed()};
  const auto measure = DTypeOf(cell.config) == DType::kFloat32
                           ? LossesAround<float>
                           : LossesAround<double>;
  PARLEY_ASSIGN_OR_RETURN(
      std::vector<double> losses,
      measure(CellFolder(folder, cell), cell.config, options));
  Figure::Panel panel = {
      .title = absl::StrCat(arm.arm.label(), ", batch ", setting.batch,
                            ", step size ", *arm.best),
      .x = {"direction 1"},
      .y = {"direction 2"}};
  panel.surface = Figure::Surface{.label = "training loss",
                                  .radius = options.radius,
                                  .values = std::move(losses)};
  return panel;
}

bool HasFirstSeed(const ArmResult* arm) {
  return !arm->Tuned().empty() && arm->Tuned()[0].state == RunResult::kFinished;
}

}  // namespace

absl::Status MeasureSurfaces(const std::string& folder, Results* results) {
  const v1::Decentralization& sweep = results->study.decentralization();
  if (!sweep.has_surface_points()) return absl::OkStatus();
  const auto settings = results->ByBatch(sweep.has_scaled_step_size());
  for (const SettingResult* setting : settings) {
    if (setting != settings.front() && setting != settings.back()) continue;
    const ArmResult* const pair[] = {&setting->centralized(),
                                     setting->Find(results->LeadingArm())};
    if (!std::ranges::all_of(pair, HasFirstSeed)) continue;
    for (const ArmResult* arm : pair) {
      PARLEY_ASSIGN_OR_RETURN(
          results->surfaces.emplace_back(),
          SurfacePanel(folder, results->study, setting->setting, *arm));
    }
  }
  return absl::OkStatus();
}

}  // namespace parley::decentralization
