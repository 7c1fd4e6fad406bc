#include "server/host/parts/run_queue.h"

#include <algorithm>
#include <filesystem>
#include <functional>
#include <system_error>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "common/features/rules/fault_rules.h"
#include "common/features/rules/offered_datasets.h"
#include "common/features/rules/validate.h"
#include "common/features/rules/wanted_clients.h"
#include "common/features/run_gossip.h"
#include "common/setup/facts.h"
#include "common/setup/load.h"
#include "common/setup/probe_data.h"
#include "server/aggregators/script_functions.h"
#include "server/algorithms/hooks.h"
#include "server/assembly/installed_app.h"
#include "server/host/parts/default_secure_sum.h"
#include "server/round/run_model.h"

namespace parley {
namespace {

bool IsAbsolute(const std::string& path) {
  return std::filesystem::path(path).is_absolute();
}

absl::Status StillClosing(const std::string& run) {
  return absl::AbortedError(absl::StrCat(
      "run ", run, " is still closing its files; try again later"));
}

// Returns whether the name has the form NAME-N, which a queue gives its runs.
bool IsNumberedName(const std::string& name) {
  const size_t dash = name.find_last_not_of("0123456789");
  return dash < name.size() - 1 && name[dash] == '-';
}

// The files of a study's run are only for its members, and only for further
// runs of that study.
absl::Status CheckStudyPath(const std::string& queue,
                            const RunViewer& submitter,
                            const v1::RunConfig& config,
                            const std::string& path) {
  namespace fs = std::filesystem;
  std::error_code error;
  fs::path folder =
      fs::weakly_canonical(path.substr(0, path.find('\0')), error);
  if (error) folder = fs::path(path).lexically_normal();
  if (!folder.has_filename()) folder = folder.parent_path();
  while (folder.has_relative_path() &&
         !fs::equivalent(folder.parent_path(), queue, error)) {
    folder = folder.parent_path();
  }
  if (!folder.has_relative_path()) return absl::OkStatus();
  const absl::StatusOr<v1::RunStatus> source = ReadRunMembers(folder);
  // A study may get this folder before the submitted run starts.
  const bool is_unused = !submitter.is_operator &&
                         IsNumberedName(folder.filename()) &&
                         !fs::exists(folder, error);
  if (is_unused || (source.ok() && !submitter.Sees(*source))) {
    return absl::NotFoundError("there is no run in " + folder.string());
  }
  if (!source.ok() || !source->has_study() ||
      source->study().name() == config.study().name()) {
    return absl::OkStatus();
  }
  return absl::PermissionDeniedError(
      absl::StrCat(path, " belongs to the study ", source->study().name(),
                   ", so only a run of that study may use it"));
}

// Returns the submitted run, or all that is wrong with its file and its data.
absl::StatusOr<WrittenRun> ReadRun(const v1::SubmitRequest& request,
                                   const RunHostOptions& options,
                                   const PathCheck& check) {
  const std::vector<std::string> sets(request.sets().begin(),
                                      request.sets().end());
  PARLEY_ASSIGN_OR_RETURN(WrittenRun run,
                          LoadWrittenText(request.text(), request.path(), sets,
                                          request.folder(), check));
  // Sites cannot tell it from a survey's result, which every plan allows.
  if (run.config.has_study() &&
      !run.written.data().prepare().prepared().empty()) {
    return absl::InvalidArgumentError(
        "data.prepare.prepared cannot be set in a study, where the survey "
        "fills it in; remove it");
  }
  // Pinned sites rely on the survey to keep rare values out of such a model.
  if (run.config.has_choice() &&
      !(run.written.data().prepare().prepared().empty() &&
        run.written.model().class_names().empty())) {
    return absl::InvalidArgumentError(
        "with --target or `choice`, the survey fills in data.prepare.prepared "
        "and model.class_names; remove them");
  }
  for (v1::RunConfig* config : {&run.written, &run.config}) {
    config->mutable_tags()->MergeFrom(request.tags());
  }
  PARLEY_RETURN_IF_ERROR(CheckRun(run.config));
  PARLEY_RETURN_IF_ERROR(CheckHasNoFaults(run.config));
  if (WorkloadOf(run.config).has_app && !options.apps.empty()) {
    PARLEY_ASSIGN_OR_RETURN(
        const v1::Custom app,
        ResolveInstalledApp(options.apps, run.written.model().custom()));
    for (v1::RunConfig* config : {&run.written, &run.config}) {
      v1::Custom& own = *config->mutable_model()->mutable_custom();
      own.set_name(app.name());
      *own.mutable_params() = app.params();
    }
  } else {
    PARLEY_RETURN_IF_ERROR(CheckNeedsNoScript(run.config, options.strategies));
    PARLEY_RETURN_IF_ERROR(CheckHasPeers(run.config));
  }
  PARLEY_RETURN_IF_ERROR(MatchStartModel(&run.config));
  PARLEY_ASSIGN_OR_RETURN(const DataFacts facts, ProbeData(run.config));
  StateFacts(facts, &run.config);
  return run;
}

}  // namespace

absl::Status RunQueue::Restore() {
  PARLEY_ASSIGN_OR_RETURN(auto unfinished, folder_->Unfinished());
  absl::Status saved = folder_->CompleteEnds();
  PARLEY_ASSIGN_OR_RETURN(auto ended,
                          EndedRuns(folder_->path(), RunTable::kMaxEnded));
  ended.insert(ended.end(), folder_->unloadable().begin(),
               folder_->unloadable().end());
  {
    MutexLock lock(*mu_);  // No other thread uses the host yet.
    for (v1::RunStatus& status : ended) {
      runs_->Add(HostedRun::Ended(std::move(status)));
    }
    for (v1::RunConfig& config : unfinished) {
      const std::string name = config.name();
      const RunPtr run =
          HostedRun::Queued(std::move(config), FolderOf(name),
                            /*resume=*/true, folder_->SubmitterOf(name));
      run->stop_reason =
          ReadWhole(absl::StrCat(run->folder, "/", kStopFile)).value_or("");
      runs_->Add(run);
    }
  }
  if (saved.ok()) saved = Save();
  if (!IsDiskFull(saved)) return saved;
  // The old file serves meanwhile, because the folders show which runs ended.
  sequences_->RetryLater([this] { Compact(); });
  return absl::OkStatus();
}

absl::StatusOr<v1::SubmitReply> RunQueue::Submit(
    const RunViewer& submitter, const v1::SubmitRequest& request) {
  PARLEY_RETURN_IF_ERROR(CheckCanSubmit());
  if (!request.resume().empty()) return Resume(request.resume());
  if (!IsAbsolute(request.path()) || !IsAbsolute(request.folder())) {
    return absl::InvalidArgumentError(
        "protocol error (a bug or a Parley version mismatch): the path and "
        "folder of a submitted run must be absolute");
  }
  v1::SubmitReply reply;
  const PathCheck check =
      std::bind_front(CheckStudyPath, folder_->path(), submitter);
  absl::StatusOr<WrittenRun> submitted = ReadRun(request, *options_, check);
  if (const int32_t peers =
          submitted.ok() ? ConnectedPeersAboveMin(*submitted) : 0) {
    // The graph and other defaults depend on the number of peers.
    v1::SubmitRequest for_all = request;
    for_all.add_sets(absl::StrCat("cohort.min=", peers));
    submitted = ReadRun(for_all, *options_, check);
    if (!submitted.ok())
      submitted = TakesAllSitesError(submitted.status(), peers);
  }
  if (submitted.ok() && options_->has_certificates &&
      WantsSecureSum(submitted->config)) {
    v1::SubmitRequest secure = request;
    secure.add_sets("privacy.secure_sum={}");
    std::vector<v1::Register> clients;
    {
      MutexLock lock(*mu_);
      for (const v1::Register* client :
           router_->Eligible(CohortWithinStudy(submitted->config),
                             WantedOffer(submitted->config)))
        clients.push_back(*client);
    }
    ChooseSecureSum(
        clients, [&] { return ReadRun(secure, *options_, check); }, *submitted);
  }
  absl::Status added = submitted.status();
  if (added.ok()) {
    if (options_->has_certificates)
      HooksOf<ServerHooks>().suit_site_rules(*submitted);
    ExpectSitesWithDataset(submitted->config);
    added = folder_->Add(&*submitted, request.submitted_by());
  }
  if (absl::IsInvalidArgument(added) || !submitted.ok()) {
    reply.set_errors(std::string(added.message()));
    return reply;
  }
  PARLEY_RETURN_IF_ERROR(added);
  const std::string name = submitted->config.name();
  const RunPtr run =
      HostedRun::Queued(std::move(submitted->config), FolderOf(name),
                        /*resume=*/true, request.submitted_by());
  if (absl::Status saved = Save(name); !saved.ok()) {
    folder_->Drop(name);
    return saved;
  }
  return Enqueue(run);
}

absl::StatusOr<v1::SubmitReply> RunQueue::Resume(const std::string& name) {
  RunPtr ended;
  {
    MutexLock lock(*mu_);
    PARLEY_ASSIGN_OR_RETURN(ended, runs_->Choose(name));
    if (ended->stage == RunStage::kEnding ||
        (ended->stage == RunStage::kEnded && ended->driver != nullptr)) {
      return StillClosing(name);
    }
    if (ended->stage != RunStage::kEnded ||
        ended->status.state() == v1::FINISHED) {
      return absl::FailedPreconditionError(
          absl::StrCat("run ", name, " has neither been stopped nor failed"));
    }
  }
  PARLEY_ASSIGN_OR_RETURN(v1::RunConfig config, folder_->Reopen(name));
  {
    MutexLock lock(*mu_);
    runs_->Erase(ended);
  }
  const v1::SubmitReply reply =
      Enqueue(HostedRun::Queued(std::move(config), FolderOf(name),
                                /*resume=*/true, folder_->SubmitterOf(name)));
  Compact();
  return reply;
}

v1::SubmitReply RunQueue::Enqueue(const RunPtr& run) {
  v1::SubmitReply reply;
  MutexLock lock(*mu_);
  reply.set_run(run->name);
  reply.set_folder(run->folder);
  reply.set_position(static_cast<int32_t>(runs_->all().size()) -
                     runs_->Count(RunStage::kEnded));
  runs_->Add(run);
  publisher_->NotifyPollers();
  LogInfo("run ", run->name, " is queued");
  return reply;
}

absl::StatusOr<RemovedRun> RunQueue::Remove(const std::string& name) {
  RunPtr run;
  {
    MutexLock lock(*mu_);
    run = runs_->Find(name);
    const RunStage stage = run == nullptr ? RunStage::kEnded : run->stage;
    if (stage != RunStage::kEnded && stage != RunStage::kEnding) {
      return absl::FailedPreconditionError(absl::StrCat(
          "run ", name, " has not ended; stop it first with parley stop"));
    }
    if (stage == RunStage::kEnding ||
        (run != nullptr && run->driver != nullptr)) {
      return StillClosing(name);
    }
  }
  for (const v1::RunStatus& status : folder_->unloadable()) {
    if (status.run() != name || folder_->IsOver(name)) continue;
    PARLEY_RETURN_IF_ERROR(
        CheckNotNeeded(folder_->path(), name, /*may_be_queued=*/true));
    PARLEY_RETURN_IF_ERROR(folder_->WriteEnd(status));
  }
  absl::StatusOr<RemovedRun> removed = RemoveRun(folder_->path(), name);
  if (run != nullptr && absl::IsNotFound(removed.status())) {
    removed = RemovedRun{.summary = "its folder was already gone"};
  }
  if (!removed.ok()) return removed;
  LogInfo("removed run ", name, " (", removed->summary, ")");
  {
    MutexLock lock(*mu_);
    runs_->Erase(run);
    publisher_->NotifyPollers();
  }
  Compact();
  return removed;
}

void RunQueue::RemoveExpired() {
  if (!options_->keep_runs) return;
  const auto expired = ExpiredRuns(folder_->path(), *options_->keep_runs);
  if (!expired.ok()) {
    LogWarning("--keep-runs: ", expired.status().message());
    return;
  }
  for (const std::string& name : *expired) {
    const absl::StatusOr<RemovedRun> removed = Remove(name);
    if (removed.ok()) {
      if (options_->on_expired) options_->on_expired(name, *removed);
    } else if (!absl::IsFailedPrecondition(removed.status()) &&
               !absl::IsAborted(removed.status())) {  // These are still in use.
      LogWarning("--keep-runs: ", removed.status().message());
    }
  }
}

void RunQueue::Compact() {
  absl::Status saved = folder_->CompleteEnds();
  if (saved.ok()) saved = Save();
  if (IsDiskFull(saved)) {
    sequences_->RetryLater([this] { Compact(); });
  } else if (!saved.ok()) {
    LogError("cannot save the queue: ", saved.message());
  }
}

void RunQueue::WriteEnd(const v1::RunStatus& status) {
  const absl::Status written = folder_->WriteEnd(status);
  if (IsDiskFull(written)) {
    sequences_->RetryLater([this, status] { WriteEnd(status); });
  } else if (!written.ok()) {
    LogError(written.message());
  }
}

absl::Status RunQueue::CheckCanSubmit() {
  MutexLock lock(*mu_);
  if (runs_->closed()) {
    return absl::UnavailableError("the coordinator is shutting down");
  }
  if (runs_->Count(RunStage::kQueued) < kMaxQueued) return absl::OkStatus();
  return absl::ResourceExhaustedError(
      absl::StrCat("the queue is full: ", kMaxQueued, " runs are waiting"));
}

int32_t RunQueue::ConnectedPeersAboveMin(const WrittenRun& run) {
  const v1::RunConfig& config = run.config;
  if (!config.has_gossip() || config.data().has_train() ||
      run.written.data().partition().has_parts()) {
    return 0;
  }
  MutexLock lock(*mu_);
  const int32_t sites = router_->CountEligible(
      CohortWithinStudy(config), WantedOffer(config), /*trains=*/true);
  return sites > config.cohort().min() ? sites : 0;
}

void RunQueue::ExpectSitesWithDataset(v1::RunConfig& config) {
  const std::string dataset = WantedOffer(config);
  const v1::Cohort cohort = CohortWithinStudy(config);
  if (dataset.empty() || cohort.expected() > 0 || config.has_gossip() ||
      ChecksIn(config)) {
    return;
  }
  MutexLock lock(*mu_);
  const int32_t expected = std::min(router_->CountEligible(cohort, dataset),
                                    config.limits().clients());
  if (expected > cohort.min()) config.mutable_cohort()->set_expected(expected);
}

absl::Status RunQueue::Save(const std::string& added) {
  std::vector<std::string> names, ended;
  {
    MutexLock lock(*mu_);
    for (const RunPtr& run : runs_->all()) {
      names.push_back(run->name);
      if (run->stage == RunStage::kEnded) ended.push_back(run->name);
    }
  }
  // A run whose end could not be written stays, for the next coordinator.
  for (const std::string& name : ended) {
    if (folder_->IsOver(name)) std::erase(names, name);
  }
  if (!added.empty()) names.push_back(added);
  return folder_->Save(names);
}

}  // namespace parley
