// Reads a table or view of an SQLite database, without changing the database.
#ifndef PARLEY_MODULES_TABLES_SOURCES_SQLITE_FILE_H_
#define PARLEY_MODULES_TABLES_SOURCES_SQLITE_FILE_H_

#include <string>

#include "absl/status/status.h"
#include "common/base/child_process.h"

namespace parley {

// Writes `table`, or else the only one, of the open `file` as typed CSV. That
// includes the transactions in its write-ahead log. The caller must discard the
// output after an error, or if `file` has changed meanwhile.
absl::Status ConvertSqliteFile(int file, const std::string& table,
                               ByteSink output);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SOURCES_SQLITE_FILE_H_
