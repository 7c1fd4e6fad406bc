// Describes a run to a site's administrator. The request for approval, the
// site's page and the record all take their text from here.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_REQUEST_TEXT_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_REQUEST_TEXT_H_

#include <string>

#include "absl/strings/string_view.h"
#include "common/base/json.h"
#include "modules/governance/client/site_record.h"
#include "parley/v1/site.pb.h"
#include "parley/v1/site_record.pb.h"

namespace parley {

// Returns the kind of the run's model, such as "logistic", or "none".
std::string RequestedModel(const v1::RunRequest& request);

// States the question or plan, the parties, and what would leave the site.
// The request need not be valid, and its text is escaped.
v1::RequestText DescribeRequest(const v1::RunRequest& request);

// Lays the text out for a terminal, with `heading` above what leaves the site.
std::string FormatRequest(
    const v1::RequestText& text,
    absl::string_view heading = "What would leave this site:");

// Returns an entry of the record as a flat object, always with the same keys.
Json RecordRow(const RecordEntry& entry);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_REQUEST_TEXT_H_
