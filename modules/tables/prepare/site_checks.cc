#include "modules/tables/prepare/site_checks.h"

#include <algorithm>
#include <cstdint>
#include <map>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/printable.h"
#include "common/data/spelling.h"
#include "modules/tables/prepare/categories.h"
#include "modules/tables/prepare/column_summarizer.h"
#include "modules/tables/prepare/garbled_text.h"
#include "modules/tables/prepare/pooled_checks.h"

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
  return SiteRemedy(site, origins, "replace", std::move(from));
}

struct UsualSpelling {
  std::string text;
  double rows = 0;
};

// Returns the usual spelling of each SpellingKey. A site votes for the one that
// it uses most, with all of its rows, so that the same sites win for all keys.
std::map<std::string, UsualSpelling> UsualSpellings(
    const std::vector<ClientColumn>& sites) {
  RowsByText votes;
  std::map<std::string, UsualSpelling> usual;
  for (const ClientColumn& site : sites) {
    std::map<std::string, UsualSpelling> own;
    for (const auto& [text, rows] : FrequentTexts(site)) {
      UsualSpelling& best = own[SpellingKey(text)];
      if (rows > best.rows) best = {text, rows};
    }
    for (const auto& [key, spelling] : own) {
      const double rows = votes[spelling.text] += FilledRows(site);
      if (rows > usual[key].rows) usual[key] = {spelling.text, rows};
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
                      0.02 * FilledRows(other);
  if (own.size() < 2 || own.size() > kFewCategories || share < 0.2 || hidden) {
    only.clear();
  }
  return only;
}

bool HaveSameCategories(const ClientColumn& a, const ClientColumn& b) {
  const auto key = [](const auto& entry) { return entry.first; };
  return std::ranges::equal(FrequentTexts(a), FrequentTexts(b), {}, key, key);
}

// Finds different words or codes, such as F and Female, or 0/1 and 1/2.
// `is_outvoted` says that most sites have the words of the `largest` one, and
// `has_two_lists` that all have either those or the words of `site`.
Warning CheckVocabulary(const ClientColumn& site, const ClientColumn& largest,
                        bool is_outvoted, bool has_two_lists,
                        const ColumnOrigins& origins) {
  const std::vector<std::string> from = CategoriesOnlyAt(site, largest);
  const std::vector<std::string> theirs = CategoriesOnlyAt(largest, site);
  if (from.empty() || theirs.empty()) return {};
  std::vector<std::string> to;
  for (const std::string& text : from) {
    const std::string key = SpellingKey(text);
    const auto abbreviates = [&key](const std::string& other) {
      const std::string other_key = SpellingKey(other);
      return absl::StartsWith(key, other_key) ||
             absl::StartsWith(other_key, key);
    };
    to.push_back(std::ranges::count_if(theirs, abbreviates) == 1
                     ? *std::ranges::find_if(theirs, abbreviates)
                     : "NEW");
  }
  // Sites may also have their own wards, or other stages of a disease.
  const bool has_no_common_word = from.size() == FrequentTexts(site).size();
  const bool are_words = from.size() == theirs.size() &&
                         MayBeOtherWords(from, !has_no_common_word) &&
                         MayBeOtherWords(theirs, !has_no_common_word);
  const bool abbreviates = std::ranges::count(to, "NEW") == 0;
  const bool replaces = has_no_common_word ? has_two_lists || is_outvoted
                                           : has_two_lists && from.size() == 1;
  const bool is_strong = are_words && (abbreviates || replaces);
  return SiteFinding(
      site,
      absl::StrCat(ColumnAtSite(site), " has ", QuotedTexts(from), ", but ",
                   Printable(largest.client), " has ", QuotedTexts(theirs),
                   " instead, so they may code the same categories differently",
                   ReplaceRemedy(site, origins, from, to)),
      is_strong);
}

// Returns the warnings of CheckVocabulary for the sites that `applies` to.
template <typename Predicate>
Warnings CheckVocabularies(std::vector<ClientColumn> sites,
                           const ColumnOrigins& origins, Predicate applies) {
  std::erase_if(sites,
                [&](const ClientColumn& site) { return !applies(site); });
  Warnings warnings;
  const auto largest = std::ranges::max_element(sites, {}, FilledRows);
  const auto agreeing = std::ranges::count_if(sites, [&](const auto& site) {
    return CategoriesOnlyAt(site, *largest).empty();
  });
  for (const ClientColumn& site : sites) {
    if (CategoriesOnlyAt(site, *largest).empty()) continue;
    const bool has_two_lists =
        std::ranges::all_of(sites, [&](const auto& other) {
          return HaveSameCategories(other, site) ||
                 HaveSameCategories(other, *largest);
        });
    warnings.push_back(CheckVocabulary(site, *largest,
                                       2 * agreeing > std::ssize(sites),
                                       has_two_lists, origins));
  }
  return warnings;
}

}  // namespace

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

std::string SiteRemedy(const ClientColumn& site, const ColumnOrigins& origins,
                       const char* option, std::vector<std::string> values) {
  const std::string& name = site.summary->name();
  for (std::string& value : values) {
    value = absl::StrCat(option, "=", origins.FileColumn(name), ":",
                         Printable(value));
  }
  return absl::StrCat("; if that is a mistake, ",
                      origins.Remedy(name, absl::StrJoin(values, ",")));
}

std::string CheckAgainstPooled(const ClientColumn& site,
                               const v1::PreparedColumn& pooled,
                               bool only_if_late) {
  const std::string name = Printable(pooled.name());
  if (pooled.has_number()) {
    // Had the site been surveyed, its small numbers would have spread the
    // pooled ones.
    const bool may_be_small =
        !only_if_late ||
        pooled.number().offset() > 2.5 * pooled.number().scale();
    if (may_be_small && HasOnlyZeros(site, pooled.number())) {
      return absl::StrCat(
          "column ", name,
          " is 0 in all of this site's rows, unlike at other sites; if it was "
          "not measured, read the file as csv:FILE,replace=",
          name, ":0=NA", HowToConfirm(name));
    }
    if (IsOversized(site, pooled.number())) {
      return absl::StrCat(
          "in column ", name,
          ", this site's numbers are far larger than those of the other sites; "
          "if it has another unit, read its file as csv:FILE,scale=",
          name, ":FACTOR", HowToConfirm(name));
    }
    if (!may_be_small || !IsDwarfed(site, pooled.number())) return "";
    return absl::StrCat(
        "in column ", name,
        ", this site's numbers are far smaller than those of all sites "
        "together, so either it or a site with larger numbers has another "
        "unit; that site can read its file as csv:FILE,scale=",
        name, ":FACTOR", HowToConfirm(name));
  }
  const RowsByText own = FrequentTexts(site);
  const Categories model(pooled.text());
  std::vector<std::string> all = {pooled.text().reference()};
  all.insert(all.end(), pooled.text().text().begin(),
             pooled.text().text().end());
  for (const std::string& theirs : all) {
    if (theirs.empty() || own.contains(theirs)) continue;
    for (const auto& [text, rows] : own) {
      if (SpellingKey(text) != SpellingKey(theirs) ||
          (only_if_late && model.FindLevel(TableCell::Read(text))) ||
          model.FindLevel(TableCell::Read(text)) ==
              model.FindLevel(TableCell::Read(theirs))) {
        continue;
      }
      return absl::StrCat(
          "in column ", name, ", other sites spell a category as \"",
          Printable(theirs, 40),
          "\", and this site does not; one of them can read its file as "
          "csv:FILE,replace=",
          name, ":OLD=NEW", HowToConfirm(name));
    }
  }
  // The model has the frequent categories of every site that was surveyed.
  const auto is_known = [&model](const auto& entry) {
    return model.FindLevel(TableCell::Read(entry.first)).has_value();
  };
  const size_t categories = all.size() - std::ranges::count(all, "");
  if (own.size() < 2 || own.size() != categories || pooled.text().others() ||
      std::ranges::any_of(own, is_known)) {
    return "";
  }
  return absl::StrCat(
      "in column ", name,
      ", this site has none of the other sites' categories; if it has other "
      "words for them, read its file as csv:FILE,replace=",
      name, ":OLD=NEW", HowToConfirm(name));
}

Warnings CheckSiteLabels(const std::vector<ClientColumn>& sites,
                         const ColumnOrigins& origins) {
  Warnings warnings = CheckVocabularies(
      sites, origins, [](const ClientColumn&) { return true; });
  std::erase_if(warnings, [](const Warning& w) { return w.text.empty(); });
  return warnings;
}

Warnings CheckSites(const v1::PreparedColumn& as,
                    const std::vector<ClientColumn>& sites,
                    const ColumnOrigins& origins) {
  Warnings warnings =
      CheckVocabularies(sites, origins, [&as](const ClientColumn& site) {
        const auto& values = site.summary->text();
        // Numbers are compared like this only if they are a pair of codes.
        return as.has_text() ||
               (values.size() == 2 && site.summary->other_texts() == 0);
      });
  if (as.has_text()) {
    std::ranges::move(CheckGarbled(sites, origins),
                      std::back_inserter(warnings));
    const auto usual = UsualSpellings(sites);
    for (const ClientColumn& site : sites) {
      warnings.push_back(CheckSpellings(site, usual, as.text(), origins));
    }
  } else {
    for (Warning& found : CheckSiteNumbers(sites, as.number().log(), origins)) {
      warnings.push_back(std::move(found));
    }
  }
  std::erase_if(warnings, [](const Warning& w) { return w.text.empty(); });
  return warnings;
}

}  // namespace parley
