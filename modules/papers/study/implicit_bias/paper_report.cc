#include "modules/papers/study/implicit_bias/paper_report.h"

#include <algorithm>
#include <cmath>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/flags.h"
#include "modules/papers/study/implicit_bias/findings.h"
#include "modules/papers/study/implicit_bias/paper_claims.h"
#include "modules/papers/study/implicit_bias/report.h"
#include "modules/papers/study/implicit_bias/sections.h"
#include "modules/papers/study/implicit_bias/tables.h"
#include "modules/papers/study/implicit_bias/verdict.h"

namespace parley::implicit_bias {
namespace {

// A section of a part's own report. Parts that have none here are real data.
struct Chapter {
  const char* part;
  const char* title;
  ReportPage::Section (*section)(const StudyResults&);
  const char* claim = "";  // reported for the last level of each sweep
};

constexpr Chapter kChapters[] = {
    {"separable", "Separable data", EndSection, "local steps"},
    {"separable", "Separable data: convergence rate", PaceSection},
    {"modified",
     "Modified Local-GD, with exact local minimization and with gradient steps",
     EndSection, "algorithm"},
    {"steps", "Modified Local-GD: from gradient steps to the exact solve",
     StepsSection},
    {"batches", "Local-SGD and FedProx", EndSection, "algorithm"},
    {"batches", "Local-SGD and FedProx: convergence rate", PaceSection},
    {"heterogeneity", "Heterogeneous clients", HeterogeneitySection},
    {"regression", "Linear regression", EndSection},
    {"true-models", "Linear regression with a true model for each client",
     EndSection},
    {"not-separable", "Non-separable data", EndSection},
    {"not-separable", "Non-separable data: distance from the loss minimum",
     BiasSection},
    {"last-layer", "The last layer of a network", PredictionSection,
     "predictions"},
};

// The sentences that follow the table of claims.
struct Headline {
  const char* part;
  const char* rows;
  Algorithm::KindCase kind;
  const char* claim;
};

constexpr Headline kHeadlines[] = {
    {"separable", "Separable data", Algorithm::kLocalGd, "end"},
    {"separable", "Separable data", Algorithm::kLocalGd, "slope"},
    {"modified", "Separable data", Algorithm::kModifiedLocalGd, "rounds"},
    {"regression", "Linear regression", Algorithm::kLocalGd, "end"},
    {"not-separable", "Non-separable data", Algorithm::kLocalGd, "end"},
};

ReportPage::Section SectionOf(const Chapter& chapter,
                              const StudyResults& results) {
  ReportPage::Section section = chapter.section(results);
  section.title = chapter.title;
  for (Figure& figure : section.figures) {
    figure.name = absl::StrCat(chapter.part, "-", figure.name);
  }
  const std::vector<Arm>& arms = results.arms;
  for (auto arm = arms.begin(); arm != arms.end(); ++arm) {
    if (std::any_of(arm + 1, arms.end(), [&](const Arm& later) {
          return later.sweep == arm->sweep;
        })) {
      continue;
    }
    section.paragraphs.push_back(FindingOf(&*arm, arms, chapter.claim).words);
  }
  return section;
}

std::string IntervalLines(const std::string& part, const Arm& arm) {
  const auto number = [](double x) {
    return std::isfinite(x) ? Json(x).ToString() : "";
  };
  std::string lines;
  for (const auto& [name, values] : arm.numbers) {
    const Interval of = arm.Of(name);
    absl::StrAppend(
        &lines, part, ",", arm.point.algorithm, ",", arm.point.local_steps, ",",
        arm.point.rule, ",", arm.point.partition, ",", name, ",", of.count, ",",
        number(of.mean), ",", number(of.low), ",", number(of.high), "\n");
  }
  return lines;
}

// Returns a note on what the report lacks of this part, or "" if it has all.
std::string WhatIsLacking(const PaperPart& part, const StudyResults* results) {
  if (!part.missing.empty()) {
    return absl::StrCat("Left out: ", part.name,
                        ", which needs a --data folder that contains ",
                        part.missing, ".");
  }
  if (results == nullptr)
    return "This study has not been run yet: " + part.name + ".";
  const size_t lacking =
      results->cells.size() - results->Count(CellState::kFinished);
  if (lacking == 0) return "";
  return absl::StrCat("Unfinished and excluded from all results: ", lacking,
                      " of ", results->cells.size(), " runs of the study ",
                      part.name, ".");
}

}  // namespace

StudyReport PaperReportOf(absl::Span<const PaperPart> parts,
                          const std::map<std::string, StudyResults>& results) {
  ReportPage page = {
      "Where does Local-GD converge?",
      "Studies based on Zhu, Vardhan and Mazumdar, arXiv 2412.07971. Unless "
      "its study file says otherwise, each study uses a linear model without "
      "an intercept, the logistic loss, zero initialization and equal client "
      "weights. Each has a folder next to this page with its study file and "
      "its own report. A finite run cannot prove convergence: for "
      "classification, \"supported\" means only that the model was still "
      "approaching the limit, the max-margin direction."};
  page.claims = PaperClaims(results);
  for (const Headline& line : kHeadlines) {
    if (!results.contains(line.part)) continue;
    const std::vector<Arm>& arms = results.at(line.part).arms;
    const Sentence found =
        FindingOf(Foremost(arms, line.kind), arms, line.claim);
    if (found.words.empty()) continue;
    page.lead.push_back(absl::StrCat(line.rows, ", ", found.words));
  }
  Json of_parts = Json::Object();
  std::string csv =
      "part,algorithm,local_steps,rule,partition,number,seeds,mean,low,high\n";
  ReportPage::Table sources = {
      .caption =
          "Rows are split among clients with Dirichlet(0.3) label skew. Step "
          "sizes are rough choices and were not tuned, so distances are not "
          "comparable between data sets.",
      .head = {"", "source", ""}};
  std::vector<Arm> all, real;
  for (const PaperPart& part : parts) {
    const StudyResults* const own =
        results.contains(part.name) ? &results.at(part.name) : nullptr;
    page.notes.push_back(WhatIsLacking(part, own));
    if (own == nullptr) continue;
    bool described = false;
    for (const Chapter& chapter : kChapters) {
      if (chapter.part != part.name) continue;
      auto& words =
          page.sections.emplace_back(SectionOf(chapter, *own)).paragraphs;
      if (std::exchange(described, true)) continue;
      words.insert(words.begin(), part.about + " " + DataSentence(*own));
    }
    if (!described)
      sources.rows.push_back({part.name, part.about, DataSentence(*own)});
    for (const Arm& arm : own->arms) {
      csv += IntervalLines(part.name, arm);
      all.push_back(arm);
      if (!described) real.emplace_back(arm).sweep.insert(0, part.name + ": ");
    }
    of_parts.Set(part.name, Json::Object()
                                .Set("verdict", Json::Array(own->verdict))
                                .Set("arms", ArmsJson(own->arms)));
  }
  page.sections.push_back(
      {.title = "Real data",
       .tables = {sources, EndTable(real, "gap"), EndTable(real, "distance"),
                  PredictionTable(real)}});
  page.sections.push_back(SourceSection(all));
  std::erase(page.notes, "");
  for (const std::string& note : HowToRead()) page.notes.push_back(note);
  Json json = Json::Object();
  json.Set("version", kVersion)
      .Set("claims", ClaimsJson(page.claims))
      .Set("verdict", Json::Array(page.lead))
      .Set("notes", Json::Array(page.notes))
      .Set("parts", std::move(of_parts));
  std::vector<std::string> lines;
  for (const Claim& claim : page.claims) {
    lines.push_back(
        absl::StrFormat("%-13s %s", NameOf(claim.verdict), claim.claim));
  }
  lines.insert(lines.end(), page.lead.begin(), page.lead.end());
  return {.page = std::move(page),
          .json = json,
          .csv = std::move(csv),
          .summary = json,
          .conclusions = std::move(lines)};
}

}  // namespace parley::implicit_bias
