// The order of categories that the sites' files declare. A file's dictionary
// may have been made from its rows, so a site reveals no label of it: it only
// adds the position to each category that it reports anyway.
#ifndef PARLEY_MODULES_TABLES_PREPARE_DECLARED_ORDER_H_
#define PARLEY_MODULES_TABLES_PREPARE_DECLARED_ORDER_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"

namespace parley {

struct CsvLayout;

// A "placed level" is a position from 0 in so many digits, and then the level.
inline constexpr size_t kLevelPositionDigits = 4;

// A column's dictionary at one site. Immutable.
class LevelDictionary {
 public:
  // Returns one for each of layout.names, after the site's replacements.
  static std::vector<LevelDictionary> OfColumns(const CsvLayout& layout);

  bool empty() const { return positions_.empty(); }
  // Returns the placed level, or "" if the file does not declare the level.
  std::string Place(absl::string_view level) const;

 private:
  std::map<std::string, size_t> positions_;
};

// Combines the placed levels of all sites, in any order. Thread-compatible.
class DeclaredOrder {
 public:
  // Takes a placed level that so many sites report. Ignores other texts.
  void Add(absl::string_view placed, int64_t sites = 1);
  bool empty() const { return sites_.empty(); }

  // Sorts stably by the mean position. Levels without one share the first
  // vacant position. Returns a warning about `subject`, which names no level,
  // if the sites disagree or a position is unknown, and otherwise "".
  std::string Sort(absl::string_view subject,
                   std::vector<std::string>& levels) const;

 private:
  std::map<std::string, std::map<int, double>>
      sites_;  // By level and position.
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_DECLARED_ORDER_H_
