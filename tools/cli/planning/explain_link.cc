#include "tools/cli/planning/explain_link.h"

#include <algorithm>
#include <atomic>
#include <cmath>
#include <ctime>
#include <memory>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "client/session/config_trainer.h"
#include "client/tasks/task_handler.h"
#include "common/base/clock.h"
#include "common/base/executor.h"
#include "common/base/machine.h"
#include "common/base/random.h"
#include "common/base/status_macros.h"
#include "common/config/defaults.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "common/features/descriptors/feature.h"
#include "common/features/fragments.h"
#include "common/features/rules/validate.h"
#include "common/setup/build.h"
#include "common/setup/start.h"
#include "common/wire/codec.h"
#include "server/round/run_model.h"

namespace parley {
namespace {

// Longer work is extrapolated from the share that was done in this time.
constexpr absl::Duration kTrialTime = absl::Seconds(1);
// A setting is suggested if it leaves at most this share of a round's time.
constexpr double kWorthSuggesting = 0.9;

// Returns the lesser of the wall time and the CPU time. The first is too long
// on a busy machine, and the second if several threads share the work.
double SecondsOfWork(absl::FunctionRef<void()> work) {
  const absl::Time begin = absl::Now();
  const std::clock_t cpu = std::clock();
  work();
  return std::min(absl::ToDoubleSeconds(absl::Now() - begin),
                  static_cast<double>(std::clock() - cpu) / CLOCKS_PER_SEC);
}

// Returns the time that a call of a Trainer takes in a round.
absl::StatusOr<double> TrialSeconds(
    absl::FunctionRef<absl::Status(const TrainTask&)> call) {
  std::atomic<bool> cancelled = false;
  std::atomic<double> fraction = 0;
  const std::unique_ptr<Clock> clock = MakeRealClock();
  clock->RunAt(clock->Now() + kTrialTime, [&cancelled] { cancelled = true; });
  TrainTask task;
  task.round = 1;
  task.cancelled = &cancelled;
  task.fraction = &fraction;
  absl::Status status;
  const double seconds = SecondsOfWork([&] { status = call(task); });
  if (absl::IsCancelled(status) && fraction > 0) return seconds / fraction;
  if (absl::IsCancelled(status)) {
    return absl::FailedPreconditionError(
        "cannot time this run's local work in a second; give the seconds of "
        "a round's training with --training");
  }
  PARLEY_RETURN_IF_ERROR(status);
  return seconds;
}

// Times the client with the most rows.
absl::Status TimeClient(const v1::RunConfig& config, const RunModel& model,
                        bool trains, RoundWork& work) {
  PARLEY_ASSIGN_OR_RETURN(const PlannedData data, PlannedDataOf(config));
  const auto largest = std::ranges::max_element(
      data.partition, {}, [](const auto& rows) { return rows.size(); });
  PARLEY_ASSIGN_OR_RETURN(
      const std::unique_ptr<Trainer> trainer,
      MakeConfigTrainer(config,
                        static_cast<int32_t>(largest - data.partition.begin()),
                        /*own_data=*/""));
  SpareVectors spares;
  ParameterVector parameters = AssembleParameters(
      model.spec, model.start,
      ParameterVector(model.spec.dtype(),
                      model.spec.elements() - model.shared.elements()),
      spares);
  const double models =
      static_cast<double>(1 + features::CostOf(config).trained_models);
  if (config.evaluation().held_out()) {
    PARLEY_ASSIGN_OR_RETURN(
        work.held_out, TrialSeconds([&](const auto& task) {
          return trainer->Evaluate(task, parameters).status();
        }));
    work.held_out *= models;
  }
  if (!trains) return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(work.training, TrialSeconds([&](TrainTask task) {
                            task.values["log_loss"] = 0;
                            return trainer->Train(task, parameters).status();
                          }));
  work.training *= models;
  return absl::OkStatus();
}

// Times the codec on random numbers, and on at most a million of them.
absl::Status TimeCodec(int64_t elements, double ratio, RoundWork& work) {
  const int64_t sample = std::clamp<int64_t>(elements, 1, 1 << 20);
  PARLEY_ASSIGN_OR_RETURN(
      ParameterSpec spec,
      ParameterSpec::Create(DType::kFloat32, {{"w", {sample}}}));
  ParameterVector values(DType::kFloat32, sample);
  Rng rng(1, "codec");
  for (float& value : values.As<float>()) {
    value = static_cast<float>(rng.Normal());
  }
  const Codec codec(std::move(spec), ratio);
  const double scale =
      static_cast<double>(elements) / static_cast<double>(sample);
  absl::StatusOr<std::string> coded;
  work.encoding = scale * SecondsOfWork([&] { coded = codec.Encode(&values); });
  absl::Status status = coded.status();
  PARLEY_RETURN_IF_ERROR(status);
  work.decoding =
      scale * SecondsOfWork([&] { status = codec.Decode(*coded, &values); });
  return status;
}

// Returns why Parley cannot time the run's training here, or an empty string.
std::string WhyUntimed(const v1::RunConfig& config) {
  if (config.model().has_custom()) return "its model has a trainer of its own";
  if (!config.data().has_train()) return "it has no data.train";
  if (SendsNoUpdates(config))
    return absl::StrCat("it sets ", WorkloadOf(config).setting);
  if (ProtectsRows(config)) return "it sets privacy.dp for rows";
  return "";
}

absl::StatusOr<RoundWork> TimeRoundWork(const v1::RunConfig& config,
                                        std::optional<double> training) {
  RoundWork work = {.training = training.value_or(0)};
  const std::string why = WhyUntimed(config);
  if (!why.empty() && !training) {
    return absl::FailedPreconditionError(absl::StrCat(
        "cannot time this run's training, because ", why,
        "; give the seconds of a round's training with --training"));
  }
  if (config.model().has_custom()) return work;
  ThreadPool pool(UsableCores());
  PARLEY_ASSIGN_OR_RETURN(const RunModel model,
                          MakeRunModel(config, /*start=*/true, &pool));
  if (model.evaluator != nullptr) {
    work.test_set =
        SecondsOfWork([&model] { model.evaluator->Evaluate(model.start); });
  }
  const bool trains = !training && !config.evaluation().only();
  if (why.empty() && (trains || config.evaluation().held_out())) {
    PARLEY_RETURN_IF_ERROR(TimeClient(config, model, trains, work));
  }
  return work;
}

struct Suggestion {
  std::string setting;  // As in a run file.
  v1::RunConfig config;
};

// Returns the settings for slow links that the run lacks and could have.
std::vector<Suggestion> SettingsToTry(const v1::RunConfig& config,
                                      const RunCosts& costs) {
  std::vector<Suggestion> all;
  const auto with = [&](std::string setting) -> v1::RunConfig& {
    return all.emplace_back(Suggestion{std::move(setting), config}).config;
  };
  if (config.has_gossip()) return all;
  if (!config.wire().has_compress()) {
    if (config.privacy().has_secure_sum()) {
      with("wire { compress { direction: DOWN } }")
          .mutable_wire()
          ->mutable_compress()
          ->set_direction(v1::Compress::DOWN);
    } else {
      with("wire { compress {} }").mutable_wire()->mutable_compress();
    }
  }
  if (!config.wire().overlap()) {
    with("wire { overlap: true }").mutable_wire()->set_overlap(true);
  }
  const auto all_at_once = static_cast<int32_t>(std::min<int64_t>(
      config.aggregation().has_fed_buff() ? costs.clients : costs.asked, 1024));
  with(absl::StrCat("limits { transfers: ", all_at_once, " }"))
      .mutable_limits()
      ->set_transfers(all_at_once);
  for (Suggestion& suggestion : all) FillDefaults(&suggestion.config);
  std::erase_if(all, [](const Suggestion& suggestion) {
    return !CheckRun(suggestion.config).ok();
  });
  return all;
}

std::string SecondsText(double seconds) {
  return absl::StrFormat("%.*f s", seconds < 10 ? 3 : 1, seconds);
}

}  // namespace

absl::StatusOr<LinkExplanation> ExplainLink(
    const v1::RunConfig& config, const RunCosts& costs, const SiteLink& link,
    std::optional<double> training_seconds) {
  PARLEY_ASSIGN_OR_RETURN(ParameterSpec spec, ModelSpecOf(config));
  if (config.has_loop()) spec = FragmentsOf(config, spec).back().spec;
  PARLEY_ASSIGN_OR_RETURN(RoundWork work,
                          TimeRoundWork(config, training_seconds));
  const auto predict =
      [&](const v1::RunConfig& run) -> absl::StatusOr<RoundTime> {
    if (run.wire().has_compress() && work.encoding == 0) {
      PARLEY_RETURN_IF_ERROR(
          TimeCodec(spec.elements(), run.wire().compress().ratio(), work));
    }
    return PredictRoundTime(run, costs, spec, work, link);
  };
  PARLEY_ASSIGN_OR_RETURN(const RoundTime time, predict(config));

  std::string text = absl::StrFormat(
      "\n# Estimated time if each site has %g Mb/s and a round trip of %g "
      "ms:\n",
      link.bits_per_second / 1e6, link.round_trip_seconds * 1e3);
  const auto line = [&text](absl::string_view what, absl::string_view value) {
    absl::StrAppendFormat(&text, "#   %-28s%s\n", what, value);
  };
  line("computing", absl::StrCat(SecondsText(time.computing),
                                 training_seconds ? "" : " on this machine"));
  line("sending", SecondsText(time.sending));
  line("waiting", SecondsText(time.waiting));
  line("time per round", SecondsText(time.round));

  std::string advice;
  Json suggestions = Json::Object();
  for (const Suggestion& suggestion : SettingsToTry(config, costs)) {
    PARLEY_ASSIGN_OR_RETURN(const RoundTime other, predict(suggestion.config));
    if (other.round >= kWorthSuggesting * time.round) continue;
    absl::StrAppendFormat(&advice, "#   %-27s %s per round\n",
                          suggestion.setting, SecondsText(other.round));
    suggestions.Set(suggestion.setting, other.round);
  }
  if (!advice.empty()) {
    absl::StrAppend(&text, "# Each of these settings would shorten a round:\n",
                    advice);
  }
  const double on_link = time.sending + time.waiting;
  if (work.training > 0 && on_link > 2 * time.computing &&
      (config.local().has_sgd() || config.local().has_gd())) {
    absl::StrAppendFormat(
        &text,
        "# The link takes %.0f times as long as the training. More local steps "
        "in\n# fewer rounds may reach the same accuracy sooner.\n",
        on_link / work.training);
  }
  return LinkExplanation{std::move(text),
                         Json::Object()
                             .Set("round_seconds", time.round)
                             .Set("computing_seconds", time.computing)
                             .Set("sending_seconds", time.sending)
                             .Set("waiting_seconds", time.waiting)
                             .Set("suggestions", std::move(suggestions))};
}

}  // namespace parley
