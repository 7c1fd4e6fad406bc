// The end of a gossip run, as its peers tell of it.
#ifndef PARLEY_SERVER_RENDEZVOUS_GOSSIP_END_H_
#define PARLEY_SERVER_RENDEZVOUS_GOSSIP_END_H_

#include <optional>

#include "common/report/round_report.h"
#include "server/rendezvous/gossip_progress.h"
#include "server/rendezvous/peer_table.h"

namespace parley {

// Among RoundReport::metrics, of the last round: how many different models the
// peers ended with, where these are several.
inline constexpr char kModels[] = "models";

// Ends the status of a run whose algorithm is robust (AlgorithmTraits).
inline constexpr char kOwnModelsNote[] =
    " (each peer keeps its own model; the first peer's stands for the run)";

// Ends the status of a stopped run in which no peer is done.
inline constexpr char kNoAverageNote[] =
    "; no average of the peers has arrived";

// Once some peers are done and all others of the present epoch lost; names all
// that were lost, in whatever epoch. FAILED: those that are done have several
// models, unless the algorithm is `robust`, or are fewer than `minimum` and
// have no average. `peers` has begun.
std::optional<RunEnd> EndOf(const PeerTable& peers, bool robust, int minimum);

// How many different models those that are done have; and whether none of them
// has the exact average of all.
int ModelsOf(const PeerTable& peers);
bool NoneHasAverage(const PeerTable& peers);

// Puts what the peers found of the average, and of their own models before it,
// into the report of the last round; of several averages the first peer's. And
// how many models there are, where these are several.
// With a robust algorithm, the first peer's model stands for the average.
void AddEvaluations(const PeerTable& peers, const v1::RunConfig& config,
                    RoundReport* last);

// Says how many models the peers ended with, and whose to use. It quotes
// nothing that a peer has reported.
std::string SayModels(const PeerTable& peers);

// Who is lost, and why; empty: nobody.
std::string SayLost(const PeerTable& peers);

}  // namespace parley

#endif  // PARLEY_SERVER_RENDEZVOUS_GOSSIP_END_H_
