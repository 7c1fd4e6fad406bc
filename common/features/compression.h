// The setting wire.compress of a federated run: its codecs and its rules.
#ifndef PARLEY_COMMON_FEATURES_COMPRESSION_H_
#define PARLEY_COMMON_FEATURES_COMPRESSION_H_

#include <optional>

#include "common/config/complaints.h"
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

// Reports the settings that cannot be combined with wire.compress.
void CheckCompressionRules(const v1::RunConfig& config, Complaints& complaints);

}  // namespace parley

#endif  // PARLEY_COMMON_FEATURES_COMPRESSION_H_
