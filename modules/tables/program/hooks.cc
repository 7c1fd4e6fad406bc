// Protects a site's intercepts and the first rows of its tables, and checks the
// table of a site whose runs are all private.
#include "client/program/hooks.h"

#include "common/setup/own_data_form.h"
#include "modules/tables/csv/header_guard.h"
#include "modules/tables/question/site_intercept.h"
#include "modules/tables/sources/table_file.h"
#include "modules/tables/survey/table_warnings.h"
#include "tools/modules/table.h"

namespace parley {

namespace {

// In a private run, no exact figure may decide what the coordinator sees. A
// pipe may not have its rows yet, and is checked when a run reads it.
absl::Status CheckPrivateTable(const ClientSettings& settings) {
  const auto form = ReadOwnDataForm(settings.own_data);
  const auto* const csv = form.ok() ? std::get_if<CsvOptions>(&*form) : nullptr;
  if (!settings.session.site.has_max_epsilon() || csv == nullptr ||
      !IsStoredTable(csv->path))
    return absl::OkStatus();
  return CheckWholeTable(settings.own_data);
}

}  // namespace

void TablesModule::AddTo(ProgramHooks& hooks) {
  hooks.configure.push_back([](const ClientSettings& settings) {
    // Such a client reads the analyst's own files.
    if (settings.public_intercepts) return absl::OkStatus();
    UseSecretInterceptKey(settings.state);
    RequireEvidentHeaders();
    return absl::OkStatus();
  });
  hooks.configure.push_back(CheckPrivateTable);
}

}  // namespace parley
