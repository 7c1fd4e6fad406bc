#include "common/features/compression.h"

#include <algorithm>

#include "common/features/client_state.h"
#include "common/features/fragments.h"

namespace parley {
namespace {

std::vector<Codec> CodecsIf(bool compresses, const v1::RunConfig& config,
                            const ParameterSpec& spec) {
  std::vector<Codec> codecs;
  if (!compresses) return codecs;
  // A client does not validate the run that its coordinator sends.
  const double ratio = config.wire().compress().ratio();
  for (const Fragment& fragment : FragmentsOf(config, spec)) {
    codecs.emplace_back(fragment.spec, ratio >= 2 ? ratio : 2);
  }
  return codecs;
}

}  // namespace

std::vector<Codec> UploadCodecs(const v1::RunConfig& config,
                                const ParameterSpec& spec) {
  return CodecsIf(CompressesUploads(config), config, spec);
}

std::vector<Codec> DownloadCodecs(const v1::RunConfig& config,
                                  const ParameterSpec& spec) {
  return CodecsIf(CompressesDownloads(config), config, spec);
}

int64_t MaxCodedBytes(const std::vector<Codec>& codecs) {
  uint64_t most = 0;
  for (const Codec& codec : codecs) most = std::max(most, codec.max_bytes());
  return static_cast<int64_t>(most);
}

bool ClientsDeriveStart(const v1::RunConfig& config) {
  return CompressesDownloads(config) && config.start().has_random();
}

}  // namespace parley
