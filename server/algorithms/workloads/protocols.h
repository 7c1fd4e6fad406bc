// The workloads that are sum protocols, one in each file.
#ifndef PARLEY_SERVER_ALGORITHMS_WORKLOADS_PROTOCOLS_H_
#define PARLEY_SERVER_ALGORITHMS_WORKLOADS_PROTOCOLS_H_

#include <memory>

#include "parley/v1/run.pb.h"
#include "server/algorithms/sum_protocol.h"

namespace parley {

std::unique_ptr<SumProtocol> MakeFitProtocol(const v1::RunConfig& config,
                                             SumHost* host);
std::unique_ptr<SumProtocol> MakeTreesProtocol(const v1::RunConfig& config,
                                               SumHost* host);

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_WORKLOADS_PROTOCOLS_H_
