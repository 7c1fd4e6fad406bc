#include "modules/papers/study/decentralization/report.h"

#include <iterator>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "common/report/direction_facts.h"
#include "modules/papers/study/decentralization/answers.h"
#include "modules/papers/study/decentralization/claims.h"
#include "modules/papers/study/decentralization/figures.h"
#include "modules/papers/study/pipeline/study_file.h"

namespace parley::decentralization {
namespace {

ReportPage::Table TableOf(const SettingResult& setting) {
  ReportPage::Table table = {
      .title = setting.Name(),
      .head = {"configuration", "step size", "seeds", "test accuracy, %",
               "accuracy minus centralized SGD's, percentage points",
               "test loss", "training loss", "training accuracy, %",
               "disagreement between peers' models",
               ("sharpness of the loss relative to centralized SGD's "
                "(scale-free, at equal training loss)")}};
  const Runs& baseline = setting.centralized().Tuned();
  for (const ArmResult& arm : setting.arms) {
    for (const auto& [step_size, runs] : arm.seeds) {
      std::vector<double> trained, fitted;
      for (const RunResult& run : runs) {
        if (run.path.empty()) continue;
        trained.push_back(run.path.back().loss);
        fitted.push_back(run.path.back().accuracy);
      }
      const Interval accuracy =
          MeanInterval(FieldOfRuns(runs, &RunResult::accuracy));
      const bool compared = &runs != &baseline;
      table.rows.push_back(
          {arm.arm.label(),
           absl::StrCat(step_size,
                        step_size == arm.best ? "" : " (best for gossip)"),
           absl::StrCat(accuracy.count), InWords(accuracy),
           compared ? PointsInWords(MeanInterval(Gains(runs, baseline))) : "",
           InWords(MeanInterval(FieldOfRuns(runs, &RunResult::loss))),
           InWords(MeanInterval(trained).mean),
           InWords(MeanInterval(fitted).mean),
           InWords(MeanInterval(FieldOfRuns(runs, &RunResult::consensus)).mean),
           compared ? InWords(RatioAtEqualLoss(runs, baseline,
                                               &Measured::scale_free_sharpness))
                    : ""});
    }
  }
  return table;
}

std::string ProtocolsOf(const v1::Decentralization& sweep) {
  std::string text;
  if (sweep.tune()) {
    absl::StrAppend(&text,
                    "In the tuned protocol, each configuration's step size is "
                    "the most accurate of ",
                    absl::StrJoin(sweep.step_size(), ", "),
                    " in one full-length run, validated on a held-out ",
                    100 * sweep.validation(), " % of the training rows. ");
  }
  if (sweep.has_scaled_step_size()) {
    absl::StrAppend(&text,
                    "With linear scaling, the paper's protocol, the step size "
                    "is ",
                    sweep.scaled_step_size(), " at total batch ",
                    sweep.total_batch(0),
                    " and grows in proportion to the batch. ");
  }
  return absl::StrCat(text, "The step size warms up during the first ",
                      100 * sweep.warmup(), " % of the steps. ");
}

std::vector<std::string> MethodOf(const v1::StudyConfig& study) {
  const v1::Decentralization& sweep = study.decentralization();
  return {
      absl::StrCat(
          study.run().data().partition().parts(),
          " peers take steps of plain SGD. With centralized SGD (C-SGD), they "
          "average their models exactly after every step. With decentralized "
          "SGD (D-SGD), each peer averages only with its neighbours, so the "
          "peers' models differ. Control runs imitate these differences: they "
          "are C-SGD with fresh Gaussian noise added to the weights at which "
          "gradients are computed. Each control is paired with the D-SGD run "
          "of the same seed and step size. Shaped noise has the same "
          "covariance as that run's models at each step; isotropic noise "
          "matches only their total variance. A control counts as diverged if "
          "its D-SGD run diverged. Evaluation "
          "uses the mean of the peers' models."),
      absl::StrCat(
          ProtocolsOf(sweep), "Each configuration trains on all rows with ",
          sweep.repeats(),
          " fresh seeds. For a given seed, all configurations have the same "
          "initial models and the same batches. Training loss and sharpness "
          "are "
          "measured on a sample of the training rows. The sharpness of two "
          "runs is compared at the lowest loss that both reach, interpolating "
          "between measurements. The two runs may reach that loss at different "
          "steps. A pair is excluded if "
          "one run is already below that loss at its first measurement."),
      "Brackets, bars and bands are 95 % confidence intervals (Student's t) "
      "over seeds, paired by seed in comparisons between configurations. They "
      "apply to this test set and these step sizes, and to each interval "
      "individually: even if there is no real difference, one interval in "
      "twenty excludes zero. The study file, not the outcome, determines which "
      "comparisons appear at the top of this page."};
}

ReportPage PageOf(const Results& results) {
  ReportPage page = {
      .title = "How does gossip training change the model that SGD finds?",
      .subtitle =
          absl::StrCat(results.study.name(),
                       ": decentralized SGD (D-SGD) against centralized SGD "
                       "(C-SGD), following arXiv 2306.02913. All answers are "
                       "measured, with 95 % confidence intervals that are "
                       "not corrected for multiple comparisons."),
      .notes = CaveatsOf(results),
      .claims = ClaimsOf(results)};
  ReportPage::Section numbers = {.title = "Results"};
  ReportPage::Section others = {
      .title = "The same questions for other configurations and batch sizes",
      .folded = true};
  for (const Answer& answer : AnswersOf(results)) {
    (answer.leads ? page.lead : others.paragraphs)
        .push_back(answer.sentence.words);
  }
  for (const SettingResult& setting : results.settings)
    numbers.tables.push_back(TableOf(setting));
  page.sections = {numbers,
                   {.title = "Figures", .figures = FiguresOf(results)},
                   {.title = "Method", .paragraphs = MethodOf(results.study)},
                   others,
                   {.title = "Study file",
                    .listing = PrintStudy(results.study),
                    .folded = true}};
  return page;
}

Json& SetMeasured(const Measured& point, Json& object) {
  return object.Set("training_loss", point.loss)
      .Set("hessian_trace", point.hessian_trace)
      .Set("largest_eigenvalue", point.largest_eigenvalue)
      .Set("scale_free_sharpness", point.scale_free_sharpness)
      .Set("gap", point.gap)
      .Set("training_accuracy_percent", point.accuracy);
}

Json RunJson(const Results& results, const Setting& setting,
             const ArmResult& arm, double step_size, size_t repeat,
             const RunResult& run, bool curves) {
  constexpr const char* kStates[] = {"open", "finished", "diverged"};
  Json json = Json::Object(), curve = Json::Array(), path = Json::Array();
  json.Set("cell", run.cell)
      .Set("arm", arm.arm.label())
      .Set("total_batch", setting.batch)
      .Set("steps", setting.steps)
      .Set("step_size", step_size)
      .Set("best", step_size == arm.best)
      .Set("seed", results.study.run().seed() + repeat)
      .Set("state", kStates[run.state])
      .Set("hash", absl::StrFormat("%016x", run.hash))
      .Set("evaluated_on", repeat == 0 ? "validation" : "test")
      .Set("accuracy_percent", run.accuracy)
      .Set("loss", run.loss)
      .Set("mean_consensus", run.consensus);
  SetMeasured(run.path.empty() ? Measured() : run.path.back(), json)
      .Set("protocol", setting.protocol());
  if (!curves) return json;
  for (const auto& [round, trace] : run.consensus_curve)
    curve.Add(Json::Array().Add(round).Add(trace));
  for (const Measured& point : run.path)
    path.Add(SetMeasured(point, Json::Object().Set("round", point.round)));
  return json.Set("consensus", std::move(curve)).Set("path", std::move(path));
}

Json SummaryOf(const Results& results) {
  Json answers = Json::Array();
  for (const Answer& answer : AnswersOf(results)) {
    Json evidence = Json::Object();
    for (const auto& [name, interval] : answer.evidence)
      evidence.Set(name, ToJson(interval));
    answers.Add(ToJson(answer.sentence)
                    .Set("leads", answer.leads)
                    .Set("evidence", std::move(evidence)));
  }
  return Json::Object()
      .Set("name", results.study.name())
      .Set("claims", ClaimsJson(ClaimsOf(results)))
      .Set("answers", std::move(answers))
      .Set("caveats", Json::Array(CaveatsOf(results)));
}

}  // namespace

Json RunsJson(const Results& results, bool curves) {
  const auto& grid = results.study.decentralization().step_size();
  Json all = Json::Array();
  for (const auto& [setting, arms] : results.settings) {
    for (const ArmResult& arm : arms) {
      for (int i = 0; i < std::ssize(arm.grid); ++i)
        all.Add(
            RunJson(results, setting, arm, grid[i], 0, arm.grid[i], curves));
      for (const auto& [step_size, runs] : arm.seeds) {
        for (size_t i = 0; i < runs.size(); ++i)
          all.Add(RunJson(results, setting, arm, step_size, i + 1, runs[i],
                          curves));
      }
    }
  }
  return all;
}

StudyReport ReportOf(const Results& results) {
  StudyReport report;
  report.page = PageOf(results);
  report.json = report.summary = SummaryOf(results);
  report.json.Set("runs", RunsJson(results, /*curves=*/true));
  report.conclusions = report.page.lead;
  absl::c_copy(report.page.notes, std::back_inserter(report.conclusions));
  return report;
}

}  // namespace parley::decentralization
