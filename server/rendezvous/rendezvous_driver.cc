#include "server/rendezvous/rendezvous_driver.h"

#include <optional>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/files/peer_models.h"
#include "common/report/gossip_facts.h"
#include "common/setup/start.h"
#include "common/wire/spec.h"
#include "server/registry/registry.h"
#include "server/rendezvous/start_file.h"
#include "server/run/run_files.h"

namespace parley {
namespace {

// How the run in the folder ended, where no peer of it will come again.
std::optional<v1::RunStatus> EndedBefore(const BasicDriverOptions& options) {
  if (!options.resume) return std::nullopt;
  const auto text = ReadWhole(absl::StrCat(options.folder, "/", kStatusFile));
  if (!text.ok()) return std::nullopt;
  absl::StatusOr<v1::RunStatus> status = ReadStatusJson(*text);
  if (!status.ok() || status->rounds() != options.config.stop().rounds()) {
    return std::nullopt;
  }
  if (status->state() != v1::FINISHED && status->models() == 0) {
    return std::nullopt;
  }
  return *std::move(status);
}

}  // namespace

absl::StatusOr<std::unique_ptr<RendezvousDriver>> RendezvousDriver::Create(
    BasicDriverOptions options) {
  if (options.config.data().partition().parts() < 1) {
    return absl::InvalidArgumentError(
        "data.partition.parts is not set: if gossip peers bring their own "
        "data, set it to the number of peers");
  }
  RendezvousMachineOptions machine;
  PARLEY_ASSIGN_OR_RETURN(machine.spec, ModelSpecOf(options.config));
  if (TravellingSpec(machine.spec).elements() != machine.spec.elements()) {
    return absl::InvalidArgumentError(
        "gossip does not support models with LOCAL (never shared) tensors, "
        "because peers "
        "average all tensors");
  }
  PARLEY_ASSIGN_OR_RETURN(const GossipFacts facts,
                          GossipFactsOf(options.config));
  machine.contraction = facts.contraction;
  machine.ended = EndedBefore(options);  // the store removes the file
  PARLEY_ASSIGN_OR_RETURN(std::unique_ptr<RunStore> store,
                          RunStore::Open({.folder = options.folder,
                                          .config = options.config,
                                          .resume = options.resume}));
  PARLEY_ASSIGN_OR_RETURN(machine.token_key, NewTokenKey());
  PARLEY_ASSIGN_OR_RETURN(machine.model_features,
                          ModelFileFeatures(options.config));
  PARLEY_ASSIGN_OR_RETURN(machine.start_file,
                          KeepStartFile(options.config, machine.spec,
                                        options.folder, options.resume));
  machine.config = options.config;
  machine.run = options.config.name();
  machine.term = store->term();
  machine.run_id = store->run_id();
  machine.first_run_id = store->first_run_id();
  machine.submitted_by = options.submitted_by;
  machine.membership = store->membership();
  machine.told_rounds = store->committed_rounds();
  std::unique_ptr<RendezvousDriver> driver(new RendezvousDriver(
      std::move(options), std::move(store), std::move(machine)));
  PARLEY_RETURN_IF_ERROR(driver->OpenFiles());
  return driver;
}

RendezvousDriver::RendezvousDriver(BasicDriverOptions options,
                                   std::unique_ptr<RunStore> store,
                                   RendezvousMachineOptions machine)
    : BasicDriver(std::move(options), std::move(store)),
      machine_(std::move(machine)) {}

RendezvousDriver::~RendezvousDriver() {
  BeginClose();
  EndClose();
}

void RendezvousDriver::Bring(RunEvent event) {
  loop_.Run(std::move(event), machine_, *clock(),
            [this](auto& e) { Perform(e); });
}

void RendezvousDriver::Perform(effect::Record& e) {
  Append(e.record);
  // Peers may not hear of a membership that a coordinator started anew would
  // not know.
  if (awaits_room()) holds_ = true;
  SyncJournal();
}

void RendezvousDriver::Perform(effect::Send& e) {
  if (holds_) {
    held_.push_back(std::move(e));
  } else {
    BasicDriver::Perform(e);
  }
}

void RendezvousDriver::OnRoom() {
  holds_ = false;
  for (effect::Send& e : std::exchange(held_, {})) BasicDriver::Perform(e);
}

void RendezvousDriver::Perform(effect::TellRound& e) {
  e.report.elapsed_seconds = Seconds();
  Append(e.report);
}

// `parley run` has its peers keep their models in the run's folder.
void RendezvousDriver::Perform(effect::OfferAverage&) {
  advice_ =
      absl::StrCat("; to merge them into one model, run: ",
                   AverageCommand(absl::StrCat(folder(), "/", kModelFile)));
}

void RendezvousDriver::Perform(effect::EndRun& e) {
  e.reason += advice_;
  BasicDriver::Perform(e);
}

}  // namespace parley
