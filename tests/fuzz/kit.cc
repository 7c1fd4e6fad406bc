// A client's kit reads back as it was written.
#include "common/rpc/tls/kit.h"

#include "common/base/log.h"
#include "tests/fuzz/target.h"

namespace parley {

PARLEY_FUZZ(kit) {
  const absl::StatusOr<Kit> kit = ParseKit(input);
  if (!kit.ok()) return;
  const std::string text = PrintKit(*kit);
  const absl::StatusOr<Kit> again = ParseKit(text);
  PARLEY_CHECK(again.ok() && PrintKit(*again) == text);
}

}  // namespace parley
