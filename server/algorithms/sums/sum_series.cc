#include "server/algorithms/sums/sum_series.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "server/round/totals.h"

namespace parley {

SumSeries::SumSeries(const SumProtocol* protocol,
                     std::vector<std::string> sites)
    : protocol_(*protocol), sites_(std::move(sites)) {}

std::string SumSeries::AddQuestion(step::RunPhase& phase) {
  SumQuestion question = protocol_.Question();
  keeps_answers_ = question.keeps_answers;
  words_ = question.words;
  adopted_ = false;
  sum_ = {};
  answers_.clear();
  phase.task.set_question(std::move(question.bytes));
  phase.customize = [own = std::move(question.by_site)](const std::string& site,
                                                        v1::Task& task) {
    if (own.contains(site)) task.set_question(own.at(site));
  };
  if (protocol_.done()) return "";
  phase.task.set_sum_bytes(question.sum_bytes);
  phase.check = [this, next = std::move(phase.check)](v1::UpdateReady& answer) {
    if (!adopted_) PARLEY_RETURN_IF_ERROR(protocol_.Check(answer));
    return next ? next(answer) : absl::OkStatus();
  };
  phase.accumulator = this;
  return std::move(question.purpose);
}

void SumSeries::RequireAllSites(step::RunPhase& phase) const {
  phase.members = sites_;
  PhasePolicy& policy = phase.policy;
  policy.needed = policy.quorum = static_cast<int32_t>(sites_.size());
  policy.replace = policy.optional = false;
  phase.same_clients = true;
}

absl::StatusOr<SiteSum> SumSeries::Close(const Round& round, v1::TaskKind kind,
                                         const std::string& rule) {
  std::vector<std::string> sites = CountedNames(round.record, kind);
  if (!rule.empty() && !sites_.empty() && sites != sites_) {
    return absl::FailedPreconditionError(absl::StrCat(
        rule, ", but ", sites.size(), " of ", sites_.size(), " responded"));
  }
  sites_ = std::move(sites);
  return SiteSum{.round = round.number,
                 .tally = sum_.Take(),
                 .answers = std::exchange(answers_, {}),
                 .sites = sites_};
}

bool SumSeries::MaybeAdopt(Tally& total) {
  const auto sums = total.entries().find(kSumsEntry);
  adopted_ = words_ > 0 && !keeps_answers_ && sums != total.entries().end() &&
             sums->second.width == 1 &&
             std::ssize(sums->second.words) == words_;
  if (adopted_) sum_.Add(std::move(total));
  return adopted_;
}

absl::Status SumSeries::Accumulate(const v1::UpdateReady& answer) {
  if (std::exchange(adopted_, false)) return absl::OkStatus();
  PARLEY_RETURN_IF_ERROR(sum_.Accumulate(answer));
  if (keeps_answers_) answers_[answer.task().client()] = answer;
  return absl::OkStatus();
}

}  // namespace parley
