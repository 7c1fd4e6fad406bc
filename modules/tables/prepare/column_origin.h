// Traces a run's columns back to the files, so that advice names a column that
// the user can correct.
#ifndef PARLEY_MODULES_TABLES_PREPARE_COLUMN_ORIGIN_H_
#define PARLEY_MODULES_TABLES_PREPARE_COLUMN_ORIGIN_H_

#include <map>
#include <string>
#include <vector>

#include "common/data/csv/syntax.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Immutable and thread-safe.
class ColumnOrigins {
 public:
  // `takes_options` is false for a run file's own data, which has no options
  // such as replace=. Invalid expressions in `data` are ignored.
  explicit ColumnOrigins(const v1::Data& data = {}, bool takes_options = true);

  // Returns the file's column that has the values of the run's column `name`,
  // such as ward for factor(ward), or "" if they are computed.
  std::string FileColumn(const std::string& name) const;

  // Returns the end of a message about `name`, which advises the option
  // `option`=COLUMN:VALUE for each of `values`, or else what to correct.
  std::string Advise(const std::string& name, const char* option,
                     std::vector<std::string> values) const;

 private:
  struct Origin {
    std::vector<std::string> columns;  // Of the file.
    bool is_computed = false;
  };

  Origin Find(const std::string& name) const;
  void Add(const std::string& name, const Syntax& syntax);

  bool takes_options_;
  std::map<std::string, Origin> derived_;  // By NameKey.
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_COLUMN_ORIGIN_H_
