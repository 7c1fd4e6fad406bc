#include "modules/papers/study/report/sentence_table.h"

#include <cmath>
#include <cstdlib>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"

namespace parley {
namespace {

constexpr int kUsualDigits = 3;
constexpr int kMostDigits = 5;

std::string WithDigits(double x, int digits) {
  if (!std::isfinite(x)) return "–";
  if (x == 0) return "0";
  // Format the rounded value again, so that 1230 does not print as 1.23e+03.
  const double rounded =
      std::strtod(absl::StrFormat("%.*g", digits, x).c_str(), nullptr);
  return absl::StrReplaceAll(absl::StrFormat("%g", rounded),
                             {{"e+0", "e"}, {"e+", "e"}, {"e-0", "e-"}});
}

}  // namespace

std::string InWords(double x) { return WithDigits(x, kUsualDigits); }

std::string InWords(const Interval& interval) {
  if (!interval.has_ends()) return InWords(interval.mean);
  const auto apart = [&](int digits) {
    const std::string mean = WithDigits(interval.mean, digits);
    // An end of "1" would hide on which side of it a ratio lies.
    const auto clear = [&](double end) {
      const std::string text = WithDigits(end, digits);
      return text != mean && (text != "1" || digits == kMostDigits);
    };
    return clear(interval.low) && clear(interval.high);
  };
  int digits = kUsualDigits;
  while (apart(kMostDigits) && !apart(digits)) ++digits;
  return absl::StrCat(WithDigits(interval.mean, digits), " [",
                      WithDigits(interval.low, digits), ", ",
                      WithDigits(interval.high, digits), "]");
}

Json ToJson(const Interval& interval) {
  Json json = Json::Object();
  json.Set("count", interval.count)
      .Set("mean", interval.mean)
      .Set("low", interval.low)
      .Set("high", interval.high);
  return json;
}

Json ToJson(const Sentence& sentence) {
  Json json = Json::Object();
  json.Set("claim", sentence.claim)
      .Set("condition", sentence.condition)
      .Set("words", sentence.words);
  return json;
}

}  // namespace parley
