#include "tools/shared/training_script.h"

#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/child_process.h"
#include "common/base/machine.h"
#include "common/base/status_macros.h"
#include "common/setup/load.h"
#include "server/store/run_store.h"
#include "tools/shared/fellow.h"
#include "tools/shared/supervisor.h"

namespace parley {
namespace {

std::vector<std::string> ScriptWith(const LocalRun::Options& options,
                                    size_t site,
                                    std::vector<std::string> words) {
  words.insert(words.begin(), {"/usr/bin/env", "-u", "PARLEY_KIT",
                               absl::StrCat("PARLEY_PART=", site),
                               absl::StrCat("PARLEY_PARTS=", options.clients)});
  words.insert(words.end(), options.client.begin(), options.client.end());
  return words;
}

absl::Status WriteStartWithScript(const LocalRun::Options& options,
                                  const std::string& file) {
  absl::FPrintF(stderr, "writing the script's initial model to %s\n", file);
  const auto words = ScriptWith(options, 0, {"PARLEY_WRITE_START=" + file});
  const auto [script, error] = StartChild(words, {.output = STDERR_FILENO});
  if (error != 0) return absl::ErrnoToStatus(error, "cannot start the script");
  int status = 0;
  waitpid(script, &status, 0);
  if (access(file.c_str(), F_OK) == 0) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("the script ", DescribeExit(status),
                   " before a parley.torch.Site wrote ", file));
}

}  // namespace

absl::Status PrepareTrainingScript(std::optional<int64_t>& clients,
                                   LocalRun::Options& options) {
  const auto read = ReadWrittenRun(options.run_file, options.sets);
  if (!read.ok() || !read->written.has_loop()) return absl::OkStatus();
  const v1::RunConfig& run = read->written;
  const int32_t stated =
      run.has_gossip() ? run.data().partition().parts() : run.cohort().min();
  if (!clients && stated > 0)
    clients = std::max(stated, run.cohort().expected());
  if (options.client.empty() || clients.value_or(0) < 1) {
    return absl::InvalidArgumentError(
        absl::StrCat("a run with `loop` needs the number of sites and their "
                     "training script, as in: parley run ",
                     options.run_file, " --clients 2 -- python train.py"));
  }
  if (stated == 0) {
    options.sets.push_back(absl::StrCat(
        run.has_gossip() ? "data.partition.parts=" : "cohort.min=", *clients));
  }
  if (const int32_t parts = run.loop().parts(); parts > 0) {
    if (parts != *clients) {
      return absl::InvalidArgumentError(
          absl::StrCat("loop.parts is ", parts, ", so use --clients ", parts));
    }
    options.sets.emplace_back(
        "loop.parts=0");  // The scripts get PARLEY_PART instead.
  }
  options.scripts = true;
  options.clients = static_cast<int>(*clients);
  // A script may go on to evaluate or save the model.
  options.leave_grace = absl::InfiniteDuration();
  options.finish_grace = options.orphan_grace;
  PARLEY_ASSIGN_OR_RETURN(const std::string client, Fellow("parley-client"));
  setenv("PARLEY_BIN", std::filesystem::path(client).parent_path().c_str(),
         /*replace=*/0);
  const int64_t threads = std::max<int64_t>(1, UsableCores() / *clients);
  setenv("OMP_NUM_THREADS", absl::StrCat(threads).c_str(), /*replace=*/0);

  const std::string& file = run.start().file();
  if (options.resume || !absl::EndsWith(file, ".safetensors") ||
      access(file.c_str(), F_OK) == 0) {
    return absl::OkStatus();
  }
  return WriteStartWithScript(options, file);
}

std::vector<std::string> TrainingScriptCommand(const LocalRun::Options& options,
                                               size_t site,
                                               const std::string& name,
                                               const std::string& server) {
  std::error_code error;
  const std::string folder = std::filesystem::absolute(options.folder, error);
  return ScriptWith(
      options, site,
      {"PARLEY_SERVER=" + server, "PARLEY_NAME=" + name,
       absl::StrCat("PARLEY_STATE=", folder, "/clients/", name),
       "PARLEY_MAX_OFFLINE=20",
       "PARLEY_SAVE_MODEL=" +
           (options.gossip ? absl::StrCat(folder, "/", kModelFile) : "")});
}

}  // namespace parley
