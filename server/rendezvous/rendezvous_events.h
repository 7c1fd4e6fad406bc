// What the rendezvous machine hears and what it wants done.
#ifndef PARLEY_SERVER_RENDEZVOUS_RENDEZVOUS_EVENTS_H_
#define PARLEY_SERVER_RENDEZVOUS_RENDEZVOUS_EVENTS_H_

#include <cstdint>
#include <string>
#include <variant>

#include "common/report/round_report.h"
#include "server/run/run_events.h"

namespace parley {

using RendezvousEvent = RunEvent;

namespace effect {

// A line of metrics.jsonl.
struct TellRound {
  RoundReport report;
};
// Before EndRun: the peers have ended with a model each, which people can
// average. The reason of the end is to say how.
struct OfferAverage {};
// The peers repeat the rounds after this one. Removes their lines, and gives
// the machine a judge that has seen only the others.
struct RollBack {
  int64_t round;
};
// The bytes of a model from `offset` on. They come in order, from 0.
struct TakeResultPiece {
  uint64_t offset;
  std::string data;
};
// Writes the model whose pieces are complete.
struct SaveResult {
  bool best;
  int64_t round;
};

}  // namespace effect

using RendezvousEffect =
    std::variant<effect::Send, effect::EndSession, effect::Record,
                 effect::TellRound, effect::SetTimer, effect::StatusChanged,
                 effect::Say, effect::OfferAverage, effect::RollBack,
                 effect::TakeResultPiece, effect::SaveResult, effect::EndRun,
                 effect::Dismissed>;

}  // namespace parley

#endif  // PARLEY_SERVER_RENDEZVOUS_RENDEZVOUS_EVENTS_H_
