#include "tools/cli/models/ensemble_source.h"

#include <algorithm>
#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/text_format.h"
#include "common/files/peer_models.h"

namespace parley {
namespace {

absl::StatusOr<std::set<std::string>> ListMembers(
    const std::filesystem::path& run, const std::string& moment) {
  std::error_code error;
  if (!std::filesystem::is_directory(run, error)) {
    return absl::NotFoundError(absl::StrCat(
        run.string(),
        " is not a folder: --ensemble needs the folder of a gossip run"));
  }
  const std::filesystem::path folder = run / kEnsembleFolder / moment;
  std::set<std::string> files;
  for (std::filesystem::directory_iterator entry(folder, error), end;
       !error && entry != end; entry.increment(error)) {
    // Copies that went through a Mac have a ._NAME beside each file.
    if (entry->path().extension() == ".safetensors" &&
        !absl::StartsWith(entry->path().filename().string(), "._")) {
      files.insert(entry->path().string());
    }
  }
  if (error && error != std::errc::no_such_file_or_directory) {
    return absl::ErrnoToStatus(error.value(), "cannot read " + folder.string());
  }
  if (files.size() >= 2) return files;
  if (files.size() == 1) {
    return absl::NotFoundError(
        absl::StrCat(folder.string(),
                     " has only one model, but --ensemble needs at least two; "
                     "copy the other peers' models into it"));
  }
  const auto has = [&](const char* other) {
    return moment != other &&
           std::filesystem::exists(run / kEnsembleFolder / other, error);
  };
  const char* advice =
      "to save each peer's model for --ensemble, train with gossip { "
      "keep_ensemble: true }; if the peers saved them elsewhere, copy the "
      "files into this folder";
  if (has(kAtEnd)) {
    advice =
        "the peers save them just before the step size first decays, which did "
        "not happen in this run; use --ensemble end";
  } else if (has(kBeforeDecay)) {
    advice =
        "the run has not finished; for the models that the peers saved "
        "earlier, just before the step size (learning rate) first decayed, use "
        "--ensemble before_decay";
  }
  return absl::NotFoundError(
      absl::StrCat("there are no models in ", folder.string(), ": ", advice));
}

bool AreOfOneModel(const SourcedModel& a, const SourcedModel& b) {
  const auto kind = [](const SourcedModel& source) {
    v1::RunConfig part = source.model.value_or(v1::RunConfig());
    // Each site has its own path to an exported model and name for the target.
    if (part.model().has_exported()) {
      part.mutable_model()->mutable_exported()->clear_path();
    }
    part.mutable_data()->clear_test();
    return OneLineText(part);
  };
  return a.parameters.spec == b.parameters.spec && kind(a) == kind(b);
}

}  // namespace

std::string SourcedEnsemble::Describe() const {
  std::string text =
      absl::StrCat("the models of ", members.size(), " peers ",
                   moment == kAtEnd ? "at the end of the run"
                                    : "before the step size decayed");
  if (rounds.size() == 1) {
    absl::StrAppend(&text, ", after round ", *rounds.begin());
  } else if (!rounds.empty()) {
    absl::StrAppend(&text, ", saved in different rounds, from ",
                    *rounds.begin(), " to ", *rounds.rbegin());
  }
  const uint64_t first = members[0].parameters.values.Hash();
  if (std::all_of(members.begin(), members.end(), [&](const auto& member) {
        return member.parameters.values.Hash() == first;
      })) {
    absl::StrAppend(&text, "; they are identical, so they never disagree");
  }
  return text;
}

void AddEnsembleFlag(Flags& flags, std::string* moment) {
  flags.Add("ensemble", moment, "WHEN",
            "Use the peers' models from a gossip run as an ensemble.\n"
            "WHEN is before_decay (before the step size first decayed)\n"
            "or end. MODEL must be the folder of a run with\n"
            "gossip.keep_ensemble.");
}

absl::Status CheckEnsembleFlag(const std::string& moment,
                               const ModelChoice& choice) {
  if (moment.empty()) return absl::OkStatus();
  if (moment != kBeforeDecay && moment != kAtEnd) {
    return absl::InvalidArgumentError(absl::StrCat("--ensemble must be ",
                                                   kBeforeDecay, " or ", kAtEnd,
                                                   ", got \"", moment, "\""));
  }
  if (choice.best || !choice.run.empty()) {
    return absl::InvalidArgumentError(
        "--ensemble needs a run folder and cannot be combined with --best or "
        "--run");
  }
  return absl::OkStatus();
}

absl::StatusOr<SourcedEnsemble> ReadEnsemble(const std::string& run,
                                             const std::string& moment) {
  PARLEY_ASSIGN_OR_RETURN(const auto files, ListMembers(run, moment));
  SourcedEnsemble ensemble;
  ensemble.moment = moment;
  for (const std::string& file : files) {
    PARLEY_ASSIGN_OR_RETURN(SourcedModel member, ReadModelOfRun(file, run));
    if (!member.model) {
      return absl::InvalidArgumentError(
          absl::StrCat(file,
                       " has parameters but no model description "
                       "(architecture); copy the run's run.textproto into ",
                       run));
    }
    if (!member.parameters.values.AllFinite()) {
      return absl::InvalidArgumentError(absl::StrCat(
          file,
          " has parameters that are not finite; move it out of the folder"));
    }
    if (!ensemble.members.empty() &&
        !AreOfOneModel(ensemble.members[0], member)) {
      return absl::InvalidArgumentError(
          absl::StrCat(ensemble.members[0].file, " and ", file,
                       " belong to different models; keep only one run's files "
                       "in the folder"));
    }
    if (member.round) ensemble.rounds.insert(*member.round);
    ensemble.members.push_back(std::move(member));
  }
  return ensemble;
}

}  // namespace parley
