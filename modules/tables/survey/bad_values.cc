#include "modules/tables/survey/bad_values.h"

#include <algorithm>
#include <array>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/config/survey_needs.h"
#include "common/data/csv/codes.h"
#include "common/data/spelling.h"
#include "modules/tables/prepare/declared.h"
#include "modules/tables/prepare/measurements.h"
#include "modules/tables/prepare/site_checks.h"
#include "modules/tables/survey/survey_result.h"

namespace parley {
namespace {

constexpr size_t kMostWords = 4;
constexpr int64_t kFewestRowsOfWord = 10;
// Fewer different numbers are levels, such as doses, of which 0 may be one.
constexpr size_t kFewestMeasuredValues = 12;

// What spreadsheets and databases write for no date: 1899-12-30 to 1900-01-01,
// 0001-01-01 and 9999-12-31.
bool IsPlaceholderDay(double day) {
  return (day >= -25569 && day <= -25567) || day == -719162 || day == 2932896;
}

// The same, for those that are no valid dates.
bool IsPlaceholderText(absl::string_view text) {
  if (text.size() < 8 || !absl::ascii_isdigit(text[0])) return false;
  return std::ranges::any_of(
      std::array{"1900-01-00", "0000-00-00", "00.01.1900", "00/01/1900",
                 "01/00/1900", "1/0/1900"},
      [text](const char* date) { return absl::StartsWith(text, date); });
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
  // A very few may be persons' true values, and hardly move a model.
  if (zeros_ < std::max<double>(2, others_ / 500.0) || zeros_ > others_ ||
      others_ < kFewestNumbers || some_.size() < kFewestMeasuredValues) {
    return false;
  }
  const Measurement rest = Measurement::OfSums(others_, sum_, squares_);
  // Many zeros beside small amounts are mostly real, as the pack-years of those
  // who never smoked are.
  const bool may_be_amount = zeros_ > 0.25 * others_ && rest.mean < 100;
  const double deviations = may_be_amount ? 6 : kDeviationsAboveZero;
  return rest.mean > deviations * rest.deviation && low_ > rest.mean / 3;
}

void BadValues::Thousands::Add(double x, absl::string_view text) {
  if (has_others_) return;
  const size_t mark = text.find_first_of(".,");
  if (x < 0 || x >= 1000) {
    has_others_ = true;
  } else if (mark == text.npos) {
    whole_ += x > 0;
    whole_sum_ += x;
  } else {
    has_others_ = mark + 4 != text.size() || x < 1;
    ++grouped_;
    grouped_sum_ += x;
  }
}

bool BadValues::Thousands::AreReadAsDecimals() const {
  return !has_others_ && grouped_ > 0 && whole_ >= 2 &&
         whole_sum_ / whole_ > 10 * grouped_sum_ / grouped_;
}

BadValues::BadValues(const CsvOptions& csv, const CsvLayout& read,
                     const v1::RunConfig& config)
    : names_(read.names), takes_options_(!config.data().has_train()) {
  if (read.filter) FindInputs(*read.filter, /*is_tested=*/true);
  words_.clear();  // A site may well have none of the rows that a run selects.
  for (const DerivedColumn& column : read.derived) {
    const Expression& x = column.expression;
    // As in factor(ward), the column's values become categories unchanged.
    if (x.is_factor && x.op == Expression::Op::kSame &&
        x.args[0].op == Expression::Op::kColumn) {
      numbers_[x.args[0].index].is_category = true;
    } else {
      FindInputs(x, x.is_factor);
    }
  }
  for (const size_t column : read.features) {
    const auto way = WayOf(config.data().prepare(), names_[column]);
    if (!way || !way->has_text()) {
      numbers_[column].is_model_term = HasModel(config);
      numbers_[column].compares_clocks = true;
    } else if (!IsDeclared(*way)) {
      numbers_[column].is_category = true;
    }
    if (way && DeclaresRange(way->number()))
      numbers_[column].declared = {way->number().low(), way->number().high()};
  }
  if (read.duration) numbers_[*read.duration];
  if (read.target && TargetKindOf(config.model()) == TargetKind::kReal)
    numbers_[*read.target];
  const auto is_exempt = [&](size_t column) {
    return column >= read.file_columns ||
           IsConfirmed(csv.confirmed, names_[column]);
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

void BadValues::AddDate(const TableCell& cell, Numbers& numbers) {
  const Timestamp time = cell.timestamp();
  ++numbers.dates;
  if (IsPlaceholderDay(std::floor(time.days))) {
    if (numbers.placeholders.size() < kMostWords)
      numbers.placeholders[std::string(cell.text())] = time.days;
    return;
  }
  if (time.has_time)
    (time.zone ? numbers.has_zoned_times : numbers.has_local_times) = true;
  numbers.first_day = std::min(numbers.first_day, time.days);
  numbers.last_day = std::max(numbers.last_day, time.days);
}

void BadValues::Add(const TableRow& row) {
  for (auto& [column, numbers] : numbers_) {
    const TableCell cell = row[column];
    if (cell.content() == TableCell::Kind::kDate) AddDate(cell, numbers);
    if (cell.content() == TableCell::Kind::kText) {
      ++numbers.words;
      if (IsPlaceholderText(cell.text()) && numbers.placeholders.empty())
        numbers.placeholders[std::string(cell.text())] = -INFINITY;
    }
    double x = 0;
    if (cell.ToNumber(x) != nullptr) continue;
    numbers.is_category |= cell.is_literal();
    // A number within the range of the others is not apart from them.
    if ((x < numbers.low || x > numbers.high) && IsMissingCode(x)) {
      ++numbers.codes[x];
      continue;
    }
    ++numbers.count;
    numbers.zeros.Add(x);
    numbers.thousands.Add(x, cell.text());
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
  const auto others =
      static_cast<double>(numbers.count + numbers.words + numbers.dates);
  if (others < kFewestNumbers) return false;
  // Beside 0 and 1, -1 is an ordinary value. A 9 is too often a real one.
  if (code == -1) return numbers.low >= 10 && rows > 1;
  if (code == 9 && rows < kFewestRowsOfWord) return false;
  if (numbers.count == 0) return code != 9;  // It stands among words or dates.
  // One outlier may be 98 or 99 by chance.
  const bool may_be_chance = rows == 1 && std::abs(code) < 100 && code != -99 &&
                             code != -9 && numbers.is_whole;
  if (may_be_chance) return false;
  if (code < 0 && numbers.low >= 0) return true;
  // Among a few codes, 99 is a category like the others.
  const double range = numbers.high - numbers.low;
  const bool is_measured =
      numbers.is_model_term || !numbers.is_whole || range >= 10;
  if (numbers.is_category || !is_measured || range == 0) return false;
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

Warnings BadValues::SignsOf(const std::string& column,
                            const Numbers& numbers) const {
  const std::string name = Printable(column);
  Warnings found;
  const auto add = [&](const auto&... text) {
    found.push_back(
        PublicWarning(kBadData, column, "column ", name, " has ", text...));
  };
  const auto add_code = [&](const std::string& what, const std::string& code) {
    add(what,
        " apart from its other values, as a code for a missing value is; ",
        Remedy(name, code + "=NA"));
  };
  for (const auto& [code, rows] : numbers.codes) {
    if (!IsApart(numbers, code, rows)) continue;
    // In a few rows, it may be a person's true value.
    if (rows >= kFewestRowsOfWord) {
      add_code(absl::StrCat("the value ", code), absl::StrCat(code));
    } else {
      add_code("a value such as 999 or -99, which `parley data FILE` shows,",
               "CODE");
    }
  }
  constexpr double kTenYears = 3652;
  for (const auto& [text, day] : numbers.placeholders) {
    if (day > numbers.first_day - kTenYears && day < numbers.last_day) continue;
    add_code("the date " + Printable(text, 40), Printable(text, 40));
  }
  if (numbers.is_category) return found;
  const bool declares_zero =
      numbers.declared.first <= 0 && numbers.declared.second >= 0;
  if (numbers.zeros.AreApart() && !declares_zero) add_code("zeros far", "0");
  if (numbers.dates > 0 && numbers.low == 0 && numbers.high == 0) {
    add_code("the value 0", "0");  // A workbook's zero date.
  } else if (numbers.dates > 0 && numbers.count > 0) {
    add("both dates and numbers, which may be a spreadsheet's serial numbers; "
        "export all as dates, such as 2026-12-23",
        HowToConfirm(name));
  }
  if (numbers.thousands.AreReadAsDecimals()) {
    add("numbers with three decimals among much larger whole ones, so its "
        "decimal mark seems to separate thousands; remove it in the file, or "
        "set the option decimal_comma if all columns are written like that",
        HowToConfirm(name));
  }
  return found;
}

Warnings BadValues::Finish() const {
  Warnings found;
  for (const auto& [column, numbers] : numbers_)
    std::ranges::move(SignsOf(names_[column], numbers),
                      std::back_inserter(found));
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
