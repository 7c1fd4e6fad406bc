// The survey at the coordinator: completes a run from the sites' columns.
#include "modules/tables/survey/survey.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/hooks.h"
#include "common/config/model_options.h"
#include "common/config/run_queries.h"
#include "common/config/survey_needs.h"
#include "common/config/workload.h"
#include "common/features/outliers.h"
#include "common/wire/failure.h"
#include "common/wire/protocol.h"
#include "common/wire/warnings.h"
#include "modules/tables/survey/data_warnings.h"
#include "modules/tables/survey/fit_gaps.h"
#include "modules/tables/survey/provenance.h"
#include "modules/tables/survey/questionnaire.h"
#include "modules/tables/survey/survey_provenance.h"
#include "modules/tables/survey/table_warnings.h"
#include "server/algorithms/cohort_selector.h"
#include "server/algorithms/hooks.h"
#include "server/algorithms/sums/inquiry.h"
#include "server/round/survey_machine.h"
#include "tools/modules/table.h"

namespace parley {
namespace {

bool ParseSummary(const v1::UpdateReady& answer, v1::DataSummary& summary) {
  const auto blob = answer.blobs().find(kSummaryBlob);
  return blob != answer.blobs().end() && summary.ParseFromString(blob->second);
}

// With local.newton.lacking, a summary does not have the variables that its
// site lacks. This adds them as columns without values.
absl::Status AddLackingColumns(const v1::Data& data,
                               std::vector<ClientSummary>& summaries) {
  google::protobuf::RepeatedPtrField<v1::SiteGap> gaps;
  for (auto& [client, summary] : summaries) {
    v1::SiteGap& gap = *gaps.Add();
    gap.set_site(client);
    for (const std::string& name : ColumnsToRead(data)) {
      if (std::ranges::count(summary.column(), name, &v1::ColumnSummary::name) >
          0)
        continue;
      gap.add_variables(name);
      summary.add_column()->set_name(name);
    }
    gap.set_left_out(summary.rows() == 0);
    gap.set_rows(gap.left_out() && gap.variables().empty());
  }
  return CheckAnyIsPooled(gaps, std::ssize(summaries));
}

absl::Status CheckRareRows(const Warnings& warnings, int64_t rows,
                           const v1::RowFlow& flow) {
  const auto rare = std::ranges::find(warnings, kRareRows, &Warning::code);
  const int64_t all = rows + flow.used() + flow.held_out();
  if (rare == warnings.end() || 20 * rows <= all) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      "the model would lack ", rows, " of ", all,
      " rows, which is more than a twentieth (", rare->text,
      "); list fewer columns in data.columns, or let the sites merge rare "
      "categories and classes with replace="));
}

// The summaries are kept by client, because an error has to name those that
// disagree. A run with `privacy` has only column names in them, and asks for
// the statistics as sums.
class Survey final : public Inquiry {
 public:
  Survey(const v1::RunConfig& config, Outbox* out)
      : config_(config), out_(*out), names_only_(ComparesColumns(config)) {}

  Terms terms() const override {
    return {.title = "survey",
            .calling = "collecting column names and statistics",
            .asking = "collecting column statistics",
            .unanswered = "the clients do not answer the survey",
            .min_clients = std::max(1, SurveyedClients(config_)),
            .patient = true};
  }

  absl::Status Admits(const v1::Register& client) const override {
    if (absl::c_linear_search(client.features(), kNoModulesFeature))
      core_clients_.insert(client.name());
    if (!absl::c_linear_search(client.kinds(), v1::TRAIN)) {
      return config_.has_gossip()
                 ? absl::FailedPreconditionError(
                       "a gossip run does not accept peers that only evaluate")
                 : absl::OkStatus();
    }
    if (names_only_ || absl::c_linear_search(client.kinds(), v1::SURVEY)) {
      return absl::OkStatus();
    }
    return absl::FailedPreconditionError(absl::StrCat(
        "this run starts by collecting column names and statistics, which this "
        "client does not support; ",
        absl::c_linear_search(client.features(), kNoModulesFeature)
            ? "it needs the module tables"
            : "use parley-client with --data, and not a trainer of your own"));
  }

  absl::Status CheckColumns(const v1::UpdateReady& answer) const override {
    v1::DataSummary summary;
    if (ParseSummary(answer, summary)) return absl::OkStatus();
    return absl::InvalidArgumentError(
        "invalid response from the client: its data summary (column names "
        "and statistics) is missing or unreadable");
  }

  // A client that knows no surveys does not wait for a comparison of names.
  bool IsSettled(const RollCall::Answers& answers) const override {
    return names_only_ && absl::c_any_of(answers, [this](const auto& answer) {
             return !answer.second.blobs().contains(kSummaryBlob) &&
                    !core_clients_.contains(answer.first);
           });
  }

  absl::Status Start(const RollCall::Answers& answers) override {
    summaries_.clear();
    site_warnings_.clear();
    rare_rows_ = 0;
    for (const auto& [name, answer] : answers) {
      summaries_.push_back({name, {}});
      ParseSummary(answer, summaries_.back().summary);
      site_warnings_[name] =
          WarningsOfSite(summaries_.back().summary.warnings());
      rare_rows_ += std::clamp<int64_t>(summaries_.back().summary.rare_rows(),
                                        0, INT32_MAX);
    }
    answered_ = 0;
    if (config_.local().newton().lacking() != 0) {
      PARLEY_RETURN_IF_ERROR(AddLackingColumns(config_.data(), summaries_));
    }
    questions_.reset();
    if (!config_.has_privacy() || (names_only_ && !SumsMagnitudes()))
      return absl::OkStatus();
    PARLEY_ASSIGN_OR_RETURN(questions_, MakeQuestionnaire(summaries_, config_));
    return absl::OkStatus();
  }

  bool done() const override { return !questions_ || !questions_->Question(); }

  SumQuestion Question() const override {
    return {questions_->Question()
                .value_or(v1::SurveyQuestion())
                .SerializeAsString(),
            "survey" + std::string(1, static_cast<char>('a' + answered_))};
  }

  bool NeedsSameSites() const override {
    return answered_ > 0 && !config_.privacy().has_dp();
  }

  // The questionnaire checks the sum.
  absl::Status Check(const v1::UpdateReady&) const override {
    return absl::OkStatus();
  }

  absl::Status Take(SiteSum sum) override {
    ++answered_;
    return questions_->Take(sum.tally, static_cast<int32_t>(sum.sites.size()));
  }

  absl::Status Finish(const std::vector<std::string>& sites,
                      const RollCall::Absences& absent,
                      v1::RunConfig& config) override {
    PARLEY_ASSIGN_OR_RETURN(const SurveyNotes notes,
                            ApplySurvey(summaries_, &config, questions_.get()));
    if (names_only_) questions_.reset();
    if (config_.model().has_custom()) {  // The survey has only counted rows.
      out_.Say(absl::StrCat(
          "starting the run: the noisy count gives privacy.dp.rows ",
          config.privacy().dp().rows()));
      return absl::OkStatus();
    }
    std::erase_if(summaries_, [&sites](const ClientSummary& one) {
      return !absl::c_binary_search(sites, one.client);
    });
    PARLEY_RETURN_IF_ERROR(Record(absent, config, notes));
    out_.Say(ComparesColumns(config)
                 ? "starting the run without comparing column names, because a "
                   "client's data has no column names (set data.columns to "
                   "require them)"
                 : absl::StrCat("starting the run: the clients' data has ",
                                config.model().features(), " features"));
    return absl::OkStatus();
  }

 private:
  // Returns whether a comparison of names is followed by a sum, of which only
  // the magnitudes mean anything.
  bool SumsMagnitudes() const {
    const auto has_table = [](const ClientSummary& one) {
      return !one.summary.column().empty();
    };
    return config_.privacy().has_secure_sum() && !config_.privacy().has_dp() &&
           ComparesUnits(config_) && !ChecksIn(config_) &&
           absl::c_all_of(summaries_, has_table);
  }

  // Logs what the survey has found, and writes it to the run's folder. Fails
  // instead if that is a strong sign of bad data.
  absl::Status Record(const RollCall::Absences& absent,
                      const v1::RunConfig& completed,
                      const SurveyNotes& notes) {
    v1::Provenance provenance = SurveyProvenance(
        {summaries_, questions_.get(), config_, completed, notes});
    for (const auto& [name, refusal] : absent) {
      Omit(name, refusal.value_or("it did not complete the survey"),
           provenance.add_omitted_sites());
    }
    Warnings warnings = SurveyWarnings(summaries_, completed);
    for (Warning& warning : WarningsOfSites(site_warnings_))
      warnings.push_back(std::move(warning));
    if (questions_ != nullptr && !summaries_.empty()) {
      std::string outcome = DurationColumnOf(completed.model());
      if (outcome.empty() &&
          TargetKindOf(completed.model()) == TargetKind::kReal)
        outcome = summaries_.front().summary.outcome();
      std::ranges::move(questions_->Doubts(outcome),
                        std::back_inserter(warnings));
    }
    std::vector<std::string> unnamed;
    for (const auto& [client, summary] : summaries_) {
      if (summary.column().empty()) unnamed.push_back(client);
    }
    if (const auto& columns = completed.data().columns();
        names_only_ && !unnamed.empty() && !columns.empty()) {
      warnings.push_back(PublicWarning(
          "column_order", ListNames(unnamed),
          Printable(
              absl::StrCat("the data of ", ListNames(unnamed),
                           " has no column names, so the model is wrong unless "
                           "its features "
                           "are in this order, which data.columns can change: ",
                           absl::StrJoin(columns, ", ")),
              2000)));
    }
    if (const std::string text = DifferentOutcomes(provenance); !text.empty())
      warnings.push_back(
          PublicWarning(kDifferentOutcomes, "", Printable(text, 2000)));
    absl::Status usable = RefuseBadData(warnings);
    if (usable.ok())
      usable = CheckRareRows(warnings, rare_rows_, provenance.flow());
    // With this cause, the run ends instead of waiting for other clients.
    if (!usable.ok()) return WithCause(std::move(usable), v1::Cause::NO_ROWS);
    AddPublicWarnings(warnings, provenance.mutable_warnings());
    for (const Warning& note : notes.warnings) out_.Warn(note.text);
    for (const Warning& warning : warnings) out_.Warn(warning.text);
    out_.Add(
        effect::WriteResult{kProvenanceFile, ProvenanceFileText(provenance)});
    return absl::OkStatus();
  }

  const v1::RunConfig& config_;
  Outbox& out_;
  const bool names_only_;
  mutable std::set<std::string> core_clients_;
  std::map<std::string, Warnings> site_warnings_;
  int64_t rare_rows_ = 0;
  std::vector<ClientSummary> summaries_;
  std::unique_ptr<Questionnaire> questions_;  // It may be null.
  int answered_ = 0;
};

std::unique_ptr<Inquiry> MakeSurvey(const v1::RunConfig& config, Outbox* out) {
  const bool needed =
      HasModel(config) && (!ClientsDescribe(config) || NeedsSurvey(config) ||
                           ComparesColumns(config));
  return needed ? std::make_unique<Survey>(config, out) : nullptr;
}

}  // namespace

void TablesModule::AddTo(ServerHooks& hooks) {
  hooks.inquiries.push_back(MakeSurvey);
}

}  // namespace parley
