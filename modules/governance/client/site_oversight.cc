// Passes a session's runs through the site's approvals, gate and record.
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "client/session/hooks.h"
#include "common/base/status_macros.h"
#include "common/wire/query_hold.h"
#include "modules/governance/client/gate/gate.h"
#include "modules/governance/client/gate/site_gap.h"
#include "modules/governance/client/offer_review.h"
#include "modules/governance/client/requested_files.h"
#include "modules/governance/client/run_recorder.h"
#include "modules/tables/client/run_query.h"
#include "modules/tables/client/survey_job.h"
#include "modules/tables/survey/fit_gaps.h"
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
    if (!review_) RemoveCopiesIfIdle(options_.site, message);
  }

  void OnOffer(uint64_t offer, const v1::Registered& run) override {
    offered_ = run;
    query_.Follow(options_, offered_);
    review_.emplace(options_, offered_);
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
      if (awaits.ok() && awaits->empty()) {
        awaits = kQueryHold;
        if (!query_.running()) query_.Start(sequence_, [this] { Review(); });
      } else {
        query_.Cancel();
      }
      recorder_.SetRejection(review_->rejection());
      return session_.Post(session_event::Reviewed{
          reviewed_offer_, std::move(awaits), options_.wall_clock()});
    }
    if (review_->awaits_holds()) return PreviewRows(offered_);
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
    session_.Post(CheckOffer(reviewed_offer_));
  }

  void CancelReview() override {
    review_->Cancel();
    run_is_over_ = true;
  }

  std::unique_ptr<Admission> BeginReading(const v1::Registered& run) override {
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
  class Reading final : public Admission {
   public:
    Reading(SiteOversight* site, v1::RunRequest request)
        : site_(*site),
          offer_(site->reviewed_offer_),
          request_(std::move(request)) {}

    absl::StatusOr<TrainerFactory> AdmitTrainer(
        const SessionDriverOptions& options, const v1::Registered& run,
        const TrainerFactory& factory) override {
      holds_ =
          Admit(options, run.config(), RowReader::kTrainer, run.submitted_by());
      PARLEY_RETURN_IF_ERROR(holds_.status());
      return [&gate = site_.gate_, &factory](const v1::RunConfig& config,
                                             std::optional<int32_t> part) {
        return gate.Guard(factory(config, part));
      };
    }

    absl::StatusOr<v1::Surveyed> Answer(const v1::Survey& survey,
                                        RunPrivacy& privacy) override {
      const v1::RunConfig& config = survey.config();
      PARLEY_ASSIGN_OR_RETURN(const SessionDriverOptions options,
                              OptionsForRun(site_.options_, config));
      PARLEY_ASSIGN_OR_RETURN(holds_, Admit(options, config, RowReader::kSurvey,
                                            survey.submitted_by()));
      v1::Surveyed answer;
      const v1::SiteGap& gap = site_.gate_.gap();
      if (!gap.left_out()) {
        PARLEY_ASSIGN_OR_RETURN(
            answer,
            AnswerSurvey(survey, options, site_.gate_.threshold(), privacy));
      }
      if (!IsInPooledFit(gap))
        ApplyGap(gap, config.data(), *answer.mutable_summary());
      return answer;
    }

    Closure Finish() override {
      if (site_.options_.keeps_record) {
        DescribeFiles(request_);
        DescribeBudget(site_.options_, request_);
      }
      return [&site = site_, offer = offer_, holds = holds_,
              served = std::move(request_)]() mutable {
        site.recorder_.Serve(std::move(served));
        site.ReviewAfterReading(offer, holds);
      };
    }

   private:
    absl::StatusOr<Holds> Admit(const SessionDriverOptions& options,
                                const v1::RunConfig& config, RowReader reader,
                                const std::string& submitter) {
      PARLEY_RETURN_IF_ERROR(CheckReadable(options.site));
      return site_.gate_.Admit({options.own_data, options.site}, config, reader,
                               submitter);
    }

    SiteOversight& site_;
    const uint64_t offer_;
    v1::RunRequest request_;
    absl::StatusOr<Holds> holds_ = Holds();
  };

  session_event::Reviewed CheckOffer(uint64_t offer) {
    absl::StatusOr<std::string> awaits = review_->Check();
    recorder_.SetRejection(review_->rejection());
    if (awaits.ok() && awaits->empty())
      recorder_.SetApproved(review_->approved());
    return {offer, std::move(awaits), options_.wall_clock()};
  }

  void PreviewRows(const v1::Registered& registered) {
    const RowReader reader =
        registered.has_spec() ? RowReader::kTrainer : RowReader::kSurvey;
    session_.ReadRows([this, reader, config = registered.config(),
                       offer = reviewed_offer_]() -> Closure {
      const auto data =
          DataForRun(options_.site, options_.own_data, config, options_.name);
      Holds holds = data.ok() ? gate_.Preview(*data, config, reader) : Holds();
      return [this, offer, holds = std::move(holds)] {
        if (offer != reviewed_offer_ || stopped_)
          return session_.FinishIfQuiet();
        review_->SetHolds(holds);
        session_.Handle(CheckOffer(offer));
      };
    });
  }

  // Between the last review and the reading of the data, the data may have got
  // a new column, or another run may have used similar rows.
  void ReviewAfterReading(uint64_t offer, const absl::StatusOr<Holds>& holds) {
    if (!review_ || review_->awaits_holds()) return;
    if (offer == reviewed_offer_ && holds.ok()) review_->SetHolds(*holds);
    if (!review_->needs_approval()) return;
    session_.Step(CheckOffer(reviewed_offer_));
  }

  const SessionDriverOptions& options_;
  Session& session_;
  Sequence* const sequence_;
  Gate gate_;  // Only the work uses it.
  bool stopped_ = false;
  std::optional<OfferReview> review_;  // Of the latest offer.
  uint64_t reviewed_offer_ = 0;
  v1::Registered offered_;
  RunQuery query_;
  std::string converted_;     // The last result of VersionToConvert.
  bool run_is_over_ = false;  // For this client.
  RunRecorder recorder_{&options_};
};

}  // namespace

void GovernanceModule::AddTo(SessionHooks& hooks) {
  hooks.make_oversight = [](const SessionDriverOptions* options,
                            Oversight::Session* session,
                            Sequence* sequence) -> std::unique_ptr<Oversight> {
    return std::make_unique<SiteOversight>(options, session, sequence);
  };
}

}  // namespace parley
