// Finds the strong signs of bad data that a site can see in its own table.
#ifndef PARLEY_MODULES_TABLES_SURVEY_BAD_VALUES_H_
#define PARLEY_MODULES_TABLES_SURVEY_BAD_VALUES_H_

#include <cmath>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "common/base/warning.h"
#include "modules/tables/csv/csv_layout.h"
#include "parley/v1/run.pb.h"

namespace parley {

// These codes are facts about a column of times, which WarningsOfSites
// compares.
inline constexpr char kZonedTimes[] = "zoned_times";
inline constexpr char kLocalTimes[] = "local_times";
inline bool IsFactAboutTimes(const Warning& warning) {
  return warning.code == kZonedTimes || warning.code == kLocalTimes;
}

// Looks for codes for missing values among measurements, and for columns that a
// run compares with words that the site does not use. It must get all rows of
// the table, so that a run's filter cannot make it tell anything about chosen
// persons. Thread-compatible.
class BadValues {
 public:
  // `read` is the layout of the table as the run reads it.
  BadValues(const CsvOptions& csv, const CsvLayout& read,
            const v1::RunConfig& config);

  // Returns the names of the columns that Add looks at.
  std::vector<std::string> Columns() const;
  void Add(const TableRow& row);
  // Returns a warning with the code kBadData for each sign, and then the facts
  // about times.
  Warnings Finish() const;

 private:
  // Tells whether zeros stand apart from a measurement.
  class Zeros {
   public:
    void Add(double x);
    bool AreApart() const;

   private:
    double zeros_ = 0, others_ = 0, sum_ = 0, squares_ = 0, low_ = INFINITY;
    std::set<double> some_;  // The first few different ones among the others.
  };
  // Tells whether 1.234 stands among numbers such as 850, and so means 1234.
  class Thousands {
   public:
    void Add(double x, absl::string_view text);
    bool AreReadAsDecimals() const;

   private:
    double grouped_ = 0, grouped_sum_ = 0, whole_ = 0, whole_sum_ = 0;
    bool has_others_ = false;
  };
  struct Numbers {
    bool is_model_term = false;  // A model takes these numbers as they are.
    bool is_category = false;
    int64_t count = 0;  // Without codes.
    int64_t words = 0, dates = 0;
    double first_day = INFINITY, last_day = -INFINITY;  // Without placeholders.
    std::map<std::string, double> placeholders;         // Their days, by text.
    Thousands thousands;
    double low = INFINITY, high = -INFINITY;
    bool is_whole = true;
    std::pair<double, double> declared = {INFINITY,
                                          -INFINITY};  // By the run file.
    std::map<double, int64_t> codes;
    Zeros zeros;
    // Only a time that becomes a number depends on its zone.
    bool compares_clocks = false;
    bool has_zoned_times = false, has_local_times = false;
  };
  struct Words {
    std::set<std::string> wanted;
    absl::flat_hash_map<std::string, int64_t> rows;
  };

  void FindInputs(const Expression& x, bool is_tested);
  static void AddDate(const TableCell& cell, Numbers& numbers);
  static bool IsApart(const Numbers& numbers, double code, int64_t rows);
  static bool LacksWantedWords(const Words& words);
  Warnings SignsOf(const std::string& column, const Numbers& numbers) const;
  std::string Remedy(const std::string& name,
                     const std::string& replacement) const;

  std::vector<std::string> names_;
  bool takes_options_;  // A run file's own data has no options.
  std::map<size_t, Numbers> numbers_;
  std::map<size_t, Words> words_;
  std::set<size_t> tested_;  // The run's expressions test their values, and so
                             // may handle codes.
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_SURVEY_BAD_VALUES_H_
