#include "modules/statistics/description/site_comparison.h"

#include <deque>
#include <vector>

#include "common/base/printable.h"
#include "common/data/spelling.h"
#include "modules/tables/prepare/pooled_checks.h"
#include "modules/tables/prepare/site_checks.h"

namespace parley {
namespace {

void SummarizeDescribedNumbers(const v1::DescribeQuestion& question,
                               const DescriptionCounts& counts, int column,
                               v1::ColumnSummary& summary) {
  ExactSum sum, squares;
  for (const int part : PartsOfStratum(question, 0)) {
    const size_t place = PlaceOfSum(question, column, part);
    sum.Merge(counts.sums[place]);
    squares.Merge(counts.sums[place + 1]);
  }
  summary.set_numbers(MomentsOf(question, counts, column, 0).rows);
  *summary.mutable_sum() = sum.ToProto();
  *summary.mutable_square_sum() = squares.ToProto();
}

void SummarizeDescribedLevels(const DescriptionCounts& counts, int column,
                              v1::ColumnSummary& summary) {
  summary.set_texts(counts.Present(column, 0));
  summary.set_other_texts(summary.texts());
  for (const auto& [level, rows] : counts.Texts(Counted::kLevel, column)) {
    v1::TextCount& text = *summary.add_text();
    text.set_text(level);
    text.set_rows(rows);
    summary.set_other_texts(summary.other_texts() - rows);
  }
}

// `levels` has the number of sites that name each. Sites that have both of two
// spellings mean both, like the genotypes AA and Aa.
Warnings CheckSummedSpellings(const std::string& column,
                              const StringCounts& levels, int64_t sites) {
  std::map<std::string, std::string> firsts;
  for (const auto& [level, count] : levels) {
    const auto [first, is_new] = firsts.emplace(SpellingKey(level), level);
    if (is_new || count + levels.at(first->second) > sites) continue;
    const std::string name = Printable(column);
    return {PublicWarning(kSitesDisagree, column, "column ", name, " has ",
                          QuotedTexts({first->second, level}),
                          ", which differ only in spelling; a site can read "
                          "its file as csv:FILE,replace=",
                          name, ":OLD=NEW", HowToConfirm(name))};
  }
  return {};
}

}  // namespace

Warnings CompareDescribedSites(
    const v1::DescribeQuestion& question,
    const std::map<std::string, DescriptionCounts>& by_site, int column,
    const std::string& name) {
  v1::PreparedColumn as;
  if (question.categorical(column)) as.mutable_text();
  std::deque<v1::ColumnSummary> summaries;
  std::vector<ClientColumn> sites;
  for (const auto& [site, counts] : by_site) {
    v1::ColumnSummary summary;
    summary.set_name(name);
    if (as.has_text()) {
      SummarizeDescribedLevels(counts, column, summary);
    } else {
      SummarizeDescribedNumbers(question, counts, column, summary);
    }
    // A site that lacks the column or withholds all of it has no vote.
    if (summary.numbers() > 0 || !summary.text().empty())
      sites.push_back({site, &summaries.emplace_back(std::move(summary))});
  }
  return CheckSites(as, sites);
}

Warnings CompareSummedSites(const v1::DescribeQuestion& question,
                            const DescriptionCounts& kinds,
                            const DescriptionCounts& table, int64_t sites,
                            int column, const std::string& name) {
  if (!question.categorical(column)) {
    SizeSums sizes;
    for (int k = 0; k < std::ssize(sizes); ++k)
      sizes[k] = kinds.Get(Counted::kHasSize, column, k);
    const std::string shown = Printable(name);
    const auto sign = [&](const auto&... text) -> Warnings {
      return {PublicWarning(kSitesDisagree, name, "column ", shown, text...,
                            HowToConfirm(shown))};
    };
    // The second sum counts the sites whose values are all far above 0.
    if (kinds.Get(Counted::kHasOnlyZeros, column) > 0 && sizes[1] > 0) {
      return sign(
          " is 0 in every row at a site, unlike at others; if it was "
          "not measured, that site can read its file as "
          "csv:FILE,replace=",
          shown, ":0=NA");
    }
    // A site with dates states no size.
    if (kinds.Get(Counted::kHasDates, column) > 0 && sizes[0] > 0) {
      return sign(
          " has dates at some sites, and what may be their serial "
          "numbers at others; export all as dates, such as 2026-12-23");
    }
    return CheckSizes(name, sizes);
  }
  const StringCounts levels = kinds.Texts(Counted::kHasLevel, column);
  PooledWords words = {.withheld = table.Present(column, 0), .sites = sites};
  for (const auto& [level, count] : levels) {
    // A faulty sum must not overflow the marks.
    if (count > sites) return {};
    words.rows[level] = table.Get(Counted::kLevel, column, 0, level);
    words.withheld -= words.rows[level];
    words.marks += count * MarkOfWord(level);
  }
  const Warnings found = CheckWords(name, words);
  return found.empty() ? CheckSummedSpellings(name, levels, sites) : found;
}

}  // namespace parley
