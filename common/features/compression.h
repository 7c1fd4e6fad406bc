// The codecs of a federated run with wire.compress.
#ifndef PARLEY_COMMON_FEATURES_COMPRESSION_H_
#define PARLEY_COMMON_FEATURES_COMPRESSION_H_

#include <cstdint>
#include <vector>

#include "common/model/parameters.h"
#include "common/wire/codec.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Each returns a codec for each of the run's fragments, or none if the run does
// not compress in that direction.
std::vector<Codec> UploadCodecs(const v1::RunConfig& config,
                                const ParameterSpec& spec);
std::vector<Codec> DownloadCodecs(const v1::RunConfig& config,
                                  const ParameterSpec& spec);

// Returns the largest max_bytes(), or 0 for an empty list.
int64_t MaxCodedBytes(const std::vector<Codec>& codecs);

// Returns whether clients compute the initial model from the run file, instead
// of downloading it.
bool ClientsDeriveStart(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_COMPRESSION_H_
