// The files in which a coordinator keeps its latest secure sum of each purpose,
// still masked, so that it can open the same sum after a crash. SCHEMA.md gives
// the bytes.
#ifndef PARLEY_SERVER_STORE_SEALED_SUM_FILE_H_
#define PARLEY_SERVER_STORE_SEALED_SUM_FILE_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "common/files/file_io.h"
#include "common/model/parameters.h"
#include "parley/v1/journal.pb.h"

namespace parley {

std::string SealedSumPath(const std::string& folder, const v1::SealedSum& sum);

// Replaces the file of the sum's purpose. Returns errors of the file system.
absl::Status WriteSealedSum(const std::string& folder, const v1::SealedSum& sum,
                            absl::Span<const ParameterVector> payloads,
                            bool durable);

// Reads the sum and, unless `payloads` is empty, fills them. Returns DataLoss
// if the file is damaged or does not match them.
absl::StatusOr<v1::SealedSum> ReadSealedSum(
    const FileReader& file, absl::Span<ParameterVector> payloads = {});

// Returns the sums in a run's folder, and warns of those that cannot be read.
std::vector<v1::SealedSum> ReadSealedSums(const std::string& folder);

}  // namespace parley

#endif  // PARLEY_SERVER_STORE_SEALED_SUM_FILE_H_
