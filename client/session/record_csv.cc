#include "client/session/record_csv.h"

#include "client/session/request_text.h"
#include "common/report/csv_writer.h"

namespace parley {

std::string RecordCsv(const std::vector<RecordEntry>& entries) {
  Json rows = Json::Array();
  for (const RecordEntry& entry : entries) rows.Add(RecordRow(entry));
  if (!entries.empty()) return CsvOfRecords(rows);
  const std::string blank = CsvOfRecords(rows.Add(RecordRow({})));
  return blank.substr(0, blank.find('\n') + 1);  // Only the header.
}

}  // namespace parley
