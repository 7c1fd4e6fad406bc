#include "common/features/compression.h"

#include "common/features/client_state.h"
#include "common/wire/spec.h"

namespace parley {
namespace {

std::optional<Codec> CodecIf(bool compresses, const v1::RunConfig& config,
                             const ParameterSpec& spec) {
  if (!compresses) return std::nullopt;
  // A client does not validate the run that its coordinator sends.
  const double ratio = config.wire().compress().ratio();
  return Codec(TravellingSpec(spec), ratio >= 2 ? ratio : 2);
}

}  // namespace

std::optional<Codec> UploadCodec(const v1::RunConfig& config,
                                 const ParameterSpec& spec) {
  return CodecIf(CompressesUploads(config), config, spec);
}

std::optional<Codec> DownloadCodec(const v1::RunConfig& config,
                                   const ParameterSpec& spec) {
  return CodecIf(CompressesDownloads(config), config, spec);
}

bool ClientsDeriveStart(const v1::RunConfig& config) {
  return CompressesDownloads(config) && config.start().has_random();
}

}  // namespace parley
