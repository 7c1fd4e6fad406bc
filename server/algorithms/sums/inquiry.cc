#include "server/algorithms/sums/inquiry.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/features/rules/validate.h"
#include "common/features/run_gossip.h"
#include "common/wire/failure.h"
#include "common/wire/protocol.h"
#include "server/algorithms/attendance.h"
#include "server/algorithms/cohort_selector.h"
#include "server/algorithms/sums/sum_series.h"

namespace parley {
namespace {

ProgramStep Fail(const absl::Status& status) {
  return step::End{v1::FAILED, std::string(status.message())};
}

// The preparation counts the rows of all surveyed sites, so all of them must be
// peers, even if the run asked for fewer.
absl::Status MakePeersOf(int32_t sites, v1::RunConfig* config) {
  if (!config->has_gossip() || config->data().has_train() ||
      config->has_loop() || sites <= config->data().partition().parts()) {
    return absl::OkStatus();
  }
  if (config->cohort().min() == config->data().partition().parts())
    config->mutable_cohort()->set_min(sites);  // The run still needs them all.
  config->mutable_data()->mutable_partition()->set_parts(sites);
  const absl::Status fits = CheckRun(*config);
  return fits.ok() ? fits : TakesAllSitesError(fits, sites);
}

class InquiryProgram final : public RoundProgram {
 public:
  InquiryProgram(std::vector<std::unique_ptr<Inquiry>> inquiries,
                 const v1::RunConfig& config, RoundContext* context)
      : inquiries_(std::move(inquiries)), config_(config), context_(*context) {
    Advance();
  }

  absl::Status Admits(const v1::Register& client) const override {
    for (const std::unique_ptr<Inquiry>& inquiry : inquiries_) {
      PARLEY_RETURN_IF_ERROR(inquiry->Admits(client));
    }
    return absl::OkStatus();
  }

  ProgramStep Begin(Round& round) override {
    round.number = 0;
    round.record.Clear();
    if (inquiry_ == nullptr) return Leave(config_, /*started=*/true);
    if (sums_ == 0) return CallRoll(round);
    if (inquiry_->done()) {
      absl::StatusOr<ProgramStep> last = Finish(round, /*started=*/true);
      return last.ok() ? *std::move(last) : Fail(last.status());
    }
    const Attendance sites = Attending();
    if (sites.suffices()) return AskQuestion(sites.present());
    if (!config_.has_privacy()) return CallRoll(round);
    return sites.Wait(absl::StrCat(terms_.asking, ": waiting for ",
                                   NameSome(sites.missing()), ", because ",
                                   SameSitesRule()));
  }

  ProgramStep AfterPhase(Round& round, const PhaseOutcome& outcome) override {
    if (outcome.hopeless && (series_ || !terms_.patient)) {
      return step::End{
          v1::FAILED,
          absl::StrCat(terms_.unanswered, ": ", outcome.last_failure),
          outcome.last_cause};
    }
    if (!series_) {
      roll_call_->AfterPhase(round);
      if (!config_.has_privacy()) return Begin(round);
    } else if (outcome.complete) {
      if (const absl::Status taken = TakeSum(round); !taken.ok()) {
        return Fail(taken);
      }
    }
    // A sum must come from Begin. If it fails, it is then planned again here,
    // and is not repeated without some of its sites.
    return step::Wait{.reason = series_ ? terms_.asking : terms_.calling,
                      .until = context_.out.now};
  }

 private:
  // Turns to the next inquiry, if there is one.
  void Advance() {
    inquiry_ = next_ < inquiries_.size() ? inquiries_[next_++].get() : nullptr;
    sums_ = 0;
    series_.reset();
    if (inquiry_ == nullptr) return;
    terms_ = inquiry_->terms();
    roll_call_.emplace(&context_, terms_.min_clients);
  }

  ProgramStep Leave(v1::RunConfig config, bool started) const {
    if (!HasModel(config)) {
      return step::End{v1::FINISHED, "the data is described"};
    }
    step::HandOver next = {std::move(config), started};
    const Misfits& misfits = context_.registry.misfits();
    for (const auto& [name, reason] : misfits.refusals()) {
      if (!misfits.Holds(name)) next.declined.push_back(name);
    }
    return next;
  }

  step::RunPhase PhaseFor(std::vector<std::string> members) const {
    step::RunPhase phase;
    phase.name = "survey";
    phase.title = terms_.title;
    phase.activity = "reading its data";
    phase.task.set_kind(v1::SURVEY);
    phase.max_blob_bytes = kMaxControlBytes;
    phase.policy.needed = static_cast<int32_t>(members.size());
    phase.members = std::move(members);
    if (const double seconds = config_.cohort().deadline_seconds();
        seconds > 0) {
      phase.policy.time_limit = absl::Seconds(seconds);
      phase.policy.deadline = context_.out.now + phase.policy.time_limit;
    }
    return phase;
  }

  ProgramStep CallRoll(Round& round) {
    sums_ = 0;
    series_.reset();
    if (auto pending = roll_call_->Pending(); !pending.empty()) {
      if (auto wait = Gather()) return *std::move(wait);
      step::RunPhase phase = PhaseFor(std::move(pending));
      phase.task.set_question(terms_.roll_call);
      phase.check = [this](v1::UpdateReady& answer) {
        return inquiry_->CheckColumns(answer);
      };
      roll_call_->Collect(phase);
      return phase;
    }
    const int32_t missing = roll_call_->Missing();
    if (inquiry_->IsSettled(roll_call_->answers())) {
      return StartOrWait(round, /*started=*/missing <= 0);
    }
    if (missing <= 0 && !roll_call_->answers().empty()) {
      if (auto wait = AwaitExpected(context_, 1)) return *std::move(wait);
      if (terms_.awaits_holders &&
          !context_.registry.misfits().HoldsText().empty()) {
        return step::Wait{.reason = terms_.calling};
      }
      // A site that holds the run in the middle leaves it, and only then says
      // why.
      const absl::Time until = context_.gone_at + Phase::kPatience;
      const int64_t known = static_cast<int64_t>(context_.registry.size()) +
                            context_.registry.misfits().Unwilling();
      if (terms_.awaits_holders && known < config_.cohort().expected() &&
          context_.gone_at > context_.begun_at && context_.out.now < until)
        return step::Wait{.reason = terms_.calling, .until = until};
      return StartOrWait(round, /*started=*/true);
    }
    conflict_since_ = absl::InfiniteFuture();
    if (roll_call_->RetryLate()) return CallRoll(round);
    const int32_t awaited = std::max(1, missing);
    return step::Wait{
        .reason = absl::StrCat(terms_.calling, ": waiting for ", awaited,
                               " more client", awaited == 1 ? "" : "s",
                               AwaitedText(context_), " (the run needs ",
                               terms_.min_clients, ")"),
        .awaited = awaited};
  }

  // A client that joins during a phase waits for its end. So if more clients
  // are expected, the first one is not asked at once, and all read together.
  std::optional<step::Wait> Gather() {
    constexpr absl::Duration kGatherTime = absl::Milliseconds(250);
    gather_until_ = std::min(gather_until_, context_.out.now + kGatherTime);
    if (context_.out.now >= gather_until_) return std::nullopt;
    std::optional<step::Wait> wait = AwaitExpected(context_, 1);
    if (wait) wait->until = gather_until_;
    return wait;
  }

  // If the answers to the roll call conflict, other answers may still come.
  ProgramStep StartOrWait(Round& round, bool started) {
    if (roll_call_->TakeChange() || conflict_.empty()) {
      conflict_.clear();
      absl::StatusOr<ProgramStep> next = Start(round, started);
      if (next.ok()) {
        conflict_since_ = absl::InfiniteFuture();
        return *std::move(next);
      }
      // Sites keep their rows, but a fleet has other devices.
      const bool is_final =
          CauseOf(next.status()).code() == v1::Cause::NO_ROWS &&
          !ChecksIn(config_);
      // No site will return with other files than those that the run names.
      const bool has_own_files = !config_.site_files().empty();
      if (!terms_.patient || is_final || has_own_files)
        return Fail(next.status());
      conflict_ = std::string(next.status().message());
      context_.out.Warn(conflict_);
    }
    conflict_since_ = std::min(conflict_since_, context_.out.now);
    const absl::Time until =
        conflict_since_ + context_.registry.misfits().patience();
    if (context_.out.now >= until) return step::End{v1::FAILED, conflict_};
    return step::Wait{
        .reason = conflict_, .clients_conflict = true, .until = until};
  }

  absl::StatusOr<ProgramStep> Start(Round& round, bool started) {
    PARLEY_RETURN_IF_ERROR(inquiry_->Start(roll_call_->answers()));
    std::vector<std::string> sites;
    for (const auto& [name, answer] : roll_call_->answers()) {
      sites.push_back(name);
    }
    series_.emplace(inquiry_, sites);
    quorum_ = roll_call_->Quorum();
    if (inquiry_->done()) return Finish(round, started);
    return AskQuestion(std::move(sites));
  }

  std::string SameSitesRule() const {
    return absl::StrCat("the ", terms_.title,
                        " must end with the clients that it began with");
  }

  int32_t Needed() const {
    // If a site leaves, the roll call decides whether to wait for it.
    return inquiry_->NeedsSameSites() || terms_.awaits_holders
               ? static_cast<int32_t>(series_->sites().size())
               : quorum_;
  }

  Attendance Attending() const {
    return {series_->sites(), Needed(), context_.registry};
  }

  step::RunPhase AskQuestion(std::vector<std::string> sites) {
    step::RunPhase phase = PhaseFor(std::move(sites));
    phase.policy.quorum = phase.policy.enough = Needed();
    phase.policy.wait = config_.has_privacy();
    phase.policy.impatient = true;
    phase.same_clients = inquiry_->NeedsSameSites();
    phase.purpose = series_->AddQuestion(phase);
    return phase;
  }

  absl::Status TakeSum(const Round& round) {
    PARLEY_ASSIGN_OR_RETURN(
        SiteSum sum,
        series_->Close(round, v1::SURVEY,
                       inquiry_->NeedsSameSites() ? SameSitesRule() : ""));
    quorum_ = std::min(quorum_, static_cast<int32_t>(sum.sites.size()));
    ++sums_;
    return inquiry_->Take(std::move(sum));
  }

  absl::StatusOr<ProgramStep> Finish(Round& round, bool started) {
    const std::vector<std::string>& sites = series_->sites();
    v1::RunConfig config = config_;
    PARLEY_RETURN_IF_ERROR(
        inquiry_->Finish(sites, roll_call_->Without(sites), config));
    if (next_ < inquiries_.size()) {
      Advance();
      return Begin(round);
    }
    PARLEY_RETURN_IF_ERROR(
        MakePeersOf(static_cast<int32_t>(sites.size()), &config));
    for (const auto& [name, answer] : roll_call_->answers()) {
      v1::TaskOutcome& outcome = *round.record.add_outcomes();
      outcome.set_client(name);
      outcome.set_kind(v1::SURVEY);
      outcome.set_counted(std::ranges::binary_search(sites, name));
    }
    return Leave(std::move(config), started);
  }

  const std::vector<std::unique_ptr<Inquiry>> inquiries_;
  const v1::RunConfig& config_;
  RoundContext& context_;
  size_t next_ = 0;
  absl::Time gather_until_ = absl::InfiniteFuture();

  // The current inquiry.
  Inquiry* inquiry_ = nullptr;
  Inquiry::Terms terms_ = {};
  std::optional<RollCall> roll_call_;
  std::string conflict_;  // Why the answers to the roll call do not fit.
  absl::Time conflict_since_ = absl::InfiniteFuture();
  std::optional<SumSeries> series_;  // It is empty during the roll call.
  int32_t quorum_ = 1;
  int sums_ = 0;
};

}  // namespace

std::unique_ptr<RoundProgram> MakeInquiryProgram(
    std::vector<std::unique_ptr<Inquiry>> inquiries,
    const v1::RunConfig& config, RoundContext* context) {
  return std::make_unique<InquiryProgram>(std::move(inquiries), config,
                                          context);
}

}  // namespace parley
