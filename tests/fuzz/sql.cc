// A plan's SQL, followed from its first # by a table for it.
#include <string>

#include "absl/strings/string_view.h"
#include "modules/tables/sources/sql_query.h"
#include "modules/tables/sources/sql_text.h"
#include "tests/fuzz/memory_file.h"
#include "tests/fuzz/target.h"

namespace parley {

PARLEY_FUZZ(sql) {
  const std::string sql(input.substr(0, input.find('#')));
  const MemoryFile table(input.substr(sql.size()));
  if (!SqlText(sql).Reads("t")) return;
  RunSqlQuery(sql, {{"t", {.path = table.path()}}},
              {.time = absl::Milliseconds(100), .megabytes = 20, .rows = 1000},
              [](absl::string_view) { return absl::OkStatus(); })
      .IgnoreError();
}

}  // namespace parley
