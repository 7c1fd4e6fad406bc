#include "modules/tables/survey/provenance.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "common/base/printable.h"
#include "common/config/privacy_text.h"
#include "common/config/run_queries.h"
#include "common/wire/warnings.h"
#include "modules/tables/question/column_model.h"
#include "modules/tables/question/site_intercept.h"
#include "modules/tables/survey/fit_gaps.h"
#include "modules/tables/survey/message_json.h"

namespace parley {
namespace {

// Returns the sites' names by their name for the outcome.
std::map<std::string, std::vector<std::string>> SitesByOutcome(
    const v1::Provenance& provenance) {
  std::map<std::string, std::vector<std::string>> sites;
  for (const v1::Provenance::Site& site : provenance.sites()) {
    sites[site.outcome()].push_back(site.name());
  }
  return sites;
}

std::string OutcomeText(const v1::Provenance& provenance) {
  const auto sites = SitesByOutcome(provenance);
  if (sites.size() < 2) {
    if (!provenance.outcome().empty()) return provenance.outcome();
    // Whoever counts the rows also names the outcome, if it has a name.
    return provenance.has_flow() ? "not named" : "unknown";
  }
  std::vector<std::string> parts;
  for (const auto& [outcome, names] : sites) {
    parts.push_back(absl::StrCat(outcome.empty() ? "unknown" : outcome, " at ",
                                 ListNames(names)));
  }
  return absl::StrJoin(parts, "; ");
}

std::string FlowText(const v1::Provenance& provenance) {
  if (!provenance.has_flow()) {
    return absl::StrCat("not counted, because ", provenance.flow_unknown());
  }
  const v1::RowFlow& flow = provenance.flow();
  return absl::StrCat(
      flow.offered(), " offered, ", flow.filtered_out(), " filtered out, ",
      flow.incomplete(), " incomplete, ",
      flow.held_out() > 0 ? absl::StrCat(flow.held_out(), " held out, ") : "",
      flow.used(), " used");
}

void ForgetFlow(v1::Provenance& provenance, std::string why) {
  provenance.clear_flow();
  provenance.set_flow_unknown(std::move(why));
}

const v1::Provenance& AsSurveyed(const v1::Provenance& provenance) {
  return provenance.has_surveyed() ? provenance.surveyed() : provenance;
}

// Returns `result`, which remembers `surveyed` if it differs.
v1::Provenance Revised(const v1::Provenance& surveyed, v1::Provenance result) {
  result.clear_surveyed();
  if (result.SerializeAsString() != surveyed.SerializeAsString()) {
    *result.mutable_surveyed() = surveyed;
  }
  return result;
}

// Parley 0.6 and earlier stored each warning as a text.
Json WithCodedWarnings(Json provenance) {
  if (const Json* const warnings = provenance.Find("warnings");
      warnings != nullptr && warnings->is_array()) {
    provenance.Replace("warnings", WarningsToJson(WarningsOfJson(*warnings)));
  }
  if (const Json* const surveyed = provenance.Find("surveyed")) {
    provenance.Replace("surveyed", WithCodedWarnings(*surveyed));
  }
  return provenance;
}

}  // namespace

v1::Provenance ProvenanceOf(const v1::RunConfig& config) {
  const v1::Data& data = config.data();
  v1::Provenance provenance;
  provenance.set_dataset(data.dataset());
  if (const std::string why = WhyNoSecureSum(config); !why.empty())
    provenance.set_no_secure_sum(why);
  if (config.has_study()) provenance.set_study(config.study().name());
  if (const SqlSource sql = PlannedSql(config); !sql.empty())
    provenance.set_sql(sql.text);
  provenance.set_outcome(data.outcome().empty() ? data.train().csv().target()
                                                : data.outcome());
  provenance.set_where(data.where());
  for (const v1::DerivedColumn& column : data.derive()) {
    v1::DerivedColumn& stated = *provenance.add_derive();
    stated.set_name(column.name());
    stated.set_expression(DefinitionOf(column));
    const auto model = DecodeColumnModel(column.model());
    if (!model.ok()) continue;
    for (const std::string& warning : model->warnings())
      AddPublicWarnings(
          {PublicWarning("earlier_model", column.name(),
                         Printable(absl::StrCat("in the model ",
                                                model->origin(), ", ", warning),
                                   1000))},
          provenance.mutable_warnings());
    for (const std::string& entry : model->sealed_intercepts())
      provenance.add_intercept_sites(std::string(SiteOfIntercept(entry)));
  }
  provenance.set_formula(data.formula());
  for (const v1::PreparedColumn& column : data.prepare().prepared()) {
    if (column.number().knots().empty()) continue;
    v1::Provenance::Spline& spline = *provenance.add_splines();
    spline.set_column(column.name());
    *spline.mutable_knots() = column.number().knots();
  }
  return provenance;
}

v1::Provenance UnrecordedProvenance(const v1::RunConfig& config) {
  v1::Provenance provenance = ProvenanceOf(config);
  provenance.set_flow_unknown("the run had no survey that counts them");
  return provenance;
}

std::string ListNames(std::vector<std::string> names) {
  constexpr size_t kMostNamed = 10;
  if (names.size() > kMostNamed) {
    names[kMostNamed - 1] =
        absl::StrCat(names.size() - kMostNamed + 1, " others");
    names.resize(kMostNamed);
  }
  return absl::StrJoin(names, ", ");
}

void Omit(const std::string& name, std::string reason,
          v1::Provenance::Omission* omission) {
  omission->set_name(name);
  omission->set_reason(std::move(reason));
}

void AddFlow(const v1::RowFlow& flow, v1::RowFlow* total) {
  total->set_offered(total->offered() + flow.offered());
  total->set_filtered_out(total->filtered_out() + flow.filtered_out());
  total->set_incomplete(total->incomplete() + flow.incomplete());
  total->set_held_out(total->held_out() + flow.held_out());
  total->set_used(total->used() + flow.used());
}

void CombineSites(v1::Provenance* provenance) {
  auto outcomes = SitesByOutcome(*provenance);
  outcomes.erase("");
  if (!outcomes.empty()) {
    provenance->set_outcome(outcomes.size() == 1 ? outcomes.begin()->first
                                                 : "");
  }
  if (!std::ranges::all_of(provenance->sites(),
                           &v1::Provenance::Site::has_flow)) {
    return;
  }
  provenance->clear_flow();
  provenance->clear_flow_unknown();
  for (const v1::Provenance::Site& site : provenance->sites()) {
    AddFlow(site.flow(), provenance->mutable_flow());
  }
}

v1::Provenance ProvenanceOfSites(const v1::Provenance& provenance,
                                 const std::set<std::string>& sites,
                                 int64_t parts) {
  const v1::Provenance& surveyed = AsSurveyed(provenance);
  v1::Provenance result = surveyed;
  if (sites.empty()) return result;
  if (surveyed.sites().empty()) {
    if (result.has_flow() && std::ssize(sites) < parts) {
      ForgetFlow(result, absl::StrCat("only ", sites.size(), " of the ", parts,
                                      " parts of data.train were used"));
    }
    return Revised(surveyed, std::move(result));
  }
  result.clear_sites();
  result.clear_omitted_sites();
  for (const auto& site : surveyed.omitted_sites()) {
    if (!sites.contains(site.name())) *result.add_omitted_sites() = site;
  }
  std::set<std::string> unsurveyed = sites;
  for (const v1::Provenance::Site& site : surveyed.sites()) {
    if (unsurveyed.erase(site.name()) > 0) {
      *result.add_sites() = site;
      continue;
    }
    Omit(site.name(), "it answered the survey, but took part in no round",
         result.add_omitted_sites());
    if (!result.has_flow()) continue;
    ForgetFlow(result, "the survey's sum includes a site that was left out");
  }
  for (const std::string& name : unsurveyed) result.add_sites()->set_name(name);
  if (!unsurveyed.empty() && surveyed.has_flow()) {
    ForgetFlow(result,
               absl::StrCat(ListNames({unsurveyed.begin(), unsurveyed.end()}),
                            " joined after the survey"));
  }
  std::ranges::sort(*result.mutable_sites(), {}, &v1::Provenance::Site::name);
  CombineSites(&result);
  return Revised(surveyed, std::move(result));
}

v1::Provenance ProvenanceOfFit(const v1::Provenance& provenance,
                               const v1::Fit& fit) {
  v1::Provenance result =
      ProvenanceOfSites(provenance, {fit.sites().begin(), fit.sites().end()});
  for (v1::Provenance::Omission& site : *result.mutable_omitted_sites()) {
    const v1::SiteGap& gap = GapOf(fit, site.name());
    if (IsInPooledFit(gap)) continue;
    site.set_reason(absl::StrCat(
        "it ", GapText(gap),
        gap.left_out() ? "" : "; it is only in the estimates by site"));
  }
  for (const std::string& name : fit.late_sites()) {
    if (std::ranges::count(result.omitted_sites(), name,
                           &v1::Provenance::Omission::name) > 0) {
      continue;
    }
    v1::Provenance::Omission& late = *result.add_omitted_sites();
    late.set_name(name);
    late.set_reason("it joined after round 1 had begun");
  }
  const int64_t counted = result.flow().used();
  if (result.has_flow() && counted > fit.rows() && !fit.weights().empty()) {
    const int64_t weightless = counted - fit.rows();
    v1::RowFlow& flow = *result.mutable_flow();
    flow.set_filtered_out(flow.filtered_out() + weightless);
    flow.set_used(fit.rows());
    for (auto& site : *result.mutable_sites()) site.clear_flow();
    AddPublicWarnings(
        {PublicWarning("zero_weights", fit.weights(), weightless,
                       " rows have a weight of 0, and count as filtered out")},
        result.mutable_warnings());
  } else if (result.has_flow() && counted != fit.rows()) {
    ForgetFlow(result,
               absl::StrCat("the fit has ", fit.rows(), " rows instead of the ",
                            "expected ", counted, ": ",
                            result.sites().empty()
                                ? "its clients had other parts of data.train"
                                : "a site's data changed after the survey"));
  }
  // The fit has no term for the other categories if no row has one.
  auto& merges = *result.mutable_merged_categories();
  const auto is_empty = [&fit](const v1::Provenance::Merge& merge) {
    return std::ranges::none_of(fit.terms(), [&merge](const v1::FitTerm& term) {
      return absl::StrContains(term.r_name(), merge.column() + merge.into()) ||
             absl::StrContains(term.name(),
                               merge.column() + ": " + merge.into());
    });
  };
  merges.erase(std::remove_if(merges.begin(), merges.end(), is_empty),
               merges.end());
  return Revised(AsSurveyed(provenance), std::move(result));
}

std::string DifferentOutcomes(const v1::Provenance& provenance) {
  auto sites = SitesByOutcome(provenance);
  sites.erase("");
  if (sites.size() < 2) return "";
  return absl::StrCat(
      "the sites name different outcomes (", OutcomeText(provenance),
      "), which cannot be pooled; if they mean the same, read a "
      "site's file as csv:FILE,rename=OLD=NEW");
}

std::vector<std::string> ProvenanceText(const v1::Provenance& provenance) {
  std::vector<std::string> lines;
  const auto add = [&lines](const auto&... parts) {
    lines.push_back(absl::StrCat(parts...));
  };
  const auto either = [](const std::string& text, const char* otherwise) {
    return text.empty() ? otherwise : text;
  };
  add("Outcome: ", OutcomeText(provenance));
  add("Data set: ", either(provenance.dataset(), "not named"));
  for (const absl::string_view line : absl::StrSplit(
           provenance.sql(), absl::ByAnyChar("\r\n"), absl::SkipWhitespace()))
    add("SQL: ", line);
  add("Filter: ", either(provenance.where(), "none"));
  for (const v1::DerivedColumn& column : provenance.derive()) {
    if (column.name() != column.expression())
      add("Derived: ", column.name(), " = ", column.expression());
  }
  if (!provenance.formula().empty()) add("Formula: ", provenance.formula());
  for (const v1::Provenance::Spline& spline : provenance.splines()) {
    add("Knots: ", spline.column(), " at ",
        absl::StrJoin(spline.knots(), ", "));
  }
  add("Rows: ", FlowText(provenance));
  if (provenance.has_no_secure_sum())
    add("No secure sum: ", provenance.no_secure_sum());
  if (provenance.has_study() && provenance.flow().incomplete() > 0)
    add("Incomplete: rows with missing values, and any that a site has left "
        "out of the study");
  for (const Warning& warning : ProvenanceWarnings(provenance)) {
    // These three begin with a label of their own.
    const bool has_label = warning.code == kSiteLeftOut ||
                           warning.code == kColumnDropped ||
                           warning.code == kCategoriesMerged;
    // Nothing else has a meaning if the outcomes differ, so that comes first.
    lines.insert(
        warning.code == kDifferentOutcomes ? lines.begin() : lines.end(),
        absl::StrCat(has_label ? "" : "Warning: ", warning.text));
  }
  return lines;
}

Warnings ProvenanceWarnings(const v1::Provenance& provenance) {
  Warnings warnings;
  if (const std::string text = DifferentOutcomes(provenance); !text.empty()) {
    warnings.push_back(PublicWarning(kDifferentOutcomes, "", text));
  }
  for (const auto& site : provenance.omitted_sites()) {
    warnings.push_back(PrivateWarning(kSiteLeftOut, site.name(),
                                      "Left out: site ", site.name(),
                                      ", because ", site.reason()));
  }
  for (const auto& column : provenance.dropped_columns()) {
    warnings.push_back(PublicWarning(kColumnDropped, column.name(),
                                     "Dropped: column ", column.name(),
                                     ", because ", column.reason()));
  }
  for (const v1::Provenance::Merge& merge : provenance.merged_categories()) {
    warnings.push_back(PublicWarning(
        kCategoriesMerged, merge.column(), "Merged: ",
        merge.categories().empty() ? "any other categories"
                                   : absl::StrJoin(merge.categories(), ", "),
        " of column ", merge.column(), " into ", merge.into(), ", because ",
        merge.reason()));
  }
  for (Warning& warning : WarningsIn(provenance.warnings()))
    warnings.push_back(std::move(warning));
  std::vector<std::string> others;
  for (const v1::Provenance::Site& site : provenance.sites()) {
    if (std::ranges::count(provenance.intercept_sites(), site.name()) == 0)
      others.push_back(site.name());
  }
  if (!others.empty() && !provenance.intercept_sites().empty()) {
    warnings.push_back(PublicWarning(
        "mean_intercept", ListNames(others),
        "the model was fitted with intercept_per_site without ",
        ListNames(others),
        ", so the predictions there have the other sites' mean intercept"));
  }
  return warnings;
}

Json ProvenanceToJson(const v1::Provenance& provenance) {
  Json json = JsonOfMessage(provenance);
  json.Set("text", Json::Array(ProvenanceText(provenance)));
  return json;
}

std::string ProvenanceFileText(const v1::Provenance& provenance) {
  return ProvenanceToJson(provenance).ToString() + "\n";
}

absl::StatusOr<v1::Provenance> ProvenanceFromJson(const Json& json) {
  v1::Provenance provenance;
  if (MessageOfJson(WithCodedWarnings(json), &provenance)) return provenance;
  return absl::InvalidArgumentError(
      "the provenance has a value of the wrong type");
}

}  // namespace parley
