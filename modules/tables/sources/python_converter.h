// Runs the Python scripts of this folder, which read tables and run queries.
#ifndef PARLEY_MODULES_TABLES_SOURCES_PYTHON_CONVERTER_H_
#define PARLEY_MODULES_TABLES_SOURCES_PYTHON_CONVERTER_H_

#include <string>

#include "absl/status/status.h"
#include "common/base/child_process.h"
#include "common/data/csv/csv_options.h"

namespace parley {

// Runs the main() of a script, with command.words as its arguments. Returns
// InvalidArgument for the script's own errors, FailedPrecondition if there is
// no Python with `package`, and otherwise the errors of RunChild.
absl::Status RunTableScript(const std::string& script,
                            const std::string& package, ChildCommand command,
                            ByteSink output);

// Writes the open `file` as typed CSV. `format` is a TableFormat::id, and
// `catalog` is the absolute path of a SAS catalog, or empty. After an error,
// the output is incomplete. Messages quote whatever may come from the file.
absl::Status ConvertWithPython(int file, const std::string& format,
                               const TableLocation& table,
                               const std::string& catalog, ByteSink output);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SOURCES_PYTHON_CONVERTER_H_
