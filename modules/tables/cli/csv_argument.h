// Converts between a command's argument for a CSV file and CsvOptions.
#ifndef PARLEY_MODULES_TABLES_CLI_CSV_ARGUMENT_H_
#define PARLEY_MODULES_TABLES_CLI_CSV_ARGUMENT_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "modules/tables/csv/csv.h"

namespace parley {

// Returns whether `argument` begins with csv: or its synonym table:.
bool HasTablePrefix(const std::string& argument);

// Returns whether `argument` is an address or a folder. Anything else counts as
// a file, so that a mistyped name is reported as a missing file.
bool NamesQueue(const std::string& argument);

// `argument` is a path, or csv:PATH,OPTIONS as for --data, where the target is
// optional. `target`, which may be empty, applies if it names none. Returns
// InvalidArgument if the options are malformed or it is another kind of data.
absl::StatusOr<CsvOptions> ReadCsvArgument(const std::string& argument,
                                           const std::string& target);

struct SiteCsvFile {
  std::string site;  // The file's stem or, if others have the same, its path.
  CsvOptions csv;
};

// Reads arguments that each stand for one site, as above. Also returns
// InvalidArgument if two of them name the same file.
absl::StatusOr<std::vector<SiteCsvFile>> ReadSiteFiles(
    absl::Span<const std::string> arguments, const std::string& target);

// Returns the --data value for `csv`.
std::string CsvArgumentOf(const CsvOptions& csv);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CLI_CSV_ARGUMENT_H_
