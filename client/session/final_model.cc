#include "client/session/final_model.h"

#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <system_error>

#include "absl/cleanup/cleanup.h"
#include "absl/functional/function_ref.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "client/session/model_file.h"
#include "client/session/personal_model_file.h"
#include "client/session/site_results.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/features/client_state.h"
#include "common/files/file_io.h"
#include "common/files/safetensors.h"
#include "common/setup/model_notes.h"

namespace parley {
namespace {

constexpr uint64_t kMaxModelHeaderBytes = 100'000'000;  // As in safetensors.
constexpr uint64_t kMaxResultBytes = 32 << 20;
constexpr absl::Duration kFinalModelPatience = absl::Minutes(1);
constexpr absl::Duration kFinalModelPause = absl::Milliseconds(250);

absl::Status ReadResultFile(
    CoordinatorTransport& transport, const std::string& run, v1::RunFile file,
    uint64_t max_bytes, const std::function<bool()>& goes_on,
    absl::FunctionRef<absl::Status(absl::string_view)> append) {
  uint64_t size = 0;
  const auto cancelled = absl::CancelledError("the client is shutting down");
  absl::Time progress = absl::Now();
  const auto take = [&](absl::string_view bytes) {
    if (!goes_on()) return absl::Status(cancelled);
    if (size + bytes.size() > max_bytes) {
      return absl::DataLossError(file == v1::RUN_FILE_FINAL_MODEL
                                     ? "the file is larger than the run's model"
                                     : "the report is larger than 32 MiB");
    }
    progress = absl::Now();
    size += bytes.size();
    return append(bytes);
  };
  while (goes_on()) {
    absl::Status status = transport.ReadModelFile(run, file, size, take);
    if (absl::IsResourceExhausted(status) && !IsDiskFull(status)) {
      progress = absl::Now();  // The coordinator is serving other sites.
    } else if (!absl::IsUnavailable(status) &&
               !absl::IsDeadlineExceeded(status)) {
      return status;
    }
    if (absl::Now() - progress > kFinalModelPatience) return status;
    absl::SleepFor(kFinalModelPause);
  }
  return absl::Status(cancelled);
}

// Also downloads the graph of an exported model if `exported` is empty.
absl::Status DownloadFinalModel(CoordinatorTransport& transport,
                                const SessionDriverOptions& options,
                                const std::string& run, uint64_t model_bytes,
                                const std::string& path,
                                const std::string& exported,
                                const std::function<bool()>& goes_on) {
  PARLEY_RETURN_IF_ERROR(PrepareModelFile(path, ""));
  // Several clients of one machine may be given the same path.
  const std::string part = absl::StrCat(path, ".", getpid(), ".part");
  std::error_code error;
  const absl::Cleanup remove = [&] { std::filesystem::remove(part, error); };
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileAppender::Open(part));
  PARLEY_RETURN_IF_ERROR(file->Cut(0));
  const uint64_t max_bytes = kMaxModelHeaderBytes + model_bytes;
  PARLEY_RETURN_IF_ERROR(ReadResultFile(
      transport, run, v1::RUN_FILE_FINAL_MODEL, max_bytes, goes_on,
      [&](absl::string_view bytes) { return file->Append(bytes); }));
  PARLEY_ASSIGN_OR_RETURN(const FileNotes notes, ReadFileNotes(part));
  std::shared_ptr<const ModelFile> graph;
  if (auto config = ModelOfNotes(notes);
      exported.empty() && config.ok() && config->model().has_exported()) {
    config->set_name(run);
    PARLEY_ASSIGN_OR_RETURN(
        graph, FetchModelFile(
                   transport, *config,
                   {options.state_folder, options.max_model_bytes, goes_on}));
  }
  PARLEY_RETURN_IF_ERROR(file->Sync());
  const std::string graph_file = graph ? graph->path() : exported;
  if (path != options.save_model) {
    PARLEY_RETURN_IF_ERROR(KeepEarlierResult(path, std::ifstream(part)));
    PARLEY_RETURN_IF_ERROR(
        KeepEarlierResult(path + ".onnx", std::ifstream(graph_file)));
  }
  PARLEY_RETURN_IF_ERROR(PrepareModelFile(path, graph_file));
  std::filesystem::rename(part, path, error);
  if (error) return FileError("write", path);
  return SyncFolder(std::filesystem::absolute(path, error).parent_path());
}

// Gives a site that has missed the end of a run its personal model of the best
// round. The shared model's notes say which round that was.
absl::Status SettlePersonalModel(CoordinatorTransport& transport,
                                 const SessionDriverOptions& options,
                                 const std::string& run,
                                 const std::function<bool()>& goes_on) {
  const std::string path =
      FindUnsettledPersonalModel(options.state_folder, run);
  if (path.empty()) return absl::OkStatus();
  const std::string shared = path + ".shared";
  const absl::Cleanup remove = [&] {
    for (const char* ending : {"", ".onnx"})
      RemoveFile(shared + ending).IgnoreError();
  };
  PARLEY_RETURN_IF_ERROR(DownloadFinalModel(
      transport, options, run, options.max_model_bytes, shared, "", goes_on));
  PARLEY_ASSIGN_OR_RETURN(FileNotes notes, ReadFileNotes(shared));
  int64_t round = 0;
  if (!absl::SimpleAtoi(notes[kRoundNote], &round))
    return absl::DataLossError("the final model does not state its round");
  return RestoreBestPersonalModel(path, round);
}

absl::StatusOr<std::string> ReadResults(CoordinatorTransport& transport,
                                        const std::string& run,
                                        const std::function<bool()>& goes_on) {
  std::string json;
  PARLEY_RETURN_IF_ERROR(
      ReadResultFile(transport, run, v1::RUN_FILE_SITE_RESULTS, kMaxResultBytes,
                     goes_on, [&](absl::string_view bytes) {
                       absl::StrAppend(&json, bytes);
                       return absl::OkStatus();
                     }));
  return json;
}

absl::Status DownloadReport(CoordinatorTransport& transport,
                            const std::string& state_folder,
                            const v1::RunConfig& config,
                            const std::function<bool()>& goes_on) {
  PARLEY_ASSIGN_OR_RETURN(const std::string json,
                          ReadResults(transport, config.name(), goes_on));
  return SaveResults(state_folder, config, json);
}

// Returns NotFound if the coordinator has nothing new for this site.
absl::Status Settle(CoordinatorTransport& transport,
                    const SessionDriverOptions& options, OwedResults::Debt debt,
                    const std::function<bool()>& goes_on) {
  const std::string& run = debt.config.name();
  if (!debt.lacks_report && !debt.stop_mark.empty()) {
    PARLEY_ASSIGN_OR_RETURN(const std::string json,
                            ReadResults(transport, run, goes_on));
    if (MarkOfResults(json) != debt.stop_mark) {
      debt.lacks_report = true;
      debt.lacks_model = debt.config.gossip().send_result();
    } else if (!debt.lacks_model) {
      return absl::NotFoundError("the run has not been resumed");
    }
  }
  PARLEY_RETURN_IF_ERROR(SettlePersonalModel(transport, options, run, goes_on));
  if (debt.lacks_model) {
    PARLEY_RETURN_IF_ERROR(DownloadFinalModel(
        transport, options, run, options.max_model_bytes,
        FinalModelPath("", options.state_folder, run), "", goes_on));
  }
  if (!debt.lacks_report) return absl::OkStatus();
  return DownloadReport(transport, options.state_folder, debt.config, goes_on);
}

}  // namespace

std::string FinalModelPath(const std::string& save_model,
                           const std::string& state_folder,
                           const std::string& run) {
  if (!save_model.empty() || state_folder.empty()) return save_model;
  return ResultsStem(state_folder, run) + ".safetensors";
}

absl::Status PrepareModelFile(const std::string& path,
                              const std::string& exported) {
  std::error_code error;
  PARLEY_RETURN_IF_ERROR(
      MakeFolders(std::filesystem::absolute(path, error).parent_path()));
  if (exported.empty()) return absl::OkStatus();
  PARLEY_ASSIGN_OR_RETURN(const std::string bytes, ReadWhole(exported));
  return ReplaceFile(path + ".onnx", bytes);
}

FinalModelOutcome ReceiveFinalModel(CoordinatorTransport& transport,
                                    v1::Goodbye::FinalModel offer,
                                    const SessionDriverOptions& options,
                                    const v1::Registered& run,
                                    const ParameterSpec& spec,
                                    const std::string& exported,
                                    const std::function<bool()>& goes_on) {
  const v1::RunConfig& config = run.config();
  const std::string asked = HasPersonalModels(config) ? "" : options.save_model;
  const std::string path =
      FinalModelPath(asked, options.state_folder, config.name());
  // A peer saves its model itself, and so does a client with personal layers.
  if (path.empty() || config.has_gossip() || HasPersonalLayers(config)) {
    return {};
  }
  const LogLevel level = asked.empty() ? LogLevel::kInfo : LogLevel::kWarning;
  const std::string missing =
      asked.empty() ? "no model was saved: "
                    : absl::StrCat("--save-model did not write ", asked, ": ");
  if (offer == v1::Goodbye::WITHHELD) {
    return {level,
            missing + "the run withholds its final model from the sites"};
  }
  if (offer != v1::Goodbye::OFFERED || !HasModel(config)) {
    // A loop reports this itself.
    if (asked.empty() || config.has_loop()) return {};
    return {level, missing + (!HasModel(config)
                                  ? "the run only describes the data"
                                  : "this client did not see the run finish")};
  }
  const absl::Status status = DownloadFinalModel(
      transport, options, config.name(), spec.elements() * SizeOf(spec.dtype()),
      path, exported, goes_on);
  if (status.ok()) {
    FileNotes notes = ReadFileNotes(path).value_or(FileNotes());
    return {.text = absl::StrCat("saved the final model to ", path,
                                 notes.contains(kBestNote)
                                     ? "; it is from the run's best round, " +
                                           Printable(notes[kRoundNote], 20)
                                     : "")};
  }
  return {LogLevel::kWarning,
          absl::StrCat(missing, Printable(status.message())),
          !asked.empty() && !run.more_runs() && !absl::IsCancelled(status)};
}

FinalModelOutcome ReceiveFleetModel(CoordinatorTransport& transport,
                                    const SessionDriverOptions& options,
                                    const std::string& run, absl::Time end,
                                    bool personal,
                                    const std::function<bool()>& goes_on) {
  // A site may keep the model of one of its own runs in that file.
  const bool is_taken =
      !options.once && access(options.save_model.c_str(), F_OK) == 0;
  const std::string path =
      FinalModelPath(personal || is_taken ? "" : options.save_model,
                     options.state_folder, run);
  struct stat file = {};
  if (path.empty() || (stat(path.c_str(), &file) == 0 && file.st_size > 0 &&
                       absl::TimeFromTimespec(file.st_mtim) >= end)) {
    return {};
  }
  const absl::Status status = DownloadFinalModel(
      transport, options, run, options.max_model_bytes, path, "", goes_on);
  if (status.ok()) {
    return {.text = absl::StrCat("saved the final model of run ", run, " to ",
                                 path)};
  }
  return {LogLevel::kWarning,
          absl::StrCat("cannot save the final model of run ", run, " to ", path,
                       ": ", Printable(status.message()))};
}

FinalModelOutcome ReceiveResults(CoordinatorTransport& transport,
                                 const std::string& state_folder,
                                 const v1::RunConfig& config,
                                 const std::function<bool()>& goes_on) {
  const absl::Status status =
      DownloadReport(transport, state_folder, config, goes_on);
  if (!status.ok()) {
    return {LogLevel::kWarning,
            "no report was saved: " + Printable(status.message())};
  }
  return {.text = absl::StrCat("saved the report and its tables to ",
                               ResultsStem(state_folder, config.name()), ".*")};
}

std::vector<FinalModelOutcome> ReceiveOwedResults(
    CoordinatorTransport& transport, const SessionDriverOptions& options,
    absl::Time now, const std::function<bool()>& goes_on) {
  std::vector<FinalModelOutcome> outcomes;
  const std::string& state = options.state_folder;
  for (const OwedResults::Debt& debt : options.owed_results->TakeDue(now)) {
    const std::string& run = debt.config.name();
    const absl::Status status = Settle(transport, options, debt, goes_on);
    // NotFound means that the run has not finished, and PermissionDenied that
    // its results are not for this site.
    const bool is_final = status.ok() && MarkOfSavedStop(state, run).empty();
    if (is_final || absl::IsPermissionDenied(status))
      options.owed_results->Forget(run);
    if (status.ok()) {
      outcomes.push_back(
          {.text = absl::StrCat("saved the results of run ", run, " to ",
                                ResultsStem(state, run), ".*")});
    } else if (!absl::IsNotFound(status) && !absl::IsCancelled(status) &&
               !absl::IsPermissionDenied(status)) {
      outcomes.push_back({LogLevel::kWarning,
                          absl::StrCat("cannot save the results of run ", run,
                                       ": ", Printable(status.message()))});
    }
  }
  return outcomes;
}

}  // namespace parley
