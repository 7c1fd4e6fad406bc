#include "modules/statistics/fit/derivatives.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <limits>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/privacy/tally.h"

namespace parley {
namespace {

constexpr char kFitCounts[] = "fit:counts";
constexpr char kFitReals[] = "fit:reals";
constexpr char kFitInformation[] = "fit:information";
constexpr char kFitTexts[] = "fit:texts";
// The lists that are in a tally only if they are not empty.
constexpr std::pair<const char*, std::vector<double> Derivatives::*>
    kFitLists[] = {{"fit:extras", &Derivatives::extras},
                   {"fit:site_effects", &Derivatives::site_effects},
                   {"fit:fractional", &Derivatives::fractional},
                   {"fit:pooled_terms", &Derivatives::pooled_terms},
                   {"fit:treatment", &Derivatives::treatment}};
constexpr size_t kFitCountsSize = 5;
constexpr int64_t kFitScalars = 3;       // The reals before the gradient.
constexpr int64_t kFitWeightedSums = 4;  // The reals after it, if any.

std::string EntryOfPart(const char* name, int part) {
  return part == 0 ? name : absl::StrCat(name, ":", part);
}

// Fixed-point numbers in two's complement, the least significant word first.
constexpr uint32_t kFixedWidth = 4;
using FixedWords = std::array<uint64_t, kFixedWidth>;
// A million numbers below this bound add up without wrapping around.
constexpr double kFixedBound = 0x1p107;

int ExponentOfWord(uint32_t word) { return 64 * static_cast<int>(word) - 128; }

FixedWords ToFixed(double x) {
  FixedWords words;
  double rest = std::abs(x);
  for (uint32_t i = kFixedWidth; i-- > 0;) {
    const double digit = std::floor(std::ldexp(rest, -ExponentOfWord(i)));
    words[i] = static_cast<uint64_t>(digit);
    rest -= std::ldexp(digit, ExponentOfWord(i));
  }
  if (x < 0) NegateWords(absl::MakeSpan(words));
  return words;
}

double FromFixed(const uint64_t* first) {
  FixedWords words;
  std::copy_n(first, kFixedWidth, words.begin());
  const bool negative = words.back() >> 63 != 0;
  if (negative) NegateWords(absl::MakeSpan(words));
  double x = 0;
  for (uint32_t i = 0; i < kFixedWidth; ++i) {
    x += std::ldexp(static_cast<double>(words[i]), ExponentOfWord(i));
  }
  return negative ? -x : x;
}

}  // namespace

Tally TallyDerivatives(const Derivatives& derivatives, int part) {
  const Derivatives& d = derivatives;
  std::vector<double> reals = {d.events, d.log_likelihood, d.intercept_sum};
  reals.insert(reals.end(), d.gradient.begin(), d.gradient.end());
  if (const auto& sums = d.weighted) {
    reals.insert(reals.end(), {sums->weights, sums->events, sums->offsets,
                               sums->log_weights});
  }
  const auto in_range = [](double x) { return std::abs(x) < kFixedBound; };
  const bool valid = std::ranges::all_of(reals, in_range) &&
                     std::ranges::all_of(d.extras, in_range) &&
                     std::ranges::all_of(d.information, in_range);

  Tally tally;
  tally.SetCounts(EntryOfPart(kFitCounts, part),
                  {d.rows, d.imputed_rows, valid ? 0 : 1, d.uniform_sites,
                   d.intercept_rows});
  const auto set_reals = [&](const char* name, const std::vector<double>& xs) {
    std::vector<ExactSum> sums(xs.size());
    for (size_t i = 0; valid && i < xs.size(); ++i)
      sums[i].Add(in_range(xs[i]) ? xs[i] : 0);
    tally.SetReals(EntryOfPart(name, part), sums);
  };
  set_reals(kFitReals, reals);
  for (const auto& [name, list] : kFitLists) {
    if (!(d.*list).empty()) set_reals(name, d.*list);
  }
  if (!d.texts.empty()) tally.SetCounts(EntryOfPart(kFitTexts, part), d.texts);
  Tally::Entry& triangle = tally.entries()[EntryOfPart(kFitInformation, part)];
  triangle.width = kFixedWidth;
  const size_t terms = d.gradient.size();
  for (size_t i = 0; i < terms; ++i) {
    for (size_t j = i; j < terms; ++j) {
      const FixedWords x = ToFixed(valid ? d.information[i * terms + j] : 0);
      triangle.words.insert(triangle.words.end(), x.begin(), x.end());
    }
  }
  return tally;
}

int64_t DerivativesBytes(const FitShape& shape) {
  const int64_t terms = shape.terms();
  Derivatives zeros = {.gradient = std::vector<double>(terms),
                       .information = std::vector<double>(terms * terms)};
  if (shape.weights || shape.offset) zeros.weighted.emplace();
  zeros.extras.resize(shape.cluster + 3 * shape.horizons.size());
  const Tally tally = TallyDerivatives(zeros);
  int64_t words = 0;
  for (const auto& [name, entry] : tally.entries()) {
    words += std::ssize(entry.words);
  }
  return 8 * words * std::max<int64_t>(shape.requests, 1);
}

absl::StatusOr<Derivatives> DerivativesOfTally(const Tally& tally,
                                               const FitShape& shape,
                                               int part) {
  const int64_t terms = shape.terms();
  const bool weighted = shape.weights || shape.offset;
  const std::vector<int64_t> counts =
      tally.Counts(EntryOfPart(kFitCounts, part));
  const auto reals_of = [&](const char* name) {
    std::vector<double> xs;
    for (const ExactSum& sum : tally.Reals(EntryOfPart(name, part)))
      xs.push_back(sum.ToDouble());
    return xs;
  };
  const std::vector<double> reals = reals_of(kFitReals);
  const auto triangle =
      tally.entries().find(EntryOfPart(kFitInformation, part));
  const auto is_count = [](int64_t n) {
    return n >= 0 && n <= std::numeric_limits<uint32_t>::max();
  };
  const auto is_sum = [](double x) { return std::abs(x) <= 0x1p127; };
  if (counts.size() != kFitCountsSize || counts[0] == 0 ||
      !std::ranges::all_of(counts, is_count) ||
      std::ssize(reals) !=
          kFitScalars + terms + (weighted ? kFitWeightedSums : 0) ||
      !std::ranges::all_of(reals, is_sum) ||
      !std::ranges::all_of(kFitLists,
                           [&](const auto& list) {
                             return std::ranges::all_of(reals_of(list.first),
                                                        is_sum);
                           }) ||
      triangle == tally.entries().end() ||
      triangle->second.width != kFixedWidth ||
      std::ssize(triangle->second.words) !=
          kFixedWidth * terms * (terms + 1) / 2) {
    return absl::InvalidArgumentError(
        "protocol error (a bug or a Parley version mismatch): the gradient, "
        "Hessian or counts of local.newton are missing or invalid");
  }
  const double* const gradient = reals.data() + kFitScalars;
  Derivatives d = {.log_likelihood = reals[1],
                   .gradient = {gradient, gradient + terms},
                   .information = std::vector<double>(terms * terms),
                   .rows = counts[0],
                   .imputed_rows = counts[1],
                   .events = reals[0],
                   .overflows = counts[2],
                   .uniform_sites = counts[3],
                   .intercept_rows = counts[4],
                   .intercept_sum = reals[2],
                   .texts = tally.Counts(EntryOfPart(kFitTexts, part))};
  for (const auto& [name, list] : kFitLists) d.*list = reals_of(name);
  if (const double* const sums = gradient + terms; weighted) {
    d.weighted = {sums[0], sums[1], sums[2], sums[3]};
  }
  const uint64_t* next = triangle->second.words.data();
  for (int64_t i = 0; i < terms; ++i) {
    for (int64_t j = i; j < terms; ++j, next += kFixedWidth) {
      d.information[i * terms + j] = d.information[j * terms + i] =
          FromFixed(next);
    }
  }
  return d;
}

}  // namespace parley
