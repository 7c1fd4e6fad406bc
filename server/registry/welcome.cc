#include "server/registry/welcome.h"

#include <algorithm>

#include "common/config/goals.h"
#include "common/features/client_features.h"
#include "common/features/rules/offered_datasets.h"
#include "common/features/rules/wanted_clients.h"
#include "common/wire/spec.h"

namespace parley {

RegistryOptions RegistryOptionsOf(const v1::RunConfig& config,
                                  const std::string& run, uint64_t term,
                                  const std::string& token_key) {
  RegistryOptions registry;
  registry.run = run;
  registry.term = term;
  registry.token_key = token_key;
  registry.lease = absl::Seconds(config.limits().lease_seconds());
  registry.max_clients = config.limits().clients();
  registry.unfit_patience = config.limits().has_unfit_seconds()
                                ? absl::Seconds(config.limits().unfit_seconds())
                                : absl::Hours(24);
  // Suitable devices need this long to check in.
  registry.unfit_patience +=
      2 * absl::Seconds(config.cohort().check_in_seconds());
  if (config.data().has_train()) {
    registry.parts = config.data().partition().parts();
  } else if (config.loop().parts() > 0) {
    registry.parts = config.loop().parts();
    registry.shares_corpus = true;
  }
  registry.required_features = RequiredFeatures(config);
  registry.cohort = CohortWithinStudy(config);
  registry.dataset = WantedOffer(config);
  if (config.model().has_custom()) {
    const auto spec = SpecFromProto(config.model().custom().spec());
    registry.model_elements = spec.ok() ? spec->elements() : 0;
  }
  return registry;
}

v1::ServerMessage MakeWelcome(const v1::RunConfig& config,
                              const ParameterSpec& spec, uint64_t run_id) {
  v1::ServerMessage message;
  v1::Registered& welcome = *message.mutable_registered();
  const double lease_seconds = config.limits().lease_seconds();
  *welcome.mutable_config() = config;
  HideCoordinatorSettings(welcome.mutable_config());
  welcome.set_lease_ms(static_cast<int64_t>(lease_seconds * 1000));
  welcome.set_heartbeat_ms(
      std::max<int64_t>(1, static_cast<int64_t>(lease_seconds * 1000 / 3)));
  welcome.set_parts(config.data().partition().parts());
  *welcome.mutable_spec() = SpecToProto(spec);
  welcome.set_spec_hash(spec.Hash());
  welcome.set_run_id(run_id);
  return message;
}

}  // namespace parley
