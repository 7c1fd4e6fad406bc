#include "server/rendezvous/gossip_end.h"

#include <algorithm>
#include <cstdint>
#include <set>
#include <string>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/printable.h"
#include "common/features/gossip_algorithm.h"
#include "common/report/evaluations.h"
#include "server/rendezvous/peer_evaluations.h"

namespace parley {
namespace {

// Who has which of several models.
std::string SayWhose(const PeerTable& peers) {
  std::string averaged;
  int alone = 0;
  for (const PeerEntry& entry : peers.entries()) {
    if (!entry.done) continue;
    if (!entry.done->averaged()) {
      ++alone;
    } else if (averaged.empty()) {
      averaged = entry.name;
    }
  }
  if (averaged.empty())
    return "the final averaging failed (see the peers' logs)";
  if (alone == 0)
    return "this is unexpected, because each peer reports that the final "
           "averaging succeeded";
  return absl::StrCat(
      "use the model of ", averaged, ", which is the exact average; ", alone,
      alone == 1 ? " peer kept its own model" : " peers kept their own models");
}

std::string DescribeRelayedLinks(const PeerTable& peers) {
  constexpr size_t kMaxNamedLinks = 12;
  std::set<std::string> links;
  for (const PeerEntry& entry : peers.entries()) {
    if (!entry.done) continue;
    for (const std::string& other : entry.done->relayed()) {
      const auto [first, second] = std::minmax(entry.name, other);
      links.insert(Printable(absl::StrCat(first, " with ", second)));
    }
  }
  if (links.empty()) return "";
  const size_t count = links.size();
  while (links.size() > kMaxNamedLinks) links.erase(--links.end());
  return absl::StrCat(
      "; the coordinator relayed ", count, count == 1 ? " link (" : " links (",
      absl::StrJoin(links, ", "), count > links.size() ? " and others)" : ")");
}

}  // namespace

int ModelsOf(const PeerTable& peers) {
  std::set<uint64_t> hashes;
  for (const PeerEntry& entry : peers.entries()) {
    if (entry.done) hashes.insert(entry.done->model_hash());
  }
  return static_cast<int>(hashes.size());
}

bool NoneHasAverage(const PeerTable& peers) {
  return std::none_of(peers.entries().begin(), peers.entries().end(),
                      [](const PeerEntry& entry) {
                        return entry.done && entry.done->averaged();
                      });
}

std::string SayLost(const PeerTable& peers) {
  std::string lost;
  const auto name = [&lost](const std::string& peer,
                            const std::string& reason) {
    absl::StrAppend(&lost, lost.empty() ? "" : "; ", peer, " ", reason);
  };
  for (const PeerEntry& entry : peers.entries()) {
    if (entry.lost && !entry.done) name(entry.name, entry.reason);
  }
  for (const auto& [peer, reason] : peers.gone()) name(peer, reason);
  return Printable(lost);
}

std::optional<RunEnd> EndOf(const PeerTable& peers, bool robust, int minimum) {
  if (peers.done() == 0 || peers.done() + peers.lost() < peers.peers()) {
    return std::nullopt;
  }
  const v1::Membership::Notes& notes = peers.notes();
  const bool early = peers.last_round() > 0;
  // Coordinators of 0.5 and earlier did not record the reason.
  std::string rounds =
      !early ? ""
      : notes.end_reason().empty()
          ? "a target set in the run file's stop section was reached"
          : notes.end_reason();
  if (const std::string lost = SayLost(peers); !lost.empty()) {
    absl::StrAppend(&rounds, early ? "; " : "", peers.done(), " of ",
                    peers.peers() + peers.gone().size(),
                    early ? " peers completed the last round: "
                          : " peers completed all rounds: ",
                    lost);
  }
  if (rounds.empty()) rounds = "all rounds are done";
  for (const PeerEntry& entry : peers.entries()) {
    // An exact average needs all members of its epoch.
    if (entry.done || !entry.has_model() || NoneHasAverage(peers)) continue;
    absl::StrAppend(&rounds, "; the average includes ", Printable(entry.name),
                    ", which may not have saved it");
  }
  for (const PeerEntry& entry : peers.entries()) {
    if (!entry.done || !entry.done->unsaved()) continue;
    absl::StrAppend(&rounds, "; ", Printable(entry.name),
                    " has no copy yet, because its disk is full");
  }
  for (const auto& loss : notes.loss())
    absl::StrAppend(&rounds, "; ", loss.text());
  const bool has_best = absl::c_any_of(peers.entries(), [](const PeerEntry& e) {
    return e.done && e.done->best_round() > 0;
  });
  for (const PeerEntry& entry : peers.entries()) {
    if (!has_best || !entry.done || entry.done->best_round() > 0) continue;
    absl::StrAppend(&rounds, "; ", Printable(entry.name),
                    " lacks the best round's model and saved the last average");
  }
  rounds += DescribeRelayedLinks(peers);
  const v1::RunState well = notes.stopped() ? v1::STOPPED : v1::FINISHED;
  if (robust) return RunEnd(well, rounds + kOwnModelsNote);
  if (ModelsOf(peers) == 1) {
    if (peers.done() >= minimum || !NoneHasAverage(peers))
      return RunEnd(well, rounds);
    return RunEnd(v1::FAILED,
                  rounds + "; but too few remain, and they have no average");
  }
  // What the run is for is one.
  return RunEnd(v1::FAILED, absl::StrCat(rounds, "; but ", SayModels(peers)));
}

std::string SayModels(const PeerTable& peers) {
  return absl::StrCat("the peers ended with ", ModelsOf(peers),
                      " different models: ", SayWhose(peers));
}

void AddEvaluations(const PeerTable& peers, const v1::RunConfig& config,
                    RoundReport* last) {
  const bool robust = TraitsOf(AlgorithmOptionsOf(config)).robust;
  PeerEvaluations evaluations;
  HeldOutMeasures measures;
  const bool of_average =
      !robust && absl::c_all_of(peers.entries(), [](const PeerEntry& entry) {
        return !entry.done ||
               (entry.done->averaged() && entry.done->has_average());
      });
  for (const PeerEntry& entry : peers.entries()) {
    if (!entry.done) continue;
    const v1::PeerDone& done = *entry.done;
    if (done.averaged() || robust) {
      if (last->model_hash == 0) last->model_hash = done.model_hash();
      if (!last->test_set.loss && !done.evaluation().empty()) {
        last->test_set =
            EvaluationOf({done.evaluation().begin(), done.evaluation().end()},
                         {done.confusion().begin(), done.confusion().end()});
      }
    }
    const auto add = [&](const auto& found) {
      PeerEvaluations::Numbers held_out = found.held_out();
      (void)measures.Take(config.model(), found.measures(), &held_out);
      evaluations.Add(entry.name, done.own_evaluation(), held_out,
                      found.held_out_rows());
    };
    of_average ? add(done.average()) : add(done);
    evaluations.AddFinalLoss(
        {done.final_means().begin(), done.final_means().end()},
        done.final_rows());
  }
  // If a verdict has ended the run, the peers have reported on their own models
  // with the round.
  const EvaluationReport own = last->peers;
  const std::vector<ClientEvaluation> each = last->evaluations;
  std::move(evaluations).WriteTo(measures, last);
  if (last->peers.empty() && !own.empty()) {
    last->peers = own;
    last->evaluations = each;
  }
  if (of_average && !last->held_out.empty())
    last->metrics[kHeldOutOfAverage] = 1;
  if (const int models = ModelsOf(peers); models > 1) {
    last->metrics[kModels] = models;
  }
}

}  // namespace parley
