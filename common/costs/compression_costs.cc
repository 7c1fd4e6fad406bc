#include "common/costs/compression_costs.h"

#include <algorithm>

#include "common/base/status_macros.h"
#include "common/config/saturating.h"
#include "common/features/compression.h"
#include "common/setup/start.h"
#include "common/wire/coded_payload.h"
#include "common/wire/spec.h"

namespace parley {

absl::Status CountCompression(const v1::RunConfig& config, int64_t evaluations,
                              RunCosts& costs) {
  PARLEY_ASSIGN_OR_RETURN(const ParameterSpec spec, ModelSpecOf(config));
  const int64_t whole = costs.uncompressed_bytes = TravellingSpec(spec).bytes();
  const int64_t rounds = config.stop().rounds();
  int64_t extra = 0;  // Traffic besides that of the training tasks.
  if (const int64_t coded = MaxCodedBytes(DownloadCodecs(config, spec))) {
    const auto step = static_cast<int64_t>(coded + kStepHeaderBytes);
    // A client gets a step for each round since it was last selected.
    costs.bytes_down_per_client =
        std::min(whole, Times(step, costs.clients) / costs.asked);
    // An evaluation only brings the next step forward.
    costs.evaluation_bytes_down = 0;
    if (!ClientsDeriveStart(config)) {
      extra = Times(std::min(costs.clients, Times(rounds, costs.asked)),
                    whole - costs.bytes_down_per_client);
    }
  } else {
    extra = Times(evaluations, costs.evaluation_bytes_down);
  }
  if (const int64_t coded = MaxCodedBytes(UploadCodecs(config, spec))) {
    costs.bytes_up_per_client = coded;
  }
  costs.bytes_down_per_round = Times(costs.asked, costs.bytes_down_per_client);
  costs.bytes_up_per_round = Times(costs.asked, costs.bytes_up_per_client);
  costs.bytes_in_all = Plus(
      extra, Times(rounds,
                   Plus(costs.bytes_down_per_round, costs.bytes_up_per_round)));
  return absl::OkStatus();
}

}  // namespace parley
