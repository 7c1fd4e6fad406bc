#include "common/statistics/describer.h"

#include <algorithm>
#include <set>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/status_macros.h"
#include "common/data/spelling.h"
#include "common/statistics/description_result.h"
#include "common/statistics/site_description.h"

namespace parley {
namespace {

constexpr int64_t kMostBinsOfColumn = 256;
constexpr int64_t kLeastBinsOfColumn = 8;  // Fewer say little about quartiles.
constexpr int64_t kMostBinsOfAnswer = 20'000;

// Returns the number of histograms in one site's answer, but at least 1.
int64_t HistogramsOf(const v1::DescribeQuestion& question) {
  return std::max<int64_t>(1, PlaceOfLogRank(question) / 2);
}

}  // namespace

absl::StatusOr<Describer> Describer::Create(
    DescriptionOptions options,
    std::map<std::string, v1::DescribeAnswer> names) {
  Describer describer;
  v1::DescribeQuestion& question = describer.question_;
  question.set_step(v1::DescribeQuestion::KINDS);
  std::set<std::string> known;
  for (const auto& [site, answer] : names) {
    for (const std::string& column : answer.columns()) {
      if (known.insert(column).second) question.add_columns(column);
    }
  }
  if (known.size() > kMaxDescribedColumns) {
    return absl::InvalidArgumentError(
        absl::StrCat("the sites have ", known.size(),
                     " different columns, but a ", "description takes at most ",
                     kMaxDescribedColumns, ": list them in data.columns"));
  }
  for (const auto& [site, answer] : names) known.insert(answer.target());
  for (const std::string& column : options.categorical) {
    if (known.contains(column)) continue;
    return absl::InvalidArgumentError(absl::StrCat(
        "describe.categorical or data.prepare.column names ", column,
        ", which no site has: it is misspelled, ignored or not in "
        "data.columns"));
  }
  if (options.secure) {
    // Three counts for each column, and room for too many classes and groups.
    question.set_chunks(3 * (question.columns_size() + 1) +
                        4 * kMaxDescribedClasses *
                            SketchChunks(kMaxLevelBytes));
  }
  describer.options_ = std::move(options);
  describer.names_ = std::move(names);
  return describer;
}

absl::Status Describer::Take(
    const std::map<std::string, DescriptionCounts>& answers,
    const std::vector<std::string>& sites) {
  DescriptionCounts sum;
  for (const auto& [site, answer] : answers) sum.Merge(answer);
  if (question_.step() == v1::DescribeQuestion::KINDS) return TakeKinds(sum);
  if (question_.step() == v1::DescribeQuestion::SIZE) {
    TakeSize(sum, std::ssize(sites));
    return absl::OkStatus();
  }
  NoteNames(sites);
  for (int i = 0; i <= question_.columns_size(); ++i) {
    const std::string doubt = DoubtSpellings(
        "the values", SortedLevels(sum.Texts(Counted::kLevel, i)));
    if (doubt.empty()) continue;
    notes_.push_back(absl::StrCat(
        "In ",
        i < question_.columns_size() ? question_.columns(i)
                                     : names_.begin()->second.target(),
        ", ", doubt, ", and are counted separately."));
  }
  result_ =
      DescriptionResult(options_, question_, names_.begin()->second.target(),
                        sites, sum, answers, notes_);
  return absl::OkStatus();
}

absl::Status Describer::TakeKinds(const DescriptionCounts& sum) {
  const int target = question_.columns_size();
  for (int i = 0; i <= target; ++i) {
    const std::string& name =
        i < target ? question_.columns(i) : names_.begin()->second.target();
    const bool dates = sum.Get(Counted::kHasDates, i) > 0;
    question_.add_categorical(sum.Get(Counted::kHasTexts, i) > 0 ||
                              sum.Get(Counted::kHasManyValues, i) == 0 ||
                              options_.categorical.contains(name) ||
                              name == options_.by ||
                              (i == target && options_.target_has_classes));
    if (dates) {
      notes_.push_back(
          absl::StrCat("Dates in ", name, " are shown as days since 1970."));
    }
  }
  const auto classes = SortedLevels(sum.Texts(Counted::kHasClass));
  if (question_.categorical(target) && classes.size() <= kMaxDescribedClasses) {
    question_.mutable_classes()->Assign(classes.begin(), classes.end());
  }
  if (!options_.times.empty()) {
    const auto groups = options_.by.empty()
                            ? std::vector<std::string>{"all"}
                            : SortedLevels(sum.Texts(Counted::kHasGroup));
    if (groups.size() > kMaxDescribedClasses) {
      return absl::InvalidArgumentError(absl::StrCat(
          "describe.survival.by is ", options_.by, ", which has more than ",
          kMaxDescribedClasses,
          " different values across the sites; choose a column of groups"));
    }
    question_.mutable_groups()->Assign(groups.begin(), groups.end());
  }
  question_.set_step(options_.secure ? v1::DescribeQuestion::SIZE
                                     : v1::DescribeQuestion::TABLE);
  question_.set_chunks(options_.secure ? 2 : 0);
  const int64_t bins = kMostBinsOfAnswer / HistogramsOf(question_);
  question_.set_bins(
      bins < kLeastBinsOfColumn ? 0 : std::min(bins, kMostBinsOfColumn));
  return absl::OkStatus();
}

void Describer::TakeSize(const DescriptionCounts& sum, int64_t sites) {
  question_.set_step(v1::DescribeQuestion::TABLE);
  // The sums share the message with the sketch. One takes as much as 1.5
  // chunks.
  const int64_t room =
      kMaxSketchChunks - 3 * static_cast<int64_t>(NumberOfSums(question_)) / 2;
  const int64_t others = sum.Get(Counted::kOtherChunks);
  const int64_t chunks = others + sum.Get(Counted::kBinChunks);
  question_.set_chunks(std::clamp<int64_t>(chunks, 1, room));
  if (chunks <= room) return;
  const int64_t bin_chunks = SketchChunks(4 + 2 * sizeof(double));
  const int64_t bins =
      (room - others) / (sites * HistogramsOf(question_) * bin_chunks);
  question_.set_bins(bins < kLeastBinsOfColumn
                         ? 0
                         : std::min<int64_t>(bins, question_.bins()));
}

void Describer::NoteNames(const std::vector<std::string>& sites) {
  const std::string& target = names_.begin()->second.target();
  for (const auto& [site, names] : names_) {
    if (!absl::c_linear_search(sites, site)) continue;
    std::vector<std::string> lacking;
    for (const std::string& column : question_.columns()) {
      if (!absl::c_linear_search(names.columns(), column)) {
        lacking.push_back(column);
      }
    }
    if (!lacking.empty()) {
      notes_.push_back(absl::StrCat(
          "These columns count as missing at ", site,
          ", which lacks them: ", absl::StrJoin(lacking, ", "), "."));
    }
    if (names.target() != target) {
      notes_.push_back(absl::StrCat("At ", site, ", the target is the column ",
                                    names.target(), ", not ", target, "."));
    }
  }
}

Json Describer::Result(const std::vector<std::string>& absent) const {
  Json notes = Json::Array();
  if (!absent.empty()) {
    notes.Add(absl::StrCat("Not included, because they refused or left: ",
                           absl::StrJoin(absent, ", "), "."));
  }
  for (const std::string& note : notes_) notes.Add(note);
  Json result = *result_;
  result.Set("notes", std::move(notes));
  return result;
}

absl::StatusOr<Json> DescribeTables(
    const DescriptionOptions& options,
    const std::map<std::string, SiteTable>& tables) {
  std::map<std::string, v1::DescribeAnswer> names;
  std::vector<std::string> sites;
  for (const auto& [site, table] : tables) {
    absl::StatusOr<v1::DescribeAnswer> named = NameSiteColumns(options, table);
    if (!named.ok()) {
      return absl::InvalidArgumentError(
          absl::StrCat(site, ": ", named.status().message()));
    }
    names[site] = *std::move(named);
    sites.push_back(site);
  }
  PARLEY_ASSIGN_OR_RETURN(Describer describer,
                          Describer::Create(options, std::move(names)));
  while (!describer.done()) {
    std::map<std::string, DescriptionCounts> answers;
    for (const auto& [site, table] : tables) {
      PARLEY_ASSIGN_OR_RETURN(
          answers[site], DescribeSite(options, describer.question(), table));
    }
    PARLEY_RETURN_IF_ERROR(describer.Take(answers, sites));
  }
  return describer.Result();
}

}  // namespace parley
