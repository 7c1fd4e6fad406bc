// Opens a table in any supported file format as CSV.
#ifndef PARLEY_MODULES_TABLES_SOURCES_TABLE_FILE_H_
#define PARLEY_MODULES_TABLES_SOURCES_TABLE_FILE_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "common/data/csv/csv_options.h"
#include "common/data/input/input_file.h"

namespace parley {

// Opens a CSV file as it is. A file with a TableFormat is converted to typed
// CSV in an unlinked file in $TMPDIR, once for each version of it. Each call
// drops the copies of files that have changed or are gone. `table` chooses a
// sheet, table or view. Returns InvalidArgument if the conversion fails, and
// passes on InputFile's errors. Thread-safe.
absl::StatusOr<std::unique_ptr<InputFile>> OpenTableFile(
    const std::string& path, const TableLocation& table);

// Returns whether it is a folder of Parquet parts, as Spark and Arrow write it.
bool IsParquetFolder(const std::string& path);
// Returns whether it is such a folder or a regular file, unlike a pipe.
bool IsStoredTable(const std::string& path);

// Returns a text that changes if the file, its SAS catalog or its SQLite
// write-ahead log does.
std::string TableFileVersion(const std::string& path);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SOURCES_TABLE_FILE_H_
