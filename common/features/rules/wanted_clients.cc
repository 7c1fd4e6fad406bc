#include "common/features/rules/wanted_clients.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/name_pattern.h"
#include "common/features/rules/offered_datasets.h"

namespace parley {
namespace {

// Each client that comes is held against all of them.
constexpr int kMaxPatterns = 100;
constexpr size_t kMaxListedItems = 3;  // in a sentence

bool IsWild(char c) { return c == '*' || c == '?'; }

bool IsNamePattern(absl::string_view pattern) {
  return !pattern.empty() && pattern.size() <= kMaxClientName &&
         std::all_of(pattern.begin(), pattern.end(),
                     [](char c) { return IsNameCharacter(c) || IsWild(c); });
}

// It is told to people.
bool IsLabelText(absl::string_view text) {
  return !text.empty() && text.size() <= kMaxLabelBytes &&
         std::none_of(text.begin(), text.end(), [](char c) {
           return absl::ascii_iscntrl(static_cast<unsigned char>(c));
         });
}

// In an order that does not change.
std::map<std::string, std::string> LabelsOf(const v1::Cohort& cohort) {
  return {cohort.label().begin(), cohort.label().end()};
}

// "a, b or c"; of many the first ones.
std::string Listed(std::vector<std::string> items, absl::string_view last) {
  if (items.size() > kMaxListedItems + 1) {
    const size_t others = items.size() - kMaxListedItems;
    items.resize(kMaxListedItems);
    items.push_back(absl::StrCat(others, " others"));
  }
  const std::string tail = std::move(items.back());
  items.pop_back();
  return items.empty() ? tail
                       : absl::StrCat(absl::StrJoin(items, ", "), last, tail);
}

// Returns how many clients can match cohort.clients, or 0 if there is no limit.
int64_t MostNamed(const v1::Cohort& cohort) {
  std::set<std::string> names;
  for (const std::string& pattern : cohort.clients()) {
    if (std::any_of(pattern.begin(), pattern.end(), IsWild)) return 0;
    names.insert(pattern);
  }
  return static_cast<int64_t>(names.size());
}

void CheckNames(const v1::RunConfig& config, Complaints& complaints) {
  const v1::Cohort& cohort = config.cohort();
  if (cohort.clients_size() > kMaxPatterns) {
    complaints.Value(
        "cohort.clients",
        absl::StrCat(
            "has ", cohort.clients_size(), " entries: must have at most ",
            kMaxPatterns,
            "; use * as a wildcard, or select clients with cohort.label"));
  }
  for (int i = 0; i < cohort.clients_size(); ++i) {
    if (IsNamePattern(cohort.clients(i))) continue;
    complaints.Value(
        absl::StrCat("cohort.clients[", i, "]"),
        absl::StrCat(
            "is \"", cohort.clients(i), "\": must be 1 to ", kMaxClientName,
            " characters from A-Z a-z 0-9 . _ - and the wildcards * and ?"));
  }
  const int64_t most = MostNamed(cohort);
  const bool gossip = config.has_gossip();
  const int64_t awaited =
      gossip ? config.data().partition().parts() : cohort.min();
  if (most > 0 && most < awaited && complaints.InRange("cohort.min")) {
    complaints.Conflict(
        "cohort.clients",
        absl::StrCat("names ", most, most == 1 ? " client" : " clients",
                     ": must name at least as many as ",
                     gossip ? "data.partition.parts" : "cohort.min",
                     ", which is ", awaited));
  }
}

void CheckLabels(const v1::Cohort& cohort, Complaints& complaints) {
  if (cohort.label_size() > kMaxLabels) {
    complaints.Value("cohort.label",
                     absl::StrCat("has ", cohort.label_size(),
                                  " entries: must have at most ", kMaxLabels,
                                  ", the maximum number of labels per client"));
  }
  for (const auto& [key, value] : LabelsOf(cohort)) {
    if (!IsLabelText(key)) {
      complaints.Value("cohort.label",
                       absl::StrCat("has the key \"", absl::CEscape(key),
                                    "\": must be 1 to ", kMaxLabelBytes,
                                    " bytes without control characters"));
    } else if (!IsLabelText(value)) {
      complaints.Value(
          absl::StrCat("cohort.label.", key),
          absl::StrCat(
              "is \"", absl::CEscape(value), "\": must be 1 to ",
              kMaxLabelBytes,
              " bytes without control characters; use * to match any value"));
    }
  }
}

}  // namespace

bool IsClientName(absl::string_view name) {
  return !name.empty() && name.size() <= kMaxClientName &&
         std::all_of(name.begin(), name.end(), IsNameCharacter);
}

v1::Cohort CohortWithinStudy(const v1::RunConfig& config) {
  v1::Cohort cohort = config.cohort();
  if (!config.has_study()) return cohort;
  v1::Cohort names;
  names.mutable_clients()->Swap(cohort.mutable_clients());
  for (const std::string& site : config.study().sites()) {
    if (IsClientName(site) && CheckWanted(names, site, {}).ok()) {
      cohort.add_clients(site);
    }
  }
  // An empty list would accept everybody, whereas no client has an empty name.
  if (cohort.clients().empty()) cohort.add_clients("");
  return cohort;
}

bool WantsAnybody(const v1::Cohort& cohort) {
  return cohort.clients().empty() && cohort.label().empty();
}

absl::Status CheckWanted(
    const v1::Cohort& cohort, absl::string_view name,
    const google::protobuf::Map<std::string, std::string>& labels) {
  if (!cohort.clients().empty() &&
      std::none_of(cohort.clients().begin(), cohort.clients().end(),
                   [name](const std::string& pattern) {
                     return MatchesPattern(name, pattern);
                   })) {
    return absl::FailedPreconditionError(
        "the client's name does not match the run's cohort.clients (the list "
        "of allowed names); check the client's --name");
  }
  const auto has = [&labels](const auto& wanted) {
    const auto label = labels.find(wanted.first);
    return label != labels.end() &&
           MatchesPattern(label->second, wanted.second);
  };
  if (std::all_of(cohort.label().begin(), cohort.label().end(), has)) {
    return absl::OkStatus();
  }
  const std::map<std::string, std::string> wanted = LabelsOf(cohort);
  const auto& [key, value] =
      *std::find_if_not(wanted.begin(), wanted.end(), has);
  return absl::FailedPreconditionError(
      absl::StrCat("the run accepts only clients labelled ", key, "=", value,
                   " (set with parley-client --label)"));
}

std::string WantedText(const v1::Cohort& cohort) {
  std::vector<std::string> labels;
  for (const auto& [key, value] : LabelsOf(cohort)) {
    labels.push_back(absl::StrCat(key, "=", value));
  }
  std::string text;
  if (!cohort.clients().empty()) {
    text = absl::StrCat(
        " named ",
        Listed({cohort.clients().begin(), cohort.clients().end()}, " or "));
  }
  if (!labels.empty()) {
    absl::StrAppend(&text, text.empty() ? "" : ",", " labelled ",
                    Listed(std::move(labels), " and "));
  }
  return text;
}

std::string DatasetText(const std::string& dataset) {
  if (IsAppName(dataset)) return " with the app " + dataset;
  return dataset.empty() || dataset == kPlannedDataset
             ? ""
             : " with the data set \"" + dataset + "\"";
}

std::string WantedText(const v1::RunConfig& config) {
  return WantedText(config.cohort()) + DatasetText(WantedOffer(config));
}

void CheckWantedRules(const v1::RunConfig& config, Complaints& complaints) {
  CheckNames(config, complaints);
  CheckLabels(config.cohort(), complaints);
}

bool IsNameCharacter(char c) {
  return absl::ascii_isalnum(static_cast<unsigned char>(c)) || c == '.' ||
         c == '_' || c == '-';
}

}  // namespace parley
