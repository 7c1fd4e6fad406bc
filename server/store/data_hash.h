// Rows of data.train are held out by their position. If its files change, a
// resumed run would score rows that it has trained on, so it is refused.
#ifndef PARLEY_SERVER_STORE_DATA_HASH_H_
#define PARLEY_SERVER_STORE_DATA_HASH_H_

#include <string>

#include "absl/status/status.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Writes the hash of those files into the run's folder, if the run needs it.
absl::Status RecordDataHash(const v1::RunConfig& config,
                            const std::string& folder);

// Returns FailedPrecondition if the folder has a hash, and the files differ.
absl::Status CheckDataHash(const v1::RunConfig& config,
                           const std::string& folder);

}  // namespace parley

#endif  // PARLEY_SERVER_STORE_DATA_HASH_H_
