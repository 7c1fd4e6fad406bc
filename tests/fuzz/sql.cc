// The words of a plan's SQL.
#include "modules/tables/sources/sql_text.h"
#include "tests/fuzz/target.h"

namespace parley {

PARLEY_FUZZ(sql) { SqlText(input).Reads("t"); }

}  // namespace parley
