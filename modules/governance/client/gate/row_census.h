// Finds out which rows and persons of a site's CSV file a run would use.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_ROW_CENSUS_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_ROW_CENSUS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "client/session/disclosure_rules.h"
#include "common/data/spelling.h"
#include "modules/tables/answers/declarations.h"
#include "modules/tables/csv/csv.h"
#include "parley/v1/row_history.pb.h"
#include "parley/v1/run.pb.h"

namespace parley {

// A survey reads all columns that a run may use, and ignores the weights.
enum class RowReader { kSurvey, kTrainer };

struct RowCensus {
  // Returns the number of persons who have one of these rows.
  int64_t PersonsIn(const std::vector<bool>& rows) const;
  // Returns whether each row is used, and is held out.
  std::vector<bool> HeldOut() const;
  static RowList ListOf(const std::vector<bool>& rows);

  std::string key;  // Identifies the file's state and the run's question.
  // These have an entry for each row that is selected and complete.
  std::vector<int64_t> persons = {};  // Numbered from 0.
  std::vector<uint64_t> hashes = {};  // Of the person, the same in every run.
  std::vector<bool> used = {};        // Its weight is not 0.
  std::vector<bool> trains = {};      // It is used, and not held out.

  // The rows that are used, and then any training and held-out rows.
  std::vector<v1::RowSet> sets = {};
  int64_t left_out = 0;  // The persons who have a row that is not used.
  // Any so many rows belong to at least min_persons persons.
  int64_t min_rows = 0;
  int64_t most_rows_of_person = 1;
  // For each column that the run reads, by its NameKey.
  std::map<std::string, ColumnOrigin> origins = {};
  // A derived column that sets too few persons apart, or "".
  std::string rare_column = {};
  bool has_rare_label = false;
  // The run holds out rows, but either side would have too few persons.
  bool trains_on_all = false;
};

// Returns the hash of the person in the current row. Thread-compatible.
class PersonHasher {
 public:
  // If `unit_column` is empty, each row is a person. If `all` is not null, the
  // file's identified persons are added to it.
  static absl::StatusOr<PersonHasher> Create(const std::string& spec,
                                             const std::string& unit_column,
                                             v1::RowSet* all = nullptr);
  uint64_t operator()(const CsvRows& rows);

 private:
  std::optional<size_t> unit_;
  std::string buffer_;
};

// Equal rows are different persons, so they need different hashes.
void SeparateEqualRows(std::vector<uint64_t>& hashes);

// Returns the options with which `reader` reads `spec`, a valid --data value
// for a CSV file.
CsvOptions ReaderOptions(const std::string& spec, const v1::RunConfig& config,
                         RowReader reader);

// Brings `census` up to date, and returns whether that took a pass over the
// file. Fails like CheckRun and CsvRows, or if the file can be read only once.
// Without `may_split`, the site trains on all its rows.
absl::StatusOr<bool> UpdateCensus(const std::string& spec,
                                  const v1::RunConfig& config, RowReader reader,
                                  const DisclosureRules& rules,
                                  RowCensus& census, bool may_split = true);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_ROW_CENSUS_H_
