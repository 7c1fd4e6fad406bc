#include "modules/papers/study/implicit_bias/arms.h"

#include <algorithm>
#include <cmath>
#include <set>
#include <tuple>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "common/config/ranges.h"
#include "modules/papers/study/implicit_bias/results.h"
#include "modules/papers/study/report/sentence_table.h"

namespace parley::implicit_bias {
namespace {

constexpr double kRounding = 1e-16;

Limit LimitOf(const StudySet& set) {
  const std::string reference = set.facts ? set.facts->reference : "";
  if (reference == "max-margin") return Limit::kMaxMargin;
  if (reference == "minimum") return Limit::kMinimum;
  if (reference == "interpolator") return Limit::kInterpolator;
  return reference == "least-squares" ? Limit::kLeastSquares : Limit::kNone;
}

std::string SweepOf(const StudyPoint& point) {
  std::string name = absl::StrReplaceAll(
      point.algorithm.substr(0, point.algorithm.find("-lnlambda")),
      {{"local_gd", "Local-GD"},
       {"modified_", "Modified "},
       {"modified_steps",
        "Modified Local-GD, ln λ = " + FormatNumber(point.log_lambda)},
       {"anchored_", "Anchored "},
       {"-power", ", power "},
       {"local_sgd-batch", "Local-SGD, batch "},
       {"fed_prox", "FedProx, μ = "},
       {"loss_normalised", "Loss-normalised, c = "},
       {"ppm", "PPM"},
       {"one_shot", "One-shot"}});
  absl::string_view rule = point.rule;
  if (absl::ConsumePrefix(&rule, "fixed")) {
    absl::StrAppend(&name, ", η = ", rule);
  } else if (absl::ConsumePrefix(&rule, "over_steps")) {
    absl::StrAppend(&name, ", η = ", rule, "/L");
  }
  return name;
}

// Returns the column's value after `share` of the rounds. Between measured
// rounds, it interpolates the logarithms linearly.
double Earlier(const CellResult& cell, const std::string& name, double share) {
  const std::vector<double>* const y = cell.Find(name);
  if (y == nullptr) return kNoNumber;
  const std::vector<double>& rounds = *cell.Find("round");
  const double at = rounds.back() * share;
  const size_t i =
      std::lower_bound(rounds.begin(), rounds.end(), at) - rounds.begin();
  if (rounds[i] == at) return (*y)[i];
  if (i == 0) return kNoNumber;
  const double far =
      std::log(at / rounds[i - 1]) / std::log(rounds[i] / rounds[i - 1]);
  return std::pow((*y)[i - 1], 1 - far) * std::pow((*y)[i], far);
}

std::map<std::string, double> EndOf(const CellResult& cell, const StudySet& set,
                                    const std::string& measure) {
  std::map<std::string, double> end;
  for (const auto& [name, column] : cell.columns) end[name] = column.back();
  end[measure + "_tenth"] = Earlier(cell, measure, 0.1);
  end["tenth_ratio"] = cell.Last(measure) / end[measure + "_tenth"];
  end["half_ratio"] = cell.Last(measure) / Earlier(cell, measure, 0.5);
  end["accuracy_difference"] =
      cell.Last("accuracy") - cell.Last("centralized_steps_accuracy");
  if (cell.exact.has_value()) {
    end["exact_distance"] = cell.exact->distance;
    end["exact_curve_distance"] = cell.exact->curve_distance;
  }
  if (cell.margin.has_value()) {
    end["largest_margin"] = *cell.margin;
    end["heterogeneity"] = set.facts->heterogeneity_mean.value_or(kNoNumber);
    end["reference_error"] = ReferenceError(*set.facts);
    end["next_margin"] = set.next_margin;
  }
  if (cell.fits.has_value()) {
    const double slope = end["slope"] = cell.fits->inverse_gap.line.slope;
    end["slope_change"] =
        slope - cell.fits->inverse_gap.before.value_or(kNoNumber);
    end["norm_rate"] = cell.fits->norm.line.slope * *cell.margin;
    end["loss_product"] = cell.fits->loss_last;
    end["time"] = cell.Last("t") * *cell.margin * *cell.margin;
    end["remainder"] = std::pow(end["time"], 1 - set.next_margin);
    if (set.offset.has_value()) {
      end["limit_slope"] = set.offset->inverse_gap_slope;
      end["slope_excess"] = slope - set.offset->inverse_gap_slope;
      end["spans_rows"] = set.offset->spans_rows;
    }
  }
  if (cell.bias.has_value()) {
    end["bias_measured"] = cell.bias->measured;
    if (cell.bias->predicted == 0) return end;
    end["bias_predicted"] = cell.bias->predicted;
    end["bias_error"] = cell.bias->error;
    end["bias_missed"] = cell.bias->error * cell.bias->measured;
    end["cosine"] = cell.bias->cosine;
    end["reach"] = cell.bias->reach;
  }
  return end;
}

}  // namespace

std::string Arm::name() const { return absl::StrCat(sweep, ", ", level); }

std::string SpelledOut(const std::string& name) {
  std::string words = name;
  if (const size_t at = words.rfind("L = "); at != std::string::npos) {
    const std::string steps = words.substr(at + 4);
    words = absl::StrCat(words.substr(0, at), steps,
                         steps == "1" ? " local step" : " local steps");
  }
  return absl::StrReplaceAll(words, {{"η = ", "step size "},
                                     {"/L", "/(local steps)"},
                                     {", c = ", " Local-GD, scale c = "},
                                     {"ln λ = ", "regularization ln λ = "},
                                     {", limit ", ", reference solution: "}});
}

std::string Arm::measure() const {
  return limit == Limit::kMaxMargin ? "gap" : "distance";
}

absl::Span<const double> Arm::Values(const std::string& name) const {
  const auto it = numbers.find(name);
  return it == numbers.end() ? absl::Span<const double>() : it->second;
}

bool Arm::Has(const std::string& name) const { return numbers.contains(name); }

Interval Arm::Of(const std::string& name) const {
  return OverSeeds(name, Values(name));
}

double Arm::Least(const std::string& name) const {
  double least = kNoNumber;
  for (const double x : Values(name)) least = std::fmin(least, x);
  return least;
}

double Arm::Most(const std::string& name) const {
  double most = kNoNumber;
  for (const double x : Values(name)) most = std::fmax(most, x);
  return most;
}

bool Arm::IsRounding(const std::string& name) const {
  return (absl::StrContains(name, "gap") ||
          absl::StrContains(name, "distance")) &&
         Most(name) <= kExact;
}

std::string Arm::Text(const std::string& name) const {
  if (IsRounding(name)) {
    const double digits = std::log10(std::max(Most(name), kRounding));
    return absl::StrCat("below 1e", std::floor(digits) + 1);
  }
  const Interval of = Of(name);
  if (of.count == 0 || of.count == std::ssize(cells)) return InWords(of);
  return absl::StrCat(InWords(of), " (", of.count, " of the seeds)");
}

std::string Arm::Range(const std::string& name) const {
  // A next_margin near 1 is printed as 1 + x, because only x matters.
  const auto words = [&name](double x) {
    return name == "next_margin" && x < 1.01 ? "1 + " + InWords(x - 1)
           : name == "round" && x > 0        ? FormatNumber(x)
                                             : InWords(x);
  };
  const std::string low = words(Least(name)), high = words(Most(name));
  return low == high ? low : absl::StrCat(low, " to ", high);
}

Interval OverSeeds(const std::string& name, absl::Span<const double> values) {
  const auto has = [&name](const char* word) {
    return absl::StrContains(name, word);
  };
  if (has("gap") || has("distance") || has("ratio") || has("bias") ||
      has("drift") || name == "loss_product") {
    std::vector<double> positive(values.begin(), values.end());
    std::replace(positive.begin(), positive.end(), 0.0, kRounding);
    return GeometricInterval(positive);
  }
  Interval of = MeanInterval(values);
  if (has("accuracy") || has("agreement") || name == "cosine") {
    // Clamp the interval to the range that the mean can have.
    of.low = std::max(of.low, has("difference") || name == "cosine" ? -1. : 0.);
    of.high = std::min(of.high, 1.);
  }
  return of;
}

Interval PairedRatio(const Arm& a, const Arm& b) {
  const absl::Span<const double> x = a.Values(a.measure()),
                                 y = b.Values(b.measure());
  std::vector<double> ratios;
  for (size_t i = 0; i < std::min(x.size(), y.size()); ++i) {
    ratios.push_back(x[i] / y[i]);
  }
  return GeometricInterval(ratios);
}

std::vector<Arm> ArmsOf(const StudyResults& results) {
  const std::vector<StudyPoint>& points = results.plan->points;
  std::map<uint64_t, size_t> seeds;
  std::set<std::string> partitions;
  std::set<Limit> limits;
  for (const StudyPoint& point : points) {
    seeds.emplace(point.seed, seeds.size());
    partitions.insert(point.partition);
  }
  for (const StudySet& set : results.sets) {
    if (set.facts.has_value()) limits.insert(LimitOf(set));
  }
  std::vector<Arm> arms;
  std::map<std::tuple<std::string, Limit>, size_t> places;
  for (const StudyPoint& point : points) {
    const CellResult& cell = results.cells[point.cell];
    if (cell.state.kind != CellState::kFinished) continue;
    const StudySet& set = results.sets[cell.set];
    Arm own = {point, LimitOf(set), SweepOf(point),
               point.local_steps > 0
                   ? absl::StrCat("L = ", point.local_steps)
                   : "ln λ = " + FormatNumber(point.log_lambda)};
    if (partitions.size() > 1) own.sweep += ", " + point.partition;
    if (limits.size() > 1 && set.facts.has_value()) {
      own.sweep += ", limit " + set.facts->reference;
    }
    const auto [it, fresh] =
        places.emplace(std::tuple(own.name(), own.limit), arms.size());
    if (fresh) arms.push_back(std::move(own));
    Arm& arm = arms[it->second];
    arm.cells.push_back(point.cell);
    for (const auto& [name, value] : EndOf(cell, set, arm.measure())) {
      if (!std::isfinite(value)) continue;
      arm.numbers[name].resize(seeds.size(), kNoNumber);
      arm.numbers[name][seeds[point.seed]] = value;
    }
  }
  return arms;
}

const Arm* Foremost(absl::Span<const Arm> arms, Algorithm::KindCase kind) {
  const Arm* found = nullptr;
  for (const Arm& arm : arms) {
    if (arm.point.kind != kind) continue;
    if (found == nullptr ||
        (arm.sweep == found->sweep &&
         (arm.point.local_steps > found->point.local_steps ||
          arm.point.log_lambda < found->point.log_lambda))) {
      found = &arm;
    }
  }
  return found;
}

const Arm* Foremost(absl::Span<const Arm> arms) {
  const Arm* const plain = Foremost(arms, Algorithm::kLocalGd);
  return plain != nullptr || arms.empty() ? plain
                                          : Foremost(arms, arms[0].point.kind);
}

}  // namespace parley::implicit_bias
