#include "common/report/direction_facts.h"

#include <algorithm>
#include <cmath>
#include <fstream>
#include <sstream>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "common/base/status_macros.h"

namespace parley {
namespace {

std::string Count(int64_t n, const char* what) {
  return absl::StrCat(n, " ", what, n == 1 ? "" : "s");
}

std::string Spread(const DirectionFacts& facts) {
  std::string text;
  if (facts.heterogeneity_mean && facts.heterogeneity_max) {
    text = absl::StrFormat(
        "Each client's data has its own max-margin direction. Its distance "
        "from the pooled data's direction is %.3g on average and %.3g at most "
        "(0 means identical, 2 opposite).",
        *facts.heterogeneity_mean, *facts.heterogeneity_max);
  }
  std::vector<std::string> left_out;
  if (facts.clients_not_separable > 0) {
    left_out.push_back(
        absl::StrCat(Count(facts.clients_not_separable, "client"),
                     " whose own rows are not separable"));
  }
  if (facts.clients_undecided > 0) {
    left_out.push_back(
        absl::StrCat(Count(facts.clients_undecided, "client"),
                     " whose separability could not be determined"));
  }
  if (left_out.empty()) return text;
  return absl::StrCat(
      text, text.empty() ? "" : " ",
      "Excluded from the comparison of the clients' max-margin directions: ",
      absl::StrJoin(left_out, ", "), ".");
}

}  // namespace

// With a margin of (1 − ε)γ at least, w scaled to min z·w = 1 has w·ŵ >= ‖ŵ‖²
// (ŵ is a projection), so that cos(w, ŵ) >= 1 − ε and the gap is <= √(2ε).
// Never less than what rounding of a margin brings.
double ReferenceError(const DirectionFacts& facts) {
  const double epsilon =
      1 - facts.margin.value_or(0) / std::max(facts.margin_bound, 1e-300);
  return std::sqrt(2 * std::max(epsilon, 1e-16));
}

std::vector<std::string> SentencesOf(const DirectionFacts& facts) {
  std::vector<std::string> words;
  words.push_back(absl::StrCat(Count(facts.rows, "row"), " × ",
                               Count(facts.features, "feature"),
                               ", pooled from ", Count(facts.clients, "client"),
                               ", are ", facts.verdict, "."));
  if (facts.reference == "max-margin") {
    words.push_back(absl::StrFormat(
        "The model is compared with the max-margin direction, to which "
        "centralized gradient descent converges. That direction is the "
        "hard-margin SVM solution without a bias, computed to within %.1e.",
        ReferenceError(facts)));
  } else if (facts.reference == "minimum") {
    words.push_back(
        "The model is compared with the direction of the model that minimizes "
        "the loss.");
  } else if (facts.reference == "interpolator" ||
             facts.reference == "least-squares") {
    words.push_back(absl::StrCat(
        "The model is compared with the ",
        facts.reference == "interpolator" ? "exact fit to the data"
                                          : "least-squares solution",
        " nearest to the initial model. Centralized gradient descent converges "
        "to that solution."));
  } else {
    words.push_back(absl::StrCat(
        "There is no reference solution to compare the model with: ",
        facts.without, ". Metrics that need one are omitted."));
  }
  if (std::string spread = Spread(facts); !spread.empty()) {
    words.push_back(std::move(spread));
  }
  if (facts.centralized) {
    words.push_back(
        absl::StrCat("Two centralized baselines train on the pooled data, ",
                     facts.clients_alike ? "weighting clients equally"
                                         : "weighting rows equally",
                     ", with the run's step sizes. One takes a single step per "
                     "round. The other takes ",
                     facts.local_steps, " per round, as each client does."));
  }
  return words;
}

std::string ToJsonText(const DirectionFacts& facts) {
  Json json = Json::Object();
  json.Set("rows", facts.rows)
      .Set("features", facts.features)
      .Set("clients", facts.clients)
      .Set("clients_alike", facts.clients_alike)
      .Set("verdict", facts.verdict)
      .Set("reference", facts.reference)
      .Set("without", facts.without)
      .Set("margin", facts.margin)
      .Set("margin_bound", facts.margin_bound)
      .Set("least_loss", facts.least_loss)
      .Set("heterogeneity_mean", facts.heterogeneity_mean)
      .Set("heterogeneity_max", facts.heterogeneity_max)
      .Set("clients_separable", facts.clients_separable)
      .Set("clients_not_separable", facts.clients_not_separable)
      .Set("clients_undecided", facts.clients_undecided)
      .Set("centralized", facts.centralized)
      .Set("local_steps", facts.local_steps)
      .Set("start_hash", absl::StrFormat("%016x", facts.start_hash))
      .Set("words", Json::Array(SentencesOf(facts)));
  return json.ToString() + "\n";
}

absl::StatusOr<DirectionFacts> DirectionFactsFromJson(const std::string& text) {
  PARLEY_ASSIGN_OR_RETURN(
      const Json json, Json::Parse(absl::StripTrailingAsciiWhitespace(text)));
  DirectionFacts facts;
  const char* wrong = nullptr;
  // `as` is the accessor of Json for the member's type.
  const auto read = [&](const char* key, auto as, auto* out) {
    const Json* const value = json.Find(key);
    if (value != nullptr && (value->*as)()) {
      *out = *(value->*as)();
    } else {
      wrong = key;
    }
  };
  const auto number_or_null = [&](const char* key, std::optional<double>* out) {
    const Json* const value = json.Find(key);
    if (value == nullptr || !value->is_null()) read(key, &Json::AsDouble, out);
  };
  read("rows", &Json::AsInt64, &facts.rows);
  read("features", &Json::AsInt64, &facts.features);
  read("clients", &Json::AsInt64, &facts.clients);
  read("clients_alike", &Json::AsBool, &facts.clients_alike);
  read("verdict", &Json::AsString, &facts.verdict);
  read("reference", &Json::AsString, &facts.reference);
  read("without", &Json::AsString, &facts.without);
  number_or_null("margin", &facts.margin);
  read("margin_bound", &Json::AsDouble, &facts.margin_bound);
  number_or_null("least_loss", &facts.least_loss);
  number_or_null("heterogeneity_mean", &facts.heterogeneity_mean);
  number_or_null("heterogeneity_max", &facts.heterogeneity_max);
  read("clients_separable", &Json::AsInt64, &facts.clients_separable);
  read("clients_not_separable", &Json::AsInt64, &facts.clients_not_separable);
  read("clients_undecided", &Json::AsInt64, &facts.clients_undecided);
  read("centralized", &Json::AsBool, &facts.centralized);
  read("local_steps", &Json::AsInt64, &facts.local_steps);
  std::string hash;
  read("start_hash", &Json::AsString, &hash);
  if (hash.size() != 16 || !absl::SimpleHexAtoi(hash, &facts.start_hash)) {
    wrong = "start_hash";
  }
  if (wrong != nullptr) {
    return absl::InvalidArgumentError(absl::StrCat(
        kDirectionFile, " is damaged: \"", wrong, "\" is missing or invalid"));
  }
  return facts;
}

absl::StatusOr<DirectionFacts> ReadDirection(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  if (!file) return absl::NotFoundError(absl::StrCat("cannot open ", path));
  std::stringstream text;
  text << file.rdbuf();
  return DirectionFactsFromJson(text.str());
}

absl::StatusOr<std::vector<std::string>> ReadDirectionWords(
    const std::string& folder) {
  const absl::StatusOr<DirectionFacts> facts =
      ReadDirection(absl::StrCat(folder, "/", kDirectionFile));
  if (absl::IsNotFound(facts.status())) return std::vector<std::string>();
  PARLEY_RETURN_IF_ERROR(facts.status());
  return SentencesOf(*facts);
}

}  // namespace parley
