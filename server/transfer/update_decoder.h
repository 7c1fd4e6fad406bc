// Validates and decodes compressed updates for the staging area.
#ifndef PARLEY_SERVER_TRANSFER_UPDATE_DECODER_H_
#define PARLEY_SERVER_TRANSFER_UPDATE_DECODER_H_

#include <cstdint>
#include <vector>

#include "absl/status/status.h"
#include "common/base/mutex.h"
#include "common/model/parameters.h"
#include "common/wire/codec.h"

namespace parley {

// It decodes one update at a time, so it needs one vector of an update's size
// however many uploads end at once. Thread-safe.
class UpdateDecoder {
 public:
  // There is one codec for each fragment of the model.
  explicit UpdateDecoder(std::vector<Codec> codecs);

  // Replaces the first `coded_bytes` of `data`, which has room for the whole
  // update, with the update's numbers. If they are malformed, returns
  // InvalidArgument and changes nothing.
  absl::Status DecodeInPlace(int64_t round, char* data, uint64_t coded_bytes);

 private:
  const std::vector<Codec> codecs_;
  Mutex mu_;
  ParameterVector decoded_ GUARDED_BY(mu_);
};

}  // namespace parley

#endif  // PARLEY_SERVER_TRANSFER_UPDATE_DECODER_H_
