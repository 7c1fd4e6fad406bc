// The rows of the table: what each workload runs, and what each rule means for
// it.
#include "tests/rules/table.h"

#include <algorithm>
#include <cmath>

#include "absl/strings/str_cat.h"
#include "common/base/json.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/report/metrics_log.h"
#include "modules/tables/report/provenance_file.h"
#include "modules/tables/survey/provenance.h"
#include "server/store/journal.h"

namespace parley::rules {
namespace {

constexpr Cell kHolds = {Cell::kHolds};
constexpr Cell Refused(const char* reason) { return {Cell::kRefused, reason}; }
constexpr Cell NotApplicable(const char* reason) {
  return {Cell::kNotApplicable, reason};
}
constexpr FailureCells All(Cell cell) { return {cell, cell, cell, cell, cell}; }

absl::StatusOr<Json> ReadResultFile(const Federation& run, const char* name) {
  PARLEY_ASSIGN_OR_RETURN(const std::string text,
                          ReadWhole(absl::StrCat(run.run_folder(), "/", name)));
  return Json::Parse(text);
}

// The result of a run with rounds is its model.
absl::StatusOr<Result> ReadModel(const Federation& run) {
  const std::string& folder = run.run_folder();
  Result result;
  PARLEY_ASSIGN_OR_RETURN(result.bits,
                          ReadWhole(folder + "/model.safetensors"));
  PARLEY_ASSIGN_OR_RETURN(result.provenance, ReadProvenance(folder));
  PARLEY_ASSIGN_OR_RETURN(const JournalContents journal,
                          ReadJournal(folder + "/journal"));
  v1::RoundCommitted last;
  for (const v1::JournalRecord& record : journal.records) {
    if (record.has_round_committed()) last = record.round_committed();
  }
  const bool trains = std::ranges::count(last.outcomes(), v1::TRAIN,
                                         &v1::TaskOutcome::kind) > 0;
  const v1::TaskKind kind = trains ? v1::TRAIN : v1::EVALUATE;
  double rows = 0;
  for (const v1::TaskOutcome& total : last.totals()) {
    if (total.kind() == kind) rows += total.weight();
  }
  for (const v1::TaskOutcome& task : last.outcomes()) {
    if (!task.counted() || task.kind() != kind) continue;
    result.sites.insert(task.client());
    rows += task.weight();  // It is 0 in a secure sum.
  }
  result.rows = std::llround(rows);
  return result;
}

// The noise is secret, so only the privacy loss can be compared. A run that
// finishes early has refused to exceed its budget.
absl::StatusOr<Result> ReadNoisedModel(const Federation& run) {
  PARLEY_ASSIGN_OR_RETURN(Result result, ReadModel(run));
  PARLEY_ASSIGN_OR_RETURN(const std::vector<RoundReport> rounds,
                          ReadMetrics(run.run_folder() + "/metrics.jsonl"));
  PARLEY_ASSIGN_OR_RETURN(const Json status,
                          ReadResultFile(run, "status.json"));
  if (std::ssize(rounds) < status.Find("rounds")->AsInt64()) {
    return absl::AbortedError(*status.Find("reason")->AsString());
  }
  result.bits = absl::StrCat(rounds.size(), " rounds, epsilon ",
                             rounds.back().epsilon.value_or(0));
  result.rows.reset();
  return result;
}

absl::StatusOr<Result> ReadFit(const Federation& run) {
  PARLEY_ASSIGN_OR_RETURN(Result result, ReadModel(run));
  PARLEY_ASSIGN_OR_RETURN(const Json fit, ReadResultFile(run, "fit.json"));
  result.bits += fit.Find("terms")->ToString();
  for (const Json& term : fit.Find("terms")->items()) {
    absl::StrAppend(&result.statistic, *term.Find("coefficient")->AsDouble(),
                    " ", *term.Find("standard_error")->AsDouble(), "\n");
  }
  return result;
}

absl::StatusOr<Result> ReadEvaluation(const Federation& run) {
  PARLEY_ASSIGN_OR_RETURN(Result result, ReadModel(run));
  PARLEY_ASSIGN_OR_RETURN(const std::vector<RoundReport> rounds,
                          ReadMetrics(run.run_folder() + "/metrics.jsonl"));
  const EvaluationReport& found = rounds.back().held_out;
  result.statistic =
      absl::StrCat(found.loss.value_or(0), " ", found.accuracy.value_or(0));
  result.bits += result.statistic;
  return result;
}

absl::StatusOr<Result> ReadDescription(const Federation& run) {
  PARLEY_ASSIGN_OR_RETURN(const Json json,
                          ReadResultFile(run, "description.json"));
  Result result = {.bits = json.ToString()};
  for (const Json& variable : json.Find("variables")->items()) {
    const Json& overall = variable.Find("cells")->items().front();
    if (const Json* const mean = overall.Find("mean")) {
      absl::StrAppend(&result.statistic, mean->AsDouble().value_or(0), " ");
    }
  }
  for (const Json& site : json.Find("sites")->items()) {
    result.sites.insert(*site.AsString());
  }
  result.rows = json.Find("strata")->items().front().Find("rows")->AsInt64();
  PARLEY_ASSIGN_OR_RETURN(result.provenance,
                          ProvenanceFromJson(*json.Find("provenance")));
  return result;
}

absl::StatusOr<Result> ReadValidation(const Federation& run) {
  PARLEY_ASSIGN_OR_RETURN(const Json json,
                          ReadResultFile(run, "description.json"));
  Result result = {.bits = json.ToString()};
  for (const Json& measure :
       json.Find("validation")->Find("measures")->items()) {
    // Without a secure sum, the AUC is that of merged rows.
    if (*measure.Find("name")->AsString() == "auc") continue;
    absl::StrAppend(&result.statistic, *measure.Find("estimate")->AsDouble(),
                    " ");
  }
  PARLEY_ASSIGN_OR_RETURN(result.provenance,
                          ProvenanceFromJson(*json.Find("provenance")));
  for (const auto& site : result.provenance.sites())
    result.sites.insert(site.name());
  result.rows = result.provenance.flow().used();
  return result;
}

absl::StatusOr<Result> ReadReplies(const Federation& run) {
  Result result = {.bits = "", .rows = 0};
  for (const auto& [site, rows] : run.app()->rows()) {
    absl::StrAppend(&result.bits, site, " ", rows, "\n");
    result.sites.insert(site);
    *result.rows += rows;
  }
  return result;
}

// The result of a gossip run is the average that a peer has sent.
absl::StatusOr<Result> ReadAverage(const Federation& run) {
  const std::string& folder = run.run_folder();
  Result result;
  PARLEY_ASSIGN_OR_RETURN(result.bits,
                          ReadWhole(folder + "/model.safetensors"));
  PARLEY_ASSIGN_OR_RETURN(result.provenance, ReadProvenance(folder));
  PARLEY_ASSIGN_OR_RETURN(const std::vector<RoundReport> rounds,
                          ReadMetrics(folder + "/metrics.jsonl"));
  for (const ClientEvaluation& peer : rounds.back().evaluations) {
    result.sites.insert(peer.client);
  }
  return result;
}

// The run waits for a site that it cannot do without, and then fails.
constexpr Cell kNeedsTheSite = Refused("run: parley-server --resume");
// A share of noise is never used twice, so a repeated sum is charged again.
constexpr Cell kChargedAgain = Refused("privacy budget");
constexpr Cell kNotWithGossip = Refused("cannot be combined with gossip");
constexpr Cell kOnlyTheLoopReads =
    NotApplicable("only the loop reads a site's data");
constexpr FailureCells kLoopFailures = {kHolds, kHolds, kOnlyTheLoopReads,
                                        kHolds, kHolds};

}  // namespace

const std::vector<Row>& AllRows() {
  static const std::vector<Row> kRows = {
      {.name = "training",
       .run_file = R"(
         model { logistic {} } local { gd {} step_size { initial: 1 } }
         data { prepare { auto {} } columns: ["age", "ward"] held_out: 0.2 }
         aggregation { momentum {} } stop { rounds: 3 })",
       .read_result = ReadModel,
       .discloses = "Survey",
       .plain = All(kHolds),
       .secure_sum = kHolds,
       .secure = {.lost_site = kNeedsTheSite,
                  .returning_site = kHolds,
                  .changed_file = kHolds,
                  .resume = kHolds,
                  .takeover = kHolds},
       .approval = kHolds,
       .record = kHolds,
       .min_rows_of_filter = kHolds,
       .min_rows_of_file = kHolds,
       .provenance = kHolds,
       .delivery = kHolds},

      {.name = "private_survey",
       .run_file = R"(
         model { logistic {} class_names: ["no", "yes"] }
         local { gd {} step_size { initial: 1 } }
         data { prepare { auto {} } columns: "age" }
         privacy { dp { epsilon: 9 survey_share: 0.6 } } stop { rounds: 2 })",
       .read_result = ReadNoisedModel,
       .discloses = "ε = 9",
       .plain = All(kHolds),
       .secure_sum = kHolds,
       .secure = {.lost_site = kHolds,
                  .returning_site = kChargedAgain,
                  .changed_file = kChargedAgain,
                  .resume = kChargedAgain,
                  .takeover = kChargedAgain},
       .approval = kHolds,
       .record = kHolds,
       .min_rows_of_filter = kHolds,
       .min_rows_of_file = kHolds,
       .provenance = kHolds,
       .delivery = kHolds},

      {.name = "evaluation",
       .run_file = R"(
         model { logistic {} } evaluation { only: true }
         start { file: "start.safetensors" })",
       .starts_from = "training",
       .read_result = ReadEvaluation,
       .discloses = "Evaluation",
       .plain = All(kHolds),
       .secure_sum = kHolds,
       .secure = All(kHolds),
       .approval = kHolds,
       .record = kHolds,
       .min_rows_of_filter = kHolds,
       .min_rows_of_file = kHolds,
       .provenance = Refused("no survey that counts them"),
       .delivery = kHolds},

      {.name = "fit",
       .run_file = R"(
         model { logistic {} } local { newton {} }
         data { prepare { auto {} } columns: ["age", "ward"] })",
       .read_result = ReadFit,
       .discloses = "Hessian",
       .plain = {.lost_site = kNeedsTheSite,
                 .returning_site = kHolds,
                 .changed_file = Refused("data has changed"),
                 .resume = kHolds,
                 .takeover = kHolds},
       .secure_sum = kHolds,
       .secure = {.lost_site = kNeedsTheSite,
                  .returning_site = kHolds,
                  .changed_file = Refused("a second sum would reveal"),
                  .resume = kHolds,
                  .takeover = kHolds},
       .approval = kHolds,
       .record = kHolds,
       .min_rows_of_filter = kHolds,
       .min_rows_of_file = kHolds,
       .provenance = kHolds,
       .delivery = kHolds},

      {.name = "trees",
       .run_file = R"(
         model { trees { depth: 2 bins: 4 min_rows: 40 } }
         data { prepare { auto {} } columns: ["age", "ward"] held_out: 0.2 }
         stop { rounds: 3 })",
       .read_result = ReadModel,
       .discloses = "at least 40 rows",
       .plain = All(kHolds),
       .secure_sum = kHolds,
       .secure = {.lost_site = kNeedsTheSite,
                  .returning_site = kHolds,
                  .changed_file = Refused("a second sum would reveal"),
                  .resume = kHolds,
                  .takeover = kHolds},
       .approval = kHolds,
       .record = kHolds,
       .min_rows_of_filter = kHolds,
       .min_rows_of_file = kHolds,
       .provenance = kHolds,
       .delivery = kHolds},

      {.name = "description",
       .run_file = R"(describe {} data { columns: ["age", "ward"] })",
       .read_result = ReadDescription,
       .discloses = "category counts",
       .plain = All(kHolds),
       .secure_sum = kHolds,
       .secure = {.lost_site = kNeedsTheSite,
                  .returning_site = kHolds,
                  .changed_file = Refused("a second sum would reveal"),
                  .resume = kHolds,
                  .takeover = kHolds},
       .approval = kHolds,
       .record = kHolds,
       .min_rows_of_filter = kHolds,
       .min_rows_of_file = kHolds,
       .provenance = kHolds,
       .delivery = NotApplicable("a description stays at the coordinator")},

      {.name = "validation",
       .run_file = R"run(describe { validation { prediction: "risk" } }
         data { derive { name: "risk" expression: "plogis(age / 50)" } })run",
       .read_result = ReadValidation,
       .discloses = "concordant",
       .plain = {.lost_site = kHolds,
                 .returning_site = kHolds,
                 .changed_file = kHolds,
                 .resume = kHolds,
                 .takeover = kHolds},
       .secure_sum = kHolds,
       .secure = {.lost_site = kNeedsTheSite,
                  .returning_site = kHolds,
                  .changed_file = Refused("a second sum would reveal"),
                  .resume = kHolds,
                  .takeover = kHolds},
       .approval = kHolds,
       .record = kHolds,
       .min_rows_of_filter = kHolds,
       .min_rows_of_file = kHolds,
       .provenance = kHolds,
       .delivery = NotApplicable("a validation has no model")},

      {.name = "gossip",
       .run_file = R"(
         model { logistic {} } local { gd {} step_size { initial: 1 } }
         data { prepare { auto {} } columns: ["age", "ward"] held_out: 0.2 }
         gossip { topology { ring {} } d_sgd { momentum: 0.5 } send_result: true }
         stop { rounds: 9 })",
       .gossips = true,
       .read_result = ReadAverage,
       .discloses = "whole model, to its neighbours",
       // The run begins only with all its peers.
       .plain = {.lost_site = Refused("waiting for 1 more client"),
                 .returning_site = kHolds,
                 .changed_file = kHolds,
                 .resume = kHolds,
                 .takeover = kHolds},
       .secure_sum = kNotWithGossip,
       .secure = All(kNotWithGossip),
       .approval = kHolds,
       .record = kHolds,
       .min_rows_of_filter = kHolds,
       .min_rows_of_file = kHolds,
       .provenance = kHolds,
       .delivery = kNotWithGossip},  // The peers' model cannot be withheld.

      {.name = "loop",
       .run_file = R"(
         model { custom { spec { tensors { name: "w" shape: [6, 2] } } } }
         loop { steps: 2 fragments: 2 } aggregation { momentum {} } stop { rounds: 3 })",
       .read_result = ReadModel,
       .discloses = "own training loop",
       .plain = kLoopFailures,
       .secure_sum = kHolds,
       .secure = kLoopFailures,
       .approval = kHolds,
       .record = kHolds,
       .min_rows_of_filter =
           Refused("choose the rows and columns in your own code"),
       .min_rows_of_file = kOnlyTheLoopReads,
       .provenance = kOnlyTheLoopReads,
       .delivery = Refused("each site's loop ends with the final model")},

      {.name = "messages",
       .run_file = R"(messages {} model { custom { name: "app" } })",
       .read_result = ReadReplies,
       .discloses = "OPAQUE MESSAGES",
       .plain = {.lost_site = kHolds,
                 .returning_site = kHolds,
                 .changed_file = kHolds,
                 .resume = Refused("in no checkpoint"),
                 .takeover = Refused("in no checkpoint")},
       .secure_sum = kHolds,
       .secure = {.lost_site = kHolds,
                  .returning_site = kHolds,
                  .changed_file = kHolds,
                  .resume = Refused("in no checkpoint"),
                  .takeover = Refused("in no checkpoint")},
       .approval = kHolds,
       .record = kHolds,
       .min_rows_of_filter =
           Refused("choose the rows and columns in your own code"),
       .min_rows_of_file = NotApplicable("only the app reads a site's data"),
       .provenance = NotApplicable("only the app reads a site's data"),
       .delivery = NotApplicable("the app holds the model")},
  };
  return kRows;
}

}  // namespace parley::rules
