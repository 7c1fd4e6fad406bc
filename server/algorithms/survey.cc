#include "server/algorithms/survey.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/features/rules/wanted_clients.h"
#include "common/statistics/provenance.h"
#include "common/survey/data_warnings.h"
#include "common/survey/survey.h"
#include "common/survey/survey_provenance.h"
#include "common/wire/protocol.h"
#include "server/algorithms/cohort_selector.h"
#include "server/algorithms/survey_questions.h"
#include "server/round/survey_machine.h"

namespace parley {
namespace {

// Collects the summaries by client. They are combined only when all are there,
// because an error has to name the clients that disagree.
class SummaryCollector final : public Accumulator {
 public:
  absl::Status Accumulate(const v1::UpdateReady& answer) override {
    const auto& blobs = answer.blobs();
    ClientSummary summary{answer.task().client(), {}};
    if (!blobs.contains(kSummaryBlob) ||
        !summary.summary.ParseFromString(blobs.at(kSummaryBlob))) {
      return absl::InvalidArgumentError(
          "invalid response from the client: its data summary (column names "
          "and statistics) is missing or unreadable");
    }
    summaries_.push_back(std::move(summary));
    return absl::OkStatus();
  }
  std::vector<ClientSummary> Take() { return std::exchange(summaries_, {}); }

 private:
  std::vector<ClientSummary> summaries_;
};

class SurveyProgram final : public RoundProgram {
 public:
  SurveyProgram(const v1::RunConfig& config, RoundContext* context)
      : config_(config),
        context_(*context),
        min_(std::max(1, SurveyedClients(config))),
        names_only_(ComparesColumns(config)) {}

  absl::Status Admits(const v1::Register& client) const override {
    if (!absl::c_linear_search(client.kinds(), v1::TRAIN)) {
      return config_.has_gossip()
                 ? absl::FailedPreconditionError(
                       "a gossip run does not accept peers that only evaluate")
                 : absl::OkStatus();
    }
    if (names_only_ || absl::c_linear_search(client.kinds(), v1::SURVEY)) {
      return absl::OkStatus();
    }
    return absl::FailedPreconditionError(
        "this run starts by collecting column names and statistics, which this "
        "client does not support; use parley-client 0.2 or later");
  }

  ProgramStep Begin(Round& round) override {
    round.number = 0;
    round.record.Clear();
    if (questions_ && questions_->started()) return AskQuestions(round);
    questions_.reset();
    // An answer holds as long as the process that gave it is registered.
    changed_ |= 0 < std::erase_if(answers_, [this](const auto& answer) {
                  const Client* client = context_.registry.Find(answer.first);
                  return client == nullptr ||
                         client->incarnation != answer.second.incarnation;
                });
    std::vector<std::string> pending;
    for (const std::string& name : context_.pool.Sorted()) {
      if (answers_.contains(name) || late_.contains(name)) continue;
      const Client& client = *context_.registry.Find(name);
      if (client.Can(v1::SURVEY)) {
        pending.push_back(name);
      } else {  // It has no column names to compare.
        answers_[name].incarnation = client.incarnation;
        changed_ = true;
      }
    }
    if (!pending.empty()) {
      if (auto wait = Gather()) return *std::move(wait);
      return Ask(std::move(pending));
    }

    const int32_t missing = Needed() - Present();
    // A client without column names does not wait for a comparison of names.
    const bool unnamed =
        names_only_ && absl::c_any_of(answers_, [](const auto& answer) {
          return answer.second.summary.column().empty();
        });
    if (!answers_.empty() && (missing <= 0 || unnamed)) {
      if (auto wait = AwaitExpected(context_, 1); wait && !unnamed) {
        return *std::move(wait);
      }
      return Conclude(round, /*started=*/missing <= 0);
    }
    conflict_since_ = absl::InfiniteFuture();
    if (!std::exchange(late_, {}).empty()) return Begin(round);
    step::Wait wait;
    wait.awaited = std::max(1, missing);
    const std::string wanted = WantedText(config_);
    wait.reason =
        absl::StrCat("collecting column names and statistics: waiting for ",
                     wait.awaited, " of ", min_, " clients", wanted);
    return wait;
  }

  ProgramStep AfterPhase(Round& round, const PhaseOutcome& outcome) override {
    if (questions_) return questions_->AfterPhase(round, outcome);
    for (const v1::TaskOutcome& task : round.record.outcomes()) {
      if (!task.counted() && context_.pool.Contains(task.client())) {
        late_.insert(task.client());
      }
    }
    for (ClientSummary& one : collector_.Take()) {
      const auto asked = asked_.find(one.client);
      answers_[one.client] = {asked->second, std::move(one.summary)};
      changed_ = true;
    }
    // See SurveyQuestions::Next.
    if (AsksQuestions()) {
      return step::Wait{.reason = "collecting column names",
                        .until = context_.out.now};
    }
    return Begin(round);
  }

 private:
  struct Answer {
    uint64_t incarnation = 0;
    v1::DataSummary summary;
  };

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

  step::RunPhase Ask(std::vector<std::string> clients) {
    step::RunPhase phase;
    phase.name = phase.title = "survey";
    phase.activity = "reading its data";
    phase.task.set_kind(v1::SURVEY);
    phase.customize = [this](const std::string& name, v1::Task&) {
      asked_[name] = context_.registry.Find(name)->incarnation;
    };
    phase.max_blob_bytes = kMaxControlBytes;
    phase.accumulator = &collector_;
    phase.policy.needed = static_cast<int32_t>(clients.size());
    if (const double seconds = config_.cohort().deadline_seconds();
        seconds > 0) {
      phase.policy.deadline = context_.out.now + absl::Seconds(seconds);
    }
    phase.members = std::move(clients);
    return phase;
  }

  bool AsksQuestions() const { return config_.has_privacy() && !names_only_; }

  int32_t Present() const {
    return static_cast<int32_t>(answers_.size() + context_.evaluators.size());
  }

  // A stated quorum applies once enough clients have come and not refused.
  int32_t Needed() const {
    size_t came = context_.evaluators.size();
    for (const auto& [name, incarnation] : asked_) {
      if (!context_.registry.misfits().refusals().contains(name)) ++came;
    }
    return !config_.has_gossip() && std::cmp_greater_equal(came, min_)
               ? ShareOf(config_.cohort().quorum(), min_)
               : min_;
  }

  std::vector<ClientSummary> Summaries() const {
    std::vector<ClientSummary> summaries;
    for (const auto& [name, answer] : answers_) {
      summaries.push_back({name, answer.summary});
    }
    return summaries;
  }

  // Logs what the survey has found, and writes it to the run's folder.
  void Record(std::vector<ClientSummary> summaries,
              const v1::RunConfig& completed,
              const std::vector<std::string>& notes) {
    std::map<std::string, std::string> omitted =
        context_.registry.misfits().refusals();
    for (const auto& [name, incarnation] : asked_) {
      omitted.emplace(name, "it did not complete the survey");
    }
    std::erase_if(summaries, [this](const ClientSummary& one) {
      return questions_ &&
             !absl::c_binary_search(questions_->clients(), one.client);
    });
    for (const ClientSummary& one : summaries) omitted.erase(one.client);
    v1::Provenance provenance = SurveyProvenance(
        {summaries, questions_ ? &questions_->questionnaire() : nullptr,
         config_, completed, notes});
    for (const auto& [name, reason] : omitted) {
      Omit(name, reason, provenance.add_omitted_sites());
    }
    for (const std::string& note : notes) context_.out.Warn(note);
    std::vector<std::string> warnings = SurveyWarnings(summaries, completed);
    for (const std::string& warning : warnings) {
      provenance.add_warnings(warning);
    }
    if (std::string warning = DifferentOutcomes(provenance); !warning.empty()) {
      warnings.insert(warnings.begin(), Printable(warning, 2000));
    }
    for (const std::string& warning : warnings) context_.out.Warn(warning);
    if (!warnings.empty()) {
      context_.out.Add(effect::WriteResult{
          kDataWarningsFile, absl::StrJoin(warnings, "\n") + "\n"});
    }
    context_.out.Add(
        effect::WriteResult{kProvenanceFile, ProvenanceFileText(provenance)});
  }

  absl::StatusOr<ProgramStep> HandOver(Round& round, bool started) {
    std::vector<ClientSummary> summaries = Summaries();
    for (const ClientSummary& one : summaries) {
      v1::TaskOutcome& outcome = *round.record.add_outcomes();
      outcome.set_client(one.client);
      outcome.set_kind(v1::SURVEY);
      outcome.set_counted(
          !questions_ ||
          absl::c_binary_search(questions_->clients(), one.client));
    }
    step::HandOver hand_over{config_, started};
    PARLEY_ASSIGN_OR_RETURN(
        const std::vector<std::string> notes,
        ApplySurvey(summaries, &hand_over.config,
                    questions_ ? &questions_->questionnaire() : nullptr));
    if (config_.model().has_custom()) {  // The survey has only counted rows.
      context_.out.Say(absl::StrCat(
          "starting the run: the noisy count gives privacy.dp.rows ",
          hand_over.config.privacy().dp().rows()));
      return hand_over;
    }
    Record(summaries, hand_over.config, notes);
    context_.out.Say(
        ComparesColumns(hand_over.config)
            ? "starting the run without comparing column names, because a "
              "client's data has no column names (set data.columns to "
              "require them)"
            : absl::StrCat("starting the run: the clients' data has ",
                           hand_over.config.model().features(), " features"));
    return hand_over;
  }

  absl::StatusOr<ProgramStep> StartQuestions(Round& round) {
    PARLEY_ASSIGN_OR_RETURN(std::unique_ptr<Questionnaire> questionnaire,
                            MakeQuestionnaire(Summaries(), config_));
    std::vector<std::string> clients;
    for (const auto& [name, answer] : answers_) clients.push_back(name);
    const int32_t quorum = std::max(
        1, Needed() - static_cast<int32_t>(context_.evaluators.size()));
    questions_.emplace(std::move(questionnaire), std::move(clients), quorum,
                       &context_);
    changed_ = true;  // If the first question fails, it is planned again.
    conflict_since_ = absl::InfiniteFuture();
    return AskQuestions(round);
  }

  // Other clients cannot resolve a conflict in the sums, so it ends the run.
  ProgramStep AskQuestions(Round& round) {
    if (auto next = questions_->Next()) return *std::move(next);
    absl::StatusOr<ProgramStep> last = HandOver(round, /*started=*/true);
    if (last.ok()) return *std::move(last);
    return step::End{v1::FAILED, std::string(last.status().message())};
  }

  ProgramStep Conclude(Round& round, bool started) {
    if (std::exchange(changed_, false)) {
      absl::StatusOr<ProgramStep> next =
          AsksQuestions() ? StartQuestions(round) : HandOver(round, started);
      if (next.ok()) return *std::move(next);
      conflict_ = std::string(next.status().message());
      context_.out.Warn(conflict_);
    }
    conflict_since_ = std::min(conflict_since_, context_.out.now);
    step::Wait wait;
    wait.reason = conflict_;
    wait.clients_conflict = true;
    wait.until = conflict_since_ + context_.registry.misfits().patience();
    if (context_.out.now >= wait.until) return step::End{v1::FAILED, conflict_};
    return wait;
  }

  const v1::RunConfig& config_;
  RoundContext& context_;
  const int32_t min_;
  const bool names_only_;
  SummaryCollector collector_;
  std::map<std::string, uint64_t> asked_;  // The incarnation, by client.
  std::map<std::string, Answer> answers_;
  std::set<std::string> late_;  // They have missed the deadline.
  std::optional<SurveyQuestions> questions_;
  bool changed_ = false;  // The answers, since they were last combined.
  std::string conflict_;  // Why they could not be combined.
  absl::Time conflict_since_ = absl::InfiniteFuture();
  absl::Time gather_until_ = absl::InfiniteFuture();
};

}  // namespace

std::unique_ptr<RoundProgram> MakeSurveyProgram(const v1::RunConfig& config,
                                                RoundContext* context) {
  context->requirements = RequirementsOf(config);
  return std::make_unique<SurveyProgram>(config, context);
}

}  // namespace parley
