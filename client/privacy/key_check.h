// Signs a client's one-time keys, and decides whose keys it accepts.
#ifndef PARLEY_CLIENT_PRIVACY_KEY_CHECK_H_
#define PARLEY_CLIENT_PRIVACY_KEY_CHECK_H_

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/privacy/privacy_setup.h"
#include "parley/v1/privacy.pb.h"

namespace parley {

// Returns the number of clients that the site requires in every opened sum.
uint32_t RequiredClients(const v1::Site& site);

// Without a certificate, it returns the keys unsigned.
absl::StatusOr<v1::OneTimeKeys> SignKeys(const PrivacySetup& setup,
                                         v1::OneTimeKeys keys);

// Returns an error unless all other members have signed their keys and the
// roster meets the site's requirements. In the second case, the error has
// kOverLimitMark. A client without a certificate cannot check signatures.
absl::Status CheckRoster(const PrivacySetup& setup, const v1::Roster& roster);

}  // namespace parley

#endif  // PARLEY_CLIENT_PRIVACY_KEY_CHECK_H_
