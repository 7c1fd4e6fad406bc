// A client's file of opened sums is either refused, or its last sum binds it.
#include "client/privacy/opened_sums.h"

#include <cstdint>
#include <cstring>
#include <string>

#include "common/base/log.h"
#include "common/wire/checksum.h"
#include "tests/fuzz/memory_file.h"
#include "tests/fuzz/target.h"

namespace parley {

PARLEY_FUZZ(opened_sums) {
  const absl::Status read = OpenedSums::Open(MemoryFile(input).path()).status();
  PARLEY_CHECK(read.ok() || absl::IsDataLoss(read));
  // The same with the right checksums, by FORMAT.md.
  std::string bytes(input);
  OpenedSum last;
  bool valid = true;
  for (size_t at = 0; at + 88 <= bytes.size(); at += 88) {
    const uint64_t checksum = Checksum(absl::string_view(bytes).substr(at, 80));
    std::memcpy(&bytes[at + 80], &checksum, 8);
    last.subject = bytes.substr(at, 32);
    std::memcpy(&last.round, &bytes[at + 64], 8);
    std::memcpy(&last.input, &bytes[at + 72], 8);
    valid &= last.round != INT64_MIN;
  }
  const auto opened = OpenedSums::Open(MemoryFile(bytes).path());
  PARLEY_CHECK(opened.ok() == valid);
  if (!valid) return;
  PARLEY_CHECK(opened->Allows(last).ok());
  ++last.input;
  PARLEY_CHECK(opened->Allows(last).ok() == last.subject.empty());
}

}  // namespace parley
