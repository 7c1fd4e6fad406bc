// The notes below a result's tables, and the warnings among them.
#ifndef PARLEY_MODULES_STATISTICS_FIT_RESULT_NOTES_H_
#define PARLEY_MODULES_STATISTICS_FIT_RESULT_NOTES_H_

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/json.h"
#include "common/base/warning.h"

namespace parley {

class ResultNotes {
 public:
  // Adds a note whose text is the concatenation of `parts`.
  template <typename... Parts>
  void Add(const Parts&... parts) {
    lines_.push_back(absl::StrCat(parts...));
  }

  // Adds a note that is also a warning.
  template <typename... Parts>
  void Caution(const char* code, absl::string_view subject,
               const Parts&... parts) {
    warnings_.push_back(PublicWarning(code, subject, parts...));
    Add("Caution: ", warnings_.back().text);
  }

  const std::vector<std::string>& lines() const { return lines_; }

  // Sets the members "notes" and "warnings" of a result, or of a part of one.
  void WriteTo(Json& result) const {
    result.Set("notes", Json::Array(lines_))
        .Set("warnings", WarningsToJson(warnings_));
  }

 private:
  std::vector<std::string> lines_;
  Warnings warnings_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_FIT_RESULT_NOTES_H_
