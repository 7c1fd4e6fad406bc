// A site's file with its hours, and a request for approval.
#include "client/session/site.h"

#include "client/session/site_hours.h"
#include "common/base/log.h"
#include "modules/governance/client/offer_review.h"
#include "tests/fuzz/memory_file.h"
#include "tests/fuzz/target.h"

namespace parley {

PARLEY_FUZZ(site) {
  if (const auto site = LoadSite(MemoryFile(input).path()); site.ok()) {
    const TrainingHours hours(*site);
    const auto until = hours.ClosedUntil(absl::UnixEpoch());
    PARLEY_CHECK(!until || !hours.ClosedUntil(*until));
  }
  v1::RunRequest request;
  if (request.ParseFromArray(input.data(), static_cast<int>(input.size()))) {
    v1::RunRequest other = request;
    other.set_run_id(request.run_id() + 1);
    PARLEY_CHECK(!Covers(request, other));
  }
}

}  // namespace parley
