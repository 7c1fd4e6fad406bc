// Gives a client the key of its own intercepts.
#include "client/program/hooks.h"

#include "modules/tables/question/site_intercept.h"
#include "tools/modules/table.h"

namespace parley {

void TablesModule::AddTo(ProgramHooks& hooks) {
  hooks.configure.push_back([](const ClientSettings& settings) {
    if (!settings.public_intercepts) UseSecretInterceptKey(settings.state);
    return absl::OkStatus();
  });
}

}  // namespace parley
