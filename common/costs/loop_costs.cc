#include "common/costs/loop_costs.h"

#include <algorithm>

#include "common/base/status_macros.h"
#include "common/config/saturating.h"
#include "common/features/aggregation_traits.h"
#include "common/features/client_state.h"
#include "common/features/compression.h"
#include "common/features/descriptors/feature.h"
#include "common/features/fragments.h"
#include "common/setup/start.h"
#include "common/wire/encoding.h"

namespace parley {

absl::Status CountLoop(const v1::RunConfig& config, RunCosts& costs) {
  PARLEY_ASSIGN_OR_RETURN(const ParameterSpec spec, ModelSpecOf(config));
  const int64_t elements = LargestFragment(FragmentsOf(config, spec));
  const int64_t whole = spec.bytes();
  const auto fragment = static_cast<int64_t>(elements * SizeOf(spec.dtype()));
  const bool codes_up = CompressesUploads(config);
  const bool codes_down = CompressesDownloads(config);
  const int64_t down = EncodedSize(config.wire().down());
  const int64_t update = elements * EncodedSize(config.wire().up());

  costs.uncompressed_bytes = spec.elements() * down;
  costs.staged_bytes = Times(costs.asked, update);
  costs.bytes_up_per_client =
      codes_up ? MaxCodedBytes(UploadCodecs(config, spec)) : update;
  costs.bytes_down_per_client =
      codes_down ? MaxCodedBytes(DownloadCodecs(config, spec))
                 : elements * down;
  costs.bytes_up_per_round = Times(costs.asked, costs.bytes_up_per_client);
  costs.bytes_down_per_round = Times(costs.asked, costs.bytes_down_per_client);
  // The first model and the final one travel whole.
  const int64_t rounds = config.stop().rounds();
  costs.bytes_in_all =
      Plus(Plus(Times(rounds, costs.bytes_up_per_round),
                Times(rounds - 1, costs.bytes_down_per_round)),
           Times(costs.asked, costs.uncompressed_bytes + whole));

  const features::Cost cost = features::CostOf(config);
  const int64_t copies = cost.copies_per_payload * fragment;
  // Compression adds the residual, and the codec's working copy.
  costs.client_memory =
      whole + fragment + copies + (codes_up ? whole + fragment : 0);
  const int64_t vectors = 1 + cost.coordinator_vectors +
                          cost.coordinator_vectors_per_update * costs.needed;
  const int64_t sum =
      TraitsOf(config.aggregation()).keeps_updates ? 8 * elements : 0;
  costs.coordinator_memory =
      Plus(Times(vectors, whole),
           copies + sum +
               std::min(costs.staged_bytes, config.limits().staging_bytes()));
  // With fragments, the residual is in a file, and a step copies one fragment.
  if (codes_down && fragment < whole)
    costs.coordinator_memory -= 3 * (whole - fragment);
  costs.copy_memory = whole;
  return absl::OkStatus();
}

}  // namespace parley
