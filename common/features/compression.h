// The codecs of a federated run with wire.compress.
#ifndef PARLEY_COMMON_FEATURES_COMPRESSION_H_
#define PARLEY_COMMON_FEATURES_COMPRESSION_H_

#include <optional>

#include "common/model/parameters.h"
#include "common/wire/codec.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Each returns the codec for the tensors of `spec` that are not LOCAL, or
// nothing if the run does not compress in that direction.
std::optional<Codec> UploadCodec(const v1::RunConfig& config,
                                 const ParameterSpec& spec);
std::optional<Codec> DownloadCodec(const v1::RunConfig& config,
                                   const ParameterSpec& spec);

// Returns whether clients compute the initial model from the run file, instead
// of downloading it.
bool ClientsDeriveStart(const v1::RunConfig& config);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_COMPRESSION_H_
