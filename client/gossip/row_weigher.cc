#include "client/gossip/row_weigher.h"

#include <algorithm>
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
      peers_(static_cast<int>(options.names.size())) {
  if (options.rows > 0) rows_[self_] = options.rows;
}

std::optional<v1::PeerMessage> RowWeigher::OnTrained(double rows,
                                                     absl::Time now) {
  if (weights_ == RowWeights::kNone || !(rows > 0)) return std::nullopt;
  deadline_ = std::min(deadline_, now + patience_);
  const auto [own, added] = rows_.emplace(self_, std::min(rows, kMaxRows));
  return added ? MessageOf({*own}) : std::nullopt;
}

std::optional<v1::PeerMessage> RowWeigher::Merge(const v1::PeerRows& received) {
  if (weights_ == RowWeights::kNone) return std::nullopt;
  Rows news;
  for (const auto& [peer, rows] : received.rows()) {
    if (peer >= 0 && peer < peers_ && peer != self_ && rows > 0 &&
        rows <= kMaxRows && rows_.emplace(peer, rows).second) {
      news[peer] = rows;
    }
  }
  return MessageOf(news);
}

void RowWeigher::Renumber(const gossip_effect::ChangeEpoch& change) {
  for (const auto& [peer, rows] : std::exchange(rows_, {})) {
    const int index = change.index[peer];
    if (index >= 0 && !change.begins_anew[index]) rows_[index] = rows;
  }
  self_ = change.self;
  peers_ = static_cast<int>(change.addresses.size());
}

bool RowWeigher::IsReady(absl::Time now) const {
  return !rows_.contains(self_) || std::ssize(rows_) == peers_ ||
         now >= deadline_;
}

// Dividing by the mean makes an exact average equal FedAvg. With gossip, such
// factors above 1 overshoot if there is much local work.
std::optional<gossip_effect::Weigh> RowWeigher::Weigh() {
  const auto own = rows_.find(self_);
  if (own == rows_.end()) return std::nullopt;
  deadline_ = absl::InfinitePast();
  double sum = 0, largest = 0;
  for (const auto& [peer, rows] : rows_) {
    sum += rows;
    largest = std::max(largest, rows);
  }
  const double unit = weights_ == RowWeights::kMean
                          ? sum / static_cast<double>(rows_.size())
                          : largest;
  return gossip_effect::Weigh{own->second / unit, own->second};
}

std::optional<v1::PeerMessage> RowWeigher::MessageOf(const Rows& rows) {
  if (rows.empty()) return std::nullopt;
  v1::PeerMessage message;
  message.mutable_rows()->mutable_rows()->insert(rows.begin(), rows.end());
  return message;
}

}  // namespace parley
