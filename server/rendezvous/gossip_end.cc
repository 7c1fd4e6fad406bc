#include "server/rendezvous/gossip_end.h"

#include <algorithm>
#include <cstdint>
#include <set>
#include <string>

#include "absl/strings/str_cat.h"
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

std::optional<RunEnd> EndOf(const PeerTable& peers, bool robust) {
  if (peers.done() == 0 || peers.done() + peers.lost() < peers.peers()) {
    return std::nullopt;
  }
  const std::string lost = SayLost(peers);
  const std::string rounds =
      lost.empty() ? "all rounds are done"
                   : absl::StrCat(peers.done(), " of ",
                                  peers.peers() + peers.gone().size(),
                                  " peers completed all rounds: ", lost);
  if (robust) return RunEnd(v1::FINISHED, rounds + kOwnModelsNote);
  const int models = ModelsOf(peers);
  if (models == 1) return RunEnd(v1::FINISHED, rounds);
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
    PeerEvaluations::Numbers held_out = done.held_out();
    (void)measures.Take(config.model(), done.measures(), &held_out);
    evaluations.Add(entry.name, done.own_evaluation(), held_out,
                    done.held_out_rows());
  }
  std::move(evaluations).WriteTo(measures, last);
  if (const int models = ModelsOf(peers); models > 1) {
    last->metrics[kModels] = models;
  }
}

}  // namespace parley
