#include "server/registry/misfits.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/printable.h"

namespace parley {
namespace {

constexpr size_t kMostRemembered = 100;
constexpr size_t kMaxListedMisfits = 3;

}  // namespace

void Misfits::Add(const std::string& client, absl::string_view reason,
                  bool asked) {
  asked_ |= asked;
  if (asked) exhausted_.erase(client);
  if (asked) unasked_.erase(client);
  if (asked && refusals_.size() < kMostRemembered) {
    refusals_[client] = std::string(reason);
  }
  if (!asked && lists_unasked_ && unasked_.size() < kMostRemembered) {
    unasked_[client] = std::string(reason);
  }
  if (reasons_.size() >= kMostRemembered && !reasons_.contains(client)) return;
  reasons_[client] = std::string(reason);
}

void Misfits::Add(const std::string& client, const v1::Leave& leave) {
  Add(client, Printable(leave.reason()));
  if (refusals_.contains(client) &&
      leave.cause().code() == v1::Cause::NO_UPDATES_LEFT) {
    exhausted_.insert(client);
  }
  if (refusals_.contains(client) && leave.cause().code() == v1::Cause::NO_ROWS)
    without_rows_[client] = refusals_.at(client);
}

void Misfits::Hold(const std::string& client, const v1::Leave& leave) {
  holders_[client] = leave.cause().code();
  exhausted_.erase(client);
  without_rows_.erase(client);
  unasked_.erase(client);
  refusals_[client] = Printable(leave.reason());
  reasons_.erase(client);
  Restart();
}

void Misfits::Release(const std::string& client) {
  if (holders_.erase(client) > 0) refusals_.erase(client);
}

void Misfits::Clear() {
  reasons_.clear();
  asked_ = false;
  has_compatible_client_ = true;
  Restart();
}

void Misfits::FailWith(std::string conflict, absl::Time now) {
  conflict_ = std::move(conflict);
  conflict_at_ = now;
}

void Misfits::Look(size_t registered, absl::Time now) {
  nobody_fits_ = !conflict_.empty() ||
                 (registered == 0 && holders_.empty() && !reasons_.empty());
  if (nobody_fits_ && asked_ && since_ == absl::InfiniteFuture()) since_ = now;
}

absl::Time Misfits::gives_up_at() const {
  if (!conflict_.empty()) return conflict_at_;
  return nobody_fits_ ? since_ + patience_ : absl::InfiniteFuture();
}

std::string Misfits::Text() const {
  if (!conflict_.empty()) return conflict_;
  return absl::StrCat("no client so far can take part in this run",
                      wanted_.empty() ? "" : ", which requires clients",
                      wanted_, ": ", List(reasons_));
}

std::optional<std::string> Misfits::WhyTooFew(size_t registered, int64_t needed,
                                              int64_t expected) const {
  const int64_t able = std::max(needed, expected) - std::ssize(without_rows_);
  if (std::cmp_greater_equal(registered, needed) || able >= needed)
    return std::nullopt;
  return "too few sites can take part: " + List(without_rows_);
}

int64_t Misfits::Querying() const {
  return std::ranges::count(holders_, v1::Cause::RUNNING_QUERY,
                            [](const auto& hold) { return hold.second; });
}

std::string Misfits::HoldsText() const {
  std::map<std::string, std::vector<std::string>> by_reason;
  size_t listed = 0;
  for (const auto& [client, cause] : holders_) {
    by_reason[refusals_.at(client)].push_back(client);
    if (++listed == kMaxListedMisfits) break;
  }
  std::vector<std::string> parts;
  for (const auto& [reason, clients] : by_reason) {
    parts.push_back(
        absl::StrCat(reason, " (", absl::StrJoin(clients, ", "), ")"));
  }
  const size_t more = holders_.size() - listed;
  return absl::StrCat(absl::StrJoin(parts, "; "),
                      more > 0 ? absl::StrCat(" and ", more, " more") : "");
}

std::string Misfits::Explain(const std::string& waits_for) const {
  std::map<std::string, std::string> refused;
  if (refusals_.size() > holders_.size()) {
    for (const auto& refusal : refusals_) {
      if (!Holds(refusal.first)) refused.insert(refusal);
    }
  }
  const bool unasked = !waits_for.empty() && !unasked_.empty();
  return absl::StrCat(
      HoldsText(), holders_.empty() ? "" : "; ", waits_for,
      refused.empty() ? "" : "; not participating: ", List(refused),
      unasked ? "; not selected: " + List(unasked_) : "");
}

std::string Misfits::List(const std::map<std::string, std::string>& reasons) {
  std::string text;
  size_t shown = 0;
  for (const auto& [client, reason] : reasons) {
    if (shown == kMaxListedMisfits) {
      absl::StrAppend(&text, "; and ", reasons.size() - shown, " more");
      break;
    }
    absl::StrAppend(&text, shown++ == 0 ? "" : "; ", client, ": ", reason);
  }
  return text;
}

}  // namespace parley
