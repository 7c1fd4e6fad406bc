// Converts an AverageDirectionReport to and from its wire message.
#ifndef PARLEY_COMMON_REPORT_MEASURED_PEERS_H_
#define PARLEY_COMMON_REPORT_MEASURED_PEERS_H_

#include "common/report/round_report.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

// Maximum number of layers, and of peers; further ones are omitted.
inline constexpr int kMaxMeasuredParts = 1000;
// Maximum number of values for the whole model, and for each layer or peer.
inline constexpr int kMaxMeasuredNumbers = 64;

v1::MeasuredPeers ToMessage(const AverageDirectionReport& report);
AverageDirectionReport FromMessage(const v1::MeasuredPeers& message);

}  // namespace parley

#endif  // PARLEY_COMMON_REPORT_MEASURED_PEERS_H_
