// The survey's statistics of a model's response: its outcome, and its times or
// its exposure. They serve only to compare sites.
#ifndef PARLEY_MODULES_TABLES_SURVEY_RESPONSE_H_
#define PARLEY_MODULES_TABLES_SURVEY_RESPONSE_H_

#include <cstdint>
#include <string>
#include <vector>

#include "modules/tables/csv/csv_layout.h"
#include "modules/tables/prepare/column_origin.h"
#include "modules/tables/survey/survey_result.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/summary.pb.h"

namespace parley {

// Returns the response's places in a row, of which the outcome's comes first.
// There are none unless the run has data.prepare.
std::vector<size_t> ResponseColumns(const v1::RunConfig& config,
                                    const CsvLayout& layout);

// Returns warnings about sites that seem to record the response differently.
Warnings CheckResponses(const std::vector<ClientSummary>& sites,
                        const v1::Model& model, const ColumnOrigins& origins);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SURVEY_RESPONSE_H_
