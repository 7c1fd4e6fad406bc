// Determines which of a site's files and columns a request for approval covers.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_REQUESTED_FILES_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_REQUESTED_FILES_H_

#include <string>
#include <vector>

#include "parley/v1/site.pb.h"

namespace parley {

// Sets request.files to what they are now. It reads the header of a CSV file,
// unless that is a pipe. The request need not be valid.
void DescribeFiles(v1::RunRequest& request);

// If DescribeFiles has to convert each new version of the data, returns a text
// that identifies the current one, and otherwise "".
std::string VersionToConvert(const v1::RunRequest& request);

// Returns whether `offered` reads the files of `decided`, and no column that
// `decided` has not shown. Their other fields must agree as in Covers.
bool CoversFiles(const v1::RunRequest& decided, const v1::RunRequest& offered);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_REQUESTED_FILES_H_
