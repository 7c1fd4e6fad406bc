#include "modules/papers/study/implicit_bias/results.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/local_options.h"
#include "common/features/aggregation_traits.h"
#include "common/files/parameter_file.h"
#include "common/model/direction.h"
#include "common/report/metrics_log.h"
#include "common/setup/build.h"
#include "modules/papers/analysis/reference.h"
#include "modules/papers/study/implicit_bias/verdict.h"
#include "modules/papers/study/pipeline/cell_folder.h"
#include "server/store/run_store.h"

namespace parley::implicit_bias {
namespace {

// Of the picture of two features.
constexpr int64_t kMaxPlaneRows = 2000;
// Beyond which no offset is computed: it needs the duals more exactly than the
// gap needs the direction, and would be waited for.
constexpr int64_t kMaxOffsetRows = 5000;

// L; 0 where no steps are taken.
int64_t LocalSteps(const v1::LocalAlgorithm& local) {
  return SolverOptionsOf(local).steps;
}

// η where it is constant; nullopt where no steps are taken or it is not.
std::optional<double> ConstantStepSize(const v1::LocalAlgorithm& local) {
  const int64_t steps = LocalSteps(local);
  if (steps == 0 || local.step_size().warmup_rounds() > 0) return std::nullopt;
  switch (local.step_size().schedule_case()) {
    case v1::StepSize::kConstant:
    case v1::StepSize::kOverSteps:
      return StepSizeOf(local.step_size(), 1, steps);
    default:
      return std::nullopt;
  }
}

// What a round adds to t.
std::optional<double> ClockOf(const v1::RunConfig& config) {
  const std::optional<double> step = ConstantStepSize(config.local());
  if (!step || config.aggregation().has_anchored()) return std::nullopt;
  return TimeOfRound(*step, LocalSteps(config.local()),
                     config.local().proximal());
}

// Whether rounds are as the formulas take them: the mean over all clients, with
// the step size of `local`.
bool FormulasApply(const v1::RunConfig& config) {
  const v1::Cohort& cohort = config.cohort();
  return ClockOf(config).has_value() &&
         TraitsOf(config.aggregation()).weighted_mean &&
         cohort.fraction() == 1 && cohort.max() == 0 && cohort.quorum() == 1 &&
         config.round_values().empty();
}

// Reads metrics.jsonl.
absl::Status ReadCurve(const std::string& folder, const v1::RunConfig& config,
                       CellResult* result) {
  const double steps = static_cast<double>(LocalSteps(config.local()));
  const std::optional<double> clock = ClockOf(config);
  size_t measured = 0;
  return ForEachRound(
      absl::StrCat(folder, "/", kMetricsFile), [&](RoundReport report) {
        result->bytes += report.bytes_up + report.bytes_down;
        result->hash = report.model_hash;
        if (report.direction.empty()) return;
        std::map<std::string, double>& values = report.direction;
        const double round = static_cast<double>(report.round);
        values["round"] = round;
        values["bytes"] = static_cast<double>(result->bytes);
        if (steps > 0) values["steps"] = steps * round;
        if (clock.has_value()) values["t"] = *clock * round;
        for (const auto& [name, value] : values) {
          std::vector<double>& column = result->columns[name];
          column.resize(measured, kNoNumber);  // absent so far
          column.push_back(value);
        }
        ++measured;
        for (auto& [name, column] : result->columns) {
          column.resize(measured, kNoNumber);
        }
      });
}

// The clients' rows, and what each client weighs.
struct Clients {
  std::vector<Dataset<double>> data;  // none empty
  std::vector<SignedRows> rows;       // the same
  std::vector<double> shares;
};

absl::StatusOr<Clients> ClientsOfParts(const v1::RunConfig& config,
                                       const Partitioned<double>& parts) {
  Clients clients;
  double sum = 0;
  for (int64_t i = 0; i < parts.parts(); ++i) {
    const Dataset<double> data = parts.train(i);
    if (data.rows() == 0) continue;
    PARLEY_ASSIGN_OR_RETURN(SignedRows rows, SignedRows::Create(data));
    const double weight = TraitsOf(config.aggregation()).clients_alike
                              ? 1
                              : static_cast<double>(data.rows());
    clients.data.push_back(data);
    clients.rows.push_back(std::move(rows));
    clients.shares.push_back(weight);
    sum += weight;
  }
  for (double& share : clients.shares) share /= sum;
  return clients;
}

// The weight in f of each row, one client after another.
std::vector<double> RowWeights(const Clients& clients) {
  std::vector<double> weights;
  for (size_t i = 0; i < clients.data.size(); ++i) {
    const int64_t rows = clients.data[i].rows();
    weights.insert(weights.end(), rows,
                   clients.shares[i] / static_cast<double>(rows));
  }
  return weights;
}

// Row by row, for the picture.
void TakePlane(const Clients& clients, StudySet* set) {
  for (size_t i = 0; i < clients.data.size(); ++i) {
    for (int64_t n = 0; n < clients.data[i].rows(); ++n) {
      if (static_cast<int64_t>(set->plane.size()) >= kMaxPlaneRows) return;
      std::vector<double> x(2, 0.0);  // y·z, as z = y·x
      const double label = clients.data[i].targets()[n];
      clients.rows[i].Add(n, label, absl::MakeSpan(x));
      set->plane.push_back({x[0], x[1], label, static_cast<double>(i)});
    }
  }
}

// What theory needs of the rows. What cannot be had is left out, with its
// reason; so is what takes long, where that is not wanted.
absl::Status Analyse(const v1::RunConfig& config, bool in_full, StudySet* set) {
  if (!config.model().has_logistic()) return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(const Partitioned<double> parts,
                          LoadAllParts<double>(config));
  PARLEY_ASSIGN_OR_RETURN(const Clients clients, ClientsOfParts(config, parts));
  if (clients.rows.empty()) return absl::OkStatus();
  const int64_t features = clients.rows[0].features();
  if (features == 2) TakePlane(clients, set);
  if (!in_full) {
    set->without_offset = set->without_bias = "the study was interrupted";
    return absl::OkStatus();
  }
  PARLEY_ASSIGN_OR_RETURN(const SignedRows rows,
                          SignedRows::Create(parts.Training()));
  const std::vector<double> weights = RowWeights(clients);
  const bool separable =
      set->facts.has_value() && set->facts->margin.has_value();
  if (separable && rows.rows() > kMaxOffsetRows) {
    set->without_offset = absl::StrCat(
        "the convergence rate is not predicted for data with more than ",
        kMaxOffsetRows, " rows");
  } else if (separable) {
    const auto svm = FindMaxMargin(rows, {.tolerance = 1e-10});
    const auto offset = svm.ok() ? FindLimitOffset(rows, weights, *svm)
                                 : absl::StatusOr<LimitOffset>(svm.status());
    if (offset.ok()) set->offset = *offset;
    set->without_offset = std::string(offset.status().message());
    if (svm.ok() && !svm->w.empty()) set->next_margin = NextMargin(rows, *svm);
    if (svm.ok() && features == 2) set->limit = svm->w;
  }
  if (!set->facts.has_value() || set->facts->reference != "minimum") {
    return absl::OkStatus();
  }
  const auto minimum = FindLogisticMinimum(rows, weights);
  if (!minimum.ok() || minimum->outcome != LogisticMinimum::Outcome::kFound) {
    set->without_bias = "the minimum of the loss was not found";
    return absl::OkStatus();
  }
  set->minimum = minimum->w;
  auto bias = FirstOrderBias(clients.rows, clients.shares, minimum->w);
  if (bias.ok()) {
    set->bias = *std::move(bias);
    set->curvature = LargestCurvature(clients.rows, minimum->w);
  } else {
    set->without_bias = std::string(bias.status().message());
  }
  return absl::OkStatus();
}

absl::StatusOr<std::vector<double>> LastModel(const std::string& folder) {
  PARLEY_ASSIGN_OR_RETURN(
      const NamedParameters model,
      ReadParameters(absl::StrCat(folder, "/", kModelFile)));
  const absl::Span<const double> w = model.values.As<double>();
  return std::vector<double>(w.begin(), w.end());
}

void MeasureBias(const std::string& folder, const v1::RunConfig& config,
                 const StudySet& set, CellResult* result) {
  const std::optional<double> step = ConstantStepSize(config.local());
  if (set.bias.empty() || !step.has_value() ||
      !IsPlainDescent(SolverOptionsOf(config.local())) ||
      config.model().logistic().loss() != v1::Logistic::LOGISTIC) {
    return;
  }
  const auto model = LastModel(folder);
  if (!model.ok() || model->size() != set.bias.size()) return;
  std::vector<double> moved = *model, predicted = set.bias;
  double product = 0;
  const double factor =
      *step * static_cast<double>(LocalSteps(config.local()) - 1) / 2;
  for (size_t i = 0; i < moved.size(); ++i) {
    moved[i] -= set.minimum[i];
    predicted[i] *= factor;
    product += moved[i] * predicted[i];
  }
  BiasResult& bias = result->bias.emplace();
  bias.measured = Norm(moved);
  bias.predicted = Norm(predicted);
  bias.cosine = product / (bias.measured * bias.predicted);
  bias.error = Distance(predicted, moved);
  bias.reach = *ClockOf(config) * set.curvature;
}

std::optional<ExactComparison> CompareWithExact(const StudyResults& results,
                                                const std::string& folder,
                                                const StudyPoint& point) {
  const Plan& all = *results.plan;
  const CellResult& own = results.cells[point.cell];
  for (const StudyPoint& other : all.points) {
    const CellResult& exact = results.cells[other.cell];
    if (other.kind != Algorithm::kModifiedLocalGd ||
        other.log_lambda != point.log_lambda || exact.set != own.set ||
        all.cells[other.cell].config.aggregation().anchored().power() != 1 ||
        own.Find("gap") == nullptr || exact.Find("gap") == nullptr ||
        exact.Last("round") != own.Last("round")) {
      continue;
    }
    const auto w = LastModel(CellFolder(folder, all.cells[point.cell]));
    const auto v = LastModel(CellFolder(folder, all.cells[other.cell]));
    if (!w.ok() || !v.ok() || w->size() != v->size()) continue;
    ExactComparison found = {other.cell, Distance(*w, *v)};
    // An interrupted run can lack a measurement.
    const std::vector<double>& rounds = *exact.Find("round");
    for (size_t i = 0; i < own.Find("gap")->size(); ++i) {
      const auto at = std::ranges::find(rounds, (*own.Find("round"))[i]);
      if (at == rounds.end()) continue;
      found.curve_distance =
          std::fmax(found.curve_distance,
                    std::abs((*own.Find("gap"))[i] -
                             (*exact.Find("gap"))[at - rounds.begin()]));
    }
    return found;
  }
  return std::nullopt;
}

void FitCell(CellResult* result) {
  const std::vector<double>* const t = result->Find("t");
  const std::vector<double>* const gap = result->Find("gap");
  const std::vector<double>* const norm = result->Find("norm");
  const std::vector<double>* const loss = result->Find("log_loss");
  if (!result->margin.has_value() || t == nullptr || gap == nullptr ||
      norm == nullptr || loss == nullptr) {
    return;
  }
  const DirectionCurve curve = {*t, *gap, *norm, *loss};
  if (auto fits = FitDirection(curve, *result->margin); fits.ok()) {
    result->fits = *std::move(fits);
  }
}

std::vector<LambdaFloor> FloorsOf(const StudyResults& results) {
  std::map<std::string, std::vector<std::pair<double, double>>> found;
  for (const StudyPoint& point : results.plan->points) {
    const double gap = results.cells[point.cell].Last("gap");
    if (point.kind != Algorithm::kModifiedLocalGd || !(gap > 0)) {
      continue;
    }
    const std::string name =
        point.algorithm.substr(0, point.algorithm.find("-lnlambda"));
    const v1::ImplicitBias& sweep = results.plan->config.implicit_bias();
    found[absl::StrCat(name, sweep.partition_size() > 1 ? ", " : "",
                       sweep.partition_size() > 1 ? point.partition : "",
                       sweep.seed_size() > 1 || sweep.repeats() > 1
                           ? absl::StrCat(", seed ", point.seed)
                           : "")]
        .emplace_back(1 / std::abs(point.log_lambda), gap);
  }
  std::vector<LambdaFloor> floors;
  for (auto& [name, values] : found) {
    if (values.size() < 2) continue;
    std::sort(values.begin(), values.end());
    LambdaFloor& floor = floors.emplace_back();
    floor.algorithm = name;
    for (const auto& [x, gap] : values) {
      floor.x.push_back(x);
      floor.gap.push_back(gap);
    }
  }
  return floors;
}

}  // namespace

double CellResult::Last(const std::string& name) const {
  const std::vector<double>* const column = Find(name);
  return column == nullptr || column->empty() ? kNoNumber : column->back();
}

const std::vector<double>* CellResult::Find(const std::string& name) const {
  const auto it = columns.find(name);
  return it == columns.end() ? nullptr : &it->second;
}

size_t StudyResults::Count(CellState::Kind kind) const {
  return std::ranges::count(
      cells, kind, [](const CellResult& cell) { return cell.state.kind; });
}

absl::StatusOr<StudyResults> ReadStudyResults(
    const Plan& plan, const std::string& folder,
    const std::vector<CellState>& states, bool in_full) {
  StudyResults results;
  results.plan = &plan;
  std::map<std::string, int> sets;
  for (size_t i = 0; i < states.size(); ++i) {
    const Cell& cell = plan.cells[i];
    CellResult& result = results.cells.emplace_back();
    result.state = states[i];
    v1::RunConfig key;
    *key.mutable_data() = cell.config.data();
    *key.mutable_aggregation() = cell.config.aggregation();
    key.mutable_aggregation()->clear_optimizer();
    key.set_seed(cell.config.seed());
    const auto [it, fresh] =
        sets.emplace(key.SerializeAsString(), static_cast<int>(sets.size()));
    if (fresh) results.sets.emplace_back();
    result.set = it->second;
    if (result.state.kind != CellState::kFinished) continue;
    const std::string own = CellFolder(folder, cell);
    if (const absl::Status s = ReadCurve(own, cell.config, &result); !s.ok()) {
      result.state.kind = CellState::kFailed;
      result.state.reason = std::string(s.message());
      continue;
    }
    StudySet& set = results.sets[result.set];
    if (set.facts.has_value() && set.facts->reference != "none") continue;
    auto facts = ReadDirection(absl::StrCat(own, "/", kDirectionFile));
    if (absl::IsNotFound(facts.status())) continue;
    PARLEY_RETURN_IF_ERROR(facts.status());
    // Exact solutions are of the exponential loss, of which no minimum is
    // computed; a cell with the logistic one may follow.
    if (set.facts.has_value() && facts->reference == "none") continue;
    set.facts = *std::move(facts);
    PARLEY_RETURN_IF_ERROR(Analyse(cell.config, in_full, &set));
  }
  for (size_t i = 0; i < results.cells.size(); ++i) {
    CellResult& result = results.cells[i];
    const StudySet& set = results.sets[result.set];
    if (result.state.kind != CellState::kFinished || !set.facts.has_value()) {
      continue;
    }
    result.margin = set.facts->margin;
    if (!FormulasApply(plan.cells[i].config)) continue;
    FitCell(&result);
    MeasureBias(CellFolder(folder, plan.cells[i]), plan.cells[i].config, set,
                &result);
  }
  for (const StudyPoint& point : plan.points) {
    if (point.kind != Algorithm::kModifiedSteps) continue;
    results.cells[point.cell].exact = CompareWithExact(results, folder, point);
  }
  results.floors = FloorsOf(results);
  results.arms = ArmsOf(results);
  results.verdict = VerdictOf(results);
  results.notes = NotesOf(results);
  return results;
}

}  // namespace parley::implicit_bias
