#include "server/registry/misfits.h"

#include "absl/strings/str_cat.h"

namespace parley {
namespace {

constexpr size_t kMostRemembered = 100;
constexpr size_t kMostTold = 3;

}  // namespace

void Misfits::Add(const std::string& client, absl::string_view reason,
                  bool asked) {
  asked_ |= asked;
  if (asked && refusals_.size() < kMostRemembered) {
    refusals_[client] = std::string(reason);
  }
  if (reasons_.size() >= kMostRemembered && !reasons_.contains(client)) return;
  reasons_[client] = std::string(reason);
}

void Misfits::Clear() {
  reasons_.clear();
  asked_ = false;
  Restart();
}

void Misfits::Look(size_t registered, absl::Time now) {
  nobody_fits_ = registered == 0 && !reasons_.empty();
  if (nobody_fits_ && asked_ && since_ == absl::InfiniteFuture()) since_ = now;
}

absl::Time Misfits::gives_up_at() const {
  return nobody_fits_ ? since_ + patience_ : absl::InfiniteFuture();
}

std::string Misfits::Text() const {
  return absl::StrCat("no client so far can take part in this run",
                      wanted_.empty() ? "" : ", which requires clients",
                      wanted_, ": ", List(reasons_));
}

std::string Misfits::List(const std::map<std::string, std::string>& reasons) {
  std::string text;
  size_t told = 0;
  for (const auto& [client, reason] : reasons) {
    if (told == kMostTold) {
      absl::StrAppend(&text, "; and ", reasons.size() - told, " more");
      break;
    }
    absl::StrAppend(&text, told++ == 0 ? "" : "; ", client, ": ", reason);
  }
  return text;
}

}  // namespace parley
