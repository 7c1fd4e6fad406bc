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

// Returns warnings about the column that `sites` summarize and that is prepared
// as `as`. Each names the site and how to correct its data. The order of
// `sites` matters only for ties. A single site is checked by itself.
Warnings CheckSites(const v1::PreparedColumn& as,
                    const std::vector<ClientColumn>& sites,
                    const ColumnOrigins& origins = ColumnOrigins(),
                    bool is_outcome = false);

// The part of CheckSites for measurements. With `log`, the summaries are those
// of ln(1 + x).
Warnings CheckSiteNumbers(const std::vector<ClientColumn>& sites, bool log,
                          const ColumnOrigins& origins, bool is_outcome);

// Returns how much larger a measurement is at `site` than at `other`, or 1 if
// its size and its deviation disagree. Returns nothing for other columns.
std::optional<double> UnitRatio(const ClientColumn& site,
                                const ClientColumn& other);

// The part of CheckSites that finds other words or codes, such as F and Female,
// or 0/1 and 1/2. It ignores spellings, and so suits class labels.
Warnings CheckVocabularies(const std::vector<ClientColumn>& sites,
                           const ColumnOrigins& origins);

// Finds sites that seem to have exchanged the values of an outcome of 0 and 1.
Warnings CheckSiteEvents(const std::vector<ClientColumn>& sites);

// Returns a warning about the column of `site`. A strong sign ends with the way
// to confirm the values.
Warning SiteFinding(const ClientColumn& site, const std::string& text,
                    bool is_strong = false);
std::string HowToConfirm(const std::string& column);

// Returns whether a site's options confirm=NAME cover the column.
bool IsConfirmed(const std::vector<std::string>& confirmed,
                 const std::string& column);

// Returns the texts in quotes, safe to print.
std::string QuotedTexts(const std::vector<std::string>& texts);

// Returns "column NAME at SITE", safe to print.
std::string ColumnAtSite(const ClientColumn& site);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_SITE_CHECKS_H_
