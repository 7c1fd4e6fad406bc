#include "server/algorithms/privacy_budget.h"

#include <algorithm>

#include "absl/algorithm/container.h"

namespace parley {

PrivacyBudget::PrivacyBudget(const DpPlan& plan,
                             const v1::Checkpoint& checkpoint)
    : plan_(plan) {
  for (const auto& [client, records] : checkpoint.privacy_uses()) {
    for (const v1::PrivacyUse& use : records.uses()) Observe(client, use);
  }
}

void PrivacyBudget::Observe(const std::string& client,
                            const v1::PrivacyUse& use) {
  auto& records = *records_[client].mutable_uses();
  const auto known = absl::c_find_if(records, [&use](const auto& record) {
    return record.record() == use.record();
  });
  v1::PrivacyUse& record = known == records.end() ? *records.Add() : *known;
  record.set_record(use.record());
  // No record exceeds the plan, so a malformed count must not either.
  record.set_updates(
      std::clamp(use.updates(), record.updates(), plan_.updates));
  record.set_evaluations(
      std::clamp(use.evaluations(), record.evaluations(), plan_.evaluations));

  const Use total = UseOf(client);
  if (total.updates >= plan_.updates) exhausted_.insert(client);
  AddPeak(total);
}

void PrivacyBudget::AssumeRound(const std::string& client, bool evaluated) {
  Use total = UseOf(client);
  if (total.updates < plan_.updates) ++total.updates;
  if (evaluated && total.evaluations < plan_.evaluations) ++total.evaluations;
  AddPeak(total);
}

void PrivacyBudget::AddPeak(const Use& total) {
  if (absl::c_any_of(
          peaks_, [&](const Peak& peak) { return peak.use.Covers(total); })) {
    return;
  }
  std::erase_if(peaks_,
                [&](const Peak& peak) { return total.Covers(peak.use); });
  peaks_.push_back({total, std::nullopt});
}

PrivacyBudget::Use PrivacyBudget::UseOf(const std::string& client) const {
  const auto records = records_.find(client);
  if (records == records_.end()) return {};
  // A record that was replaced may have counted an update that never arrived.
  Use total = {.updates = records->second.uses_size() - 1};
  for (const v1::PrivacyUse& record : records->second.uses()) {
    total.updates += record.updates();
    total.evaluations += record.evaluations();
  }
  return total;
}

bool PrivacyBudget::MayEvaluate(const std::string& client) const {
  return UseOf(client).evaluations < plan_.evaluations;
}

double PrivacyBudget::Epsilon() {
  double epsilon = EpsilonAfter(plan_, 0, 0);
  for (Peak& peak : peaks_) {
    if (!peak.epsilon) {
      peak.epsilon =
          EpsilonAfter(plan_, peak.use.updates, peak.use.evaluations);
    }
    epsilon = std::max(epsilon, *peak.epsilon);
  }
  return epsilon;
}

void PrivacyBudget::Save(v1::Checkpoint& checkpoint) const {
  for (const auto& [client, records] : records_) {
    (*checkpoint.mutable_privacy_uses())[client] = records;
  }
}

}  // namespace parley
