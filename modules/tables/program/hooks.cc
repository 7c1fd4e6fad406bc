// Protects a site's intercepts, and the first rows of its tables.
#include "client/program/hooks.h"

#include "modules/tables/csv/header_guard.h"
#include "modules/tables/question/site_intercept.h"
#include "tools/modules/table.h"

namespace parley {

void TablesModule::AddTo(ProgramHooks& hooks) {
  hooks.configure.push_back([](const ClientSettings& settings) {
    // Such a client reads the analyst's own files.
    if (settings.public_intercepts) return absl::OkStatus();
    UseSecretInterceptKey(settings.state);
    RequireEvidentHeaders();
    return absl::OkStatus();
  });
}

}  // namespace parley
