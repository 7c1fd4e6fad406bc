#include "modules/papers/study/implicit_bias/findings.h"

#include <algorithm>
#include <cmath>
#include <tuple>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"

namespace parley::implicit_bias {
namespace {

using ::absl::StrCat;

constexpr double kAlike = 0.02;  // numbers within this share agree
constexpr double kNear = 0.1;    // a formula within this share holds
// The value of t·γ² at which descent from zeros is past its initial phase.
constexpr double kLate = 1e3;

// An arm and the arms to compare it with, which are null if they do not exist.
struct Evidence {
  const Arm& arm;
  const Arm* fewest_steps = nullptr;
  // It has the same L and η as `arm`. If `arm` lacks one of those, the largest
  // L or the first η is used.
  const Arm* local_gd = nullptr;
  const Arm* most_alike = nullptr;
};
using E = const Evidence&;

Evidence EvidenceOf(const Arm& arm, absl::Span<const Arm> arms) {
  Evidence e = {arm, &arm, nullptr, &arm};
  const StudyPoint& p = arm.point;

  for (const Arm& other : arms) {
    const StudyPoint& q = other.point;
    if (other.limit != arm.limit) continue;
    if (other.sweep == arm.sweep &&
        q.local_steps < e.fewest_steps->point.local_steps) {
      e.fewest_steps = &other;
    }
    if (q.kind == Algorithm::kLocalGd && q.partition == p.partition &&
        (p.rule.empty() || q.rule == p.rule) &&
        (p.local_steps == 0 || q.local_steps == p.local_steps) &&
        (e.local_gd == nullptr ||
         q.local_steps > e.local_gd->point.local_steps)) {
      e.local_gd = &other;
    }
    if (std::tie(q.algorithm, q.rule, q.local_steps) ==
            std::tie(p.algorithm, p.rule, p.local_steps) &&
        other.Of("heterogeneity").mean <
            e.most_alike->Of("heterogeneity").mean) {
      e.most_alike = &other;
    }
  }
  return e;
}

// Returns whether any seed is so near its limit that a ratio would be noise.
bool IsAtLimit(const Arm& arm) {
  return arm.Least(arm.measure()) <=
         std::fmax(kExact, arm.Most("reference_error"));
}

// Returns whether the value is within `by` of 1 for every seed.
bool NearOne(E e, const std::string& name, double by) {
  return e.arm.Least(name) >= 1 - by && e.arm.Most(name) <= 1 + by;
}

// Returns whether the mean, and the interval if any, lie within `by` of `of`.
bool Within(const Interval& x, double of, double by) {
  return std::fmin(x.low, x.mean) >= of - by &&
         std::fmax(x.high, x.mean) <= of + by;
}

const char* LimitWords(Limit limit) {
  switch (limit) {
    case Limit::kMaxMargin:
      return "the max-margin direction";
    case Limit::kMinimum:
      return "the minimum of the loss";
    case Limit::kInterpolator:
      return "the zero-loss solution nearest to the initial model";
    case Limit::kLeastSquares:
      return "the least-squares solution";
    case Limit::kNone:
      break;
  }
  return "";
}

const char* DistanceWords(const Arm& arm) {
  return arm.limit == Limit::kMaxMargin ? "distance" : "relative distance";
}

const char* TimeWords(const Arm& arm) {
  return arm.point.kind == Algorithm::kFedProx ? "effective step size × steps"
                                               : "step size × steps";
}

std::string After(const Arm& arm) {
  return StrCat("after ", arm.Range("round"),
                arm.Most("round") == 1 ? " round" : " rounds");
}

std::string EndWords(E e) {
  return StrCat(After(e.arm), ", the model's ", DistanceWords(e.arm), " to ",
                LimitWords(e.arm.limit), " is ", e.arm.Text(e.arm.measure()));
}

std::string CentralizedWords(E e) {
  const std::string own = "centralized_steps_reference_" + e.arm.measure();
  if (!e.arm.Has(own)) return "";
  return StrCat(
      ". For centralized ",
      e.arm.point.kind == Algorithm::kLocalSgd ? "SGD" : "gradient descent",
      " with equally many steps, that distance is ", e.arm.Text(own),
      ". The distance between the federated and centralized models is ",
      e.arm.Text("centralized_steps_" + e.arm.measure()));
}

std::string RoundsWords(E e, absl::string_view trend) {
  const auto ratios = e.arm.Values("tenth_ratio");
  const auto moving = std::count_if(ratios.begin(), ratios.end(), [](double r) {
    return std::abs(r - 1) > kAlike;
  });
  return StrCat("the model's ", DistanceWords(e.arm), " to ",
                LimitWords(e.arm.limit), " ", trend,
                moving > 0 && moving < std::ssize(e.arm.cells)
                    ? StrCat(" in ", moving, " of the seeds")
                    : "",
                ". The distance is ", e.arm.Text(e.arm.measure()), " ",
                After(e.arm), ". It was ",
                e.arm.Text(e.arm.measure() + "_tenth"),
                " after a tenth of the rounds");
}

std::string SlopeWords(E e, absl::string_view trend) {
  return StrCat(
      "the convergence rate measures how fast the model approaches the "
      "max-margin direction (the slope of 1/distance against ln(round)). This "
      "rate ",
      trend, ". Over the last 90 % of the rounds, the rate is ",
      e.arm.Text("slope"),
      e.arm.Has("slope_change")
          ? StrCat(". That is a change of ", e.arm.Text("slope_change"),
                   " from the rate between 1 % and 10 % of the rounds")
          : "");
}

bool IsBound(E e) { return e.arm.Least("spans_rows") == 0; }

std::string LimitSlopeWords(E e, absl::string_view result) {
  return StrCat(
      "the convergence rate measures how fast the model approaches the "
      "max-margin direction (the slope of 1/distance against ln(round)). ",
      result, ". We predict a long-run rate of ", IsBound(e) ? "at most " : "",
      e.arm.Text("limit_slope"),
      ". The measured rate minus the predicted rate is ",
      e.arm.Text("slope_excess"),
      e.arm.Has("next_margin")
          ? StrCat(". The support vectors have margin 1, and the next closest "
                   "row has margin ",
                   e.arm.Range("next_margin"),
                   "; the nearer that is to 1, the more rounds it takes to "
                   "reach the predicted rate")
          : "");
}

std::string LossWords(E e, absl::string_view result) {
  return StrCat("we predict a training loss of 1/(", TimeWords(e.arm),
                " × squared maximum margin). The final loss is ", result,
                ". The ratio of measured to predicted loss is ",
                e.arm.Text("loss_product"));
}

std::string BiasWords(E e, absl::string_view result) {
  return StrCat(
      "with several local steps, training generally ends away from the minimum "
      "of the loss. Our first-order approximation of where training ends ",
      result, ". The final weights' distance from the minimum is ",
      e.arm.Text("bias_measured"), ". The predicted distance is ",
      e.arm.Text("bias_predicted"),
      ". The measured and predicted displacements from the minimum "
      "have a cosine similarity of ",
      e.arm.Text("cosine"),
      ". The approximation needs step size × local steps × curvature (the "
      "largest Hessian eigenvalue) to be well below 1; here that product is ",
      e.arm.Range("reach"));
}

// A comparison with a missing number (NaN) is false.
constexpr SentenceRule<Evidence> kArmRules[] = {
    {"end", "not measured", [](E e) { return !e.arm.Has("round"); },
     [](E) {
       return std::string(
           "nothing was measured because run.diagnostics.direction_gap is not "
           "set");
     }},
    {"end", "no limit", [](E e) { return !e.arm.Has(e.arm.measure()); },
     [](E e) {
       return StrCat(After(e.arm), " the log of the loss is ",
                     e.arm.Text("log_loss"),
                     e.arm.limit == Limit::kMaxMargin
                         ? ", and the weight vector has no direction to "
                           "compare with the max-margin direction"
                         : "; no reference solution was computed to compare "
                           "the model with");
     }},
    {"end", "exact", [](E e) { return e.arm.IsRounding("distance"); },
     [](E e) {
       return StrCat(EndWords(e), " in every seed", CentralizedWords(e));
     }},
    {"end", "apart", nullptr,
     [](E e) { return EndWords(e) + CentralizedWords(e); }},

    {"rounds", "at the limit",
     [](E e) {
       return e.arm.Most(e.arm.measure()) <=
              std::fmax(kExact, e.arm.Least("reference_error"));
     },
     [](E e) {
       return EndWords(e) +
              ". That is zero within the numerical accuracy of the comparison";
     }},
    {"rounds", "settled", [](E e) { return NearOne(e, "tenth_ratio", kAlike); },
     [](E e) { return RoundsWords(e, "has settled (to within 2 %)"); }},
    // Unlike a gap, a distance does not converge at a logarithmic rate.
    {"rounds", "settled since K/2",
     [](E e) {
       return e.arm.Has("distance") && NearOne(e, "half_ratio", kAlike);
     },
     [](E e) {
       return EndWords(e) +
              ". The distance has settled: it changed by at most 2 % in the "
              "second half of the run";
     }},
    {"rounds", "still falling",
     [](E e) { return e.arm.Most("tenth_ratio") <= 1 + kAlike; },
     [](E e) { return RoundsWords(e, "is still falling"); }},
    {"rounds", "rising",
     [](E e) { return e.arm.Least("tenth_ratio") >= 1 - kAlike; },
     [](E e) { return RoundsWords(e, "is rising"); }},
    {"rounds", "still moving", [](E e) { return e.arm.Has("tenth_ratio"); },
     [](E e) { return RoundsWords(e, "is still changing (up or down)"); }},

    {"slope", "one decade",
     [](E e) { return e.arm.Has("slope") && !e.arm.Has("slope_change"); },
     [](E e) {
       return SlopeWords(e,
                         "may not have settled; the run is too short to tell");
     }},
    {"slope", "settled",
     [](E e) {
       return Within(e.arm.Of("slope_change"), 0,
                     kAlike * std::abs(e.arm.Of("slope").mean));
     },
     [](E e) { return SlopeWords(e, "has settled (to within 2 %)"); }},
    {"slope", "not to be told",
     [](E e) { return e.arm.Of("slope_change").Holds(0); },
     [](E e) {
       return SlopeWords(
           e, "may not have settled; the seeds vary too much to tell");
     }},
    {"slope", "still falling",
     [](E e) { return e.arm.Of("slope_change").mean < 0; },
     [](E e) { return SlopeWords(e, "is still falling"); }},
    {"slope", "still rising",
     [](E e) { return e.arm.Of("slope_change").mean > 0; },
     [](E e) { return SlopeWords(e, "is still rising"); }},

    {"limit slope", "out of reach",
     [](E e) {
       return e.arm.Has("limit_slope") && (e.arm.Most("remainder") > kNear ||
                                           e.arm.Least("time") < 1 / kNear);
     },
     [](E e) {
       return LimitSlopeWords(e,
                              "The run is too short to test our theoretical "
                              "prediction of this rate");
     }},
    {"limit slope", "one seed",
     [](E e) { return e.arm.Of("slope_excess").count == 1; },
     [](E e) {
       return LimitSlopeWords(e,
                              "One seed is not enough to test our theoretical "
                              "prediction of this rate");
     }},
    {"limit slope", "excludes it",
     [](E e) {
       const Interval excess = e.arm.Of("slope_excess");
       return excess.Above(0) || (excess.Below(0) && !IsBound(e));
     },
     [](E e) {
       return LimitSlopeWords(e,
                              "At this run length, it differs significantly "
                              "from our theoretical prediction");
     }},
    {"limit slope", "consistent", [](E e) { return e.arm.Has("slope_excess"); },
     [](E e) {
       return LimitSlopeWords(
           e, "It is consistent with our theoretical prediction");
     }},

    {"loss", "near 1", [](E e) { return NearOne(e, "loss_product", kNear); },
     [](E e) {
       return LossWords(e, "within 10 % of the prediction in every seed");
     }},
    {"loss", "early", [](E e) { return e.arm.Least("time") < kLate; },
     [](E e) {
       return LossWords(e,
                        "not yet within 10 % of the prediction in every seed") +
              ". The run is too short: the prediction holds only once the "
              "product in its formula is large, and that product is only " +
              e.arm.Range("time");
     }},
    {"loss", "far below", [](E e) { return e.arm.Most("loss_product") < 0.5; },
     [](E e) {
       return LossWords(e, "far below the prediction") +
              ". This happens if steps are too large and overshoot; try a "
              "smaller step size";
     }},
    {"loss", "not near 1", [](E e) { return e.arm.Has("loss_product"); },
     [](E e) {
       return LossWords(
           e, "more than 10 % from the prediction in at least one seed");
     }},

    {"bias", "holds", [](E e) { return e.arm.Most("bias_error") <= kNear; },
     [](E e) { return BiasWords(e, "holds to within 10 % in every seed"); }},
    {"bias", "does not apply", [](E e) { return e.arm.Most("reach") >= 1; },
     [](E e) { return BiasWords(e, "does not apply to this configuration"); }},
    {"bias", "not converged",
     [](E e) {
       return e.arm.Has("bias_error") && !NearOne(e, "half_ratio", kAlike);
     },
     [](E e) {
       return BiasWords(e,
                        "cannot be tested, because the run has not converged");
     }},
    {"bias", "is off", [](E e) { return e.arm.Has("bias_error"); },
     [](E e) {
       return BiasWords(e,
                        StrCat("is off by up to ",
                               InWords(100 * e.arm.Most("bias_error")), " %"));
     }},

    {"predictions", "compared", [](E e) { return e.arm.Has("accuracy"); },
     [](E e) {
       return StrCat(
           "the federated and centralized models agree on a fraction ",
           e.arm.Text("centralized_steps_agreement"),
           " of the test rows. The federated model's accuracy is ",
           e.arm.Text("accuracy"), ". Federated minus centralized accuracy is ",
           e.arm.Text("accuracy_difference"));
     }},
};

// These rules describe a PairedRatio. Their words begin a finding.
using Ratio = const Interval&;
constexpr SentenceRule<Interval> kRatioRules[] = {
    {"ratio", "one seed", [](Ratio r) { return !r.has_ends(); },
     [](Ratio) {
       return std::string(
           "one seed cannot show whether this model ends closer to $limit than "
           "$other");
     }},
    {"ratio", "alike", [](Ratio r) { return Within(r, 1, kAlike); },
     [](Ratio) {
       return std::string(
           "this model ends as close to $limit as $other, to within 2 % on "
           "average");
     }},
    {"ratio", "nearer", [](Ratio r) { return r.Below(1); },
     [](Ratio) {
       return std::string("this model ends closer to $limit than $other");
     }},
    {"ratio", "farther", [](Ratio r) { return r.Above(1); },
     [](Ratio) {
       return std::string("this model ends farther from $limit than $other");
     }},
    {"ratio", "not to be told", nullptr,
     [](Ratio) {
       return std::string(
           "the seeds vary too much to show whether this model ends closer to "
           "$limit than $other");
     }},
};

// Describes how else the two arms differ, so that a sentence can stand alone.
std::string Beside(const Arm& arm, const Arm& other) {
  if (arm.point.local_steps == 0 && other.point.local_steps > 0) {
    return ". This model's clients minimize the exponential loss exactly, "
           "whereas the other model's clients take gradient steps";
  }
  if (arm.point.kind == Algorithm::kModifiedSteps &&
      other.point.kind != arm.point.kind) {
    return ". This model's clients use the exponential loss";
  }
  if (!arm.Has("t") || !other.Has("t")) return "";
  return arm.Range("t") == other.Range("t")
             ? StrCat(". Both had the same amount of training (",
                      TimeWords(arm), ")")
             : StrCat(". The amount of training (", TimeWords(arm),
                      ") differs: ", arm.Range("t"), " for this model, ",
                      other.Range("t"), " for the other");
}

void Compare(const char* claim, const Arm& arm, const Arm& other,
             const std::string& other_words, std::vector<Sentence>* sentences) {
  if (&other == &arm || IsAtLimit(arm) || IsAtLimit(other)) return;
  const Interval ratio = PairedRatio(arm, other);
  if (ratio.count == 0) return;
  const Sentence result = Conclude<Interval>(kRatioRules, ratio)[0];
  sentences->push_back(
      {claim, result.condition,
       StrCat(
           absl::StrReplaceAll(result.words, {{"$limit", LimitWords(arm.limit)},
                                              {"$other", other_words}}),
           ". The ratio of their distances is ", InWords(ratio), " ",
           After(arm),
           After(other) == After(arm)
               ? ""
               : " (the other model " + After(other) + ")",
           ratio.count < std::ssize(arm.cells)
               ? StrCat(", measured in ", ratio.count, " of the seeds")
               : "",
           Beside(arm, other))});
}

}  // namespace

std::vector<Sentence> FindingsOf(const Arm& arm, absl::Span<const Arm> arms) {
  const Evidence e = EvidenceOf(arm, arms);
  std::vector<Sentence> sentences = Conclude<Evidence>(kArmRules, e);
  Compare("local steps", arm, *e.fewest_steps,
          "the one trained with " + SpelledOut(e.fewest_steps->level),
          &sentences);
  if (e.local_gd != nullptr) {
    Compare("algorithm", arm, *e.local_gd,
            "that of " + SpelledOut(e.local_gd->name()), &sentences);
  }
  Compare(
      "partition", arm, *e.most_alike,
      "the one trained with the data split as " + e.most_alike->point.partition,
      &sentences);
  if (!sentences.empty() && sentences.back().claim == "partition") {
    std::string& words = sentences.back().words;
    absl::StrAppend(&words, ". The heterogeneity of the clients' data is ",
                    arm.Text("heterogeneity"), " for this model and ",
                    e.most_alike->Text("heterogeneity"), " for the other");
    // Much of a gap is centralized descent's own, whatever the partition.
    if (const char* own = "centralized_steps_gap"; arm.Has(own)) {
      absl::StrAppend(&words,
                      ". The distance to the centralized model's direction is ",
                      arm.Text(own), " for this model and ",
                      e.most_alike->Text(own), " for the other");
    }
  }
  const Algorithm::KindCase kind = arm.point.kind;
  const char* const whose =
      kind == Algorithm::kModifiedLocalGd || kind == Algorithm::kModifiedSteps
          ? "our reconstruction of the paper's algorithm; "
      : kind == Algorithm::kAnchoredLocalGd ||
              kind == Algorithm::kLossNormalised
          ? "our own algorithm; "
          : "";
  for (Sentence& sentence : sentences) {
    sentence.words = StrCat(
        SpelledOut(arm.name()), " (", whose, arm.cells.size(),
        arm.cells.size() == 1 ? " seed): " : " seeds): ", sentence.words, ".",
        absl::StrContains(sentence.words, " [")
            ? " Brackets are 95 % confidence intervals."
            : "");
  }
  return sentences;
}

Sentence FindingOf(const Arm* arm, absl::Span<const Arm> arms,
                   absl::string_view claim) {
  if (arm == nullptr) return {};
  for (const Sentence& sentence : FindingsOf(*arm, arms)) {
    if (sentence.claim == claim) return sentence;
  }
  return {};
}

std::string ConditionLabel(const std::string& condition) {
  if (condition == "not to be told") return "inconclusive";
  if (condition == "excludes it") return "differs from prediction";
  if (condition == "no limit") return "no reference solution";
  if (condition == "at the limit") return "converged";
  if (condition == "settled since K/2") return "settled in the second half";
  if (condition == "one decade" || condition == "out of reach" ||
      condition == "early") {
    return "too few rounds to tell";
  }
  if (condition == "near 1") return "as predicted";
  if (condition == "not near 1") return "differs from prediction";
  if (condition == "far below") return "far below prediction";
  if (condition == "is off") return "inaccurate";
  return condition == "apart" ? "measured" : condition;
}

}  // namespace parley::implicit_bias
