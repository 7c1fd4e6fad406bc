// Parses the --data value that specifies a client's own data, such as
// csv:mine.csv,target=y.
#ifndef PARLEY_COMMON_SETUP_OWN_DATA_FORM_H_
#define PARLEY_COMMON_SETUP_OWN_DATA_FORM_H_

#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "common/data/source.h"

namespace parley {

// Returns the accepted forms for use in messages: "libsvm:PATH, ...".
std::string OwnDataForms();

// Options follow the path in any order, and surrounding spaces are ignored. A
// path may begin with ~/. Paths and column names may contain commas. Returns
// InvalidArgument, listing the accepted forms, if `spec` matches none of them.
absl::StatusOr<decltype(DataSource::kind)> ReadOwnDataForm(
    absl::string_view spec);
absl::Status CheckOwnData(absl::string_view spec);

}  // namespace parley

#endif  // PARLEY_COMMON_SETUP_OWN_DATA_FORM_H_
