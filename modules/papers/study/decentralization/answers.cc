#include "modules/papers/study/decentralization/answers.h"

#include <algorithm>
#include <cmath>
#include <set>
#include <tuple>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"

namespace parley::decentralization {
namespace {

struct Evidence {
  std::string question;
  std::string subject;  // what the numbers describe
  std::vector<NamedInterval> numbers;
  bool ratios = false;  // If false, they are percentage points of accuracy.

  const Interval& first() const { return numbers.front().second; }
  const Interval& last() const { return numbers.back().second; }
};
using E = const Evidence&;
using Rule = SentenceRule<Evidence>;

// The names of numbers are keys in study.json; sentences use LabelOf(name).
constexpr char kRestOfGossip[] = "what else gossip does";
std::string LabelOf(const std::string& name) {
  return absl::StrReplaceAll(
      name, {{kRestOfGossip, "the remaining effect of gossip"},
             {"Ξ's size with its shape",
              "the amount and direction of disagreement between peers"},
             {"Ξ's size", "the amount of disagreement between peers"},
             {"Ξ's shape", "the direction of disagreement between peers"},
             {"Tr Ξ", "disagreement between peers"},
             {"scale-free", "scale-free sharpness"},
             {"Tr H", "Hessian trace"},
             {"λ₁", "largest Hessian eigenvalue"},
             {" over C-SGD", " minus centralized SGD"}});
}

std::string Say(E e, absl::string_view verdict) {
  std::vector<std::string> parts;
  int64_t seeds = e.first().count;
  bool same_seeds = true;
  for (const auto& [name, interval] : e.numbers) {
    parts.push_back(
        absl::StrCat(LabelOf(name), " ",
                     e.ratios ? InWords(interval) : PointsInWords(interval)));
    same_seeds &= interval.count == seeds;
    seeds = std::min(seeds, interval.count);
  }
  return absl::StrCat(e.question, " ", verdict, ". ", e.subject, ": ",
                      absl::StrJoin(parts, "; "), " (", seeds,
                      same_seeds ? " seeds)." : " seeds or more).",
                      " Brackets are 95 % confidence intervals.");
}

bool TooFew(E e) {
  return absl::c_any_of(
      e.numbers, [](const NamedInterval& n) { return !n.second.has_ends(); });
}
std::string SayTooFew(E e) {
  return absl::StrCat(e.question, " Inconclusive. ", e.subject,
                      ": fewer than two seeds can be compared.");
}
std::string SayOpen(E e) { return Say(e, "Inconclusive"); }
std::string SayYes(E e) { return Say(e, "Yes"); }
bool Positive(E e) { return e.first().Above(0); }
bool Negative(E e) { return e.first().Below(0); }

// Returns a phrase like "the step size helps" for each interval that omits 0.
std::vector<std::string> Effects(E e) {
  std::vector<std::string> effects;
  for (const auto& [name, interval] : e.numbers) {
    if (interval.Above(0)) effects.push_back(LabelOf(name) + " helps");
    if (interval.Below(0)) effects.push_back(LabelOf(name) + " hurts");
  }
  return effects;
}

// Returns the signs of the significant steps, without repeats, such as "+-".
std::string Course(E e) {
  std::string signs;
  for (const auto& [name, step] : e.numbers) {
    if (!step.Holds(0)) signs += step.mean > 0 ? '+' : '-';
  }
  signs.erase(std::unique(signs.begin(), signs.end()), signs.end());
  return signs;
}

bool AnyRatio(E e, bool (Interval::*side)(double) const) {
  return absl::c_any_of(
      e.numbers, [&](const NamedInterval& n) { return (n.second.*side)(1); });
}

constexpr Rule kGeneralisation[] = {
    {"generalisation", "too few", TooFew, SayTooFew},
    {"generalisation", "better", Positive, SayYes},
    {"generalisation", "worse", Negative,
     [](E e) { return Say(e, "No, it is worse"); }},
    {"generalisation", "open", nullptr, SayOpen},
};
std::string SayLoses(E e) { return Say(e, "No, it favours centralized SGD"); }
constexpr Rule kBatch[] = {
    {"batch", "too few", TooFew, SayTooFew},
    {"batch", "gains", Positive, SayYes},
    {"batch", "loses", Negative, SayLoses},
    {"batch", "open", nullptr, SayOpen},
};
constexpr Rule kEpochs[] = {
    {"epochs", "too few", TooFew, SayTooFew},
    {"epochs", "gains", Positive, SayYes},
    {"epochs", "loses", Negative, SayLoses},
    {"epochs", "open", nullptr, SayOpen},
};
constexpr Rule kCause[] = {
    {"cause", "no controls", [](E e) { return e.numbers.empty(); },
     [](E e) {
       return e.question +
              " Inconclusive: the study has no control (centralized SGD with "
              "added noise) to compare gossip with.";
     }},
    {"cause", "too few", TooFew, SayTooFew},
    {"cause", "open", [](E e) { return Effects(e).empty(); }, SayOpen},
    {"cause", "found", nullptr,
     [](E e) {
       return Say(e,
                  "In this experiment, " + absl::StrJoin(Effects(e), ", and "));
     }},
};
constexpr Rule kAmount[] = {
    {"amount", "one amount", [](E e) { return e.numbers.size() < 2; },
     [](E e) {
       return e.question +
              " Inconclusive: the comparison needs at least two gossip "
              "configurations.";
     }},
    {"amount", "too few", TooFew, SayTooFew},
    {"amount", "open", [](E e) { return Course(e).empty(); }, SayOpen},
    {"amount", "more helps",
     [](E e) { return Course(e) == "+" && e.last().Above(0); },
     [](E e) {
       return Say(e,
                  "Configurations with more disagreement do better, up to the "
                  "largest amount tested");
     }},
    {"amount", "some helps", [](E e) { return Course(e) == "+"; },
     [](E e) {
       return Say(e,
                  "A configuration with some disagreement does better, but the "
                  "results do not show whether more helps");
     }},
    {"amount", "only so much", [](E e) { return Course(e) == "+-"; },
     [](E e) { return Say(e, "Disagreement helps only up to a point"); }},
    {"amount", "hurts", [](E e) { return Course(e) == "-"; },
     [](E e) {
       return Say(e,
                  "No tested amount of disagreement measurably helps, and at "
                  "least one hurts");
     }},
    {"amount", "no order", nullptr,
     [](E e) {
       return Say(e,
                  "Accuracy does not vary consistently with the amount of "
                  "disagreement");
     }},
};
constexpr Rule kSharpness[] = {
    {"sharpness", "too few", [](E e) { return !e.first().has_ends(); },
     SayTooFew},
    {"sharpness", "measures differ",
     [](E e) {
       return AnyRatio(e, &Interval::Below) && AnyRatio(e, &Interval::Above);
     },
     [](E e) { return Say(e, "That depends on the sharpness measure"); }},
    {"sharpness", "flatter", [](E e) { return e.first().Below(1); }, SayYes},
    {"sharpness", "sharper", [](E e) { return e.first().Above(1); },
     [](E e) { return Say(e, "No, it is sharper"); }},
    {"sharpness", "open", nullptr,
     [](E e) {
       return Say(e,
                  "Inconclusive for the main measure, scale-free sharpness "
                  "(Hessian trace × squared weight norm, summed over layers)");
     }},
};

// An arm of D-SGD in a setting.
struct Subject {
  const SettingResult* setting;
  const ArmResult* arm;

  const std::string& label() const { return arm->arm.label(); }
  std::vector<double> Advantage() const {
    return Gains(arm->Tuned(), setting->centralized().Tuned());
  }
};

// Tuned before linear scaling, equal steps before equal epochs, and larger
// batches first.
std::vector<const SettingResult*> ByInterest(const Results& results) {
  std::vector<const SettingResult*> all;
  all.reserve(results.settings.size());
  for (const SettingResult& setting : results.settings) all.push_back(&setting);
  const auto rank = [&](const SettingResult* s) {
    return std::tuple(!s->setting.scaled,
                      s->setting.steps == results.study.run().stop().rounds(),
                      s->setting.batch);
  };
  absl::c_stable_sort(all, [&](auto* a, auto* b) { return rank(a) > rank(b); });
  return all;
}

// Returns the arms in file order, each with its settings ordered ByInterest.
std::vector<Subject> SubjectsOf(const Results& results) {
  std::vector<Subject> subjects;
  for (const Arm& wanted : results.study.decentralization().arm()) {
    for (const SettingResult* setting : ByInterest(results)) {
      for (const ArmResult& arm : setting->arms) {
        if (IsGossip(wanted) && arm.arm.label() == wanted.label())
          subjects.push_back({setting, &arm});
      }
    }
  }
  return subjects;
}

Evidence OfGeneralisation(const Subject& s) {
  return {
      s.setting->setting.scaled
          ? "Does decentralized SGD generalize better than centralized SGD at "
            "the same step size?"
          : "Does decentralized SGD generalize better than tuned centralized "
            "SGD?",
      absl::StrCat("Difference in test accuracy, in percentage points, at ",
                   s.setting->Name()),
      {{s.label() + " over C-SGD", MeanInterval(s.Advantage())}}};
}

Evidence OfGrowth(const Subject& small, const Subject& large,
                  const char* equal) {
  return {
      absl::StrCat("Does a larger batch favour decentralized over "
                   "centralized SGD, at equal ",
                   equal, "?"),
      absl::StrCat("The accuracy advantage of ", small.label(),
                   " over centralized SGD, in percentage points, as the "
                   "total batch size grows from ",
                   small.setting->setting.batch, " to ",
                   large.setting->setting.batch,
                   large.setting->setting.scaled ? " with linear scaling" : ""),
      {{"a change of",
        MeanInterval(Differences(large.Advantage(), small.Advantage()))}}};
}

constexpr char kCauseQuestion[] =
    "If gossip and centralized SGD differ in accuracy, is the cause their "
    "separately tuned step sizes, how much the peers' models disagree, or the "
    "direction in weight space in which they disagree?";

// Splits the difference between tuned C-SGD and D-SGD into single changes.
Evidence OfCause(const Subject& s) {
  const ArmResult *isotropic = nullptr, *shaped = nullptr;
  for (const ArmResult& control : s.setting->arms) {
    if (!IsTwinOf(s.arm->arm, control.arm)) continue;
    (control.arm.noise() == Arm::SHAPED ? shaped : isotropic) = &control;
  }
  Evidence e = {
      kCauseQuestion,
      absl::StrCat("The comparison is between centralized SGD and gossip (",
                   s.label(), ") at ", s.setting->Name()),
      {}};
  if (isotropic == nullptr && shaped == nullptr) return e;
  const ArmResult& centralized = s.setting->centralized();
  const Runs* before = &centralized.Tuned();
  const auto step = [&](const char* name, const ArmResult* to) {
    if (to == nullptr) return;
    const Runs& runs = to->At(s.arm->best);
    e.numbers.emplace_back(name, MeanInterval(Gains(runs, *before)));
    before = &runs;
  };
  if (centralized.best == s.arm->best) {
    e.subject +=
        s.setting->setting.scaled ? "" : ", both tuned to the same step size";
  } else {
    step("the step size", &centralized);
  }
  step("Ξ's size", isotropic);
  step(isotropic != nullptr ? "Ξ's shape" : "Ξ's size with its shape", shaped);
  step(kRestOfGossip, s.arm);
  e.subject +=
      ". Control runs (centralized SGD with added noise) split the difference "
      "in accuracy into these parts, in percentage points";
  return e;
}

Evidence OfAmount(const SettingResult& setting) {
  std::vector<std::pair<double, const ArmResult*>> order;
  for (const ArmResult& arm : setting.arms) {
    const double trace =
        MeanInterval(FieldOfRuns(arm.Tuned(), &RunResult::consensus)).mean;
    if (IsGossip(arm.arm)) order.emplace_back(std::fmax(trace, 0), &arm);
  }
  absl::c_sort(order);
  Evidence e = {
      "Does more disagreement between the peers' models help accuracy, or only "
      "up to a point?",
      absl::StrCat(
          "The list goes from least to most disagreement. It gives each "
          "configuration's accuracy gain over the previous one (for the first, "
          "over centralized SGD), in percentage points, at ",
          setting.Name()),
      {}};
  const ArmResult* before = &setting.centralized();
  for (const auto& [trace, arm] : order) {
    e.numbers.emplace_back(
        absl::StrCat(arm->arm.label(), " (Tr Ξ ", InWords(trace),
                     ", step size ", InWords(arm->best.value_or(kNoNumber)),
                     ")"),
        MeanInterval(Gains(arm->Tuned(), before->Tuned())));
    before = arm;
  }
  return e;
}

Evidence OfSharpness(const Subject& s) {
  const auto ratio = [&](double Measured::*measure) {
    return RatioAtEqualLoss(s.arm->Tuned(), s.setting->centralized().Tuned(),
                            measure);
  };
  return {
      "Does decentralized SGD find a flatter solution than centralized SGD at "
      "equal training loss?",
      absl::StrCat("Sharpness of ", s.label(),
                   " divided by that of centralized SGD, at ",
                   s.setting->Name()),
      {{"scale-free", ratio(&Measured::scale_free_sharpness)},
       {"Tr H", ratio(&Measured::hessian_trace)},
       {"λ₁", ratio(&Measured::largest_eigenvalue)}},
      true};
}

}  // namespace

std::vector<Answer> AnswersOf(const Results& results) {
  std::vector<Answer> answers;
  std::set<std::string> claims;
  const auto ask = [&](absl::Span<const Rule> table, E evidence) {
    const Sentence sentence = Conclude(table, evidence).front();
    answers.push_back(
        {sentence, evidence.numbers, claims.insert(sentence.claim).second});
  };
  const std::vector<Subject> subjects = SubjectsOf(results);
  for (const Subject& s : subjects) ask(kGeneralisation, OfGeneralisation(s));
  for (const Subject& small : subjects) {
    const Setting& first = small.setting->setting;
    if (first.batch != results.settings.front().setting.batch) continue;
    for (const Subject& large : subjects) {
      if (&large == &small || large.label() != small.label() ||
          large.setting->setting.scaled.has_value() != first.scaled.has_value())
        continue;
      large.setting->setting.steps == small.setting->setting.steps
          ? ask(kBatch, OfGrowth(small, large, "steps"))
          : ask(kEpochs, OfGrowth(small, large, "epochs"));
    }
  }
  for (const Subject& s : subjects) {
    if (const Evidence e = OfCause(s); !e.numbers.empty()) ask(kCause, e);
  }
  if (!claims.contains("cause")) ask(kCause, {kCauseQuestion, "", {}});
  for (const SettingResult* setting : ByInterest(results)) {
    if (const Evidence e = OfAmount(*setting); e.numbers.size() > 1)
      ask(kAmount, e);
  }
  if (!claims.contains("amount"))
    ask(kAmount, OfAmount(results.settings.front()));
  for (const Subject& s : subjects) ask(kSharpness, OfSharpness(s));
  return answers;
}

std::vector<std::string> CaveatsOf(const Results& results) {
  const v1::Decentralization& sweep = results.study.decentralization();
  std::vector<std::string> caveats, at_edge, untuned, diverged;
  if (results.quick) {
    caveats.push_back(absl::StrCat(
        "--quick only checks that the study runs; do not rely on "
        "its results. After ",
        results.study.run().stop().rounds(),
        " steps, differences between configurations only reflect "
        "training speed. ",
        sweep.tune() ? absl::StrCat("Tuning is coarse, with ",
                                    sweep.step_size_size(), " step sizes. ")
                     : "",
        "Confidence intervals are wide, with ", sweep.repeats(), " seeds."));
  }
  int64_t open = 0;
  const auto count = [](const Runs& runs, RunResult::State state) {
    return absl::c_count_if(
        runs, [&](const RunResult& run) { return run.state == state; });
  };
  for (const SettingResult& setting : results.settings) {
    for (const ArmResult& arm : setting.arms) {
      const std::string name =
          absl::StrCat(arm.arm.label(), " at ", setting.Name());
      open += count(arm.grid, RunResult::kOpen);
      const bool tuned = !setting.setting.scaled;
      if (tuned &&
          count(arm.grid, RunResult::kDiverged) == sweep.step_size_size())
        untuned.push_back(name);
      if (tuned && (arm.best == sweep.step_size(0) ||
                    arm.best == *sweep.step_size().rbegin()))
        at_edge.push_back(name);
      for (const auto& [step_size, runs] : arm.seeds) {
        open += count(runs, RunResult::kOpen);
        if (const int64_t n = count(runs, RunResult::kDiverged); n > 0) {
          diverged.push_back(absl::StrCat(n,
                                          n == 1 ? " seed of " : " seeds of ",
                                          name, ", step size ", step_size));
        }
      }
    }
  }
  const auto list = [&](const char* what,
                        const std::vector<std::string>& names) {
    if (!names.empty())
      caveats.push_back(
          absl::StrCat(what, ": ", absl::StrJoin(names, "; "), "."));
  };
  const v1::Model& model = results.study.run().model();
  if (model.has_exported()) {
    caveats.emplace_back(
        "If the model has BatchNorm layers, each peer keeps its own running "
        "statistics. Those of the mean model are recomputed on all training "
        "rows before it is evaluated. Sharpness is that of the training-mode "
        "loss, measured by finite differences of gradients.");
  } else if (!model.has_softmax() && !model.has_logistic() &&
             model.mlp().activation() != v1::Mlp::TANH &&
             model.embedding_mlp().activation() != v1::Mlp::TANH) {
    caveats.emplace_back(
        "Treat the sharpness results with caution: this model uses ReLU, so "
        "its loss is not smooth. The Hessian misses the kinks, and the paper's "
        "theory assumes a smooth loss.");
  }
  if (open > 0)
    caveats.push_back(
        absl::StrCat("Unfinished runs: ", open,
                     ". Repeat the command to resume the study."));
  list(
      "These configurations diverged at every step size tried and need smaller "
      "ones",
      untuned);
  list(
      "These configurations did best at the smallest or largest step size "
      "tried, so a better one may lie outside that range",
      at_edge);
  list(
      "Seeds that diverged are excluded, so these configurations look better "
      "than they are",
      diverged);
  return caveats;
}

std::string PointsInWords(const Interval& interval) {
  if (interval.count == 0) return InWords(kNoNumber);
  std::string words = absl::StrFormat("%+.2f", interval.mean);
  if (interval.has_ends())
    absl::StrAppendFormat(&words, " [%+.2f, %+.2f]", interval.low,
                          interval.high);
  return absl::StrReplaceAll(words, {{"-", "−"}});
}

}  // namespace parley::decentralization
