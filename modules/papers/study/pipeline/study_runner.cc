#include "modules/papers/study/pipeline/study_runner.h"

#include <sys/resource.h>

#include <algorithm>
#include <cmath>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/executor.h"
#include "common/base/log.h"
#include "common/config/local_options.h"
#include "common/features/rules/ineffective_settings.h"
#include "common/files/file_io.h"
#include "common/report/round_report.h"
#include "common/wire/failure.h"
#include "modules/papers/study/pipeline/cell_folder.h"
#include "modules/statistics/math/interval.h"
#include "server/store/resumed_run.h"
#include "tools/sim/simulator.h"

namespace parley {
namespace {

// What a round costs besides its steps, and an exact local solve, in steps.
constexpr double kRoundCost = 100;
constexpr double kSolveCost = 100;
// A cell that has gone on for so long tells its own time best.
constexpr absl::Duration kOwnRateAfter = absl::Seconds(2);

constexpr char kCpuSecondsFile[] = "cpu_seconds";

// Returns the CPU time of this process and of its children that have ended.
double ProcessCpuSeconds() {
  absl::Duration total;
  for (const auto who : {RUSAGE_SELF, RUSAGE_CHILDREN}) {
    rusage usage = {};
    getrusage(who, &usage);
    total += absl::DurationFromTimeval(usage.ru_utime) +
             absl::DurationFromTimeval(usage.ru_stime);
  }
  return absl::ToDoubleSeconds(total);
}

CellState EndState(const v1::RunStatus& status) {
  CellState state;
  state.rounds = status.round();
  switch (status.state()) {
    case v1::FINISHED:
      state.kind = CellState::kFinished;
      break;
    case v1::STOPPED:
      state.kind = CellState::kStopped;
      break;
    default:
      state.kind = CellState::kFailed;
  }
  if (state.kind != CellState::kFinished) state.reason = status.detail();
  state.diverged = state.kind == CellState::kFailed &&
                   status.cause().code() == v1::Cause::DIVERGED;
  // Removes the advice of HowToResume, for which a status has no field of its
  // own. The study resumes its cells itself, and groups equal reasons.
  for (const char* advice : {". The run folder has", ". To continue once"}) {
    state.reason = state.reason.substr(0, state.reason.find(advice));
  }
  return state;
}

}  // namespace

const char* NameOf(CellState::Kind kind) {
  switch (kind) {
    case CellState::kWaiting:
    case CellState::kRunning:
      return "waiting";
    case CellState::kFinished:
      return "finished";
    case CellState::kFailed:
      return "failed";
    case CellState::kStopped:
      return "interrupted";
  }
  return "";
}

bool HasDivergedPeer(const RoundReport& report) {
  return absl::c_any_of(report.refused, [](const Refusal& lost) {
    return CauseNamed(lost.cause).code() == v1::Cause::DIVERGED;
  });
}

double CpuSecondsOfCell(const std::string& folder) {
  const auto text = ReadWhole(absl::StrCat(folder, "/", kCpuSecondsFile));
  double seconds = 0;
  return text.ok() && absl::SimpleAtod(*text, &seconds) ? seconds : kNoNumber;
}

double CostOf(const v1::RunConfig& config) {
  const int64_t steps = SolverOptionsOf(config.local()).steps;
  const double cost = steps > 0 ? static_cast<double>(steps) : kSolveCost;
  return static_cast<double>(config.stop().rounds()) * (cost + kRoundCost);
}

CellState StateOfCell(const std::string& folder, const Cell& cell) {
  const auto end = EndOfCell(folder, cell);
  if (!end.ok()) return {};
  CellState state = EndState(*end);
  state.seconds = end->seconds();
  return state;
}

std::vector<CellState> StatesOfFinished(const std::vector<Cell>& cells,
                                        const std::string& folder,
                                        const CellRules& rules) {
  std::vector<CellState> states(cells.size());
  for (size_t i = 0; i < cells.size(); ++i) {
    CellState state = StateOfCell(CellFolder(folder, cells[i]), cells[i]);
    if (!rules.IsDone(state)) continue;
    state.reused = true;
    state.seconds = 0;
    states[i] = std::move(state);
  }
  return states;
}

StudyRunner::StudyRunner(const std::vector<Cell>& cells, Options options)
    : cells_(cells),
      options_(std::move(options)),
      states_(StatesOfFinished(cells, options_.folder, options_.rules)),
      began_(cells.size()),
      cpu_seconds_(cells.size()) {}

void StudyRunner::Run() {
  std::vector<size_t> open;
  for (size_t i = 0; i < cells_.size(); ++i) {
    MutexLock lock(mu_);
    if (states_[i].kind == CellState::kWaiting) open.push_back(i);
  }
  if (options_.threads == 1) {
    for (const size_t i : open) RunCell(i);
    return;
  }
  ThreadPool pool(options_.threads);  // its end waits for all
  for (const size_t i : open) pool.Post([this, i] { RunCell(i); });
}

void StudyRunner::Stop() {
  MutexLock lock(mu_);
  stopping_ = true;
}

bool StudyRunner::stopping() const {
  MutexLock lock(mu_);
  return stopping_;
}

std::vector<CellState> StudyRunner::states() const {
  MutexLock lock(mu_);
  return states_;
}

void StudyRunner::Change(size_t index, CellState state) {
  {
    MutexLock lock(mu_);
    ChargeCpuTime();
    states_[index] = state;
  }
  if (options_.on_change) options_.on_change(index, state);
}

void StudyRunner::ChargeCpuTime() {
  const double before = std::exchange(charged_seconds_, ProcessCpuSeconds());
  std::vector<size_t> running;
  for (size_t i = 0; i < states_.size(); ++i) {
    if (states_[i].kind == CellState::kRunning) running.push_back(i);
  }
  for (const size_t i : running) {
    cpu_seconds_[i] +=
        (charged_seconds_ - before) / static_cast<double>(running.size());
  }
}

absl::Status StudyRunner::SaveCpuTime(size_t index, const std::string& folder) {
  double seconds = CpuSecondsOfCell(folder);
  if (std::isnan(seconds)) seconds = 0;
  {
    MutexLock lock(mu_);
    ChargeCpuTime();
    seconds += cpu_seconds_[index];
  }
  return ReplaceFile(absl::StrCat(folder, "/", kCpuSecondsFile),
                     absl::StrCat(seconds, "\n"));
}

void StudyRunner::RunCell(size_t index) {
  if (stopping()) return;
  const Cell& cell = cells_[index];
  const std::string folder = CellFolder(options_.folder, cell);
  const absl::Time begin = absl::Now();
  {
    MutexLock lock(mu_);
    began_[index] = begin;
  }
  CellState running;
  running.kind = CellState::kRunning;
  Change(index, std::move(running));
  std::string warning;  // a failed run's own reason may only say what it led to
  absl::Status ran = PrepareCellFolder(folder, cell);
  if (ran.ok()) {
    const auto& only_simulated = options_.rules.only_simulated;
    ran = !options_.run || (only_simulated && only_simulated(cell))
              ? SimulateCell(index, folder, &warning)
              : options_.run(cell, folder);
    if (options_.rules.records_cpu_time) {
      const absl::Status saved = SaveCpuTime(index, folder);
      if (!saved.ok() && options_.say) {
        options_.say(absl::StrCat(cell.name, ": ", saved.message()));
      }
    }
  }
  const auto end = EndOfCell(folder, cell);
  CellState state;
  if (end.ok()) {
    state = EndState(*end);
  } else {
    state.kind = stopping() ? CellState::kStopped : CellState::kFailed;
    state.reason = std::string((ran.ok() ? end.status() : ran).message());
    state.diverged = CauseOf(ran).code() == v1::Cause::DIVERGED;
  }
  if (state.kind == CellState::kFailed && !warning.empty()) {
    absl::StrAppend(&state.reason, "; first warning: ", warning);
  }
  state.seconds = absl::ToDoubleSeconds(absl::Now() - begin);
  // Whoever stopped it did so to the study, too.
  if (state.kind == CellState::kStopped) Stop();
  Change(index, std::move(state));
}

void StudyRunner::TakeShare(size_t index, double share) {
  MutexLock lock(mu_);
  CellState& state = states_[index];
  // What came before, such as the search for a reference, comes once.
  if (state.rounds == 0 && state.share == 0) began_[index] = absl::Now();
  state.share = share;
}

absl::Status StudyRunner::SimulateCell(size_t index, const std::string& folder,
                                       std::string* first_warning) {
  const Cell& cell = cells_[index];
  SimulatorOptions options;
  options.config = cell.config;
  options.folder = folder;
  options.resume = HasBegun(folder);
  options.on_round = [this, index](const RoundReport& report) {
    MutexLock lock(mu_);
    states_[index].rounds = report.round;
    states_[index].share = 0;
  };
  options.on_share = [this, index](double share) { TakeShare(index, share); };
  options.keep_going = [this] {
    if (options_.interrupted && options_.interrupted()) Stop();
    return !stopping();
  };
  const std::vector<std::string> of_settings = IneffectiveSettings(cell.config);
  options.say = [&, this](LogLevel level, const std::string& text) {
    if (level == LogLevel::kInfo || stopping()) return;
    // A warning about a setting must not hide why the run fails later.
    if (!absl::c_linear_search(of_settings, text)) {
      MutexLock lock(mu_);
      if (!first_warning->empty()) return;  // what it led to, or the same
      *first_warning = text;
    }
    if (!options_.say) return;
    options_.say(absl::StrCat(cell.name, ": ", text));
  };
  if (options_.rules.simulate) {
    return options_.rules.simulate(std::move(options));
  }
  return Simulate(std::move(options)).status();
}

double StudyRunner::DoneOf(size_t index) const {
  const CellState& state = states_[index];
  return std::min(
      1.0, (static_cast<double>(state.rounds) + state.share) /
               static_cast<double>(cells_[index].config.stop().rounds()));
}

double StudyRunner::RateOf(size_t index) const {
  const absl::Time now = absl::Now();
  if (states_[index].kind == CellState::kRunning && DoneOf(index) > 0 &&
      now - began_[index] > kOwnRateAfter) {
    return absl::ToDoubleSeconds(now - began_[index]) /
           (DoneOf(index) * CostOf(cells_[index].config));
  }
  double seconds[2] = {0, 0}, costs[2] = {0, 0};  // of all, of its kind
  for (size_t i = 0; i < cells_.size(); ++i) {
    const CellState& state = states_[i];
    double spent = state.seconds, cost = CostOf(cells_[i].config);
    if (state.kind == CellState::kRunning && DoneOf(i) > 0) {
      spent = absl::ToDoubleSeconds(now - began_[i]);
      cost *= DoneOf(i);
    } else if (state.kind != CellState::kFinished || state.reused) {
      continue;
    }
    const bool same = cells_[i].config.local().kind_case() ==
                      cells_[index].config.local().kind_case();
    for (int k = 0; k < (same ? 2 : 1); ++k) {
      seconds[k] += spent;
      costs[k] += cost;
    }
  }
  if (costs[1] > 0) return seconds[1] / costs[1];
  return costs[0] > 0 ? seconds[0] / costs[0] : 0;
}

absl::Duration StudyRunner::Remaining() const {
  MutexLock lock(mu_);
  double seconds = 0;
  for (size_t i = 0; i < cells_.size(); ++i) {
    const CellState& state = states_[i];
    if (state.kind != CellState::kWaiting &&
        state.kind != CellState::kRunning) {
      continue;
    }
    seconds += RateOf(i) * CostOf(cells_[i].config) * (1 - DoneOf(i));
  }
  return absl::Seconds(seconds / options_.threads);
}

}  // namespace parley
