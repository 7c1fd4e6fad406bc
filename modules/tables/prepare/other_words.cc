#include "modules/tables/prepare/other_words.h"

#include <algorithm>
#include <array>
#include <cmath>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "common/data/csv/codes.h"
#include "common/data/spelling.h"

namespace parley {
namespace {

// Returns "Stage 2" for "Stage II", and other words unchanged.
std::string WithArabicNumeral(const std::string& word) {
  constexpr std::array kRoman = {"I", "II", "III", "IV", "V"};
  const size_t last = word.find_last_of(" _") + 1;
  const auto roman = std::find(kRoman.begin(), kRoman.end(), word.substr(last));
  if (roman == kRoman.end()) return word;
  return absl::StrCat(word.substr(0, last), roman - kRoman.begin() + 1);
}

// Whether it is a step of a scale, such as T2 or III.
bool IsStep(const std::string& word) {
  return std::ranges::any_of(WithArabicNumeral(word), absl::ascii_isdigit);
}

bool IsNumber(const std::string& word) { return ValueOfCode(word).has_value(); }

// Larger numbers are years, doses or classes.
bool IsSmallCode(const std::string& word) {
  return std::abs(ValueOfCode(word).value_or(INFINITY)) <= 2;
}

bool MayBeName(const std::string& word) {
  return IsStep(word) || (word.size() > 2 && !absl::ascii_islower(word[0]));
}

std::string Counterpart(const std::string& word,
                        const std::vector<std::string>& theirs) {
  const auto matches = [&word](const std::string& other) {
    const std::string a = SpellingKey(WithArabicNumeral(word));
    const std::string b = SpellingKey(WithArabicNumeral(other));
    if (IsStep(word) || IsStep(other)) return a == b;
    return a.starts_with(b) || b.starts_with(a);
  };
  if (std::ranges::count_if(theirs, matches) != 1) return "";
  return *std::ranges::find_if(theirs, matches);
}

}  // namespace

std::vector<std::string> TwoLists::Replacements() const {
  std::vector<std::string> replacements;
  for (const std::string& word : own) {
    const std::string other = Counterpart(word, theirs);
    replacements.push_back(
        absl::StrCat(word, "=", other.empty() ? "NEW" : other));
  }
  return replacements;
}

TwoLists::Verdict TwoLists::Judge(Others others) const {
  constexpr size_t kMostMatched = 12;
  const size_t size = own.size() + shared;
  if (own.empty() || theirs.empty() || size > kMostMatched)
    return kOtherCategories;
  const size_t matched = std::ranges::count_if(own, [this](const auto& word) {
    return !Counterpart(word, theirs).empty();
  });
  // A rare category may be on only one of the lists.
  const size_t fewest = std::min(own.size(), theirs.size());
  if (matched >= fewest && (fewest > 1 || own.size() == theirs.size()))
    return kOtherWords;
  if (own.size() != theirs.size() || size < 2 || size > kFewCategories)
    return kOtherCategories;

  const auto all = [this](auto holds) {
    return std::ranges::all_of(own, holds) &&
           std::ranges::all_of(theirs, holds);
  };
  const bool has_numbers = std::ranges::all_of(own, IsNumber);
  if (shared == 0 && has_numbers != std::ranges::all_of(theirs, IsNumber))
    return kOtherWords;
  if (others == kHaveOwnLists) return kOtherCategories;
  if (has_numbers && all(IsSmallCode)) return kOtherWords;
  // A number does not show whether it is another code for the same category.
  if (has_numbers)
    return shared > 0 && own.size() == 1 ? kUnclear : kOtherCategories;
  if (shared > 0) {
    // Beside several shared categories, a site may well have its own diagnosis.
    return size == 2 && !all(IsStep) ? kOtherWords : kOtherCategories;
  }
  const bool may_be_places = size > 2 && all(MayBeName);
  return may_be_places && others == kHaveEither ? kUnclear : kOtherWords;
}

}  // namespace parley
