// Warnings in messages, and on their way from the sites to a run's result.
#ifndef PARLEY_COMMON_WIRE_WARNINGS_H_
#define PARLEY_COMMON_WIRE_WARNINGS_H_

#include <google/protobuf/repeated_field.h>

#include <string>
#include <vector>

#include "common/base/warning.h"
#include "parley/v1/warning.pb.h"

namespace parley {

using WarningField = google::protobuf::RepeatedPtrField<v1::Warning>;

// Appends those of `warnings` that are public. Nothing else puts a warning into
// a message, so no private one leaves a site.
void AddPublicWarnings(const Warnings& warnings, WarningField* field);

Warnings WarningsIn(const WarningField& field);

// The same for a site's message. It limits the number and the size of the
// warnings, and makes them safe to print.
Warnings WarningsOfSite(const WarningField& field);

// Returns the result's warning for one that these sites have sent. They become
// its subject unless it has one.
Warning AtSites(const std::vector<std::string>& sites, const Warning& warning);

}  // namespace parley

#endif  // PARLEY_COMMON_WIRE_WARNINGS_H_
