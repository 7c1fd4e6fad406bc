#include "common/features/rules/message_rules.h"

#include <google/protobuf/util/message_differencer.h>

#include <string>

#include "common/config/defaults.h"

namespace parley {
namespace {

// Returns the settings that apply to messages, and the defaults of the others.
v1::RunConfig MessageSettingsOf(const v1::RunConfig& config) {
  v1::RunConfig kept;
  kept.mutable_messages();
  if (config.privacy().has_secure_sum()) {
    kept.mutable_privacy()->mutable_secure_sum();
  }
  kept.set_name(config.name());
  *kept.mutable_tags() = config.tags();
  *kept.mutable_limits() = config.limits();
  v1::Custom& app = *kept.mutable_model()->mutable_custom();
  app.set_name(config.model().custom().name());
  *app.mutable_params() = config.model().custom().params();
  v1::Cohort& cohort = *kept.mutable_cohort();
  if (config.cohort().has_min()) cohort.set_min(config.cohort().min());
  if (config.cohort().expected() > 0)
    cohort.set_expected(config.cohort().expected());
  *cohort.mutable_clients() = config.cohort().clients();
  *cohort.mutable_label() = config.cohort().label();
  kept.mutable_wire()->set_inline_bytes(config.wire().inline_bytes());
  FillDefaults(&kept);
  return kept;
}

}  // namespace

void CheckMessageRules(const v1::RunConfig& config, Complaints& complaints) {
  if (!config.has_messages() || !complaints.empty()) return;
  const v1::RunConfig kept = MessageSettingsOf(config);
  const google::protobuf::Descriptor& run = *v1::RunConfig::descriptor();
  for (int i = 0; i < run.field_count(); ++i) {
    if (google::protobuf::util::MessageDifferencer().CompareWithFields(
            config, kept, {run.field(i)}, {run.field(i)})) {
      continue;
    }
    complaints.Incompatible(
        std::string(run.field(i)->name()), "messages",
        "the app runs its own rounds, so only name, tags, limits, cohort.min, "
        "cohort.expected, cohort.clients, cohort.label, wire.inline_bytes, "
        "privacy.secure_sum "
        "and the name and params of model.custom apply");
  }
}

}  // namespace parley
