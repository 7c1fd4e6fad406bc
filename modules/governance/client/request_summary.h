// The plain lines with which every request begins.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_REQUEST_SUMMARY_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_REQUEST_SUMMARY_H_

#include "client/session/run_data.h"
#include "parley/v1/site.pb.h"
#include "parley/v1/site_record.pb.h"

namespace parley {

// Sets request.thresholds to those of `run`, but keeps any weaker ones.
void AddThresholds(const RunData& data, const v1::RunConfig& run,
                   v1::RunRequest& request);

// Adds at most eight lines of up to 72 characters to text.summary. Returns
// whether they name the study's analysts, for whom there may be no room.
bool SummarizeRequest(const v1::RunRequest& request, v1::RequestText& text);

// Returns whether the site has relaxed a limit that `decided` has shown.
bool HasWeakerThresholds(const v1::RunRequest& request,
                         const v1::RunRequest& decided);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_REQUEST_SUMMARY_H_
