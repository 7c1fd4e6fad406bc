// Explains a request for approval to a site's administrator.
#ifndef PARLEY_TOOLS_CLI_RUN_REQUEST_TEXT_H_
#define PARLEY_TOOLS_CLI_RUN_REQUEST_TEXT_H_

#include <string>

#include "parley/v1/site.pb.h"

namespace parley {

// Returns the kind of the run's model, such as "logistic", or "none".
std::string RequestedModel(const v1::RunRequest& request);

// Returns lines that state the submitter, the model, the columns and what would
// leave the site. The request need not be valid, and its text is escaped.
std::string ExplainRequest(const v1::RunRequest& request);

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_RUN_REQUEST_TEXT_H_
