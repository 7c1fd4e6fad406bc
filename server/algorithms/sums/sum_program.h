// Runs a ModelProtocol: chooses the sites, and deals with those that are lost,
// late or changed.
#ifndef PARLEY_SERVER_ALGORITHMS_SUMS_SUM_PROGRAM_H_
#define PARLEY_SERVER_ALGORITHMS_SUMS_SUM_PROGRAM_H_

#include <memory>

#include "server/algorithms/sums/model_protocol.h"
#include "server/round/round_context.h"
#include "server/round/round_program.h"

namespace parley {

// Makes a protocol, which borrows both arguments.
using ProtocolFactory = std::unique_ptr<ModelProtocol> (*)(
    const v1::RunConfig& config, SumHost* host);

// All sums of a round are over the same sites and rows, or the round starts
// again. With NeedsSameClients, the sites of the first sum are those of the
// whole run, and a lost one is waited for. The program borrows `context`.
std::unique_ptr<RoundProgram> MakeSumProgram(RoundContext* context,
                                             ProtocolFactory make_protocol);

template <typename Protocol>
std::unique_ptr<RoundProgram> MakeSumProgram(RoundContext* context) {
  return MakeSumProgram(context,
                        [](const v1::RunConfig& config,
                           SumHost* host) -> std::unique_ptr<ModelProtocol> {
                          return std::make_unique<Protocol>(config, host);
                        });
}

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_SUMS_SUM_PROGRAM_H_
