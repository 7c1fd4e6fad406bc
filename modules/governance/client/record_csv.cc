#include "modules/governance/client/record_csv.h"

#include "common/report/csv_writer.h"
#include "modules/governance/client/request_text.h"

namespace parley {

std::string RecordCsv(const std::vector<RecordEntry>& entries) {
  Json rows = Json::Array();
  for (const RecordEntry& entry : entries) rows.Add(RecordRow(entry));
  if (!entries.empty()) return CsvOfRecords(rows);
  const std::string blank = CsvOfRecords(rows.Add(RecordRow({})));
  return blank.substr(0, blank.find('\n') + 1);  // Only the header.
}

}  // namespace parley
