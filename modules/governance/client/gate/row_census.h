// Finds out which rows and persons of a site's CSV file a run would use.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_ROW_CENSUS_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_ROW_CENSUS_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "client/session/disclosure_rules.h"
#include "common/data/spelling.h"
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
  // The file's columns behind each column that the run reads, all as NameKeys.
  std::map<std::string, std::set<std::string>> sources = {};
  // A derived column that sets too few persons apart, or "".
  std::string rare_column = {};
  bool has_rare_label = false;
};

// The error for a later pass over the file that finds other rows.
absl::Status RowsChangedError();

// Returns the options with which `reader` reads `spec`, a valid --data value
// for a CSV file.
CsvOptions ReaderOptions(const std::string& spec, const v1::RunConfig& config,
                         RowReader reader);

// Brings `census` up to date, and returns whether that took a pass over the
// file. Fails like CheckRun and CsvRows, or if the file can be read only once.
absl::StatusOr<bool> UpdateCensus(const std::string& spec,
                                  const v1::RunConfig& config, RowReader reader,
                                  const DisclosureRules& rules,
                                  RowCensus& census);

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_GATE_ROW_CENSUS_H_
