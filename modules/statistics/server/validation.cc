// describe.validation: asks the sites for its sums, and writes
// description.json.
#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/wire/warnings.h"
#include "modules/statistics/description/description_counts.h"
#include "modules/statistics/rules/workloads.h"
#include "modules/statistics/server/inquiries.h"
#include "modules/statistics/validation/validation_result.h"
#include "modules/tables/survey/provenance.h"
#include "modules/tables/survey/table_warnings.h"
#include "parley/v1/survey.pb.h"

namespace parley {
namespace {

class ValidationInquiry final : public Inquiry {
 public:
  ValidationInquiry(const v1::RunConfig& config, Outbox* out)
      : config_(config), out_(*out), validator_(NewValidator()) {}

  Terms terms() const override {
    return {.title = "validation",
            .calling = "validating the predictions",
            .asking = "validating the predictions",
            .unanswered = "the clients do not validate the predictions",
            .roll_call = AsSurveyQuestion({}),
            .min_clients = config_.cohort().min()};
  }

  // The run's capabilities say which clients can take part.
  absl::Status Admits(const v1::Register&) const override {
    return absl::OkStatus();
  }

  absl::Status CheckColumns(const v1::UpdateReady& answer) const override {
    if (answer.blobs().contains(kValidationBlob)) return absl::OkStatus();
    return absl::InvalidArgumentError(
        "a validation needs a client that reads a table and names its outcome");
  }

  absl::Status Start(const RollCall::Answers& answers) override {
    validator_ = NewValidator();
    by_site_.clear();
    site_warnings_.clear();
    for (const auto& [name, answer] : answers) {
      PARLEY_RETURN_IF_ERROR(CheckColumns(answer));
      if (int64_t rows = 0;
          answer.blobs().contains(kBlockRowsBlob) &&
          absl::SimpleAtoi(answer.blobs().at(kBlockRowsBlob), &rows))
        validator_.FixBlocks(rows);
      site_warnings_[name] = WarningsOfSite(answer.warnings());
      sites_[name].set_name(name);
      sites_[name].set_outcome(Printable(answer.blobs().at(kValidationBlob)));
    }
    return absl::OkStatus();
  }

  bool done() const override { return validator_.done(); }
  bool NeedsSameSites() const override { return step() > 1; }

  SumQuestion Question() const override {
    return {AsSurveyQuestion(validator_.question()),
            absl::StrCat("validation", step()),
            /*keeps_answers=*/HasSiteMeasures()};
  }

  absl::Status Check(const v1::UpdateReady& answer) const override {
    v1::SiteValidation measures;
    if (HasSiteMeasures() &&
        !(answer.blobs().contains(kValidationBlob) &&
          measures.ParseFromString(answer.blobs().at(kValidationBlob)))) {
      return absl::InvalidArgumentError(
          "the site's own measures are missing or invalid");
    }
    return SumsOf(answer).status();
  }

  absl::Status Take(SiteSum sum) override {
    for (const auto& [name, answer] : sum.answers) {
      PARLEY_ASSIGN_OR_RETURN(const ValidationSums own, SumsOf(answer));
      *sites_[name].mutable_flow() = FlowOf(own);
      (void)by_site_[name].ParseFromString(answer.blobs().at(kValidationBlob));
    }
    PARLEY_ASSIGN_OR_RETURN(
        const ValidationSums sums,
        ValidationOfTally(validator_.settings(), validator_.question(),
                          sum.tally));
    flow_ = FlowOf(sums);
    return validator_.Take(sums);
  }

  absl::Status Finish(const std::vector<std::string>& sites,
                      const RollCall::Absences& absent,
                      v1::RunConfig&) override {
    v1::Provenance provenance = ProvenanceOf(config_);
    *provenance.mutable_flow() = flow_;
    for (const std::string& name : sites)
      *provenance.add_sites() = sites_[name];
    for (const auto& [name, refusal] : absent) {
      Omit(name,
           refusal ? "it cannot take part: " + *refusal
                   : "it left or did not answer",
           provenance.add_omitted_sites());
    }
    CombineSites(&provenance);
    WarnOfIncompleteRows(provenance);
    AddPublicWarnings(WarningsOfSites(site_warnings_),
                      provenance.mutable_warnings());
    Json result = Json::Object();
    result.Set("version", 1)
        .Set("sites", Json::Array(sites))
        .Set("provenance", ProvenanceToJson(provenance))
        .Set("validation", ValidationResult(validator_, by_site_));
    out_.Add(effect::WriteResult{kDescriptionFile, result.ToString() + "\n"});
    out_.Say("validated the predictions; parley describe prints the result");
    return absl::OkStatus();
  }

 private:
  static std::string AsSurveyQuestion(const v1::ValidationQuestion& question) {
    v1::SurveyQuestion asked;
    asked.set_validation(question.SerializeAsString());
    return asked.SerializeAsString();
  }

  static v1::RowFlow FlowOf(const ValidationSums& sums) {
    v1::RowFlow flow;
    flow.set_used(std::llround(sums.totals[ValidationSums::kRows]));
    flow.set_filtered_out(
        std::llround(sums.totals[ValidationSums::kFilteredOut]));
    flow.set_incomplete(std::llround(sums.totals[ValidationSums::kIncomplete]));
    flow.set_offered(flow.used() + flow.filtered_out() + flow.incomplete());
    return flow;
  }

  // A site that codes a category differently loses those rows' predictions.
  static void WarnOfIncompleteRows(v1::Provenance& provenance) {
    const auto warn = [&](const v1::RowFlow& flow, const std::string& where) {
      const int64_t selected = flow.used() + flow.incomplete();
      if (20 * flow.incomplete() <= selected) return;
      AddPublicWarnings(
          {PublicWarning(
              "incomplete_rows", "", flow.incomplete(), " of the ", selected,
              " rows", where,
              " are not validated, because they lack a value or have "
              "a category or stratum that the model does not know")},
          provenance.mutable_warnings());
    };
    for (const auto& site : provenance.sites())
      warn(site.flow(), " at " + site.name());
    if (std::ranges::none_of(provenance.sites(),
                             &v1::Provenance::Site::has_flow))
      warn(provenance.flow(), "");
  }

  Validator NewValidator() const {
    return {config_.describe().validation(), config_.describe().min_rows()};
  }
  uint32_t step() const { return validator_.question().step(); }
  bool HasSiteMeasures() const {
    return step() == 1 && !config_.privacy().has_secure_sum();
  }

  absl::StatusOr<ValidationSums> SumsOf(const v1::UpdateReady& answer) const {
    PARLEY_ASSIGN_OR_RETURN(const Tally tally,
                            Tally::FromProto(answer.tally()));
    return ValidationOfTally(validator_.settings(), validator_.question(),
                             tally);
  }

  const v1::RunConfig& config_;
  Outbox& out_;
  Validator validator_;
  std::map<std::string, Warnings> site_warnings_;
  MeasuresBySite by_site_;
  std::map<std::string, v1::Provenance::Site> sites_;
  v1::RowFlow flow_;
};

}  // namespace

std::unique_ptr<Inquiry> MakeValidation(const v1::RunConfig& config,
                                        Outbox* out) {
  if (!Validates(config)) return nullptr;
  return std::make_unique<ValidationInquiry>(config, out);
}

}  // namespace parley
