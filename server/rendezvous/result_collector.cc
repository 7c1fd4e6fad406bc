#include "server/rendezvous/result_collector.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/wire/protocol.h"

namespace parley {

bool ResultCollector::Holds(const PeerEntry& entry) const {
  return entry.done &&
         (stage_ == Stage::kAverage || entry.done->best_round() > 0);
}

bool ResultCollector::Advance(int64_t last_round) {
  last_round_ = last_round;
  // A peer that is away may return, and is then asked again.
  if (registry_.Find(source_) == nullptr) source_.clear();
  if (!source_.empty() && out_.now >= deadline_) DropSource();
  while (source_.empty() && stage_ != Stage::kOver) {
    const std::vector<PeerEntry>& entries = peers_.entries();
    const auto next = absl::c_find_if(entries, [this](const PeerEntry& entry) {
      return Holds(entry) && !failed_.contains(entry.name) &&
             registry_.Find(entry.name) != nullptr;
    });
    if (next != entries.end()) {
      source_ = next->name;
      session_ = offset_ = 0;
      checksum_ = ChecksumStream();
      deadline_ = out_.now + kPatience;
      break;
    }
    const bool may_return = absl::c_any_of(entries, [this](const auto& e) {
      return Holds(e) && !failed_.contains(e.name);
    });
    deadline_ = std::min(deadline_, out_.now + kPatience);
    if (may_return && out_.now < deadline_) return false;
    deadline_ = absl::InfiniteFuture();
    if (absl::c_any_of(entries, [this](const auto& e) { return Holds(e); })) {
      missing_ = stage_ == Stage::kAverage ? "final average" : "best model";
    }
    stage_ = Stage::kOver;
  }
  if (stage_ == Stage::kOver) return true;
  // A peer that has reconnected has to be asked again.
  const Client& client = *registry_.Find(source_);
  if (client.session != 0 && client.session != session_) Request(client);
  return false;
}

void ResultCollector::Request(const Client& client) {
  session_ = client.session;
  v1::ServerMessage message;
  message.mutable_result_request()->set_best(stage_ == Stage::kBest);
  message.mutable_result_request()->set_offset(offset_);
  reception_.PayForTask(session_);
  out_.Send(client, std::move(message));
}

void ResultCollector::OnPiece(const std::string& peer,
                              const v1::ResultPiece& piece) {
  const bool best = stage_ == Stage::kBest;
  if (peer != source_ || piece.request().best() != best ||
      piece.request().offset() != offset_) {
    return;
  }
  if (piece.data().size() !=
      std::min<uint64_t>(kInlineBytes, model_bytes_ - offset_)) {
    return DropSource();
  }
  checksum_.Add(piece.data());
  out_.Add(effect::TakeResultPiece{offset_, piece.data()});
  offset_ += piece.data().size();
  deadline_ = out_.now + kPatience;
  if (offset_ < model_bytes_) return Request(*registry_.Find(peer));
  const v1::PeerDone& done = *peers_.entries()[peers_.IndexOf(peer)].done;
  if (checksum_.Value() != (best ? done.best_hash() : done.model_hash())) {
    return DropSource();
  }
  out_.Add(effect::SaveResult{best, best ? done.best_round() : last_round_});
  stage_ = best ? Stage::kOver : Stage::kBest;
  source_.clear();
  deadline_ = absl::InfiniteFuture();
}

void ResultCollector::Restart() {
  stage_ = Stage::kAverage;
  source_.clear();
  failed_.clear();
  missing_ = nullptr;
  deadline_ = absl::InfiniteFuture();
}

void ResultCollector::DropSource() {
  out_.Warn(
      absl::StrCat(source_, " did not deliver the model that it has reported"));
  failed_.insert(std::exchange(source_, ""));
  deadline_ = absl::InfiniteFuture();
}

std::string ResultCollector::Missing() const {
  if (missing_ == nullptr) return "";
  return absl::StrCat("no peer sent the ", missing_,
                      ", so it is only in the sites' folders");
}

}  // namespace parley
