#include "modules/papers/study/compare/report.h"

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <iterator>
#include <system_error>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "common/base/status_macros.h"
#include "common/config/run_text.h"
#include "common/costs/explain.h"
#include "common/files/file_io.h"
#include "modules/papers/study/pipeline/study_file.h"

namespace parley::compare {
namespace {

constexpr char kNothing[] = "–";

const Result* WinnerOf(const Plan& plan, const Comparison& comparison,
                       bool interrupted) {
  if (interrupted) return nullptr;
  return comparison.Leader(plan.measure, &Outcome::held_out,
                           plan.config.compare().repeats());
}

std::string WinnerFile(const Comparison& comparison) {
  return absl::StrCat("winner", comparison.scenario.empty() ? "" : "-",
                      FileNameOf(comparison.scenario), ".textproto");
}

// Returns why a candidate lacks some seeds, or nothing if it has all.
std::string StateOf(const Result& result) {
  if (!result.candidate->refusal.empty()) return "refused";
  const auto tried = [&](Outcome::State state) {
    return absl::c_any_of(result.trials, [state](const auto& trial) {
      return trial.second.state == state;
    });
  };
  if (tried(Outcome::kFailed) || result.Count(Outcome::kFailed) > 0) {
    return "failed";
  }
  const int finished = result.Count(Outcome::kFinished);
  const int diverged = result.Count(Outcome::kDiverged);
  if (diverged > 0 && finished > 0) {
    return absl::StrCat("diverged with ", diverged, " of ", diverged + finished,
                        " seeds");
  }
  if (diverged > 0 || (tried(Outcome::kDiverged) &&
                       !tried(Outcome::kFinished) && !tried(Outcome::kOpen))) {
    return "diverged";
  }
  if (result.dropped) return absl::StrCat("dropped after ", finished, " seeds");
  return result.tuned && result.Count(Outcome::kOpen) == 0 ? "" : "unfinished";
}

// Returns "step 0.1, adam.step_size 0.01".
std::string PointText(const Result& result, const Point& point) {
  std::vector<std::string> parts(point.size());
  for (size_t i = 0; i < point.size(); ++i) {
    const std::string& field = result.grids[i].field;
    parts[i] = absl::StrCat(
        field == kStepSizeField ? "step" : field.substr(field.find('.') + 1),
        " ", point[i]);
  }
  return absl::StrJoin(parts, ", ");
}

std::string BytesText(double bytes) {
  return bytes > 0 ? FormatBytes(std::llround(bytes)) : kNothing;
}

// Builds the page. Borrows its arguments; call Build once.
class PageBuilder {
 public:
  PageBuilder(const Plan& plan, const std::vector<Comparison>& comparisons,
              bool interrupted)
      : plan_(plan),
        comparisons_(comparisons),
        interrupted_(interrupted),
        percent_(absl::EndsWith(plan.measure.name, "accuracy")),
        measure_(absl::StrCat(plan.measure.name, percent_ ? " (%)" : "")),
        has_test_(absl::c_any_of(plan.candidates, [](const Candidate& one) {
          return one.run.data().has_test();
        })) {}

  ReportPage Build() {
    const int repeats = plan_.config.compare().repeats();
    page_.title = "Comparison of methods";
    page_.subtitle = absl::StrCat(plan_.config.name(), ", ", repeats,
                                  repeats == 1 ? " seed" : " seeds");
    if (comparisons_.size() > 1) {
      page_.sections.push_back({.title = "Overview", .tables = {Overview()}});
    }
    ReportPage::Section tuning = {.title = "Tuning", .folded = true};
    for (const Comparison& comparison : comparisons_) {
      Conclude(comparison);
      page_.sections.push_back({.title = comparison.scenario.empty()
                                             ? "Results"
                                             : comparison.scenario,
                                .tables = {TableOf(comparison)},
                                .figures = {FigureOf(comparison)}});
      if (plan_.config.compare().has_target()) {
        page_.sections.back().tables.push_back(TargetTableOf(comparison));
      }
      tuning.tables.push_back(TrialsOf(comparison));
    }
    if (absl::c_any_of(plan_.candidates, [](const Candidate& candidate) {
          return candidate.run.privacy().has_dp();
        })) {
      page_.notes.emplace_back(
          "Each run spends its own privacy budget. No epsilon covers the "
          "tuning or the comparison as a whole. Private runs' held-out scores "
          "include noise, which can mislead the tuning if rows are few.");
    }
    page_.sections.push_back(std::move(tuning));
    page_.sections.push_back({.title = "Study file",
                              .listing = PrintStudy(plan_.config),
                              .folded = true});
    return std::move(page_);
  }

 private:
  // Returns "81.2 ± 0.9", or "+1.2 ± 0.4" for a difference.
  std::string Text(const Interval& value, bool difference = false) const {
    if (value.count == 0) return kNothing;
    const double half = value.high - value.mean;
    const std::string size =
        percent_ ? absl::StrFormat("%.1f", 100 * std::abs(value.mean))
                 : absl::StrFormat("%.4g", std::abs(value.mean));
    const char* sign = value.mean < 0 ? "−" : difference ? "+" : "";
    return absl::StrCat(size == "0" || size == "0.0" ? "" : sign, size,
                        !value.has_ends() ? ""
                        : percent_ ? absl::StrFormat(" ± %.1f", 100 * half)
                                   : absl::StrFormat(" ± %.2g", half));
  }

  // Returns a sentence on how `best` compares with the baseline.
  std::string Margin(const Result& best, const Result& baseline,
                     double Outcome::*number) const {
    const Interval gap = best.Minus(baseline, number);
    if (&best == &baseline || gap.count == 0) return "";
    return absl::StrCat(" Its difference from ", baseline.candidate->label,
                        " is ", Text(gap, true),
                        !gap.has_ends() ? ", but one seed gives no interval."
                        : gap.Holds(0)  ? ", which may be chance."
                                        : ".");
  }

  void Conclude(const Comparison& comparison) {
    const std::string where =
        comparison.scenario.empty() ? "" : comparison.scenario + ": ";
    const Result& baseline = comparison.Baseline();
    const Result* winner = WinnerOf(plan_, comparison, interrupted_);
    if (winner == nullptr) {
      page_.lead.push_back(
          where + (interrupted_ ? "There is no winner yet; repeat the command "
                                  "to finish the study."
                                : "No method finished with every seed."));
    } else {
      page_.lead.push_back(absl::StrCat(
          where, winner->candidate->label, " has the best held-out ",
          plan_.measure.name, "; its run file is ", WinnerFile(comparison), ".",
          Margin(*winner, baseline, &Outcome::held_out)));
      const Result* tested = comparison.Leader(
          plan_.measure, &Outcome::test, plan_.config.compare().repeats());
      if (tested != nullptr && tested != winner) {
        page_.lead.push_back(
            absl::StrCat(where, tested->candidate->label, " has the best test ",
                         plan_.measure.name, ".",
                         Margin(*tested, baseline, &Outcome::test)));
      }
    }
    for (const Result& result : comparison.results) {
      const Candidate& candidate = *result.candidate;
      if (!candidate.refusal.empty())
        page_.notes.push_back(RefusalOf(candidate));
      const v1::Cohort& cohort = candidate.run.cohort();
      if (candidate.refusal.empty() &&
          (candidate.run.aggregation().has_fed_buff() || cohort.max() > 0 ||
           (cohort.has_fraction() && cohort.fraction() < 1) ||
           cohort.deadline_seconds() > 0)) {
        page_.notes.push_back(
            absl::StrCat(where, "The held-out score of ", candidate.label,
                         " covers only the clients of its last round."));
      }
      for (size_t i = 0; result.tuned && i < result.grids.size(); ++i) {
        if (!result.AtEdge(i)) continue;
        page_.notes.push_back(absl::StrCat(
            where, "The best ", result.grids[i].field, " of ", candidate.label,
            ", ", (*result.tuned)[i],
            ", is at the edge of its grid; a value beyond it may be better."));
      }
    }
  }

  ReportPage::Table Overview() const {
    ReportPage::Table table = {
        .title = absl::StrCat(has_test_ ? "Test " : "Held-out ", measure_),
        .head = {"Method"}};
    for (const Result& result : comparisons_[0].results) {
      table.rows.push_back({result.candidate->label});
    }
    for (const Comparison& comparison : comparisons_) {
      table.head.push_back(comparison.scenario);
      for (size_t i = 0; i < table.rows.size(); ++i) {
        const Result& result = comparison.results[i];
        const std::string state = StateOf(result);
        const Interval score =
            result.Mean(has_test_ ? &Outcome::test : &Outcome::held_out);
        table.rows[i].push_back(state.empty()     ? Text(score)
                                : score.count > 0 ? Text(score) + ", " + state
                                                  : state);
      }
    }
    return table;
  }

  // Returns the scores to show, each with its name.
  std::vector<std::pair<std::string, double Outcome::*>> Scores() const {
    if (!has_test_) return {{"Held-out", &Outcome::held_out}};
    return {{"Test", &Outcome::test}, {"Held-out", &Outcome::held_out}};
  }

  ReportPage::Table TableOf(const Comparison& comparison) const {
    const Result& baseline = comparison.Baseline();
    ReportPage::Table table = {
        .title = absl::StrCat("Last round's ", measure_),
        .caption = absl::StrCat(
            "Means over the seeds, with 95% confidence intervals. Differences "
            "are from ",
            baseline.candidate->label,
            ", paired by seed. Held-out scores are on the clients' own rows, "
            "and of their own models if they have any. Traffic is all clients' "
            "payload in both directions, including evaluation. Memory is the "
            "estimate of parley explain, without the test set. CPU time is for "
            "one whole run."),
        .head = {"Method"}};
    for (const auto& [name, number] : Scores()) {
      table.head.insert(table.head.end(), {name, "Difference"});
    }
    table.head.insert(table.head.end(),
                      {"Traffic/round", "Coordinator memory", "Client memory",
                       "CPU time", "Tuned values"});
    for (const Result& result : comparison.results) {
      const std::string state = StateOf(result);
      std::vector<std::string> row = {
          result.candidate->label + (state.empty() ? "" : " (" + state + ")")};
      for (const auto& [name, number] : Scores()) {
        row.push_back(Text(result.Mean(number)));
        row.push_back(&result == &baseline
                          ? kNothing
                          : Text(result.Minus(baseline, number), true));
      }
      const Interval cpu = result.Mean(&Outcome::cpu_seconds);
      row.insert(row.end(),
                 {BytesText(result.Mean(&Outcome::bytes_per_round).mean),
                  BytesText(static_cast<double>(result.coordinator_memory)),
                  BytesText(static_cast<double>(result.client_memory)),
                  cpu.count > 0 ? absl::StrFormat(
                                      "%.*f s", cpu.mean < 1 ? 2 : 1, cpu.mean)
                                : kNothing,
                  result.tuned && !result.tuned->empty()
                      ? PointText(result, *result.tuned)
                      : kNothing});
      table.rows.push_back(std::move(row));
    }
    return table;
  }

  ReportPage::Table TargetTableOf(const Comparison& comparison) const {
    ReportPage::Table table = {
        .title = absl::StrCat(
            "Cost of reaching ",
            comparison.Baseline().candidate->run.data().has_test()
                ? "test "
                : "held-out ",
            plan_.measure.name, " ", plan_.config.compare().target()),
        .caption =
            "Means up to the first evaluated round that reaches the target, if "
            "every seed does. All bytes include the downloads for each "
            "held-out evaluation. A gossip payload counts once here, but at "
            "both ends in the traffic per round. Methods are tuned for the "
            "last round's score.",
        .head = {"Method", "Seeds that reach it", "Rounds",
                 "Bytes sent by clients", "All bytes"}};
    for (const Result& result : comparison.results) {
      const Interval rounds = result.MeanToTarget(&Outcome::rounds_to_target);
      const int64_t ran =
          std::ssize(result.seeds) - result.Count(Outcome::kOpen);
      std::string text =
          rounds.count > 0 ? absl::StrFormat("%.1f", rounds.mean) : kNothing;
      if (rounds.has_ends())
        absl::StrAppendFormat(&text, " ± %.1f", rounds.high - rounds.mean);
      table.rows.push_back(
          {result.candidate->label +
               (result.candidate->run.gossip().evaluate_average()
                    ? " (with the averages for evaluation)"
                    : ""),
           ran == 0
               ? StateOf(result)
               : absl::StrCat(result.Mean(&Outcome::rounds_to_target).count,
                              " of ", ran),
           text,
           BytesText(result.MeanToTarget(&Outcome::bytes_up_to_target).mean),
           BytesText(result.MeanToTarget(&Outcome::bytes_to_target).mean)});
    }
    return table;
  }

  ReportPage::Table TrialsOf(const Comparison& comparison) const {
    ReportPage::Table table = {
        .title = comparison.scenario,
        .head = {"Method", "Values", "Held-out " + measure_, "Chosen"}};
    for (const Result& result : comparison.results) {
      for (const auto& [point, trial] : result.trials) {
        table.rows.push_back({result.candidate->label, PointText(result, point),
                              trial.state == Outcome::kDiverged
                                  ? "diverged"
                                  : Text(MeanInterval({trial.held_out})),
                              result.tuned == point ? "yes" : ""});
      }
    }
    return table;
  }

  Figure FigureOf(const Comparison& comparison) const {
    const Result& baseline = comparison.Baseline();
    const size_t count = comparison.results.size();
    Figure figure = {
        .name = comparisons_.size() == 1
                    ? "compare"
                    : absl::StrCat("compare-",
                                   &comparison - comparisons_.data() + 1),
        .title = "Scores, traffic and time",
        .caption = "Bars are 95% confidence intervals over the seeds.",
        .columns = 1,
        .plot_width = std::max(420.0, 34.0 * static_cast<double>(count)),
        .plot_height = 130};
    // Every second panel names the methods.
    const Figure::Axis x = {.categories = std::vector<std::string>(count)};
    const auto series = [&](const std::string& label, double Outcome::*number,
                            double factor, bool paired) {
      Figure::Series made = {label, Figure::Style::kPoints};
      for (size_t i = 0; i < count; ++i) {
        const Result& result = comparison.results[i];
        const Interval value =
            paired ? result.Minus(baseline, number) : result.Mean(number);
        // Costs have no label, and are drawn without their intervals.
        made.points.emplace_back(
            static_cast<double>(i),
            label.empty() ? Interval{1, value.mean * factor}
                          : Interval{value.count, value.mean * factor,
                                     value.low * factor, value.high * factor});
      }
      return made;
    };
    figure.panels = {
        {"Score after the last round", x, {measure_}},
        {"Paired difference from " + baseline.candidate->label,
         x,
         {percent_ ? "percentage points" : measure_},
         {},
         0.0},
        {"Traffic per round",
         x,
         {"KiB", true},
         {series("", &Outcome::bytes_per_round, 1.0 / 1024, false)}},
        {"CPU time per run",
         x,
         {"seconds"},
         {series("", &Outcome::cpu_seconds, 1, false)},
         0.0}};
    for (const auto& [name, number] : Scores()) {
      for (const int panel : {0, 1}) {
        figure.panels[panel].series.push_back(
            series(name, number, percent_ ? 100 : 1, panel == 1));
      }
    }
    for (size_t i = 0; i < count; ++i) {
      figure.panels[1].x.categories[i] = comparison.results[i].candidate->label;
    }
    figure.panels[3].x = figure.panels[1].x;
    return figure;
  }

  const Plan& plan_;
  const std::vector<Comparison>& comparisons_;
  const bool interrupted_, percent_;
  const std::string measure_;  // with its unit
  const bool has_test_;
  ReportPage page_;
};

Json RecordsOf(const Plan& plan, const std::vector<Comparison>& comparisons,
               bool interrupted) {
  Json records = Json::Array();
  for (const Comparison& comparison : comparisons) {
    const Result& baseline = comparison.Baseline();
    const Result* winner = WinnerOf(plan, comparison, interrupted);
    for (const Result& result : comparison.results) {
      std::vector<std::string> tuned;
      for (size_t i = 0; result.tuned && i < result.grids.size(); ++i) {
        tuned.push_back(
            absl::StrCat(result.grids[i].field, "=", (*result.tuned)[i]));
      }
      const std::string state = StateOf(result);
      Json record = Json::Object();
      record.Set("scenario", comparison.scenario)
          .Set("method", result.candidate->label)
          .Set("state", state.empty() ? "finished" : state)
          .Set("winner", &result == winner)
          .Set("tuned", absl::StrJoin(tuned, " "))
          .Set("seeds", result.Count(Outcome::kFinished))
          .Set("measure", plan.measure.name);
      const auto set = [&](const std::string& key, const Interval& value) {
        record.Set(key, value.mean)
            .Set(key + "_low", value.low)
            .Set(key + "_high", value.high);
      };
      set("test", result.Mean(&Outcome::test));
      set("test_difference", result.Minus(baseline, &Outcome::test));
      set("held_out", result.Mean(&Outcome::held_out));
      set("held_out_difference", result.Minus(baseline, &Outcome::held_out));
      const auto known = [](int64_t bytes) {
        return bytes > 0 ? Json(bytes) : Json();
      };
      record.Set("bytes_per_round", result.Mean(&Outcome::bytes_per_round).mean)
          .Set("coordinator_memory", known(result.coordinator_memory))
          .Set("client_memory", known(result.client_memory))
          .Set("cpu_seconds", result.Mean(&Outcome::cpu_seconds).mean);
      if (plan.config.compare().has_target()) {
        record.Set("target", plan.config.compare().target())
            .Set("seeds_at_target",
                 result.Mean(&Outcome::rounds_to_target).count);
        set("rounds_to_target",
            result.MeanToTarget(&Outcome::rounds_to_target));
        set("bytes_up_to_target",
            result.MeanToTarget(&Outcome::bytes_up_to_target));
        set("bytes_to_target", result.MeanToTarget(&Outcome::bytes_to_target));
      }
      records.Add(std::move(record));
    }
  }
  return records;
}

}  // namespace

std::string RefusalOf(const Candidate& candidate) {
  return absl::StrCat(candidate.scenario,
                      candidate.scenario.empty() ? "" : ": ", candidate.label,
                      " is left out: ", candidate.refusal);
}

StudyReport ReportOf(const Plan& plan,
                     const std::vector<Comparison>& comparisons,
                     bool interrupted) {
  StudyReport report;
  report.page = PageBuilder(plan, comparisons, interrupted).Build();
  report.json = report.summary =
      Json::Object()
          .Set("name", plan.config.name())
          .Set("interrupted", interrupted)
          .Set("methods", RecordsOf(plan, comparisons, interrupted));
  for (const ReportPage::Section& section : report.page.sections) {
    if (section.folded) continue;
    for (ReportPage::Table table : section.tables) {
      table.title = absl::StrCat(section.title, ". ", table.title);
      report.tables.push_back(std::move(table));
    }
  }
  report.conclusions = report.page.notes;
  absl::c_copy(report.page.lead, std::back_inserter(report.conclusions));
  return report;
}

absl::Status WriteWinners(const Plan& plan,
                          const std::vector<Comparison>& comparisons,
                          bool interrupted, const std::string& folder) {
  for (const Comparison& comparison : comparisons) {
    const std::string path = absl::StrCat(folder, "/", WinnerFile(comparison));
    const Result* winner = WinnerOf(plan, comparison, interrupted);
    if (winner == nullptr || !winner->tuned) {
      std::error_code error;
      std::filesystem::remove(path, error);
      PARLEY_RETURN_IF_ERROR(
          absl::ErrnoToStatus(error.value(), "cannot remove " + path));
      continue;
    }
    PARLEY_ASSIGN_OR_RETURN(v1::RunConfig run,
                            RunAt(*winner->candidate, *winner->tuned));
    run.clear_faults();  // Only the simulator accepts them.
    PARLEY_RETURN_IF_ERROR(ReplaceFile(path, PrintRun(run)));
  }
  return absl::OkStatus();
}

}  // namespace parley::compare
