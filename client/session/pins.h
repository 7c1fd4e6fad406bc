// The keys that `parley pin` keeps in a site's folder, so that they outlast any
// change of its site file.
#ifndef PARLEY_CLIENT_SESSION_PINS_H_
#define PARLEY_CLIENT_SESSION_PINS_H_

#include <string>

#include "absl/status/status.h"
#include "parley/v1/site.pb.h"

namespace parley {

// It has the form of a site file, with nothing but secure_sum.sites.
inline constexpr char kPinsFile[] = "/pins.textproto";

// Adds the folder's pins to a site whose file has none of its own. `folder` may
// be empty.
absl::Status AddPins(const std::string& folder, v1::Site& site);

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_PINS_H_
