#include "modules/tables/survey/bad_values.h"

#include <algorithm>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/config/survey_needs.h"
#include "common/data/csv/codes.h"
#include "common/data/spelling.h"
#include "modules/tables/prepare/site_checks.h"
#include "modules/tables/survey/survey_result.h"
#include "modules/tables/survey/table_warnings.h"

namespace parley {
namespace {

constexpr int64_t kFewestValues = 20;
constexpr size_t kMostWords = 4;
constexpr int64_t kFewestRowsOfWord = 10;
// Fewer different numbers are levels, such as doses, of which 0 may be one.
constexpr size_t kFewestMeasuredValues = 12;

// Several reasons for a missing value get neighbouring codes, such as 98
// and 99.
bool IsUsualCode(double x) {
  // A 9 is too often a real value.
  if (x > 0 && x < 10) return false;
  return x == -1 || absl::c_any_of(kMissingCodes, [x](double code) {
           const double step = code < 0 ? 1 : -1;
           return x == code || (code == std::floor(code) &&
                                (x == code + step || x == code + 2 * step));
         });
}

}  // namespace

void BadValues::Zeros::Add(double x) {
  if (x == 0) {
    ++zeros_;
    return;
  }
  ++others_;
  sum_ += x;
  squares_ += x * x;
  low_ = std::min(low_, x);
  if (some_.size() < kFewestMeasuredValues) some_.insert(x);
}

bool BadValues::Zeros::AreApart() const {
  // If most rows have 0, it is the absence of something, such as of a garage.
  if (zeros_ < kFewestRowsOfWord || zeros_ > others_ ||
      some_.size() < kFewestMeasuredValues)
    return false;
  const double mean = sum_ / others_;
  const double deviation =
      std::sqrt(std::max(0.0, squares_ / others_ - mean * mean));
  return mean > kDeviationsAboveZero * deviation && low_ > mean / 3;
}

BadValues::BadValues(const CsvOptions& csv, const CsvLayout& read,
                     const v1::RunConfig& config)
    : names_(read.names), takes_options_(!config.data().has_train()) {
  if (read.filter) FindInputs(*read.filter, /*is_tested=*/true);
  words_.clear();  // A site may well have none of the rows that a run selects.
  for (const DerivedColumn& column : read.derived)
    FindInputs(column.expression, column.expression.is_factor);
  for (const size_t column : read.features) {
    const auto way = WayOf(config.data().prepare(), names_[column]);
    if (!way || !way->has_text()) {
      numbers_[column].is_model_term = HasModel(config);
      numbers_[column].compares_clocks = true;
    }
    if (way && DeclaresRange(way->number()))
      numbers_[column].declared = {way->number().low(), way->number().high()};
  }
  if (read.duration) numbers_[*read.duration];
  if (read.target && TargetKindOf(config.model()) == TargetKind::kReal)
    numbers_[*read.target];
  const auto is_exempt = [&](size_t column) {
    return column >= read.file_columns || IsConfirmed(csv, names_[column]);
  };
  std::erase_if(numbers_, [&](const auto& column) {
    return is_exempt(column.first) || tested_.contains(column.first);
  });
  std::erase_if(words_,
                [&](const auto& column) { return is_exempt(column.first); });
}

void BadValues::FindInputs(const Expression& x, bool is_tested) {
  using Op = Expression::Op;
  if (x.op == Op::kColumn) {
    numbers_[x.index];
    if (is_tested) tested_.insert(x.index);
  }
  if (x.op == Op::kAsNumber && x.args[0].op == Op::kColumn)
    numbers_[x.args[0].index].compares_clocks = true;
  const bool compares = x.op == Op::kEqual || x.op == Op::kMatch;
  const bool tests = compares || x.op == Op::kIfElse || x.op == Op::kStratum;
  for (const Expression& arg : x.args) {
    FindInputs(arg, is_tested || tests);
    if (compares && x.args[0].op == Op::kColumn && arg.op == Op::kConstant &&
        arg.type == Expression::Type::kText) {
      words_[x.args[0].index].wanted.insert(arg.text);
    }
  }
}

std::vector<std::string> BadValues::Columns() const {
  std::set<std::string> names;
  for (const auto& [column, numbers] : numbers_) names.insert(names_[column]);
  for (const auto& [column, words] : words_) names.insert(names_[column]);
  return {names.begin(), names.end()};
}

void BadValues::Add(const TableRow& row) {
  for (auto& [column, numbers] : numbers_) {
    const TableCell cell = row[column];
    if (cell.content() == TableCell::Kind::kDate && cell.timestamp().has_time)
      (cell.timestamp().zone ? numbers.has_zoned_times
                             : numbers.has_local_times) = true;
    double x = 0;
    if (cell.is_literal() || cell.ToNumber(x) != nullptr) continue;
    // A number within the range of the others is not apart from them.
    if ((x < numbers.low || x > numbers.high) && IsUsualCode(x)) {
      ++numbers.codes[x];
      continue;
    }
    ++numbers.count;
    numbers.zeros.Add(x);
    numbers.low = std::min(numbers.low, x);
    numbers.high = std::max(numbers.high, x);
    numbers.is_whole &= x == std::floor(x);
  }
  for (auto& [column, words] : words_) {
    if (words.rows.size() > kMostWords) continue;
    const TableCell cell = row[column].WithNone(false);
    if (!cell.missing()) ++words.rows[cell.text()];
  }
}

bool BadValues::IsApart(const Numbers& numbers, double code, int64_t rows) {
  if (code >= numbers.declared.first && code <= numbers.declared.second)
    return false;
  const double range = numbers.high - numbers.low;
  // Among a few codes, 99 is a category like the others.
  const bool is_measured =
      numbers.is_model_term || !numbers.is_whole || range >= 10;
  if (numbers.count < kFewestValues || range == 0 || !is_measured) return false;
  // Beside 0 and 1, it is an ordinary value.
  if (code == -1) return numbers.low >= 10 && rows > 1;
  if (rows == 1 && !absl::c_linear_search(kMissingCodes, code)) return false;
  if (code < 0 && numbers.low >= 0) return true;
  // One outlier may be 99 by chance.
  if (rows == 1 && std::abs(code) < 100 && numbers.is_whole) return false;
  return std::max(code - numbers.high, numbers.low - code) > 3 * range;
}

// If the answer depended on a rare word, a run could probe for it.
bool BadValues::LacksWantedWords(const Words& words) {
  if (words.rows.size() < 2 || words.rows.size() > kMostWords) return false;
  return std::ranges::all_of(words.rows, [&](const auto& found) {
    const std::string& word = found.first;
    const auto is_word = [&word](const std::string& wanted) {
      return SpellingKey(wanted) == SpellingKey(word) ||
             (SqlTruthOf(word) && SqlTruthOf(word) == SqlTruthOf(wanted));
    };
    return found.second >= kFewestRowsOfWord &&
           std::ranges::none_of(words.wanted, is_word);
  });
}

std::string BadValues::Remedy(const std::string& name,
                              const std::string& replacement) const {
  if (!takes_options_)
    return "correct the file; if the values are right, state their range in "
           "data.prepare.column";
  return absl::StrCat("read the file as csv:FILE,replace=", name, ":",
                      replacement, HowToConfirm(name));
}

Warnings BadValues::Finish() const {
  Warnings found;
  for (const auto& [column, numbers] : numbers_) {
    const std::string name = Printable(names_[column]);
    for (const auto& [code, rows] : numbers.codes) {
      if (!IsApart(numbers, code, rows)) continue;
      // In a few rows, it may be a person's true value.
      const bool is_common = rows >= kFewestRowsOfWord;
      const std::string value = is_common ? absl::StrCat(code) : "CODE";
      found.push_back(PublicWarning(
          kBadData, names_[column], "column ", name,
          is_common ? " has the value " + value
                    : " has a value such as 999 or -99, which `parley data "
                      "FILE` shows,",
          " apart from its other values, as a code for a missing value is; ",
          Remedy(name, value + "=NA")));
    }
    const bool declares_zero =
        numbers.declared.first <= 0 && numbers.declared.second >= 0;
    if (numbers.zeros.AreApart() && !declares_zero) {
      found.push_back(PublicWarning(kBadData, names_[column], "column ", name,
                                    " has zeros far below its other values, as "
                                    "a code for a missing value is; ",
                                    Remedy(name, "0=NA")));
    }
  }
  for (const auto& [column, words] : words_) {
    if (!LacksWantedWords(words)) continue;
    const std::string name = Printable(names_[column]);
    const std::string wanted = Printable(*words.wanted.begin(), 40);
    found.push_back(PublicWarning(
        kBadData, names_[column], "column ", name, " is compared with \"",
        wanted,
        "\", but has no such value; if the site has another word for it, ",
        Remedy(name, "WORD=" + wanted)));
  }
  for (const auto& [column, numbers] : numbers_) {
    if (!numbers.compares_clocks) continue;
    if (numbers.has_zoned_times)
      found.push_back(
          PublicWarning(kZonedTimes, names_[column], "times have a time zone"));
    if (numbers.has_local_times)
      found.push_back(PublicWarning(kLocalTimes, names_[column],
                                    "times have no time zone"));
  }
  return found;
}

}  // namespace parley
