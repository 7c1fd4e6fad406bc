#include "server/transfer/update_decoder.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/features/fragments.h"

namespace parley {

UpdateDecoder::UpdateDecoder(std::vector<Codec> codecs)
    : codecs_(std::move(codecs)) {}

absl::Status UpdateDecoder::DecodeInPlace(int64_t round, char* data,
                                          uint64_t coded_bytes) {
  MutexLock lock(mu_);
  const Codec& codec = ForRound(codecs_, round);
  if (decoded_.elements() != codec.spec().elements()) {
    decoded_ = ParameterVector(codec.spec().dtype(), codec.spec().elements());
  }
  const absl::Status status = codec.Decode({data, coded_bytes}, &decoded_);
  if (!status.ok()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the compressed update cannot be decoded: ", status.message()));
  }
  std::copy_n(decoded_.data(), decoded_.bytes(), data);
  return absl::OkStatus();
}

}  // namespace parley
