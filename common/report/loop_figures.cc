#include "common/report/loop_figures.h"

#include <algorithm>
#include <cmath>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/map_lookup.h"

namespace parley {
namespace {

constexpr size_t kAdvisingRounds = 100;
constexpr double kGoodIdleShare = 0.05;

double MedianShare(std::deque<double> shares) {
  std::ranges::sort(shares);
  return shares[(shares.size() - 1) / 2];
}

std::string FigureText(absl::string_view name, double value) {
  if (name == kIdleShare) return absl::StrFormat("%.0f %%", 100 * value);
  return value >= 1000 && value < 1e9 ? absl::StrFormat("%.0f", value)
                                      : absl::StrFormat("%.4g", value);
}

}  // namespace

std::vector<std::vector<std::string>> SiteFiguresTable(
    const v1::RunStatus& status) {
  if (status.site_figures().empty()) return {};
  std::vector<std::vector<std::string>> rows = {{"site"}};
  for (const LoopFigure& figure : kLoopFigures)
    rows[0].emplace_back(figure.title);
  for (const v1::SiteFigures& site : status.site_figures()) {
    rows.push_back(
        {site.name().empty() ? "(mean of the secure sum)" : site.name()});
    for (const LoopFigure& figure : kLoopFigures) {
      const auto value = FindValue(site.figures(), figure.name);
      rows.back().push_back(value ? FigureText(figure.name, *value) : "-");
    }
  }
  return rows;
}

void LoopFigures::Add(const RoundReport& report) {
  if (loop_.steps() == 0) return;
  std::vector<ClientEvaluation> sites = report.training;
  if (sites.empty() && report.metrics.contains(kStepSeconds))
    sites.push_back({"", 0, report.train_loss, {}, report.metrics});
  std::vector<double> idle;
  for (ClientEvaluation& site : sites) {
    if (sites_.size() >= kMaxEvaluations && !sites_.contains(site.client))
      continue;
    site.measures["round"] = static_cast<double>(report.round);
    if (site.loss) site.measures["loss"] = *site.loss;
    if (site.measures.contains("validation_loss"))
      site.measures["validation_round"] = site.measures["round"];
    std::map<std::string, double>& latest = sites_[site.client];
    std::erase_if(latest, [](const auto& figure) {
      return !figure.first.starts_with("validation_");
    });
    for (const LoopFigure& figure : kLoopFigures) {
      if (const auto value = FindValue(site.measures, figure.name))
        latest[figure.name] = *value;
    }
    const double share = FindValue(site.measures, kIdleShare).value_or(-1);
    if (share >= 0 && share < 1) idle.push_back(share);
  }
  if (idle.empty()) return;
  least_idle_.push_back(std::ranges::min(idle));
  most_idle_.push_back(std::ranges::max(idle));
  if (least_idle_.size() <= kAdvisingRounds) return;
  least_idle_.pop_front();
  most_idle_.pop_front();
}

// The slowest site waits only for the synchronization. If it is idle for the
// share s, that wait lasts as long as steps·s / (1 − s) of its steps.
std::string LoopFigures::Advice() const {
  if (least_idle_.empty()) return "";
  const double idle = MedianShare(least_idle_), most = MedianShare(most_idle_);
  const auto steps = static_cast<double>(loop_.steps());
  const double wait = steps * idle / (1 - idle);
  std::string text = absl::StrFormat(
      "%s idle for %.0f %% of a typical round",
      sites_.contains("") ? "the sites are" : "the slowest site is",
      100 * idle);
  if (idle <= kGoodIdleShare) {
    text += ", so loop.steps is large enough";
  } else if (loop_.max_seconds() > 0) {
    text += "; raise loop.max_seconds and loop.steps to lower that";
  } else {
    absl::StrAppendFormat(&text, "; loop { steps: %.0f } would make that 5 %%",
                          std::ceil(wait * (1 / kGoodIdleShare - 1)));
    if (!gossips_) {
      const double delay =
          std::ceil(1.2 * (static_cast<double>(loop_.delay()) + wait));
      absl::StrAppendFormat(
          &text, ", and loop { steps: %.0f delay: %.0f%s } would hide the wait",
          std::max(steps, 2 * delay), delay,
          loop_.fragments() == 1 && loop_.keep() == 0 ? " keep: 0.5" : "");
    }
    text += ". Such a change also affects the loss";
  }
  if (most > idle + 0.25 && loop_.max_seconds() == 0) {
    absl::StrAppendFormat(&text,
                          ". The fastest site is idle for %.0f %%, which "
                          "loop.max_seconds can limit",
                          100 * most);
  }
  return text;
}

void LoopFigures::Describe(v1::RunStatus& status) const {
  status.clear_site_figures();
  for (const auto& [name, figures] : sites_) {
    v1::SiteFigures& site = *status.add_site_figures();
    site.set_name(name);
    site.mutable_figures()->insert(figures.begin(), figures.end());
  }
  status.set_advice(Advice());
}

Json LoopFigures::ToJson() const {
  v1::RunStatus status;
  Describe(status);
  Json table = Json::Array(), json = Json::Object();
  for (const auto& row : SiteFiguresTable(status)) table.Add(Json::Array(row));
  json.Set("table", std::move(table)).Set("advice", status.advice());
  return json;
}

}  // namespace parley
