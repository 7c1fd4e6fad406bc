// What all peers have together after each round of a run whose edges break, and
// what they ought to: with what is in doubt, as one who sees both ends knows
// it.
#ifndef PARLEY_TESTS_UNIT_GOSSIP_ROUND_SUMS_H_
#define PARLEY_TESTS_UNIT_GOSSIP_ROUND_SUMS_H_

#include <cstdint>
#include <map>
#include <set>
#include <tuple>
#include <vector>

#include "tests/unit/gossip/fault_bench.h"

namespace parley {

// Watch, then make the world, Of, Run and Expect. Without epochs and averages
// after the last round.
class RoundSums {
 public:
  explicit RoundSums(AlgorithmOptions algorithm);

  void Watch(GossipWorldOptions* options);
  void Of(const GossipWorld* world) { world_ = world; }

  // Of the edges that both ends, or one, might have used in a round.
  double LostShare() const {
    return static_cast<double>(lost_) / static_cast<double>(used_ + lost_);
  }

  // Σx is that of the start and of all local steps, Σω the number of peers; of
  // gradient tracking Σy is that of the round's local steps.
  void Expect(int64_t rounds, const PeerDelta& delta, double tolerance) const;

  // A peer with little push-sum weight adds only this share of its local
  // change.
  double ShareOfStep(int peer, int64_t round) const {
    const double share = 4 * omegas_[peer].at(round);
    return share < 0.99 ? share : 1;
  }

  // Edges that were in doubt after a round.
  int64_t doubts() const;

 private:
  struct Sums {
    int peers = 0;
    double omega = 0;
    Vector x = Vector(kElements, 0.0);
    Vector y = Vector(kElements, 0.0);
  };
  struct Doubt {
    int peer, other;
    v1::PeerUse use;
    int64_t round;
    Vector change;
    double omega;
  };
  struct Round {
    Sums sums;
    std::vector<Doubt> doubts;
  };

  void Note(int peer, int64_t round, const PeerState& state);

  // Whether what a doubt keeps changes x when it is settled.
  bool Applies(const Doubt& doubt) const;
  // How often what was missed so many mixings ago has gone into x by now.
  double Times(double mixings) const;

  Sums SumsAfter(int64_t round) const;

  const AlgorithmOptions algorithm_;
  const bool tracks_;
  const bool pairs_;
  const GossipWorld* world_ = nullptr;
  int64_t used_ = 0, lost_ = 0;
  std::map<int64_t, Round> rounds_;
  std::set<std::tuple<int, int, int64_t>> committed_;  // who decided, with whom
  std::set<int64_t> averages_;
  // The weight ω with which each peer has trained, by peer and round.
  std::vector<std::map<int64_t, double>> omegas_;
};

}  // namespace parley

#endif  // PARLEY_TESTS_UNIT_GOSSIP_ROUND_SUMS_H_
