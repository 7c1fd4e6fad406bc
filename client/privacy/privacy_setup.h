// What a client's privacy stages know about the client and about one run.
#ifndef PARLEY_CLIENT_PRIVACY_PRIVACY_SETUP_H_
#define PARLEY_CLIENT_PRIVACY_PRIVACY_SETUP_H_

#include <cstdint>
#include <memory>
#include <string>

#include "common/privacy/identity.h"
#include "parley/v1/site.pb.h"

namespace parley {

struct PrivacySetup {
  std::string client;
  v1::Site site = {};
  std::string state_folder = {};                  // Empty without --state.
  std::shared_ptr<const Identity> identity = {};  // Null without a certificate.

  // As the coordinator states them. A run's survey has an id of its own.
  std::string run = {};
  uint64_t run_id = 0;
  std::string submitted_by = {};

  bool may_restart = true;  // As in SessionDriverOptions.
  bool surveys = false;     // It is for the run's survey, and not its rounds.
};

}  // namespace parley

#endif  // PARLEY_CLIENT_PRIVACY_PRIVACY_SETUP_H_
