// Protects a site's intercepts and the first rows of its tables, and checks the
// table of a site whose runs are all private.
#include "client/program/hooks.h"

#include "modules/tables/csv/header_guard.h"
#include "modules/tables/question/site_intercept.h"
#include "modules/tables/survey/table_warnings.h"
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
  hooks.configure.push_back([](const ClientSettings& settings) {
    // In a private run, no exact figure may decide what the coordinator sees.
    return settings.session.site.has_max_epsilon()
               ? CheckWholeTable(settings.own_data)
               : absl::OkStatus();
  });
}

}  // namespace parley
