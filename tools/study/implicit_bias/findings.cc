#include "tools/study/implicit_bias/findings.h"

#include <algorithm>
#include <cmath>
#include <tuple>

#include "absl/strings/str_cat.h"

namespace parley::implicit_bias {
namespace {

using ::absl::StrCat;

constexpr double kAlike = 0.02;  // numbers within this share agree
constexpr double kNear = 0.1;    // a formula within this share holds
// t·γ² by which descent from zeros has left its first steps behind.
constexpr double kLate = 1e3;

// An arm, and those that it is held against; each null where there is none.
struct Evidence {
  const Arm& arm;
  const Arm* fewest_steps = nullptr;
  // With the same L and η, as far as it has them; else the largest L, the first
  // η.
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

// In some seed, so that a quotient would be one of errors.
bool IsAtLimit(const Arm& arm) {
  return arm.Least(arm.measure()) <=
         std::fmax(kExact, arm.Most("reference_error"));
}

// In every seed.
bool NearOne(E e, const std::string& name, double by) {
  return e.arm.Least(name) >= 1 - by && e.arm.Most(name) <= 1 + by;
}

// The whole interval, or the one number that there is.
bool Within(const Interval& x, double of, double by) {
  return std::fmin(x.low, x.mean) >= of - by &&
         std::fmax(x.high, x.mean) <= of + by;
}

const char* LimitWords(Limit limit) {
  switch (limit) {
    case Limit::kMaxMargin:
      return "the distance to the max-margin direction";
    case Limit::kMinimum:
      return "the relative distance to the minimum of the loss";
    case Limit::kInterpolator:
      return "the relative distance to the exact fit nearest to the initial "
             "model";
    case Limit::kLeastSquares:
      return "the relative distance to the least-squares solution";
    case Limit::kNone:
      break;
  }
  return "";
}

std::string After(const Arm& arm) {
  return StrCat("after ", arm.Range("round"),
                arm.Most("round") == 1 ? " round" : " rounds");
}

std::string EndWords(E e) {
  return StrCat(After(e.arm), " ", LimitWords(e.arm.limit), " is ",
                e.arm.Told(e.arm.measure()));
}

std::string CentralizedWords(E e) {
  const std::string own = "centralized_steps_reference_" + e.arm.measure();
  if (!e.arm.Has(own)) return "";
  return StrCat(". For centralized ",
                e.arm.point.kind == Algorithm::kLocalSgd ? "SGD" : "descent",
                " after the same number of steps it is ", e.arm.Told(own),
                ", and between the two models it is ",
                e.arm.Told("centralized_steps_" + e.arm.measure()));
}

std::string RoundsWords(E e, absl::string_view trend) {
  const auto ratios = e.arm.Values("tenth_ratio");
  const auto moving = std::count_if(ratios.begin(), ratios.end(), [](double r) {
    return std::abs(r - 1) > kAlike;
  });
  return StrCat(EndWords(e), ", compared with ",
                e.arm.Told(e.arm.measure() + "_tenth"),
                " after a tenth of the rounds; ", trend,
                moving > 0 && moving < std::ssize(e.arm.cells)
                    ? StrCat(" in ", moving, " of the seeds")
                    : "");
}

std::string SlopeWords(E e, absl::string_view trend) {
  return StrCat(
      "the convergence rate (slope of 1/distance to the max-margin direction "
      "against the log of training time t) is ",
      e.arm.Told("slope"),
      " over the last tenfold span of t, up to t = ", e.arm.Range("t"),
      e.arm.Has("slope_change")
          ? StrCat(", a change of ", e.arm.Told("slope_change"),
                   " from the previous span")
          : "",
      "; ", trend);
}

bool IsBound(E e) { return e.arm.Least("spans_rows") == 0; }

std::string LimitSlopeWords(E e, absl::string_view result) {
  return StrCat(
      "in theory (derived), the convergence rate (slope of 1/distance to the "
      "max-margin direction against the log of training time t) tends to ",
      IsBound(e) ? "at most " : "", e.arm.Told("limit_slope"),
      e.arm.Has("next_margin")
          ? StrCat(". Rows beyond the margin add a term that decays like "
                   "t^−(m−1), where their smallest margin is m = ",
                   e.arm.Range("next_margin"))
          : "",
      ". The slope measured over the last tenfold span of t differs from this "
      "limit by ",
      e.arm.Told("slope_excess"), ", ", result);
}

std::string LossWords(E e, absl::string_view result) {
  return StrCat(
      "loss × training time × squared maximum margin, which tends to 1 in "
      "theory (derived), ends at ",
      e.arm.Told("loss_product"), ", ", result);
}

std::string BiasWords(E e, absl::string_view result) {
  return StrCat("the final model is at a distance of ",
                e.arm.Told("bias_measured"),
                " from the loss minimum, and a first-order formula for this "
                "offset (derived) predicts ",
                e.arm.Told("bias_predicted"), ", with a cosine similarity of ",
                e.arm.Told("cosine"),
                ". The formula needs step size × local steps × curvature to be "
                "well below 1, and it is ",
                e.arm.Range("reach"), "; ", result);
}

// A comparison with a number that is not there is false.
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
                     e.arm.Told("log_loss"),
                     e.arm.limit == Limit::kMaxMargin
                         ? ", and the weight vector has no direction"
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
              ", which is within the numerical accuracy of the computed limit";
     }},
    {"rounds", "settled", [](E e) { return NearOne(e, "tenth_ratio", kAlike); },
     [](E e) { return RoundsWords(e, "the two agree to within 2 %"); }},
    // Unlike a gap, a distance does not creep at the pace of a logarithm.
    {"rounds", "settled since K/2",
     [](E e) {
       return e.arm.Has("distance") && NearOne(e, "half_ratio", kAlike);
     },
     [](E e) {
       return EndWords(e) +
              ", within 2 % of its value after half of the rounds";
     }},
    {"rounds", "still falling",
     [](E e) { return e.arm.Most("tenth_ratio") <= 1 + kAlike; },
     [](E e) { return RoundsWords(e, "it is still falling"); }},
    {"rounds", "rising",
     [](E e) { return e.arm.Least("tenth_ratio") >= 1 - kAlike; },
     [](E e) { return RoundsWords(e, "it is rising"); }},
    {"rounds", "still moving", [](E e) { return e.arm.Has("tenth_ratio"); },
     [](E e) { return RoundsWords(e, "it is still changing (up or down)"); }},

    {"slope", "one decade",
     [](E e) { return e.arm.Has("slope") && !e.arm.Has("slope_change"); },
     [](E e) {
       return SlopeWords(
           e, "the run is too short to show whether the slope has settled");
     }},
    {"slope", "settled",
     [](E e) {
       return Within(e.arm.Of("slope_change"), 0,
                     kAlike * std::abs(e.arm.Of("slope").mean));
     },
     [](E e) { return SlopeWords(e, "the two agree to within 2 %"); }},
    {"slope", "not to be told",
     [](E e) { return e.arm.Of("slope_change").Holds(0); },
     [](E e) {
       return SlopeWords(
           e, "these seeds do not show whether the slope has settled");
     }},
    {"slope", "still falling",
     [](E e) { return e.arm.Of("slope_change").mean < 0; },
     [](E e) { return SlopeWords(e, "the slope is still falling"); }},
    {"slope", "still rising",
     [](E e) { return e.arm.Of("slope_change").mean > 0; },
     [](E e) { return SlopeWords(e, "the slope is still rising"); }},

    {"limit slope", "out of reach",
     [](E e) {
       return e.arm.Has("limit_slope") && (e.arm.Most("remainder") > kNear ||
                                           e.arm.Least("time") < 1 / kNear);
     },
     [](E e) {
       return LimitSlopeWords(e,
                              "which does not test the limit, because a run of "
                              "this length cannot reach it");
     }},
    {"limit slope", "one seed",
     [](E e) { return e.arm.Of("slope_excess").count == 1; },
     [](E e) {
       return LimitSlopeWords(e,
                              "but a single seed gives no confidence interval");
     }},
    {"limit slope", "excludes it",
     [](E e) {
       const Interval excess = e.arm.Of("slope_excess");
       return excess.Above(0) || (excess.Below(0) && !IsBound(e));
     },
     [](E e) {
       return LimitSlopeWords(e,
                              "an interval that excludes the limit at this t");
     }},
    {"limit slope", "consistent", [](E e) { return e.arm.Has("slope_excess"); },
     [](E e) {
       return LimitSlopeWords(e, "which is consistent with the limit");
     }},

    {"loss", "near 1", [](E e) { return NearOne(e, "loss_product", kNear); },
     [](E e) { return LossWords(e, "within 10 % of 1 in every seed"); }},
    {"loss", "early", [](E e) { return e.arm.Least("time") < kLate; },
     [](E e) {
       return LossWords(e, StrCat("not yet within 10 % of 1 in every seed, at "
                                  "training time × squared maximum margin = ",
                                  e.arm.Range("time")));
     }},
    {"loss", "far below", [](E e) { return e.arm.Most("loss_product") < 0.5; },
     [](E e) {
       return LossWords(e,
                        "far below 1, as happens if steps are too large and "
                        "overshoot; try a smaller step size η");
     }},
    {"loss", "not near 1", [](E e) { return e.arm.Has("loss_product"); },
     [](E e) { return LossWords(e, "not within 10 % of 1 in every seed"); }},

    {"bias", "holds", [](E e) { return e.arm.Most("bias_error") <= kNear; },
     [](E e) {
       return BiasWords(e, "the formula holds to within 10 % in every seed");
     }},
    {"bias", "does not apply", [](E e) { return e.arm.Most("reach") >= 1; },
     [](E e) { return BiasWords(e, "the formula does not apply"); }},
    {"bias", "not converged",
     [](E e) {
       return e.arm.Has("bias_error") && !NearOne(e, "half_ratio", kAlike);
     },
     [](E e) {
       return BiasWords(
           e, "the run has not converged, so it does not test the formula");
     }},
    {"bias", "is off", [](E e) { return e.arm.Has("bias_error"); },
     [](E e) {
       return BiasWords(e,
                        StrCat("the formula is off by up to ",
                               InWords(100 * e.arm.Most("bias_error")), " %"));
     }},

    {"predictions", "compared", [](E e) { return e.arm.Has("accuracy"); },
     [](E e) {
       return StrCat(
           "the model's predictions match the centralized model's on a "
           "fraction ",
           e.arm.Told("centralized_steps_agreement"),
           " of the test rows, and its accuracy, ", e.arm.Told("accuracy"),
           ", differs from the centralized model's by ",
           e.arm.Told("accuracy_difference"));
     }},
};

// Of a PairedRatio; the words end a sentence.
using Ratio = const Interval&;
constexpr SentenceRule<Interval> kRatioRules[] = {
    {"ratio", "one seed", [](Ratio r) { return !r.has_ends(); },
     [](Ratio) { return std::string(); }},
    {"ratio", "alike", [](Ratio r) { return Within(r, 1, kAlike); },
     [](Ratio) {
       return std::string("; on average the two agree to within 2 %");
     }},
    {"ratio", "nearer", [](Ratio r) { return r.Below(1); },
     [](Ratio) {
       return std::string("; this configuration ends closer to the limit");
     }},
    {"ratio", "farther", [](Ratio r) { return r.Above(1); },
     [](Ratio) {
       return std::string("; this configuration ends farther from the limit");
     }},
    {"ratio", "not to be told", nullptr,
     [](Ratio) {
       return std::string(
           "; these seeds do not show which configuration ends closer to the "
           "limit");
     }},
};

// What else differs between the two, so that a sentence can stand alone.
std::string Beside(const Arm& arm, const Arm& other) {
  if (arm.point.local_steps == 0 && other.point.local_steps > 0) {
    return " (comparing exact solves of the exponential loss with gradient "
           "steps)";
  }
  if (!arm.Has("t") || !other.Has("t")) return "";
  return arm.Range("t") == other.Range("t")
             ? ", at the same training time"
             : StrCat(", at training time ", arm.Range("t"), " versus ",
                      other.Range("t"));
}

void Compare(const char* claim, const Arm& arm, const Arm& other,
             const std::string& other_words, std::vector<Sentence>* sentences) {
  if (&other == &arm || IsAtLimit(arm) || IsAtLimit(other)) return;
  const Interval ratio = PairedRatio(arm, other);
  if (ratio.count == 0) return;
  const Sentence result = Conclude<Interval>(kRatioRules, ratio)[0];
  sentences->push_back(
      {claim, result.condition,
       StrCat(After(arm), " ", LimitWords(arm.limit), " is ", InWords(ratio),
              " times that ", other_words,
              After(other) == After(arm) ? "" : " " + After(other),
              Beside(arm, other),
              ratio.count < std::ssize(arm.cells)
                  ? StrCat(" (in ", ratio.count, " of the seeds)")
                  : "",
              result.words)});
}

}  // namespace

std::vector<Sentence> FindingsOf(const Arm& arm, absl::Span<const Arm> arms) {
  const Evidence e = EvidenceOf(arm, arms);
  std::vector<Sentence> sentences = Conclude<Evidence>(kArmRules, e);
  Compare(
      "local steps", arm, *e.fewest_steps,
      "with " + e.fewest_steps->level + ", which takes fewer steps in total",
      &sentences);
  if (e.local_gd != nullptr) {
    Compare("algorithm", arm, *e.local_gd, "of " + e.local_gd->name(),
            &sentences);
  }
  Compare(
      "partition", arm, *e.most_alike,
      StrCat("on ", e.most_alike->point.partition, ", whose heterogeneity is ",
             e.most_alike->Told("heterogeneity"), " versus ",
             arm.Told("heterogeneity")),
      &sentences);
  // Much of a gap is centralized descent's own, whatever the partition.
  if (const char* own = "centralized_steps_gap";
      !sentences.empty() && sentences.back().claim == "partition" &&
      arm.Has(own)) {
    sentences.back().words +=
        StrCat("; the distance to the centralized model's direction is ",
               arm.Told(own), " versus ", e.most_alike->Told(own));
  }
  const Algorithm::KindCase kind = arm.point.kind;
  const char* const whose = kind == Algorithm::kModifiedLocalGd
                                ? "our reconstruction; "
                            : kind == Algorithm::kAnchoredLocalGd ||
                                    kind == Algorithm::kLossNormalised
                                ? "our own algorithm; "
                                : "";
  for (Sentence& sentence : sentences) {
    sentence.words = StrCat(
        arm.name(), " (", whose, arm.cells.size(),
        arm.cells.size() == 1 ? " seed): " : " seeds): ", sentence.words, ".");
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
  if (condition == "excludes it") return "limit excluded";
  if (condition == "is off") return "inaccurate";
  return condition == "apart" ? "measured" : condition;
}

}  // namespace parley::implicit_bias
