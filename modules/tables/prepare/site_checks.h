// Finds signs in the survey's statistics that sites record a column
// differently. README.md in this folder lists the rules and their limits.
#ifndef PARLEY_MODULES_TABLES_PREPARE_SITE_CHECKS_H_
#define PARLEY_MODULES_TABLES_PREPARE_SITE_CHECKS_H_

#include <optional>
#include <string>
#include <vector>

#include "common/base/warning.h"
#include "modules/tables/prepare/column_origin.h"
#include "modules/tables/prepare/fit.h"
#include "parley/v1/run.pb.h"

namespace parley {

// The codes of warnings that are strong signs of bad data. The first concerns
// one site, which alone can confirm its values. Any site can confirm the
// second.
inline constexpr char kBadData[] = "bad_data";
inline constexpr char kSitesDisagree[] = "sites_disagree";

// The usual codes for a missing value, largest first.
inline constexpr double kMissingCodes[] = {
    999999, -99999, 99999, -9999, 9999, 8888, -999.9, 999.9, -999,
    999,    888,    -99.9, 99.9,  -99,  99,   -88,    -9,    9};

// Zero is no value of a measurement whose mean is so many deviations above it.
inline constexpr double kDeviationsAboveZero = 3.5;

// Returns warnings about the column that `sites` summarize and that is prepared
// as `as`. Each names the site and how to correct its data. The order of
// `sites` matters only for ties. A single site is checked by itself.
Warnings CheckSites(const v1::PreparedColumn& as,
                    const std::vector<ClientColumn>& sites,
                    const ColumnOrigins& origins = ColumnOrigins());

// The part of CheckSites for measurements. With `log`, the summaries are those
// of ln(1 + x).
Warnings CheckSiteNumbers(const std::vector<ClientColumn>& sites, bool log,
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

// Returns a strong sign that `site` records the column differently from the
// other sites with which it has been prepared as `pooled`, or else an empty
// string. `only_if_late` leaves out what a surveyed site could show, which the
// coordinator has judged already.
std::string CheckAgainstPooled(const ClientColumn& site,
                               const v1::PreparedColumn& pooled,
                               bool only_if_late = false);

// Returns whether the site's numbers are close together, and tiny beside the
// pooled ones.
bool IsDwarfed(const ClientColumn& site, const v1::PreparedNumber& pooled);

// Returns whether they are many times as large and as spread out as the pooled
// ones. The survey would have shown that, so the site has come after it.
bool IsOversized(const ClientColumn& site, const v1::PreparedNumber& pooled);

// Returns whether all of the site's numbers are 0, in a column of measurements
// that most of the pooled rows have.
bool HasOnlyZeros(const ClientColumn& site, const v1::PreparedNumber& pooled);

// The part of CheckSites for class labels, whose spelling does not matter.
Warnings CheckSiteLabels(const std::vector<ClientColumn>& sites,
                         const ColumnOrigins& origins);

// Finds sites that seem to have exchanged the values of an outcome of 0 and 1.
Warnings CheckSiteEvents(const std::vector<ClientColumn>& sites);

// Returns a warning about the column of `site`. A strong sign ends with the way
// to confirm the values.
Warning SiteFinding(const ClientColumn& site, const std::string& text,
                    bool is_strong = false);
std::string HowToConfirm(const std::string& column);

// Returns the texts in quotes, safe to print.
std::string QuotedTexts(const std::vector<std::string>& texts);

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
