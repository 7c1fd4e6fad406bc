#include "modules/papers/study/implicit_bias/report.h"

#include <cmath>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/flags.h"
#include "modules/papers/study/implicit_bias/findings.h"
#include "modules/papers/study/implicit_bias/sections.h"
#include "modules/papers/study/pipeline/study_file.h"

namespace parley::implicit_bias {
namespace {

Json JsonOf(const DecadeSlope& slope) {
  const LineFit& fit = slope.line;
  Json json = Json::Object();
  json.Set("slope", fit.slope)
      .Set("within", slope.within)
      .Set("before", slope.before)
      .Set("intercept", fit.intercept)
      .Set("r_squared", fit.r_squared)
      .Set("points", fit.points);
  return json;
}

Json JsonOf(const std::optional<DirectionFits>& fits) {
  if (!fits.has_value()) return Json();
  Json json = Json::Object();
  json.Set("first", fits->first)
      .Set("inverse_gap", JsonOf(fits->inverse_gap))
      .Set("norm", JsonOf(fits->norm))
      .Set("loss_least", fits->loss_least)
      .Set("loss_most", fits->loss_most)
      .Set("loss_last", fits->loss_last);
  return json;
}

Json JsonOf(const std::optional<BiasResult>& bias) {
  if (!bias.has_value()) return Json();
  Json json = Json::Object();
  json.Set("measured", bias->measured)
      .Set("predicted", bias->predicted)
      .Set("cosine", bias->cosine)
      .Set("error", bias->error)
      .Set("reach", bias->reach);
  return json;
}

Json CellJson(const Cell& cell, const CellResult& result, bool curves) {
  Json json = Json::Object();
  json.Set("name", cell.name)
      .Set("state", NameOf(result.state.kind))
      .Set("reason", result.state.reason)
      .Set("reused", result.state.reused)
      .Set("rounds", result.state.rounds)
      .Set("planned", cell.config.stop().rounds())
      .Set("seconds", result.state.seconds)
      .Set("bytes", result.bytes)
      .Set("hash", absl::StrFormat("%016x", result.hash))
      .Set("set", result.set)
      .Set("margin", result.margin)
      .Set("fits", JsonOf(result.fits))
      .Set("bias", JsonOf(result.bias));
  Json columns = Json::Object();
  for (const auto& [name, column] : result.columns) {
    columns.Set(name, curves ? Json::Array(column) : Json(column.back()));
  }
  json.Set(curves ? "columns" : "last", std::move(columns));
  return json;
}

Json SetJson(const StudySet& set) {
  Json rows, limit;
  if (!set.plane.empty()) {
    rows = Json::Array();
    for (const auto& row : set.plane) rows.Add(Json::Array(row));
    if (!set.limit.empty()) limit = Json::Array(set.limit);
  }
  Json json = Json::Object();
  json.Set("words", set.facts.has_value() ? Json::Array(SentencesOf(*set.facts))
                                          : Json::Array())
      .Set("rows", std::move(rows))
      .Set("limit", std::move(limit))
      .Set("inverse_gap_slope", set.offset.has_value()
                                    ? Json(set.offset->inverse_gap_slope)
                                    : Json())
      .Set("next_margin", set.next_margin)
      .Set("spans_rows",
           set.offset.has_value() ? Json(set.offset->spans_rows) : Json())
      .Set("heterogeneity", set.facts.has_value()
                                ? Json(set.facts->heterogeneity_mean)
                                : Json());
  return json;
}

Json PointJson(const StudyPoint& point) {
  Json json = Json::Object();
  json.Set("cell", point.cell)
      .Set("algorithm", point.algorithm)
      .Set("local_steps", point.local_steps)
      .Set("rule", point.rule)
      .Set("partition", point.partition)
      .Set("seed", absl::StrCat(point.seed))
      .Set("log_lambda", point.log_lambda);
  return json;
}

Json StudyJson(const StudyResults& results, bool curves) {
  const Plan& plan = *results.plan;
  Json cells = Json::Array(), points = Json::Array(), sets = Json::Array();
  for (size_t i = 0; i < results.cells.size(); ++i) {
    cells.Add(CellJson(plan.cells[i], results.cells[i], curves));
  }
  for (const StudyPoint& point : plan.points) {
    points.Add(PointJson(point));
  }
  Json floors = Json::Array();
  for (const LambdaFloor& floor : results.floors) {
    Json one = Json::Object();
    one.Set("algorithm", floor.algorithm)
        .Set("x", Json::Array(floor.x))
        .Set("gap", Json::Array(floor.gap));
    floors.Add(std::move(one));
  }
  Json json = Json::Object();
  json.Set("version", kVersion)
      .Set("name", plan.config.name())
      .Set("verdict", Json::Array(results.verdict))
      .Set("notes", Json::Array(results.notes))
      .Set("cells", std::move(cells))
      .Set("points", std::move(points))
      .Set("arms", ArmsJson(results.arms))
      .Set("floors", std::move(floors));
  if (!curves) return json;
  for (const StudySet& set : results.sets) sets.Add(SetJson(set));
  json.Set("sets", std::move(sets)).Set("study_file", PrintStudy(plan.config));
  return json;
}

std::string StudyCsv(const StudyResults& results) {
  std::set<std::string> names;
  for (const CellResult& cell : results.cells) {
    for (const auto& [name, column] : cell.columns) names.insert(name);
  }
  // First what says where a number belongs.
  const std::vector<std::string> first = {"round", "steps", "t", "bytes"};
  std::vector<std::string> order = first;
  for (const std::string& name : first) names.erase(name);
  order.insert(order.end(), names.begin(), names.end());
  std::string csv = "cell,algorithm,local_steps,rule,partition,seed";
  for (const std::string& name : order) absl::StrAppend(&csv, ",", name);
  csv += "\n";
  for (const StudyPoint& point : results.plan->points) {
    const CellResult& cell = results.cells[point.cell];
    const std::vector<double>* const rounds = cell.Find("round");
    for (size_t i = 0; rounds != nullptr && i < rounds->size(); ++i) {
      // Names have no comma in them.
      absl::StrAppend(&csv, results.plan->cells[point.cell].name, ",",
                      point.algorithm, ",", point.local_steps, ",", point.rule,
                      ",", point.partition, ",", point.seed);
      for (const std::string& name : order) {
        const std::vector<double>* const column = cell.Find(name);
        csv += ",";
        if (column == nullptr || std::isnan((*column)[i])) continue;
        absl::StrAppend(&csv, Json((*column)[i]).ToString());
      }
      csv += "\n";
    }
  }
  return csv;
}

}  // namespace

Json ArmsJson(absl::Span<const Arm> arms) {
  Json all = Json::Array();
  for (const Arm& arm : arms) {
    Json findings = Json::Array();
    Json numbers = Json::Object();
    for (const auto& [name, values] : arm.numbers) {
      numbers.Set(name, ToJson(arm.Of(name)));
    }
    for (const Sentence& found : FindingsOf(arm, arms)) {
      findings.Add(ToJson(found));
    }
    all.Add(Json::Object()
                .Set("name", arm.name())
                .Set("cells", Json::Array(arm.cells))
                .Set("numbers", std::move(numbers))
                .Set("findings", std::move(findings)));
  }
  return all;
}

StudyReport ReportOf(const StudyResults& results) {
  return {.page = PageOf(results),
          .json = StudyJson(results, /*curves=*/true),
          .csv = StudyCsv(results),
          .summary = StudyJson(results, /*curves=*/false),
          .conclusions = results.verdict};
}

}  // namespace parley::implicit_bias
