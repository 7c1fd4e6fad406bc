#include "modules/tables/csv/identifier_names.h"

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"

namespace parley {

bool IsNameOfIdentifier(std::string name) {
  std::erase_if(name, [](char c) { return !absl::ascii_isalnum(c); });
  absl::AsciiStrToLower(&name);
  constexpr absl::string_view kWhole[] = {"id", "pid", "mrn", "ssn",
                                          "nhsnumber"};
  constexpr absl::string_view kPersons[] = {"patient",     "pat",   "person",
                                            "subject",     "subj",  "usubj",
                                            "participant", "member"};
  constexpr absl::string_view kEndings[] = {"",   "id",  "no",
                                            "nr", "num", "number"};
  return absl::c_linear_search(kWhole, name) ||
         absl::c_any_of(kPersons, [&](absl::string_view person) {
           absl::string_view rest = name;
           return absl::ConsumePrefix(&rest, person) &&
                  absl::c_linear_search(kEndings, rest);
         });
}

}  // namespace parley
