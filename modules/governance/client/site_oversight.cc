// Passes a session's runs through the site's approvals, gate and record.
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "client/session/config_trainer.h"
#include "client/session/hooks.h"
#include "client/tasks/failure_marks.h"
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/wire/failure.h"
#include "common/wire/warnings.h"
#include "modules/governance/client/gate/gate.h"
#include "modules/governance/client/gate/site_gap.h"
#include "modules/governance/client/offer_review.h"
#include "modules/governance/client/requested_files.h"
#include "modules/governance/client/run_recorder.h"
#include "modules/tables/client/run_query.h"
#include "modules/tables/client/survey_job.h"
#include "modules/tables/survey/fit_gaps.h"
#include "modules/tables/survey/provenance.h"
#include "modules/tables/survey/table_warnings.h"
#include "tools/modules/table.h"

namespace parley {
namespace {

class SiteOversight final : public Oversight {
 public:
  SiteOversight(const SessionDriverOptions* options, Session* session,
                Sequence* sequence)
      : options_(*options),
        session_(*session),
        sequence_(sequence),
        gate_(options->row_history) {}

  void OnMessage(const v1::ServerMessage& message) override {
    if (!review_) return RemoveCopiesIfIdle(options_.site, message);
    if (message.has_task() || message.has_survey()) StopIfWithdrawn();
  }

  void OnOffer(uint64_t offer, const v1::Registered& run) override {
    offered_ = run;
    query_.Follow(options_, offered_);
    review_.emplace(options_, offered_);
    review_->SetDifferences(std::nullopt);
    recorder_.Expect(review_->request());
    reviewed_offer_ = offer;
  }

  // The data set's query runs first, then the rows are previewed, and then the
  // run is checked.
  void Review() override {
    if (stopped_) return session_.FinishIfQuiet();
    if (query_.running() || !query_.ready()) {
      auto awaits = query_.running() || query_.error().ok()
                        ? review_->CheckQuery()
                        : query_.error();
      if (review_->awaits_differences()) return ReadForPlan();
      const bool runs_query = awaits.ok() && awaits->empty();
      if (runs_query) {
        awaits = "running the query of its data set";
        if (!query_.running()) query_.Start(sequence_, [this] { Review(); });
      } else {
        query_.Cancel();
      }
      recorder_.SetRejection(review_->rejection());
      return PostVerdict({reviewed_offer_, std::move(awaits),
                          options_.wall_clock(), runs_query});
    }
    // The check reads the header, which must not delay the heartbeats.
    if (const std::string version = review_->needs_approval()
                                        ? VersionToConvert(review_->request())
                                        : "";
        version != converted_) {
      return session_.ReadRows(
          [this, version, request = review_->request()]() mutable -> Closure {
            DescribeFiles(request);
            return [this, version] {
              converted_ = version;
              Review();
            };
          });
    }
    if (review_->awaits_holds()) review_->FollowPlan();
    if (review_->awaits_differences()) return ReadForPlan();
    if (review_->awaits_holds()) return PreviewRows();
    session_event::Reviewed event = CheckOffer(reviewed_offer_);
    // A refusal must not wait for a reading, which follows the current task.
    if (!event.awaits.ok()) return PostVerdict(std::move(event));
    if (review_->awaits_holds() || review_->awaits_differences())
      return Review();
    // A trainer that was held is not made again, and so has yet to be recorded.
    if (is_held_ && event.awaits->empty()) return CommitHeld();
    PostVerdict(std::move(event));
  }

  void CancelReview() override {
    review_->Cancel();
    run_is_over_ = true;
  }

  std::unique_ptr<RowAdmission> BeginReading(
      const v1::Registered& run) override {
    v1::RunRequest request;
    if (options_.keeps_record) {
      request = review_ ? review_->request() : RequestFor(options_, run);
      recorder_.Expect(request);
    }
    return std::make_unique<Reading>(this, std::move(request));
  }

  bool Record(v1::ClientMessage& message, const v1::Tally* attached) override {
    return recorder_.Record(message, attached);
  }
  absl::Status RecordGossip(uint64_t bytes) override {
    return recorder_.RecordGossip(bytes);
  }

  void Stop() override {
    stopped_ = true;
    query_.Cancel();
  }
  bool TryEnd(bool may_return) override {
    if (query_.running()) return false;
    query_.End(/*keeps_copy=*/may_return && !run_is_over_);
    return true;
  }

 private:
  class Reading final : public RowAdmission {
   public:
    Reading(SiteOversight* site, v1::RunRequest request)
        : site_(*site),
          offer_(site->reviewed_offer_),
          request_(std::move(request)),
          decisions_(site->review_ ? site->review_->decisions()
                                   : SiteDecisions()) {}

    absl::StatusOr<TrainerFactory> AdmitTrainer(
        const SessionDriverOptions& options, const v1::Registered& run,
        const TrainerFactory& factory) override {
      holds_ =
          Admit(options, run.config(), RowReader::kTrainer, run.submitted_by());
      PARLEY_RETURN_IF_ERROR(holds_.status());
      is_last_ = true;
      // A script or a program of the site's own reads the rows by itself.
      const bool can_edit = options.table != nullptr &&
                            !options.trainer_features && !options.evaluate_only;
      return [this, &factory, &options, can_edit](const v1::RunConfig& config,
                                                  std::optional<int32_t> part)
                 -> absl::StatusOr<std::unique_ptr<Trainer>> {
        Gate& gate = site_.gate_;
        const TableSnapshot::Scope scope(gate.snapshot());
        const auto make = [&](const RowEdits& edits) {
          return edits.empty()
                     ? factory(config, part)
                     : MakeConfigTrainer(config, part, options.own_data,
                                         /*evaluate_only=*/false, options.name,
                                         edits);
        };
        auto trainer = can_edit ? gate.MakeGuarded(make)
                                : gate.Guard(make({}), options.evaluate_only);
        if (trainer.ok()) holds_ = gate.Commit();
        PARLEY_RETURN_IF_ERROR(holds_.status());
        return trainer;
      };
    }

    absl::StatusOr<v1::Surveyed> Answer(const v1::Survey& survey,
                                        RunPrivacy& privacy) override {
      const v1::RunConfig& config = survey.config();
      PARLEY_ASSIGN_OR_RETURN(const SessionDriverOptions options,
                              OptionsForRun(site_.options_, config));
      PARLEY_ASSIGN_OR_RETURN(holds_, Admit(options, config, RowReader::kSurvey,
                                            survey.submitted_by()));
      site_.has_sent_warnings_ = true;
      v1::Surveyed answer;
      const v1::SiteGap& gap = site_.gate_.gap();
      if (!gap.left_out()) {
        const TableSnapshot::Scope scope(site_.gate_.snapshot());
        PARLEY_ASSIGN_OR_RETURN(
            answer,
            AnswerSurvey(survey, options, site_.gate_.table(), privacy));
        PARLEY_ASSIGN_OR_RETURN(holds_, site_.gate_.Commit());
      }
      if (answer.has_summary() && site_.gate_.has_left_out_rare_persons()) {
        answer.mutable_summary()->set_rare_rows(site_.gate_.rare_rows());
        AddPublicWarnings(
            {PublicWarning(
                kRareRows, "",
                "left out a few rows with rare values, which the model could "
                "have revealed; they count as incomplete")},
            answer.mutable_summary()->mutable_warnings());
      }
      if (answer.has_summary() && site_.gate_.has_replaced_extreme_values()) {
        AddPublicWarnings(
            {PublicWarning(
                "edit", "",
                "replaced a few extreme or rare numbers, which the model "
                "could have revealed, by typical ones")},
            answer.mutable_summary()->mutable_warnings());
      }
      if (!IsInPooledFit(gap))
        ApplyGap(gap, config.data(), *answer.mutable_summary());
      return answer;
    }

    absl::StatusOr<Warnings> TableWarnings(
        const SessionDriverOptions& options,
        const v1::RunConfig& config) override {
      const TableSnapshot::Scope scope(site_.gate_.snapshot());
      Warnings warnings = site_.has_sent_warnings_
                              ? Warnings()
                              : WarningsForAnalyst(config, options);
      // The coordinator acts on such signs only in the survey, before the run.
      if (const absl::Status sign = RefuseBadData(warnings);
          !sign.ok() && !ChecksIn(config)) {
        return WithCause(Marked(sign, kPublicMark), v1::Cause::NO_ROWS);
      }
      const RowEdits& edits = site_.gate_.edits();
      if (edits.trains_on_all) {
        warnings.push_back(PublicWarning(
            "not_evaluated", "",
            "has too few rows to hold any out, so it trains on all of them",
            config.privacy().has_secure_sum()
                ? "; an evaluation needs three other sites for its secure sum"
                : ""));
      }
      if (!edits.constants.empty()) {
        warnings.push_back(PublicWarning(
            kCategoriesMerged, "",
            "trains without a few categories or other features, with which "
            "the model could have revealed a person"));
      }
      return warnings;
    }

    Closure Finish() override {
      if (site_.options_.keeps_record) {
        const TableSnapshot::Scope scope(site_.gate_.snapshot());
        DescribeFiles(request_);
        DescribeBudget(site_.options_, request_);
      }
      if (is_last_) site_.gate_.snapshot().FreeMemory();
      return [&site = site_, offer = offer_, holds = holds_,
              is_held = site_.gate_.is_held(),
              has_all = is_last_ &&
                        decisions_.choice != v1::SmallDifference::LEAVE_OUT,
              served = std::move(request_)]() mutable {
        site.recorder_.Serve(std::move(served));
        site.is_held_ = is_held;
        site.trains_on_all_ = has_all;
        site.ReviewAfterReading(offer, holds);
      };
    }

   private:
    absl::StatusOr<Holds> Admit(const SessionDriverOptions& options,
                                const v1::RunConfig& config, RowReader reader,
                                const std::string& submitter) {
      PARLEY_RETURN_IF_ERROR(CheckReadable(options.site));
      site_.gate_.SetDecisions(decisions_);
      return site_.gate_.Admit({options.own_data, options.site}, config, reader,
                               submitter);
    }

    SiteOversight& site_;
    const uint64_t offer_;
    v1::RunRequest request_;
    const SiteDecisions decisions_;
    bool is_last_ = false;  // No later question will read the table.
    absl::StatusOr<Holds> holds_ = Holds();
  };

  session_event::Reviewed CheckOffer(uint64_t offer) {
    absl::StatusOr<std::string> awaits =
        refusal_.ok() ? review_->Check() : refusal_;
    if (trains_on_all_ && review_->choice() == v1::SmallDifference::LEAVE_OUT) {
      awaits = Marked(absl::FailedPreconditionError(
                          "this site has changed which patients the study "
                          "includes; submit the run again"),
                      kPublicMark);
    }
    recorder_.SetRejection(review_->rejection());
    if (!awaits.ok()) review_->Cancel();
    if (awaits.ok() && awaits->empty())
      recorder_.SetApproved(review_->approved());
    return {offer, std::move(awaits), options_.wall_clock()};
  }

  // A run could take dozens of rounds before the next regular review.
  void StopIfWithdrawn() {
    if (stopped_ || !review_->needs_approval() || review_->awaits_holds() ||
        review_->awaits_differences() || verdict_.offer != reviewed_offer_ ||
        !Admits(verdict_)) {
      return;
    }
    if (auto verdict = CheckOffer(reviewed_offer_); !Admits(verdict))
      ApplyVerdict(std::move(verdict));
  }

  static bool Admits(const session_event::Reviewed& verdict) {
    return verdict.awaits.ok() && verdict.awaits->empty();
  }

  // The session always gets the latest verdict. Otherwise, a posted one could
  // lift a hold that a reading has found in the meantime.
  void PostVerdict(session_event::Reviewed verdict) {
    verdict_ = std::move(verdict);
    sequence_->Post([this] { session_.Handle(verdict_); });
  }
  void ApplyVerdict(session_event::Reviewed verdict) {
    verdict_ = std::move(verdict);
    session_.Step(verdict_);
  }

  // Runs `read` on the work, and then passes its result to `take` and continues
  // the review, unless the offer is gone.
  template <typename Read, typename Take>
  void ReadForReview(Read read, Take take) {
    session_.ReadRows([this, read, take, run = offered_,
                       decisions = review_->decisions(),
                       offer = reviewed_offer_]() -> Closure {
      gate_.SetDecisions(decisions);
      return [this, take, offer, result = read(run)] {
        if (offer != reviewed_offer_ || stopped_)
          return session_.FinishIfQuiet();
        take(result);
        Review();
      };
    });
  }

  void ReadForPlan() {
    ReadForReview(
        [this](const v1::Registered& run) {
          return FindDifferencesOfPlan(options_, run.config());
        },
        [this](const SmallDifferences& found) {
          review_->SetDifferences(found);
        });
  }

  void PreviewRows() {
    ReadForReview(
        [this](const v1::Registered& run) {
          const auto data = DataForRun(options_.site, options_.own_data,
                                       run.config(), options_.name);
          if (!data.ok()) return Holds();
          return gate_.Preview(
              *data, run.config(),
              run.has_spec() ? RowReader::kTrainer : RowReader::kSurvey,
              run.submitted_by());
        },
        [this](const Holds& holds) { review_->SetHolds(holds); });
  }

  void CommitHeld() {
    ReadForReview(
        [this](const v1::Registered&) {
          const absl::StatusOr<Holds> holds =
              gate_.is_held() ? gate_.Commit() : Holds();
          return std::pair(holds, gate_.is_held());
        },
        [this](const auto& result) {
          refusal_ = result.first.status();
          is_held_ = result.second;
          if (is_held_ && refusal_.ok()) review_->SetHolds(*result.first);
        });
  }

  // Between the last review and the reading of the data, the data may have got
  // a new column, or another run may have used similar rows.
  void ReviewAfterReading(uint64_t offer, const absl::StatusOr<Holds>& holds) {
    if (!review_) return;
    const session_event::Reviewed hold = {
        reviewed_offer_, "waiting for approval", options_.wall_clock()};
    if (review_->awaits_holds()) {
      // The offer or the decision on the plan has changed during the reading.
      if (offer == reviewed_offer_ || is_held_) ApplyVerdict(hold);
      return;
    }
    if (offer == reviewed_offer_ && holds.ok()) review_->SetHolds(*holds);
    if (!review_->needs_approval() && !is_held_) return;
    const session_event::Reviewed verdict = CheckOffer(reviewed_offer_);
    // Even if held rows are approved, the next review must record them first.
    const session_event::Reviewed recording = {
        reviewed_offer_, "checking its rows again", options_.wall_clock(),
        /*runs_query=*/true};
    ApplyVerdict(Admits(verdict) && is_held_ ? recording : verdict);
  }

  const SessionDriverOptions& options_;
  Session& session_;
  Sequence* const sequence_;
  bool has_sent_warnings_ = false;  // Only the work uses it.
  Gate gate_;                       // Only the work uses it.
  bool is_held_ = false;            // As Gate::is_held.
  absl::Status refusal_;            // Of a run whose hold has been approved.
  bool trains_on_all_ = false;      // A trainer exists, and leaves nobody out.
  bool stopped_ = false;
  std::optional<OfferReview> review_;  // Of the latest offer.
  uint64_t reviewed_offer_ = 0;
  session_event::Reviewed verdict_;
  v1::Registered offered_;
  RunQuery query_;
  std::string converted_;     // The last result of VersionToConvert.
  bool run_is_over_ = false;  // For this client.
  RunRecorder recorder_{&options_};
};

}  // namespace

void GovernanceModule::AddTo(SessionHooks& hooks) {
  hooks.add_built_in_rules = AddBuiltInRules;
  hooks.make_oversight = [](const SessionDriverOptions* options,
                            Oversight::Session* session,
                            Sequence* sequence) -> std::unique_ptr<Oversight> {
    return std::make_unique<SiteOversight>(options, session, sequence);
  };
}

}  // namespace parley
