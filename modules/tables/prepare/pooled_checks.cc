#include "modules/tables/prepare/pooled_checks.h"

#include <algorithm>
#include <cmath>
#include <vector>

#include "common/base/printable.h"
#include "common/wire/checksum.h"
#include "modules/tables/prepare/garbled_text.h"
#include "modules/tables/prepare/measurements.h"
#include "modules/tables/prepare/other_words.h"
#include "modules/tables/prepare/site_checks.h"

namespace parley {

namespace {

// Some words that all sites have, and two lists of which each site has one.
struct Vocabularies {
  enum { kFirst, kSecond, kShared, kParts };
  struct Part {
    std::vector<std::string> words;
    int64_t marks = 0;
    double rows = 0;
  };

  // The digits of `choice` in base kParts assign each word to a part.
  Vocabularies(const PooledWords& pooled, int choice) {
    for (const auto& [word, rows] : pooled.rows) {
      Part& part = parts[choice % kParts];
      part.words.push_back(word);
      part.marks += MarkOfWord(word);
      part.rows += static_cast<double>(rows);
      choice /= kParts;
    }
  }

  // Returns how many sites have the first list, or 0 if the parts do not
  // explain the marks.
  int64_t SitesWithFirst(const PooledWords& pooled) const {
    const auto& [first, second, shared] = parts;
    const size_t size = first.words.size() + shared.words.size();
    if (first.words.empty() || first.words.size() != second.words.size() ||
        size < 2 || size > kFewCategories) {
      return 0;
    }
    for (int64_t some = 1; 2 * some <= pooled.sites; ++some) {
      if (some * first.marks + (pooled.sites - some) * second.marks +
              pooled.sites * shared.marks ==
          pooled.marks) {
        return AreWholeLists(pooled, some) && ReplaceEachOther(pooled, some)
                   ? some
                   : 0;
      }
    }
    return 0;
  }

  bool AreWholeLists(const PooledWords& pooled, int64_t some) const {
    const auto squares = [this](int part, uint64_t sites) {
      const uint64_t marks = parts[part].marks + parts[kShared].marks;
      return sites * marks * marks;
    };
    return !pooled.squared_marks ||
           *pooled.squared_marks ==
               squares(kFirst, some) + squares(kSecond, pooled.sites - some);
  }

  // Sites may also lack rare categories by chance, or withhold them.
  bool ReplaceEachOther(const PooledWords& pooled, int64_t some) const {
    const auto& [first, second, shared] = parts;
    if (shared.words.empty()) return true;
    // Sites that share some categories may each have several of their own.
    if (first.words.size() > 1) return false;
    const double all = first.rows + second.rows + shared.rows;
    const double of_first =
        all * static_cast<double>(some) / static_cast<double>(pooled.sites);
    return static_cast<double>(pooled.withheld) <= 0.02 * all &&
           first.rows + second.rows >= 0.2 * all &&
           first.rows >= 0.05 * of_first &&
           second.rows >= 0.05 * (all - of_first);
  }

  std::array<Part, kParts> parts;
};

}  // namespace

SizeSums SizeOfMeasurement(double count, double sum, double squares) {
  if (count < kFewestNumbers || !(sum > 0) || !std::isfinite(squares))
    return {};
  const double mean = sum / count;
  const double variation = squares / count / (mean * mean) - 1;
  // A column of 0 and 1 is its own square, and a constant has no unit to show.
  if (!(variation > 1e-12 && variation < 1) || sum == squares) return {};
  const int64_t size =
      std::clamp<int64_t>(std::llround(4 * std::log2(mean)) + 400, 0, 800);
  // Risks and other shares differ much between sites.
  return {1, variation < 0.3 * 0.3 && mean > 1, size, size * size};
}

Warnings CheckSizes(const std::string& column, const SizeSums& sums) {
  if (sums[0] < 2) return {};
  const auto sites = static_cast<double>(sums[0]);
  const auto total = static_cast<double>(sums[2]);
  const double scatter =
      std::max(0.0, static_cast<double>(sums[3]) - total * total / sites);
  // The distance that one site would need from all others to explain the
  // scatter.
  const double distance = std::sqrt(scatter * sites / (sites - 1));
  const double limit = sums[1] == sums[0] ? 3.9 : 12.5;
  // Among many sites, small differences add up to such a distance.
  if (distance < limit || 4 * std::sqrt(scatter / sites) < limit) return {};
  const std::string name = Printable(column);
  const double factor = std::exp2(distance / 4);
  const double mean = std::exp2((total / sites - 400) / 4);
  // These units differ by an offset, which looks like such a factor.
  const char* other_remedy = "";
  if (factor < 3.2 && mean > 36 && mean < 100) {
    other_remedy = ", but °F needs °C = (°F - 32) / 1.8 in the file";
  } else if (factor < 3.2 && mean > 12'000 && mean < 48'000) {
    other_remedy = ", but a date's serial numbers must be exported as dates";
  }
  return {PublicWarning(
      kSitesDisagree, column, "the means of column ", name, " differ about ",
      std::llround(factor),
      "-fold between sites, so they may use different units; the site with the "
      "other unit can read its file as csv:FILE,scale=",
      name, ":FACTOR", other_remedy, HowToConfirm(name))};
}

int64_t MarkOfWord(const std::string& word) {
  return static_cast<int64_t>(Checksum(word) >> 32);
}

Warnings CheckWords(const std::string& column, const PooledWords& words) {
  const std::string name = Printable(column);
  const auto sign = [&](const auto&... finding) {
    return Warnings{PublicWarning(
        kSitesDisagree, column, "column ", name, " has ", finding...,
        "; a site can read its file as csv:FILE,replace=", name, ":OLD=NEW",
        HowToConfirm(name))};
  };
  std::vector<std::string> all;
  for (const auto& [word, rows] : words.rows) all.push_back(word);
  for (const std::string& word : all) {
    if (const std::string* const proper = FindUngarbled(word, all))
      return sign(QuotedTexts({word}), ", which is ", QuotedTexts({*proper}),
                  " with garbled letters");
  }
  if (all.size() > 2 * kFewCategories) return {};
  int choices = 1;
  for (size_t i = 0; i < all.size(); ++i) choices *= Vocabularies::kParts;
  for (int choice = 0; choice < choices; ++choice) {
    const Vocabularies lists(words, choice);
    const int64_t some = lists.SitesWithFirst(words);
    const auto& first = lists.parts[Vocabularies::kFirst].words;
    const auto& second = lists.parts[Vocabularies::kSecond].words;
    const TwoLists two = {first, second,
                          lists.parts[Vocabularies::kShared].words.size()};
    const auto others = 2 * some < words.sites ? TwoLists::kMostHaveTheirs
                                               : TwoLists::kHaveEither;
    if (some == 0 || two.Judge(others) != TwoLists::kOtherWords) continue;
    return sign(
        QuotedTexts(first), " at ", some, " of the sites, but ",
        QuotedTexts(second),
        " at the others, so they may code the same categories differently");
  }
  return {};
}

}  // namespace parley
