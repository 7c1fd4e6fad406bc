#include "client/gossip/row_weigher.h"

#include <algorithm>
#include <cmath>
#include <utility>

namespace parley {
namespace {

using RowWeights = GossipMachineOptions::RowWeights;

constexpr double kMaxRows = 1e15;

}  // namespace

RowWeigher::RowWeigher(const GossipMachineOptions& options)
    : weights_(options.weights),
      patience_(gossip_parts::kAbsenceTimeouts * options.edge_timeout),
      self_(options.hello.index()),
      peers_(static_cast<int>(options.names.size())),
      saved_rows_(options.rows),
      is_shared_(options.shared_sizes != nullptr),
      rows_(is_shared_ ? options.shared_sizes : std::make_shared<PeerSizes>()),
      common_steps_(options.steps) {}

std::optional<v1::PeerMessage> RowWeigher::OnTrained(
    const gossip_event::Trained& trained, absl::Time now) {
  if (weights_ == RowWeights::kNone || !(trained.rows > 0)) return std::nullopt;
  deadline_ = std::min(deadline_, now + patience_);
  own_steps_ = trained.steps;
  const double rows =
      saved_rows_ > 0 ? saved_rows_ : std::min(trained.rows, kMaxRows);
  const auto [own, added] =
      rows_->emplace(self_, PeerSize{rows, trained.steps});
  return added && !is_shared_ ? MessageOf({*own}) : std::nullopt;
}

std::optional<v1::PeerMessage> RowWeigher::All() const {
  return is_shared_ ? std::nullopt : MessageOf(*rows_);
}

std::optional<v1::PeerMessage> RowWeigher::Merge(const v1::PeerRows& received) {
  if (weights_ == RowWeights::kNone) return std::nullopt;
  PeerSizes news;
  for (const auto& [peer, rows] : received.rows()) {
    const auto steps = received.steps().find(peer);
    PeerSize size = {.rows = rows};
    if (steps != received.steps().end() && steps->second <= kMaxRows)
      size.steps = steps->second;
    if (peer >= 0 && peer < peers_ && peer != self_ && rows > 0 &&
        rows <= kMaxRows && rows_->emplace(peer, size).second) {
      news[peer] = size;
    }
  }
  return MessageOf(news);
}

void RowWeigher::Renumber(const gossip_effect::ChangeEpoch& change) {
  is_shared_ = false;
  const auto before = std::exchange(rows_, std::make_shared<PeerSizes>());
  for (const auto& [peer, rows] : *before) {
    const int index = change.index[peer];
    if (index >= 0 && !change.begins_anew[index]) (*rows_)[index] = rows;
  }
  self_ = change.self;
  peers_ = static_cast<int>(change.addresses.size());
}

bool RowWeigher::IsReady(absl::Time now) const {
  return !rows_->contains(self_) || std::ssize(*rows_) == peers_ ||
         now >= deadline_;
}

absl::Time RowWeigher::WakeAt(absl::Time now) const {
  // No message announces the news in a shared table.
  const bool polls = is_shared_ && !IsReady(now);
  return polls ? std::min(deadline_, now + absl::Milliseconds(100)) : deadline_;
}

// Dividing by the mean makes an exact average equal FedAvg. With gossip, such
// factors above 1 overshoot if there is much local work.
std::optional<gossip_effect::Weigh> RowWeigher::Weigh() {
  const auto own = rows_->find(self_);
  if (own == rows_->end()) return std::nullopt;
  deadline_ = absl::InfinitePast();
  double sum = 0, largest = 0, steps = 0, most_steps = 0;
  bool knows_steps = true;
  for (const auto& [peer, size] : *rows_) {
    sum += size.rows;
    largest = std::max(largest, size.rows);
    steps += size.steps;
    most_steps = std::max(most_steps, size.steps);
    knows_steps = knows_steps && size.steps >= 1;
  }
  if (common_steps_ == 0 && knows_steps) {
    // Either way, the peers' average advances by about their mean steps.
    common_steps_ = weights_ == RowWeights::kMean
                        ? std::ceil(steps / static_cast<double>(rows_->size()))
                        : most_steps;
  }
  const double unit = weights_ == RowWeights::kMean
                          ? sum / static_cast<double>(rows_->size())
                          : largest;
  double factor = own->second.rows / unit;
  // The change then counts as if the peer had taken the common number of steps.
  if (common_steps_ > 0 && own_steps_ > 0) factor *= common_steps_ / own_steps_;
  return gossip_effect::Weigh{factor, own->second.rows, common_steps_};
}

std::optional<v1::PeerMessage> RowWeigher::MessageOf(const PeerSizes& rows) {
  if (rows.empty()) return std::nullopt;
  v1::PeerMessage message;
  v1::PeerRows& told = *message.mutable_rows();
  for (const auto& [peer, size] : rows) {
    (*told.mutable_rows())[peer] = size.rows;
    if (size.steps > 0) (*told.mutable_steps())[peer] = size.steps;
  }
  return message;
}

}  // namespace parley
