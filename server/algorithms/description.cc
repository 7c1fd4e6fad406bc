#include "server/algorithms/description.h"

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
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/config/survey_needs.h"
#include "common/features/rules/wanted_clients.h"
#include "common/setup/describe_data.h"
#include "common/statistics/describer.h"
#include "common/survey/survey.h"
#include "common/wire/protocol.h"
#include "parley/v1/survey.pb.h"
#include "server/algorithms/attendance.h"
#include "server/algorithms/cohort_selector.h"
#include "server/round/totals.h"

namespace parley {
namespace {

constexpr char kDescribing[] = "describing the data";

// Decodes the answers to one question, by client. A secure sum is one answer.
struct DescriptionAnswers final : Accumulator {
  absl::Status Accumulate(const v1::UpdateReady& answer) override {
    const std::string& client = answer.task().client();
    if (question.step() == v1::DescribeQuestion::NAMES) {
      PARLEY_ASSIGN_OR_RETURN(auto decoded, DecodeColumnNames(answer));
      names[client] = std::move(decoded);
    } else {
      PARLEY_ASSIGN_OR_RETURN(auto decoded,
                              DecodeDescription(question, answer, secure));
      counts[client] = std::move(decoded);
    }
    return absl::OkStatus();
  }

  bool secure = false;
  v1::DescribeQuestion question;
  std::map<std::string, v1::DescribeAnswer> names;
  std::map<std::string, DescriptionCounts> counts;
};

// A question goes to the clients that answered the one before it. If too few of
// them are left, the description begins again; but once a secure sum has been
// opened, it waits for them, because clients do not repeat a sum with others.
class DescriptionProgram final : public RoundProgram {
 public:
  DescriptionProgram(std::unique_ptr<RoundProgram> survey,
                     const v1::RunConfig& config, RoundContext* context)
      : survey_(std::move(survey)), config_(config), context_(*context) {
    answers_.secure = config.privacy().has_secure_sum();
  }

  absl::Status Admits(const v1::Register& client) const override {
    if (!ClientsDescribe(config_) ||
        !absl::c_linear_search(client.kinds(), v1::TRAIN) ||
        absl::c_linear_search(client.kinds(), v1::SURVEY)) {
      return absl::OkStatus();
    }
    return absl::FailedPreconditionError(
        "the run uses describe, which needs a client that reads a CSV file: "
        "use parley-client with --data csv:FILE,target=COLUMN");
  }

  ProgramStep Begin(Round& round) override {
    if (described_) return survey_->Begin(round);
    round.number = 0;
    round.record.Clear();
    if (!ClientsDescribe(config_)) return Continue(round);
    if (!describer_) return CollectNames(round);
    if (describer_->done()) return Finish(round);
    const Attendance sites(sites_, Quorum(), context_.registry);
    if (sites.suffices()) return Ask(describer_->question(), sites.present());
    if (!opened_) {
      describer_.reset();
      return CollectNames(round);
    }
    return sites.Wait(absl::StrCat(kDescribing, ": waiting for the return of ",
                                   NameSome(sites.missing(), /*more=*/"")));
  }

  ProgramStep AfterPhase(Round& round, const PhaseOutcome& outcome) override {
    if (described_) return survey_->AfterPhase(round, outcome);
    if (outcome.hopeless) {
      return step::End{v1::FAILED,
                       absl::StrCat("the clients do not describe their data: ",
                                    outcome.last_failure)};
    }
    for (const v1::TaskOutcome& task : round.record.outcomes()) {
      if (!task.counted() && !describer_ &&
          context_.pool.Contains(task.client())) {
        late_.insert(task.client());
      }
    }
    if (describer_ && outcome.complete) {
      sites_ = CountedClients(round.record);
      opened_ = answers_.secure;
      const absl::Status taken = describer_->Take(answers_.counts, sites_);
      if (!taken.ok()) return Fail(taken);
    }
    // A phase must come from Begin, so that a failed secure sum returns there.
    return step::Wait{.reason = kDescribing, .until = context_.out.now};
  }

 private:
  static ProgramStep Fail(const absl::Status& status) {
    return step::End{v1::FAILED, std::string(status.message())};
  }

  // Returns how many clients have to answer. Evaluators count as present.
  int32_t Wanted(int32_t clients) const {
    return std::max(1,
                    clients - static_cast<int32_t>(context_.evaluators.size()));
  }
  int32_t Quorum() const {
    if (describer_ && describer_->needs_all()) {
      return static_cast<int32_t>(sites_.size());
    }
    return Wanted(ShareOf(config_.cohort().quorum(), config_.cohort().min()));
  }

  ProgramStep CollectNames(Round& round) {
    // An answer holds as long as the process that gave it is registered.
    std::erase_if(answers_.names, [this](const auto& answer) {
      const Client* const client = context_.registry.Find(answer.first);
      return client == nullptr || client->incarnation != asked_[answer.first];
    });
    std::vector<std::string> pending;
    for (const std::string& name : context_.pool.Sorted()) {
      if (answers_.names.contains(name) || late_.contains(name)) continue;
      pending.push_back(name);
      asked_[name] = context_.registry.Find(name)->incarnation;
    }
    if (!pending.empty()) return Ask({}, std::move(pending));

    // As in the survey, the quorum applies once enough clients have come and
    // not refused.
    const int32_t wanted = Wanted(config_.cohort().min());
    const auto came = absl::c_count_if(asked_, [this](const auto& client) {
      return !context_.registry.misfits().refusals().contains(client.first);
    });
    const int32_t awaited = (came >= wanted ? Quorum() : wanted) -
                            static_cast<int32_t>(answers_.names.size());
    if (awaited > 0) {
      if (!std::exchange(late_, {}).empty()) return CollectNames(round);
      return step::Wait{
          .reason = absl::StrCat(kDescribing, ": waiting for ", awaited, " of ",
                                 config_.cohort().min(), " clients",
                                 WantedText(config_)),
          .awaited = awaited};
    }
    if (auto wait = AwaitExpected(context_, 1)) return *std::move(wait);
    if (AwaitsHolders()) return step::Wait{.reason = kDescribing};
    auto made =
        Describer::Create(DescriptionOptionsOf(config_), answers_.names);
    if (!made.ok()) return Fail(made.status());
    describer_ = *std::move(made);
    sites_.clear();
    for (const auto& [name, columns] : answers_.names) sites_.push_back(name);
    return Begin(round);
  }

  // A description of whoever is there also waits for the expected sites that
  // hold it, for example until their administrators have approved it.
  bool AwaitsHolders() const {
    const v1::Cohort& cohort = config_.cohort();
    return DescribesOnly(config_) && cohort.expected() > 0 &&
           cohort.min() <= RequirementsOf(config_).min_clients &&
           !context_.registry.misfits().HoldsText().empty();
  }

  step::RunPhase Ask(const v1::DescribeQuestion& question,
                     std::vector<std::string> members) {
    answers_.question = question;
    answers_.counts.clear();
    v1::SurveyQuestion asked;
    *asked.mutable_describe() = question;
    step::RunPhase phase;
    phase.name = "survey";
    phase.title = "description";
    phase.activity = "reading its data";
    phase.task.set_kind(v1::SURVEY);
    phase.task.set_question(asked.SerializeAsString());
    phase.max_blob_bytes = kMaxControlBytes;
    phase.accumulator = &answers_;
    phase.policy.needed = static_cast<int32_t>(members.size());
    phase.members = std::move(members);
    if (const double seconds = config_.cohort().deadline_seconds();
        seconds > 0) {
      phase.policy.time_limit = absl::Seconds(seconds);
      phase.policy.deadline = context_.out.now + phase.policy.time_limit;
    }
    if (question.step() == v1::DescribeQuestion::NAMES) return phase;
    phase.purpose = describer_->purpose();
    phase.policy.quorum = phase.policy.enough = Quorum();
    phase.policy.wait = answers_.secure;
    phase.policy.impatient = true;
    return phase;
  }

  ProgramStep Finish(Round& round) {
    std::map<std::string, std::string> absent;
    for (const auto& [name, incarnation] : asked_) {
      absent[name] = "it left or did not answer";
    }
    for (const auto& [name, why] : context_.registry.misfits().refusals()) {
      absent[name] = absl::StrCat("it cannot take part: ", why);
    }
    for (const std::string& name : sites_) absent.erase(name);
    context_.out.Add(effect::WriteResult{
        kDescriptionFile, describer_->Result(absent).ToString() + "\n"});
    if (!absent.empty()) {
      context_.out.Warn(absl::StrCat(
          "the description does not include ",
          absl::StrJoin(absent, ", ", [](std::string* out, const auto& one) {
            out->append(one.first);
          })));
    }
    context_.out.Say(absl::StrCat("described the data of ", sites_.size(),
                                  sites_.size() == 1 ? " client" : " clients",
                                  "; parley describe prints the table"));
    return Continue(round);
  }

  ProgramStep Continue(Round& round) {
    if (DescribesOnly(config_)) {
      return step::End{v1::FINISHED, "the data is described"};
    }
    if (!NeedsSurvey(config_) && !ComparesColumns(config_)) {
      return step::HandOver{config_, /*started=*/true};
    }
    described_ = true;
    return survey_->Begin(round);
  }

  const std::unique_ptr<RoundProgram> survey_;
  const v1::RunConfig& config_;
  RoundContext& context_;
  DescriptionAnswers answers_;
  std::map<std::string, uint64_t> asked_;  // The incarnation, by client.
  std::set<std::string> late_;  // They have not named their columns in time.
  std::optional<Describer> describer_;
  std::vector<std::string> sites_;  // They have answered the latest question.
  bool opened_ = false;             // A secure sum.
  bool described_ = false;          // `survey_` has taken over.
};

}  // namespace

std::unique_ptr<RoundProgram> WithDescription(
    std::unique_ptr<RoundProgram> survey, const v1::RunConfig& config,
    RoundContext* context) {
  if (!ClientsDescribe(config) && !DescribesOnly(config)) return survey;
  return std::make_unique<DescriptionProgram>(std::move(survey), config,
                                              context);
}

}  // namespace parley
