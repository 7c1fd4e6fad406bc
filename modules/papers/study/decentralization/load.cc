#include "modules/papers/study/decentralization/load.h"

#include <algorithm>
#include <functional>
#include <set>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/complaints.h"
#include "common/config/field_path.h"
#include "common/config/model_options.h"
#include "common/config/ranges.h"
#include "common/config/stated_defaults.h"
#include "common/setup/build.h"
#include "common/setup/facts.h"
#include "common/setup/load.h"
#include "common/setup/probe_data.h"
#include "modules/onnx/model/exported_file.h"
#include "modules/papers/study/decentralization/plan.h"
#include "modules/papers/study/pipeline/study_file.h"

namespace parley::decentralization {
namespace {

std::string ArmPath(int index) {
  return absl::StrCat("decentralization.arm[", index, "]");
}

bool HasGraph(const Arm& arm) {
  return arm.topology().kind_case() != v1::Topology::KIND_NOT_SET;
}

std::string DefaultLabel(const Arm& arm) {
  std::string label = KindOf(arm.topology());
  if (arm.d_sgd().has_adaptive_consensus()) label += "-adaptive";
  if (IsControl(arm))
    label += "-" + absl::AsciiStrToLower(Arm::Noise_Name(arm.noise()));
  return label;
}

void Fill(v1::StudyConfig* study) {
  v1::RunConfig& run = *study->mutable_run();
  if (!run.has_seed()) run.set_seed(1);
  if (!run.data().partition().has_parts())
    run.mutable_data()->mutable_partition()->set_parts(16);
  v1::Decentralization& sweep = *study->mutable_decentralization();
  if (sweep.total_batch().empty()) {
    for (const int batch : {1024, 8192}) sweep.add_total_batch(batch);
  }
  FillStatedDefaults(
      &sweep, /*skip=*/{"Decentralization.arm", "Decentralization.validation"});
  if (sweep.tune() && sweep.step_size().empty()) {
    for (const double eta : {0.1, 0.2, 0.4, 0.8, 1.6}) sweep.add_step_size(eta);
  }
  if (sweep.decay_at().empty()) {
    for (const double share : {0.4, 0.8}) sweep.add_decay_at(share);
  }
  if (sweep.tune() && !sweep.has_validation()) sweep.set_validation(0.1);
  for (Arm& arm : *sweep.mutable_arm()) {
    if (arm.label().empty() && HasGraph(arm)) arm.set_label(DefaultLabel(arm));
  }
}

void CheckShared(const v1::RunConfig& run, Complaints& complaints) {
  v1::LocalAlgorithm local = run.local();
  local.clear_weight_decay();
  v1::Stop stop = run.stop();
  stop.clear_rounds();
  const auto refuse = [&](bool there, const char* path, const char* text) {
    if (there) complaints.Conflict(absl::StrCat("run.", path), text);
  };
  refuse(local.ByteSizeLong() > 0, "local",
         "may set only weight_decay: the study uses plain SGD");
  refuse(stop.ByteSizeLong() > 0, "stop",
         "may set only rounds: the study does not stop runs early");
  refuse(
      run.has_gossip(), "gossip",
      "must not be set: each decentralization.arm configures its own gossip");
  refuse(run.has_evaluation(), "evaluation",
         "must not be set: the study evaluates each run after its last round");
  refuse(run.data().held_out() != 0, "data.held_out",
         "must not be set: use decentralization.validation instead");
  refuse(run.diagnostics().average_direction().has_probe(),
         "diagnostics.average_direction.probe",
         "must not be set: this field selects the data for sharpness "
         "measurements, and the study always uses the training rows");
  if (run.model().kind_case() != v1::Model::KIND_NOT_SET) {
    // CheckExportedModel examines the file of an exported model.
    refuse(run.model().has_custom() ||
               (!run.model().has_exported() &&
                TargetKindOf(run.model()) == TargetKind::kReal),
           "model",
           "must be a built-in or exported classifier: the study compares "
           "accuracy and sharpness");
  }
  if (!run.data().has_train())
    complaints.Missing("run.data.train",
                       "the study partitions this data set among the peers");
  if (!run.data().has_test())
    complaints.Missing("run.data.test",
                       "the study compares accuracy on the test set");
  if (!run.has_stop())
    complaints.Missing("run.stop.rounds",
                       "set it to the number of SGD steps per run");
}

void CheckArms(const v1::Decentralization& sweep, Complaints& complaints) {
  if (absl::c_none_of(sweep.arm(), IsGossip)) {
    complaints.Missing("decentralization.arm",
                       "add at least one arm (training configuration) that "
                       "sets topology but not noise");
  }
  std::set<std::string> labels = {kCentralized};
  for (int i = 0; i < sweep.arm_size(); ++i) {
    const Arm& arm = sweep.arm(i);
    const std::string path = ArmPath(i);
    if (!HasGraph(arm)) {
      complaints.MissingKind(path + ".topology", *v1::Topology::descriptor());
    } else {
      CheckLabel(path, arm.label(), "arm", &labels, complaints);
    }
    if (arm.d_sgd().momentum() != 0) {
      complaints.Conflict(
          path + ".d_sgd.momentum",
          "must not be set: the centralized SGD baseline uses no momentum");
    }
    for (const int64_t batch : arm.total_batch()) {
      if (absl::c_linear_search(sweep.total_batch(), batch)) continue;
      complaints.Conflict(
          path + ".total_batch",
          absl::StrCat(
              "contains ", batch,
              ", which is not listed in decentralization.total_batch"));
    }
  }
}

void CheckSweep(const v1::Decentralization& sweep, int peers,
                Complaints& complaints) {
  const auto rising = [&](const char* field, const auto& values) {
    if (absl::c_adjacent_find(values, std::greater_equal<>()) == values.end())
      return;
    complaints.Value(absl::StrCat("decentralization.", field),
                     "must be strictly increasing");
  };
  rising("total_batch", sweep.total_batch());
  rising("step_size", sweep.step_size());
  rising("decay_at", sweep.decay_at());
  if (!sweep.tune() && !sweep.has_scaled_step_size()) {
    complaints.Conflict("decentralization.tune",
                        "is false, which requires scaled_step_size");
  }
  if (!sweep.tune() && (sweep.step_size_size() > 0 || sweep.has_validation())) {
    complaints.Conflict(
        "decentralization.tune",
        "is false: remove step_size and validation, which only tuning uses");
  }
  if (peers == 1)
    complaints.Value("run.data.partition.parts",
                     "is 1: gossip needs at least two peers");
  for (const int64_t batch : sweep.total_batch()) {
    if (peers < 1 || batch % peers == 0) continue;
    complaints.Conflict(
        "decentralization.total_batch",
        absl::StrCat("contains ", batch,
                     ": must be a multiple of the number of peers (", peers,
                     ")"));
  }
  const double cells =
      (sweep.equal_epochs() ? 2.0 * sweep.total_batch_size() - 1
                            : sweep.total_batch_size()) *
      (sweep.arm_size() + 1) *
      (sweep.step_size_size() +
       sweep.repeats() *
           (sweep.tune() && sweep.has_scaled_step_size() ? 2.0 : 1.0));
  if (cells > kMaxCells) {
    complaints.Conflict("decentralization",
                        absl::StrCat("expands to as many as ", cells,
                                     " runs, but the maximum is ", kMaxCells));
  }
}

// Checks an arm's runs, and attributes their problems to the study's settings.
void CheckRunsOf(const v1::StudyConfig& study, int index,
                 std::vector<Problem>* problems) {
  const v1::Decentralization& sweep = study.decentralization();
  const Setting largest = {*sweep.total_batch().rbegin(),
                           study.run().stop().rounds()};
  std::vector<double> step_sizes = StepSizesOf(study, largest);
  if (const auto scaled = SettingsOf(study).back().scaled)
    step_sizes.push_back(*scaled);
  for (const double step_size : step_sizes) {
    v1::RunConfig run =
        RunOf(study, largest, sweep.arm(index), step_size, sweep.repeats());
    for (Problem problem : CompleteRun(&run)) {
      if (IsWithin(problem.path, "diagnostics.average_direction.probe"))
        continue;  // It is reported for data.train.
      if (IsWithin(problem.path, "gossip")) {
        problem.path.replace(0, std::string("gossip").size(), ArmPath(index));
      } else if (problem.path == "name") {
        problem.path = ArmPath(index) + ".label";
        problem.text = "produces a run whose name " + problem.text;
      } else {
        problem.path = "run." + problem.path;
      }
      problems->push_back(std::move(problem));
    }
  }
}

void Complete(v1::StudyConfig* study, std::vector<Problem>* problems) {
  Complaints complaints(problems);
  if (!study->has_decentralization()) {
    return complaints.Missing("decentralization",
                              "see examples/decentralization.textproto");
  }
  Fill(study);
  CheckRanges(study->run(), "run.", problems);
  const v1::Decentralization& sweep = study->decentralization();
  CheckShared(study->run(), complaints);
  CheckArms(sweep, complaints);
  CheckSweep(sweep, study->run().data().partition().parts(), complaints);
  if (!problems->empty()) return;
  for (int i = 0; i < sweep.arm_size(); ++i) CheckRunsOf(*study, i, problems);
}

}  // namespace

absl::StatusOr<v1::StudyConfig> Load(absl::string_view text,
                                     const std::string& path,
                                     absl::Span<const std::string> overrides) {
  return LoadStudyConfig(text, path, overrides, Complete);
}

void MakeQuick(v1::StudyConfig* study) {
  study->set_name(study->name().substr(0, 58) + "-quick");
  v1::Stop& stop = *study->mutable_run()->mutable_stop();
  stop.set_rounds(std::max<int64_t>(1, stop.rounds() / 10));
  v1::Decentralization& sweep = *study->mutable_decentralization();
  sweep.set_repeats(std::min(sweep.repeats(), 3));
  auto& grid = *sweep.mutable_step_size();
  if (grid.size() <= 3) return;
  grid[1] = grid[grid.size() / 2];
  grid[2] = grid[grid.size() - 1];
  grid.Truncate(3);
}

absl::Status CheckExportedModel(const v1::StudyConfig& study, bool processes) {
  if (!study.run().model().has_exported()) return absl::OkStatus();
  const std::string& path = study.run().model().exported().path();
  PARLEY_ASSIGN_OR_RETURN(const auto file, ExportedFile::Read(path));
  if (file->classes() == 0 ||
      file->loss().measures == LossFacts::Measures::kNone) {
    return absl::InvalidArgumentError(absl::StrCat(
        "run.model must be a classifier: the study compares accuracy, which "
        "cannot be measured for ",
        path));
  }
  if (processes && file->learned() < file->spec().elements()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "--processes cannot be used with ", path,
        ": the study keeps buffers such as BatchNorm statistics per peer, but "
        "real peers average them"));
  }
  const int64_t batch = study.decentralization().total_batch(0);
  const int64_t fewest =
      file->fewest_rows() * study.run().data().partition().parts();
  if (batch < fewest) {
    return absl::InvalidArgumentError(
        absl::StrCat("decentralization.total_batch contains ", batch, ", but ",
                     path, " needs ", file->fewest_rows(),
                     " rows per peer; use at least ", fewest));
  }
  return absl::OkStatus();
}

absl::Status CheckBatchesFit(const v1::StudyConfig& study) {
  const Setting largest = SettingsOf(study).back();
  const int repeat = study.decentralization().tune() ? 0 : 1;
  v1::RunConfig run =
      MakeCell(RunOf(study, largest, largest.arms[0], 1, repeat)).config;
  PARLEY_ASSIGN_OR_RETURN(const DataFacts facts, ProbeData(run));
  StateFacts(facts, &run);
  run.set_precision(v1::FLOAT32);
  PARLEY_ASSIGN_OR_RETURN(const Partitioned<float> all,
                          LoadAllParts<float>(run));
  for (int64_t part = 0; part < all.parts(); ++part) {
    const int64_t rows = all.train(part).rows();
    if (rows >= run.local().sgd().batch_size()) continue;
    return absl::InvalidArgumentError(
        absl::StrCat("decentralization.total_batch contains ", largest.batch,
                     ", which needs ", run.local().sgd().batch_size(),
                     " rows per peer, but one peer has only ", rows,
                     " training rows; use a smaller total_batch"));
  }
  return absl::OkStatus();
}

}  // namespace parley::decentralization
