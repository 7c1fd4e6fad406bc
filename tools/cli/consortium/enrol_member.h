// Obtains a member's first certificate, for `parley join`.
#ifndef PARLEY_TOOLS_CLI_CONSORTIUM_ENROL_MEMBER_H_
#define PARLEY_TOOLS_CLI_CONSORTIUM_ENROL_MEMBER_H_

#include <string>

#include "absl/status/status.h"
#include "common/certs/invitation.h"

namespace parley {

// Uses the invitation, and writes a kit that renews automatically, with its key
// beside it. An existing key is kept unless the authority refuses it. Returns
// AlreadyExists if the kit belongs to another member or consortium.
absl::Status EnrolWith(const Invitation& invitation, const std::string& kit);

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_CONSORTIUM_ENROL_MEMBER_H_
