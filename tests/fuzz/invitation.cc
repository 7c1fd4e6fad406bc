// An invitation reads back as it was written, and its name is no path.
#include "common/certs/invitation.h"

#include "common/base/log.h"
#include "tests/fuzz/target.h"

namespace parley {

PARLEY_FUZZ(invitation) {
  const absl::StatusOr<Invitation> invitation = ParseInvitation(input);
  if (!invitation.ok()) return;
  PARLEY_CHECK(invitation->name.find('/') == std::string::npos &&
               invitation->name[0] != '.');
  const std::string text = PrintInvitation(*invitation);
  const absl::StatusOr<Invitation> again = ParseInvitation(text);
  PARLEY_CHECK(again.ok() && PrintInvitation(*again) == text);
}

}  // namespace parley
