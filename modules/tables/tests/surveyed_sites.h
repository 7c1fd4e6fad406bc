// Sites with CSV files, and their surveys without a network.
#ifndef PARLEY_MODULES_TABLES_TESTS_SURVEYED_SITES_H_
#define PARLEY_MODULES_TABLES_TESTS_SURVEYED_SITES_H_

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cmath>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/features/dp_plan.h"
#include "common/privacy/noise.h"
#include "common/setup/load.h"
#include "modules/tables/survey/dp_counts.h"
#include "modules/tables/survey/secure_survey.h"
#include "modules/tables/survey/survey.h"
#include "modules/tables/survey/survey_provenance.h"
#include "tests/support/status_matchers.h"
#include "tests/support/warning_texts.h"
#include "tests/unit/data/temp_files.h"

namespace parley {

class SurveyedSites : public testing::Test {
 protected:
  static absl::StatusOr<v1::RunConfig> TryLoad(const std::string& text) {
    return LoadRunText(text +
                           " local { gd {} step_size { initial: 1 } } "
                           "cohort { min: 3 } stop { rounds: 1 }",
                       "x.textproto");
  }
  static v1::RunConfig Load(const std::string& text) {
    const auto config = TryLoad(text);
    EXPECT_OK(config);
    return config.value_or(v1::RunConfig());
  }

  // Returns the site's --data.
  std::string AddSite(const std::string& csv) {
    const std::string name = absl::StrCat("site", sites_.size(), ".csv");
    return sites_.emplace_back(
        absl::StrCat("csv:", files_.Write(name, csv), ",target=y"));
  }

  // Runs the survey that `config` asks for. Each site adds all of the noise.
  absl::StatusOr<v1::RunConfig> Survey(v1::RunConfig config) {
    std::vector<ClientSummary> clients;
    for (const std::string& site : sites_) {
      PARLEY_ASSIGN_OR_RETURN(const auto all, SummarizeOwn(site, config));
      clients.push_back({absl::StrCat("site", clients.size()),
                         config.has_privacy() ? WithoutStatistics(all) : all});
    }
    std::unique_ptr<Questionnaire> questionnaire;
    questions_.clear();
    if (config.has_privacy()) {
      PARLEY_ASSIGN_OR_RETURN(questionnaire,
                              MakeQuestionnaire(clients, config));
      while (const auto question = questionnaire->Question()) {
        questions_.push_back(*question);
        std::optional<Tally> sum;
        for (const std::string& site : sites_) {
          PARLEY_ASSIGN_OR_RETURN(Tally one, Answer(site, config, *question));
          sum ? sum->Add(one) : (void)sum.emplace(one);
        }
        PARLEY_RETURN_IF_ERROR(questionnaire->Take(*sum, sites_.size()));
      }
    }
    const v1::RunConfig asked = config;
    PARLEY_ASSIGN_OR_RETURN(const SurveyNotes notes,
                            ApplySurvey(clients, &config, questionnaire.get()));
    notes_ = TextsOf(notes.warnings);
    for (const auto& [column, reason] : notes.dropped)
      notes_.push_back(absl::StrCat(column, " is dropped: ", reason));
    provenance_ =
        SurveyProvenance({clients, questionnaire.get(), asked, config, notes});
    summaries_ = clients;
    return config;
  }

  TempFiles files_;
  std::vector<std::string> sites_;
  std::vector<v1::SurveyQuestion> questions_;  // Of the latest survey.
  std::vector<std::string> notes_;
  std::vector<ClientSummary> summaries_;
  v1::Provenance provenance_;

 private:
  absl::StatusOr<Tally> Answer(const std::string& site,
                               const v1::RunConfig& config,
                               const v1::SurveyQuestion& question) {
    if (!config.privacy().has_dp()) {
      return TallySummary(question, *SummarizeOwn(site, config));
    }
    PARLEY_ASSIGN_OR_RETURN(const auto exact, CountOwn(site, config, question));
    const double multiplier =
        SurveyBudgetOf(config).noise_multiplier / std::sqrt(question.share());
    Tally noised;
    for (const auto& [name, entry] : exact.counts.entries()) {
      std::vector<int64_t> counts = exact.counts.Counts(name);
      NoiseCounts({exact.clip_norm, multiplier}, random_,
                  absl::MakeSpan(counts));
      noised.SetCounts(name, counts);
    }
    return noised;
  }

  KeyStream random_{std::string(kKeyBytes, 'k'), "test"};
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_TESTS_SURVEYED_SITES_H_
