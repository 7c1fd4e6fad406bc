#include "server/round/round_context.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/shell_word.h"
#include "common/config/run_queries.h"
#include "common/config/run_text.h"
#include "common/config/workload.h"
#include "common/features/client_state.h"
#include "common/features/compression.h"
#include "server/round/round_program.h"

namespace parley {
namespace {

std::optional<Fleet> TakeFleet(RoundMachineOptions& options) {
  if (!ChecksIn(options.config) || !options.script.empty()) return std::nullopt;
  Fleet fleet(
      DeviceTable(options.checkpoint, std::exchange(options.seen_devices, {})));
  std::string().swap(*options.checkpoint.mutable_devices());
  return fleet;
}

}  // namespace

RoundContext::RoundContext(RoundMachineOptions given,
                           RegistryOptions registry_options)
    : fleet(TakeFleet(given)),
      options(std::move(given)),
      registry(std::move(registry_options)),
      out(options.run, options.term),
      transfers(
          std::max(1, options.config.limits().transfers()), &registry, &out,
          [this](TransferEffect effect) {
            std::visit([this](auto& e) { out.Add(std::move(e)); }, effect);
          }),
      fragments(FragmentsOf(options.config, options.spec)) {
  if (CompressesDownloads(options.config) || options.config.has_loop()) {
    history.emplace(options.committed_rounds,
                    fragments.back().end * SizeOf(options.spec.dtype()),
                    ClientsDeriveStart(options.config));
  }
  max_coded_update = MaxCodedBytes(UploadCodecs(options.config, options.spec));
}

bool IsLastRound(const v1::RunConfig& config, int64_t round) {
  return round >= config.stop().rounds() && !EndsItself(config);
}

bool EvaluationIsDue(const v1::RunConfig& config, const Round& round,
                     bool changed) {
  const int64_t every = config.evaluation().every();
  return IsLastRound(config, round.number) || !round.finished.empty() ||
         (changed && every > 0 && round.number % every == 0);
}

std::string ContinuesIn(absl::Duration left, absl::string_view what) {
  if (left <= absl::ZeroDuration() || left == absl::InfiniteDuration())
    return "";
  return absl::StrCat("; ", what, " in ",
                      absl::ToInt64Seconds(absl::Ceil(left, absl::Seconds(1))),
                      " s");
}

std::string HowToResume(const RoundContext& context, int64_t round) {
  const std::string& folder = context.options.folder;
  if (folder.empty() || WorkloadOf(context.options.config).has_app) return "";
  return absl::StrCat(round > 1 ? ". The run folder has the latest model" : "",
                      ". To continue once this is resolved, use `parley run "
                      "--resume` for a local run, "
                      "`parley submit --resume` in a queue, or else run: "
                      "parley-server --resume --dir ",
                      ShellWord(folder));
}

std::string HowToStartAnew(const RoundContext& context, int64_t round) {
  const std::string& folder = context.options.folder;
  if (folder.empty()) return "";
  const bool from_model = round > 1 && context.requirements.accepts_start;
  const v1::RunConfig& config = context.options.config;
  const int32_t min = std::max(static_cast<int32_t>(context.registry.size()),
                               context.requirements.min_clients);
  return absl::StrCat(
      ". To start a new run with other clients",
      from_model ? " from the latest model" : "",
      ", add this coordinator's other flags to: parley-server --run-file ",
      ShellWord(absl::StrCat(folder, "/", kWrittenFile)),
      " --set cohort.min=", min,
      config.cohort().min_to_continue() > min
          ? absl::StrCat(" --set cohort.min_to_continue=", min)
          : "",
      from_model ? " --set " + ShellWord("start.run=" + folder) : "");
}

std::string NoBudgetFor(int64_t round, int64_t updates_per_client) {
  return absl::StrCat("too few clients have privacy budget left for round ",
                      round, " (updates per client: ", updates_per_client, ")");
}

bool SameTask(const v1::TaskId& a, const v1::TaskId& b) {
  return a.run() == b.run() && a.term() == b.term() && a.round() == b.round() &&
         a.phase() == b.phase() && a.client() == b.client() &&
         a.attempt() == b.attempt();
}

void SendVerdict(Outbox& out, const Client& client, const v1::TaskId& task,
                 bool accepted, absl::string_view reason) {
  v1::ServerMessage message;
  v1::Verdict& verdict = *message.mutable_verdict();
  *verdict.mutable_task() = task;
  verdict.set_accepted(accepted);
  verdict.set_reason(std::string(reason));
  out.Send(client, std::move(message));
}

v1::TaskOver MakeTaskOver(const v1::TaskId& task, bool counted,
                          absl::string_view reason) {
  v1::TaskOver over;
  *over.mutable_task() = task;
  over.set_counted(counted);
  over.set_reason(std::string(reason));
  return over;
}

void SendTaskOver(Outbox& out, Client& client, const v1::TaskId& task,
                  bool counted, absl::string_view reason) {
  client.last_over = MakeTaskOver(task, counted, reason);
  RepeatTaskOver(out, client);
}

void RepeatTaskOver(Outbox& out, Client& client) {
  v1::ServerMessage message;
  *message.mutable_task_over() = *client.last_over;
  client.last_over_told = out.Send(client, std::move(message));
}

void AnswerLate(Outbox& out, Client& client, const v1::TaskId& task) {
  const bool known =
      client.last_over && SameTask(client.last_over->task(), task);
  const bool counted = known && client.last_over->counted();
  const std::string reason =
      known ? client.last_over->reason()
            : "late: the coordinator has ended or restarted this work";
  SendVerdict(out, client, task, counted, reason);
  v1::ServerMessage message;
  *message.mutable_task_over() = MakeTaskOver(task, counted, reason);
  out.Send(client, std::move(message));
}

}  // namespace parley
