// Finds signs in the survey's statistics that sites record a column
// differently. README.md in this folder lists the rules and their limits.
#ifndef PARLEY_MODULES_TABLES_PREPARE_SITE_CHECKS_H_
#define PARLEY_MODULES_TABLES_PREPARE_SITE_CHECKS_H_

#include <optional>
#include <string>
#include <vector>

#include "modules/tables/prepare/column_origin.h"
#include "modules/tables/prepare/fit.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Returns warnings about the column that `sites` summarize and that is prepared
// as `as`. Each names the site and how to correct its data. The order of
// `sites` matters only for ties. A single site is checked by itself.
std::vector<std::string> CheckSites(
    const v1::PreparedColumn& as, const std::vector<ClientColumn>& sites,
    const ColumnOrigins& origins = ColumnOrigins());

// The part of CheckSites for measurements. With `log`, the summaries are those
// of ln(1 + x).
std::vector<std::string> CheckSiteNumbers(
    const std::vector<ClientColumn>& sites, bool log,
    const ColumnOrigins& origins);

// Returns how much larger a measurement is at `site` than at `other`, or 1 if
// its size and its deviation disagree. Returns nothing for other columns.
std::optional<double> UnitRatio(const ClientColumn& site,
                                const ClientColumn& other);

// Returns how much larger a measurement is at `site` than at all sites
// together, whose mean and deviation `pooled` has. Returns nothing for other
// columns.
std::optional<double> UnitRatio(const ClientColumn& site,
                                const v1::PreparedNumber& pooled);

// The part of CheckSites for class labels, whose spelling does not matter.
std::vector<std::string> CheckSiteLabels(const std::vector<ClientColumn>& sites,
                                         const ColumnOrigins& origins);

// Finds sites that seem to have exchanged the values of an outcome of 0 and 1.
std::vector<std::string> CheckSiteEvents(
    const std::vector<ClientColumn>& sites);

// Returns "column NAME at SITE", safe to print.
std::string ColumnAtSite(const ClientColumn& site);
// Returns the end of a warning, which advises `option`=COLUMN:VALUE for each of
// `values`, or else what to correct.
std::string SiteRemedy(const ClientColumn& site, const ColumnOrigins& origins,
                       const char* option, std::vector<std::string> values);

// What a spreadsheet's serial number of a date exceeds its days since 1970 by.
inline constexpr double kSpreadsheetEpoch = 25569;

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_SITE_CHECKS_H_
