// What the rendezvous machine hears and what it wants done.
#ifndef PARLEY_SERVER_RENDEZVOUS_RENDEZVOUS_EVENTS_H_
#define PARLEY_SERVER_RENDEZVOUS_RENDEZVOUS_EVENTS_H_

#include <variant>

#include "common/report/round_report.h"
#include "server/run/run_events.h"

namespace parley {

using RendezvousEvent = RunEvent;

namespace effect {

// A line of metrics.jsonl, whose elapsed_seconds the driver replaces.
struct TellRound {
  RoundReport report;
};
// Before EndRun: the peers have ended with a model each, which people can
// average. The reason of the end is to say how.
struct OfferAverage {};

}  // namespace effect

using RendezvousEffect =
    std::variant<effect::Send, effect::EndSession, effect::Record,
                 effect::TellRound, effect::SetTimer, effect::StatusChanged,
                 effect::Say, effect::OfferAverage, effect::EndRun,
                 effect::Dismissed>;

}  // namespace parley

#endif  // PARLEY_SERVER_RENDEZVOUS_RENDEZVOUS_EVENTS_H_
