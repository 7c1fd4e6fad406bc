// The survey's statistics of a model's response: its outcome, and its times or
// its exposure. They serve only to compare sites.
#ifndef PARLEY_MODULES_TABLES_SURVEY_RESPONSE_H_
#define PARLEY_MODULES_TABLES_SURVEY_RESPONSE_H_

#include <cstdint>
#include <deque>
#include <string>
#include <vector>

#include "modules/tables/csv/csv_rows.h"
#include "modules/tables/prepare/column_origin.h"
#include "modules/tables/prepare/column_summarizer.h"
#include "modules/tables/survey/survey_result.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/summary.pb.h"

namespace parley {

// It has statistics only if the run has data.prepare. Not thread-safe.
class ResponseSummarizer {
 public:
  ResponseSummarizer(const v1::RunConfig& config, const CsvLayout& layout);

  // Adds the current row. If `values` is not null, appends the results of
  // ColumnSummarizer::Add to it, column by column.
  void Add(const CsvRows& rows,
           std::vector<std::vector<double>>* values = nullptr);
  // Sets summary->response, of which the outcome comes first.
  void Finish(v1::DataSummary* summary) &&;

 private:
  std::vector<size_t> fields_;
  std::deque<ColumnSummarizer> columns_;  // One for each of `fields_`.
};

// Returns warnings about sites that seem to record the response differently.
Warnings CheckResponses(const std::vector<ClientSummary>& sites,
                        const v1::Model& model, const ColumnOrigins& origins);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SURVEY_RESPONSE_H_
