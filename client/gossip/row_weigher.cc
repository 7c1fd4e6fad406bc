#include "client/gossip/row_weigher.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "common/features/class_shares.h"
#include "common/wire/failure.h"

namespace parley {
namespace {

using RowWeights = GossipMachineOptions::RowWeights;

constexpr double kMaxRows = 1e15;

bool IsValid(const PeerSize& size) {
  const auto is_share = [](double share) { return share >= 0 && share <= 1; };
  return size.rows > 0 && size.rows <= kMaxRows && size.steps <= kMaxRows &&
         size.class_shares.size() <= kMaxPooledClasses &&
         std::ranges::all_of(size.class_shares, is_share);
}

}  // namespace

RowWeigher::RowWeigher(const GossipMachineOptions& options)
    : weights_(options.weights),
      reach_(options.reach),
      equal_steps_(options.equal_steps),
      // A weight that lacks a peer's rows is wrong, if the run needs that peer.
      patience_(gossip_parts::kAbsenceTimeouts * options.edge_timeout +
                options.training_wait),
      self_(options.hello.index()),
      peers_(static_cast<int>(options.names.size())),
      saved_rows_(options.rows),
      is_shared_(options.shared_sizes != nullptr),
      rows_(is_shared_ ? options.shared_sizes : std::make_shared<PeerSizes>()),
      name_(options.hello.name()),
      largest_norm_(options.largest_norm),
      common_(options.common) {
  // A peer that resumes after its last step trains no more, but under ad_psgd
  // the others may still need its rows.
  if (weights_ != RowWeights::kNone && saved_rows_ > 0 &&
      options.first_round > options.rounds) {
    (*rows_)[self_] = {saved_rows_, common_.steps, largest_norm_,
                       common_.class_shares};
  }
}

std::optional<v1::PeerMessage> RowWeigher::OnTrained(
    const gossip_event::Trained& trained, absl::Time now) {
  latest_ = trained.size;
  model_norm_ = trained.model_norm;
  ++trainings_;
  if (weights_ == RowWeights::kNone) return std::nullopt;
  // A peer that joins may get its model only from this round's mixing, so the
  // others must not wait for its rows.
  if (!(latest_.rows > 0)) {
    if (is_shared_ || !without_rows_.insert(self_).second) return std::nullopt;
    return MessageOf({{self_, {}}});
  }
  deadline_ = std::min(deadline_, now + patience_);
  PeerSize first = latest_;
  // A resumed peer reports no shares, but a peer that begins anew needs some.
  if (first.class_shares.empty()) first.class_shares = common_.class_shares;
  first.rows = saved_rows_ > 0 ? saved_rows_ : std::min(first.rows, kMaxRows);
  const auto [own, added] = rows_->try_emplace(self_, std::move(first));
  return added && !is_shared_ ? MessageOf({*own}) : std::nullopt;
}

std::optional<v1::PeerMessage> RowWeigher::All() const {
  if (is_shared_) return std::nullopt;
  PeerSizes all = *rows_;
  for (const int peer : without_rows_) all.try_emplace(peer);
  return MessageOf(all);
}

std::optional<v1::PeerMessage> RowWeigher::Merge(const v1::PeerRows& received) {
  if (weights_ == RowWeights::kNone) return std::nullopt;
  PeerSizes news;
  for (const auto& [peer, told] : received.peers()) {
    const PeerSize size = {
        told.rows(),
        told.steps(),
        told.norm(),
        {told.class_shares().begin(), told.class_shares().end()}};
    if (peer < 0 || peer >= peers_ || peer == self_) continue;
    if (size.rows == 0) {
      if (without_rows_.insert(peer).second) news.try_emplace(peer);
    } else if (IsValid(size) && rows_->emplace(peer, size).second) {
      news[peer] = size;
    }
  }
  return MessageOf(news);
}

void RowWeigher::Renumber(const gossip_effect::ChangeEpoch& change) {
  is_shared_ = false;
  without_rows_.clear();
  const auto before = std::exchange(rows_, std::make_shared<PeerSizes>());
  for (const auto& [peer, rows] : *before) {
    const int index = change.index[peer];
    if (index >= 0 && !change.begins_anew[index]) (*rows_)[index] = rows;
  }
  self_ = change.self;
  peers_ = static_cast<int>(change.addresses.size());
}

bool RowWeigher::IsReady(absl::Time now) const {
  const auto excused = std::ranges::count_if(
      without_rows_, [this](int peer) { return !rows_->contains(peer); });
  return !rows_->contains(self_) || std::ssize(*rows_) + excused == peers_ ||
         now >= deadline_;
}

absl::Time RowWeigher::WakeAt(absl::Time now) const {
  // No message announces the news in a shared table.
  const bool polls = is_shared_ && !IsReady(now);
  return polls ? std::min(deadline_, now + absl::Milliseconds(100)) : deadline_;
}

void RowWeigher::AgreeOnValues() {
  double rows = 0, steps = 0;
  std::vector<double> shares(latest_.class_shares.size());
  bool knows_steps = true, knows_shares = true;
  for (const auto& [peer, size] : *rows_) {
    rows += size.rows;
    steps += size.steps;
    knows_steps = knows_steps && size.steps >= 1;
    knows_shares = knows_shares && size.class_shares.size() == shares.size();
    for (size_t i = 0; knows_shares && i < shares.size(); ++i) {
      shares[i] += size.rows * size.class_shares[i];
    }
  }
  if (common_.steps == 0 && knows_steps) {
    common_.steps = std::ceil(steps / static_cast<double>(rows_->size()));
  }
  if (common_.class_shares.empty() && knows_shares) {
    for (double& share : shares) share /= rows;
    common_.class_shares = std::move(shares);
  }
}

// The others' later changes are not known, so their first ones stand for them.
bool RowWeigher::IsOutlier() const {
  // Of two changes, nobody can tell which is wrong.
  if (rows_->size() < 3 ||
      !CouldRuinModel(latest_.norm, model_norm_, largest_norm_)) {
    return false;
  }
  const auto size_of = [](const PeerSize& one) {
    return SizeOfUpdate(one.norm, one.steps, one.rows);
  };
  return std::ranges::none_of(*rows_, [&](const auto& other) {
    return other.first != self_ &&
           VouchesFor(size_of(other.second), size_of(latest_));
  });
}

double RowWeigher::MeanReach() const {
  const double common = reach_(common_.steps);
  double rows = 0, weights = 0;
  for (const auto& [peer, size] : *rows_) {
    rows += size.rows;
    // In these units, equal steps give the common reach without rounding.
    weights += size.rows * (size.steps >= 1 ? common / reach_(size.steps) : 1);
  }
  return common * (rows / weights);
}

// Dividing by the mean makes an exact average equal FedAvg. With gossip, such
// factors above 1 overshoot if there is much local work.
absl::StatusOr<std::optional<gossip_effect::Weigh>> RowWeigher::Weigh() {
  const auto own = rows_->find(self_);
  if (own == rows_->end()) return std::nullopt;
  deadline_ = absl::InfinitePast();
  const bool took_common_steps = equal_steps_ && common_.steps > 0;
  AgreeOnValues();
  const double rows = own->second.rows;
  if (IsOutlier()) {
    if (outliers_.Add(trainings_)) {
      return DivergedError(OutlierFailure(name_, "gossip.leave_out_outliers"));
    }
    return gossip_effect::Weigh{
        0, 0, rows, common_, largest_norm_, /*left_out=*/true};
  }
  largest_norm_ = std::max(largest_norm_, latest_.norm);
  double sum = 0, largest = 0;
  for (const auto& [peer, size] : *rows_) {
    sum += size.rows;
    largest = std::max(largest, size.rows);
  }
  const double unit = weights_ == RowWeights::kMean
                          ? sum / static_cast<double>(rows_->size())
                          : largest;
  const double share = rows / unit;
  double factor = share;
  // The change then counts as if all peers had come equally far, just as with
  // aggregation.pooled.
  if (common_.steps > 0 && latest_.steps > 0) {
    factor *= (took_common_steps ? reach_(common_.steps) : MeanReach()) /
              reach_(latest_.steps);
  }
  return gossip_effect::Weigh{factor, share, rows, common_, largest_norm_};
}

std::optional<v1::PeerMessage> RowWeigher::MessageOf(const PeerSizes& rows) {
  if (rows.empty()) return std::nullopt;
  v1::PeerMessage message;
  for (const auto& [peer, size] : rows) {
    v1::PeerRows::Size& told = (*message.mutable_rows()->mutable_peers())[peer];
    told.set_rows(size.rows);
    told.set_steps(size.steps);
    told.set_norm(size.norm);
    told.mutable_class_shares()->Assign(size.class_shares.begin(),
                                        size.class_shares.end());
  }
  return message;
}

}  // namespace parley
