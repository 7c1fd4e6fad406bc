#include "server/rendezvous/rendezvous_driver.h"

#include <unistd.h>

#include <cstring>
#include <optional>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/status_macros.h"
#include "common/features/run_gossip.h"
#include "common/files/file_io.h"
#include "common/files/peer_models.h"
#include "common/files/safetensors.h"
#include "common/report/evaluations.h"
#include "common/report/gossip_facts.h"
#include "common/report/round_ranking.h"
#include "common/setup/central_evaluator.h"
#include "common/setup/model_notes.h"
#include "common/setup/start.h"
#include "common/wire/peer_checkpoint.h"
#include "common/wire/spec.h"
#include "server/registry/registry.h"
#include "server/rendezvous/run_relay.h"
#include "server/rendezvous/start_file.h"
#include "server/run/run_files.h"

namespace parley {
namespace {

// Returns the status with which the run in the folder has ended, if it has.
std::optional<v1::RunStatus> EndedBefore(const BasicDriverOptions& options) {
  if (!options.resume) return std::nullopt;
  const auto text = ReadWhole(absl::StrCat(options.folder, "/", kStatusFile));
  if (!text.ok()) return std::nullopt;
  absl::StatusOr<v1::RunStatus> status = ReadStatusJson(*text);
  if (!status.ok()) return std::nullopt;
  return *std::move(status);
}

std::shared_ptr<RunRelay> MakeRelay(const RendezvousMachineOptions& machine) {
  auto relay = std::make_shared<RunRelay>(
      machine.config, machine.run_id,
      absl::Now() + absl::Seconds(machine.membership ? 20 : 0));
  if (machine.membership && !machine.ended) relay->Update(*machine.membership);
  return relay;
}

// Returns where a result is kept while its run is resumed.
std::string EarlierPath(const RunStore& store, const char* name) {
  return store.Path(absl::StrCat("earlier-", name));
}

// Returns whether that run has nothing left to do, or no peers that could.
bool StaysEnded(const v1::RunStatus& ended, const RunStore& store,
                const v1::RunConfig& config) {
  if (ended.state() == v1::FINISHED) return !store.stop_changed();
  return ended.models() > 0 && ended.rounds() == config.stop().rounds() &&
         !(store.membership() && AnyKeepsCheckpoints(*store.membership()));
}

}  // namespace

absl::StatusOr<std::unique_ptr<RendezvousDriver>> RendezvousDriver::Create(
    BasicDriverOptions options) {
  PARLEY_RETURN_IF_ERROR(CheckHasPeers(options.config));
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
  // The store removes the file.
  const std::optional<v1::RunStatus> ended = EndedBefore(options);
  PARLEY_ASSIGN_OR_RETURN(std::unique_ptr<RunStore> store,
                          RunStore::Open({.folder = options.folder,
                                          .config = options.config,
                                          .resume = options.resume}));
  PARLEY_ASSIGN_OR_RETURN(machine.token_key, NewTokenKey());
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
  machine.elapsed = store->elapsed();
  machine.awaits_downloads = options.on_dismissed != nullptr;
  if (ended && StaysEnded(*ended, *store, options.config)) {
    machine.ended = ended;
  } else if (ended && ended->state() == v1::FINISHED && machine.membership) {
    machine.membership->clear_last_round();
  }
  // If no peer delivered the new result, the old one would pass for it.
  for (const char* name : {kModelFile, kBestFile}) {
    if (machine.ended || !machine.membership) break;
    const absl::Status moved =
        RenameFile(store->Path(name), EarlierPath(*store, name));
    if (!absl::IsNotFound(moved)) PARLEY_RETURN_IF_ERROR(moved);
  }
  std::unique_ptr<RendezvousDriver> driver(new RendezvousDriver(
      std::move(options), std::move(store), std::move(machine)));
  PARLEY_RETURN_IF_ERROR(driver->OpenFiles());
  driver->Rejudge();
  return driver;
}

RendezvousDriver::RendezvousDriver(BasicDriverOptions options,
                                   std::unique_ptr<RunStore> store,
                                   RendezvousMachineOptions machine)
    : BasicDriver(std::move(options), std::move(store)),
      spec_(machine.spec),
      relay_(MakeRelay(machine)),
      machine_(std::move(machine)) {}

std::shared_ptr<RunRelay> RendezvousDriver::FindRelay(const std::string&) {
  return config().gossip().direct_only() ? nullptr : relay_;
}

RendezvousDriver::~RendezvousDriver() {
  BeginClose();
  EndClose();
  relay_->Close();
}

void RendezvousDriver::Bring(RunEvent event) {
  loop_.Run(std::move(event), machine_, *clock(),
            [this](auto& e) { Perform(e); });
}

void RendezvousDriver::Perform(effect::Record& e) {
  if (e.record.has_membership()) relay_->Update(e.record.membership());
  Append(e.record);
  // Peers may not hear of a membership that a coordinator started anew would
  // not know.
  if (awaits_room()) holds_ = true;
  SyncJournal();
}

void RendezvousDriver::Perform(effect::Send& e) {
  // After a verdict, peers may save their states and never repeat the round, so
  // a coordinator that is started anew must find what it has judged.
  if (e.message.has_peer_verdict() && std::exchange(told_rounds_, false)) {
    ++verdict_syncs_;
    SyncRounds([this] {
      --verdict_syncs_;
      SendHeld();
    });
  }
  if (holds_ || verdict_syncs_ > 0) {
    held_.push_back(std::move(e));
  } else {
    BasicDriver::Perform(e);
  }
}

void RendezvousDriver::OnRoom() {
  holds_ = false;
  SendHeld();
}

void RendezvousDriver::SendHeld() {
  if (holds_ || verdict_syncs_ > 0) return;
  for (effect::Send& e : std::exchange(held_, {})) BasicDriver::Perform(e);
}

void RendezvousDriver::Perform(effect::TellRound& e) {
  peers_have_scored_ = peers_have_scored_ || !e.report.peers.empty() ||
                       !e.report.test_set.empty();
  // The last round is told once the result has arrived.
  if (!scores_.empty() && e.report.round == scored_round_) {
    e.report.test_set = EvaluationOf(scores_, confusion_);
  }
  Append(e.report);
  told_rounds_ = true;
  // Peers resume from their own checkpoints, and do not report those rounds
  // again.
  if (clock()->Now() < sync_at_) return;
  sync_at_ = absl::InfiniteFuture();
  SyncRounds([this] { sync_at_ = clock()->Now() + absl::Seconds(1); });
}

void RendezvousDriver::SyncRounds(std::function<void()> then) {
  WriteFile([this] { return store()->SyncAll(); },
            [this, then = std::move(then)](const absl::Status& synced) {
              if (!synced.ok()) Fail(synced);
              then();
            });
}

void RendezvousDriver::Perform(effect::RollBack& e) {
  DropRoundsAfter(e.round);
  Rejudge();
}

void RendezvousDriver::Rejudge() {
  machine_.Rejudge([this](const RendezvousMachine::TakeRound& take) {
    // A damaged line only leaves the later rounds unranked.
    ForEachRound(store()->Path(kMetricsFile), take).IgnoreError();
  });
}

void RendezvousDriver::Perform(effect::TakeResultPiece& e) {
  if (e.offset == 0) {
    result_ =
        std::make_shared<ParameterVector>(spec_.dtype(), spec_.elements());
  }
  std::memcpy(result_->data() + e.offset, e.data.data(), e.data.size());
}

absl::Status RendezvousDriver::ScoreResult() {
  PARLEY_ASSIGN_OR_RETURN(const auto evaluator,
                          MakeTestEvaluator(config(), nullptr));
  scores_ = evaluator->Evaluate(*result_);
  confusion_ = evaluator->confusion();
  return absl::OkStatus();
}

void RendezvousDriver::Perform(effect::StatusChanged& e) {
  for (const auto& [name, value] : scores_) {
    if (name == "loss") {
      e.status.set_loss(value);
    } else if (name == "accuracy") {
      e.status.set_accuracy(value);
    } else {
      (*e.status.mutable_measures())[name] = value;
    }
  }
  BasicDriver::Perform(e);
}

void RendezvousDriver::Perform(effect::SaveResult& e) {
  if (!e.best && config().evaluation().test_set() && !peers_have_scored_) {
    scored_round_ = e.round;
    if (const absl::Status scored = ScoreResult(); !scored.ok()) {
      advice_ = absl::StrCat("; data.test was not scored: ", scored.message());
    }
  }
  FileNotes notes = ModelNotes(config());
  notes[kRoundNote] = absl::StrCat(e.round);
  if (e.best) notes[kBestNote] = "true";
  has_result_ = true;
  WriteFile(
      [this, path = store()->Path(e.best ? kBestFile : kModelFile),
       model = std::move(result_), notes = std::move(notes)] {
        return WriteSafetensors(path, spec_, *model, notes);
      },
      [this](const absl::Status& written) {
        if (!written.ok()) Fail(written);
      });
}

// `parley run` has its peers keep their models in the run's folder.
void RendezvousDriver::Perform(effect::OfferAverage&) {
  advice_ =
      absl::StrCat("; to merge them into one model, run: ",
                   AverageCommand(absl::StrCat(folder(), "/", kModelFile)));
}

void RendezvousDriver::Perform(effect::EndRun& e) {
  const auto exists = [](const std::string& path) {
    return access(path.c_str(), F_OK) == 0;
  };
  if (e.state != v1::FINISHED && !has_result_ && advice_.empty() &&
      !exists(store()->Path(kModelFile)) &&
      RenameFile(EarlierPath(*store(), kModelFile), store()->Path(kModelFile))
          .ok()) {
    // There may be none.
    RenameFile(EarlierPath(*store(), kBestFile), store()->Path(kBestFile))
        .IgnoreError();
    e.reason += kEarlierModelNote;
  }
  e.reason += advice_;
  BasicDriver::Perform(e);
}

}  // namespace parley
