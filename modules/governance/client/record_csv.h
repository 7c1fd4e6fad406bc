// Exports the record, for `parley record --csv` and the site's page.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_RECORD_CSV_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_RECORD_CSV_H_

#include <string>
#include <vector>

#include "modules/governance/client/site_record.h"

namespace parley {

// Returns a header, and the RecordRow of each entry.
std::string RecordCsv(const std::vector<RecordEntry>& entries);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_RECORD_CSV_H_
