#include "modules/tables/prepare/site_checks.h"

#include <algorithm>
#include <cstdint>
#include <map>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/printable.h"
#include "common/data/spelling.h"
#include "modules/tables/prepare/categories.h"
#include "modules/tables/prepare/column_summarizer.h"
#include "modules/tables/prepare/garbled_text.h"
#include "modules/tables/prepare/other_words.h"

namespace parley {
namespace {

constexpr size_t kMostReplacements = 5;

using RowsByText = std::map<std::string, double>;

RowsByText FrequentTexts(const ClientColumn& site) {
  RowsByText rows;
  for (const v1::TextCount& value : site.summary->text()) {
    rows[TextOf(value, /*as_written=*/true)] +=
        static_cast<double>(value.rows());
  }
  return rows;
}

double FilledRows(const ClientColumn& site) {
  return static_cast<double>(site.summary->numbers()) +
         static_cast<double>(site.summary->texts());
}

std::string ReplaceRemedy(const ClientColumn& site,
                          const ColumnOrigins& origins,
                          std::vector<std::string> from,
                          const std::vector<std::string>& to) {
  for (size_t i = 0; i < from.size(); ++i)
    absl::StrAppend(&from[i], "=", to[i]);
  return origins.Advise(site.summary->name(), "replace", std::move(from));
}

// The sites that have something, and their rows, which decide a tie.
using Votes = std::pair<double, double>;

struct UsualSpelling {
  std::string text;
  Votes votes = {};
};

// Returns the usual spelling of each SpellingKey. A site votes for the one that
// it uses most, with all of its rows, so that the same sites win for all keys.
std::map<std::string, UsualSpelling> UsualSpellings(
    const std::vector<ClientColumn>& sites) {
  std::map<std::string, Votes> all;
  std::map<std::string, UsualSpelling> usual;
  for (const ClientColumn& site : sites) {
    std::map<std::string, std::pair<double, std::string>> own;
    for (const auto& [text, rows] : FrequentTexts(site)) {
      auto& best = own[SpellingKey(text)];
      if (rows > best.first) best = {rows, text};
    }
    for (const auto& [key, best] : own) {
      Votes& votes = all[best.second];
      votes = {votes.first + 1, votes.second + FilledRows(site)};
      if (votes > usual[key].votes) usual[key] = {best.second, votes};
    }
  }
  return usual;
}

Warning CheckSpellings(const ClientColumn& site,
                       const std::map<std::string, UsualSpelling>& usual,
                       const v1::PreparedText& as,
                       const ColumnOrigins& origins) {
  const Categories model(as);
  const RowsByText own = FrequentTexts(site);
  std::vector<std::string> from, to;
  for (const auto& [text, rows] : own) {
    const auto best = usual.find(SpellingKey(text));
    if (best == usual.end() || best->second.text == text) continue;
    // A column that is not fitted yet has no categories to ask.
    if (!as.text().empty() &&
        model.FindLevel(TableCell::Read(text)) ==
            model.FindLevel(TableCell::Read(best->second.text))) {
      continue;
    }
    // A site that uses both a lot means both, like the genotypes AA and Aa.
    const auto both = own.find(best->second.text);
    if (both != own.end() && rows > both->second / 5) continue;
    if (from.size() == kMostReplacements) break;
    from.push_back(text);
    to.push_back(best->second.text);
  }
  if (from.empty()) return {};
  // A site that has both spellings may have a few typing errors.
  const bool is_strong = std::ranges::any_of(
      to, [&own](const std::string& text) { return !own.contains(text); });
  return SiteFinding(
      site,
      absl::StrCat(ColumnAtSite(site), " has ", QuotedTexts(from),
                   " where other rows have ", QuotedTexts(to),
                   ", and the model takes them for different categories",
                   ReplaceRemedy(site, origins, from, to)),
      is_strong);
}

// Returns a warning for each site that has a garbled form of a category.
Warnings CheckGarbled(const std::vector<ClientColumn>& sites,
                      const ColumnOrigins& origins) {
  std::vector<std::string> all;
  for (const ClientColumn& site : sites) {
    for (const auto& [text, rows] : FrequentTexts(site)) all.push_back(text);
  }
  Warnings warnings;
  for (const ClientColumn& site : sites) {
    for (const auto& [text, rows] : FrequentTexts(site)) {
      const std::string* const proper = FindUngarbled(text, all);
      if (proper == nullptr) continue;
      warnings.push_back(SiteFinding(
          site,
          absl::StrCat(ColumnAtSite(site), " has ", QuotedTexts({text}),
                       ", which is ", QuotedTexts({*proper}),
                       " with garbled letters",
                       ReplaceRemedy(site, origins, {text}, {*proper})),
          /*is_strong=*/true));
      break;
    }
  }
  return warnings;
}

// Returns the categories of `site` that `other` lacks in any spelling, or none
// if that could be chance.
std::vector<std::string> CategoriesOnlyAt(const ClientColumn& site,
                                          const ClientColumn& other) {
  const RowsByText own = FrequentTexts(site);
  RowsByText others;
  for (const auto& [text, rows] : FrequentTexts(other)) {
    others[SpellingKey(text)] = rows;
  }
  std::vector<std::string> only;
  double share = 0;
  for (const auto& [text, rows] : own) {
    if (others.contains(SpellingKey(text))) continue;
    only.push_back(text);
    share += rows / FilledRows(site);
  }
  // The other site's unreported values may be the ones that it seems to lack.
  const bool hidden = static_cast<double>(other.summary->other_texts()) >
                      (share > 0.8 ? 0.2 : 0.02) * FilledRows(other);
  if (own.size() < 2 || share < 0.2 || hidden) only.clear();
  return only;
}

bool HaveSameCategories(const ClientColumn& a, const ClientColumn& b) {
  const auto key = [](const auto& entry) { return entry.first; };
  return std::ranges::equal(FrequentTexts(a), FrequentTexts(b), {}, key, key);
}

// Returns the site whose categories most sites have, or else the largest one.
const ClientColumn& MostUsualSite(const std::vector<ClientColumn>& sites) {
  RowsByText users;
  for (const ClientColumn& site : sites) {
    for (const auto& [text, rows] : FrequentTexts(site)) ++users[text];
  }
  return *std::ranges::max_element(sites, {}, [&users](const auto& site) {
    const RowsByText own = FrequentTexts(site);
    double votes = 0;
    for (const auto& [text, rows] : own) votes += users[text];
    return Votes(votes / std::max<double>(own.size(), 1), FilledRows(site));
  });
}

}  // namespace

Warnings CheckVocabularies(const std::vector<ClientColumn>& sites,
                           const ColumnOrigins& origins) {
  if (sites.empty()) return {};
  const ClientColumn& usual = MostUsualSite(sites);
  const auto sites_like = [&sites](const ClientColumn& site) {
    return std::ranges::count_if(sites, [&site](const ClientColumn& other) {
      return HaveSameCategories(site, other);
    });
  };
  const int64_t agreeing = sites_like(usual);
  Warnings warnings;
  for (const ClientColumn& site : sites) {
    TwoLists lists = {CategoriesOnlyAt(site, usual),
                      CategoriesOnlyAt(usual, site)};
    lists.shared = FrequentTexts(site).size() - lists.own.size();
    TwoLists::Others others = TwoLists::kMostHaveTheirs;
    if (2 * agreeing <= std::ssize(sites)) {
      others = agreeing + sites_like(site) == std::ssize(sites)
                   ? TwoLists::kHaveEither
                   : TwoLists::kHaveOwnLists;
    }
    const TwoLists::Verdict verdict = lists.Judge(others);
    if (verdict == TwoLists::kOtherCategories) continue;
    warnings.push_back(SiteFinding(
        site,
        absl::StrCat(
            ColumnAtSite(site), " has ", QuotedTexts(lists.own), ", but ",
            Printable(usual.client), " has ", QuotedTexts(lists.theirs),
            " instead, so they may code the same categories differently",
            origins.Advise(site.summary->name(), "replace",
                           lists.Replacements())),
        verdict == TwoLists::kOtherWords));
  }
  return warnings;
}

Warning SiteFinding(const ClientColumn& site, const std::string& text,
                    bool is_strong) {
  const std::string& name = site.summary->name();
  if (!is_strong) return PublicWarning("column_values", name, text);
  return PublicWarning(kSitesDisagree, name, text,
                       HowToConfirm(Printable(name)));
}

std::string HowToConfirm(const std::string& column) {
  return absl::StrCat("; if the values are right, the site can add confirm=",
                      column);
}

std::string QuotedTexts(const std::vector<std::string>& texts) {
  return absl::StrJoin(texts, ", ", [](std::string* out, const auto& text) {
    absl::StrAppend(out, QuoteValue(Printable(text, 40)));
  });
}

std::string ColumnAtSite(const ClientColumn& site) {
  return absl::StrCat("column ", Printable(site.summary->name()), " at ",
                      Printable(site.client));
}

bool IsConfirmed(const std::vector<std::string>& confirmed,
                 const std::string& column) {
  return std::ranges::count(confirmed, "*") > 0 ||
         std::ranges::count(confirmed, NameKey(column), NameKey) > 0;
}

Warnings CheckSites(const v1::PreparedColumn& as,
                    const std::vector<ClientColumn>& sites,
                    const ColumnOrigins& origins, bool is_outcome) {
  std::vector<ClientColumn> listed = sites;
  // Numbers are compared like words only if they are a pair of codes.
  std::erase_if(listed, [&as](const ClientColumn& site) {
    return !as.has_text() &&
           (site.summary->text_size() != 2 || site.summary->other_texts() > 0);
  });
  Warnings warnings = CheckVocabularies(listed, origins);
  if (as.has_text()) {
    std::ranges::move(CheckGarbled(sites, origins),
                      std::back_inserter(warnings));
    const auto usual = UsualSpellings(sites);
    for (const ClientColumn& site : sites) {
      warnings.push_back(CheckSpellings(site, usual, as.text(), origins));
    }
  } else {
    for (Warning& found :
         CheckSiteNumbers(sites, as.number().log(), origins, is_outcome)) {
      warnings.push_back(std::move(found));
    }
  }
  std::erase_if(warnings, [](const Warning& w) { return w.text.empty(); });
  return warnings;
}

}  // namespace parley
