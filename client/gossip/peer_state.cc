#include "client/gossip/peer_state.h"

#include <algorithm>
#include <bit>
#include <cmath>

#include "client/gossip/machine/all_to_all.h"
#include "client/gossip/number_chunks.h"
#include "client/gossip/vectors.h"
#include "common/base/status_macros.h"
#include "common/files/scratch_file.h"
#include "common/model/range_norm.h"
#include "common/wire/failure.h"
#include "common/wire/fingerprint.h"

namespace parley {
namespace {

bool IsOnRing(const v1::PeerStep& step) {
  return step.use() == v1::AVERAGE || step.use() == v1::EVALUATED_AVERAGE;
}

bool IsSegment(const v1::PeerStep& step) {
  return IsOnRing(step) || step.use() == v1::ALL_TO_ALL;
}

// The same numbers, which nobody else holds.
void Detach(std::shared_ptr<ParameterVector>* numbers) {
  if (HeldAlone(*numbers)) return;
  *numbers = std::make_shared<ParameterVector>((*numbers)->Clone());
}

}  // namespace

PeerState::PeerState(const AlgorithmOptions& options, ParameterVector start,
                     int self, int peers, bool joins,
                     std::string scratch_folder)
    : scratch_folder_(std::move(scratch_folder)),
      algorithm_(MakeAlgorithm(options, self, start.dtype(), start.elements())),
      traits_(TraitsOf(options)),
      fused_(HoldsAverage(options) && !options.weighs_rows && !options.lbfgs),
      holds_average_(HoldsAverage(options)),
      measures_norms_(options.leaves_out_outliers),
      learned_(options.statistics.empty()
                   ? std::vector<ElementRange>{{0, start.elements()}}
                   : options.learned),
      statistics_(options.statistics),
      self_(self),
      peers_(peers),
      x_(std::move(start)),
      delta_(x_.dtype(), x_.elements()) {
  if (options.equal_steps) equal_steps_ = 0;
  if (options.corrects_drift) was_left_out_ = 0;
  if (options.lbfgs) lbfgs_.emplace(*options.lbfgs, x_.elements());
  class_shares_.resize(options.pooled_classes);
  added_ = balance();
  if (joins) TakeNothing();
  if (traits_.pairs) {
    base_ = ParameterVector(x_.dtype(), x_.elements());
    Prepare(1, false);  // a step may end without any exchange before
  }
}

void PeerState::Renew(int64_t elements,
                      std::shared_ptr<ParameterVector>* numbers) const {
  if (*numbers && (*numbers)->elements() == elements && HeldAlone(*numbers)) {
    return;
  }
  *numbers = std::make_shared<ParameterVector>(
      ScratchVector(scratch_folder_, x_.dtype(), elements));
}

// ------------------------------------------------------------- local steps

void PeerState::TakeSnapshot() {
  if (traits_.pairs) CopyInto(x_, &base_);
}

absl::StatusOr<TrainResult> PeerState::Train(Trainer* trainer, TrainTask task) {
  const ParameterVector& x = traits_.pairs ? base_ : x_;
  if (omega_ == 0) {  // it has joined, and has no model yet
    SetZero(&delta_);
    return TrainResult();
  }
  const bool fuses = fused_ && omega_ == 1;
  if (!std::exchange(delta_is_model_, false) || !fuses || !summary_) {
    ScaleInto(1 / omega_, x, &delta_);
  }
  if (measures_norms_) norms_.model = NormIn(delta_, learned_);
  task.was_left_out = was_left_out_ == 1;
  PARLEY_ASSIGN_OR_RETURN(const TrainResult result,
                          trainer->Train(task, delta_));
  if (delta_.dtype() != x_.dtype() || delta_.elements() != x_.elements()) {
    return absl::InternalError(
        "bug in the training code: the trainer changed the parameters' shape "
        "or data type");
  }
  bool finite;
  if (fuses) {
    trained_sum_ = ReapplyChange(x, &delta_);
    finite = std::isfinite(*trained_sum_) || delta_.AllFinite();
  } else {
    finite = SubtractRounded(1 / omega_, x, &delta_);
  }
  if (!finite) {
    return DivergedError(
        "parameters are infinite or NaN; try a smaller step size");
  }
  if (measures_norms_) norms_.change = NormIn(delta_, learned_);
  return result;
}

uint64_t PeerState::Fingerprint(int64_t round) const {
  return trained_sum_ == 0 ? 0 : FingerprintOf(round, delta_);
}

bool PeerState::HasOnlyMovedStatistics() const {
  if (statistics_.empty() || omega_ == 0) return false;
  const ParameterVector& x = traits_.pairs ? base_ : x_;
  const double least = NegligibleChange(NormIn(x, learned_) / omega_);
  if (!fused_ || omega_ != 1) return NormIn(delta_, learned_) <= least;
  ParameterVector change = delta_.Clone();  // It is the trained model.
  SubtractRounded(1, x, &change);
  return NormIn(change, learned_) <= least;
}

void PeerState::LimitStep(double factor) {
  if (factor * omega_ < 0.99) ScaleBy(factor * omega_, &delta_);
}

void PeerState::Weigh(const gossip_effect::Weigh& weigh) {
  rows_ = weigh.rows;
  largest_norm_ = weigh.largest_norm;
  if (was_left_out_) was_left_out_ = weigh.left_out ? 1 : 0;
  if (equal_steps_) equal_steps_ = weigh.common.steps;
  if (weigh.common.class_shares.size() == class_shares_.size()) {
    class_shares_ = weigh.common.class_shares;
  }
  for (const ElementRange range : learned_) {
    ScaleRange(weigh.factor, range, &delta_);
  }
  for (const ElementRange range : statistics_) {
    ScaleRange(weigh.statistics_factor, range, &delta_);
  }
}

CommonValues PeerState::common() const {
  CommonValues common = {.steps = equal_steps_.value_or(0)};
  if (std::ranges::any_of(class_shares_, [](double one) { return one > 0; })) {
    common.class_shares = class_shares_;
  }
  return common;
}

// ------------------------------------------------------------------ rounds

void PeerState::Prepare(int64_t round, bool plain) {
  plain_ = plain;
  const int64_t elements = x_.elements() * (plain ? 1 : traits_.sent_models);
  Renew(elements, &sent_);
  if (traits_.pairs &&
      !plain) {  // who tells of a local step may read it meanwhile
    Renew(elements, &mixed_);
    SetZero(mixed_.get());
  } else if (mixed_ != nullptr) {
    spare_ = std::move(mixed_);
  }
  mixed_omega_ = 0;
  given_.clear();
  neighbour_distance_ = 0;
  omegas_[self_] = omega_;
  if (plain) {
    CopyInto(x_, sent_.get());
  } else if (!trained_sum_) {
    algorithm_->Prepare(round, x_, delta_, sent_.get());
  } else if (TrainerMapsDelta()) {
    CopyInto(delta_, sent_.get());
  } else {
    std::swap(delta_, *sent_);
  }
}

void PeerState::Fold(const gossip_effect::Fold& fold) {
  if (IsOnRing(fold.step)) {
    return FoldSegment(fold.step, fold.omega);
  }
  Flow& flow = flows_[fold.peer];
  if (EdgeStates* const states = algorithm_->edge_states()) {
    const double before = SumOf(Mixed());
    states->Fold(fold.peer, fold.weight, *staged_, *sent_, mixed_.get());
    flow.sum += SumOf(*mixed_) - before;
    return;
  }
  Comparison compared;
  if (traits_.pairs) {
    compared = Compare(1, *staged_, 1, *sent_);
    AddDifference(fold.weight, *staged_, *sent_, &Mixed());
    AddScaled(1, *mixed_, &x_);
  } else {
    compared = mixing_->compared();
    std::swap(mixed_, staged_);
  }
  neighbour_distance_ += fold.weight * compared.squared_distance;
  if (fold.step.use() == v1::EXCHANGE) {
    flow.sum += fold.weight * (compared.sum_a - compared.sum_b);
  } else {
    mixed_omega_ += fold.weight * fold.omega;
    flow.sum += fold.weight * compared.sum_a;
    flow.omega += fold.weight * fold.omega;
  }
}

// Written to: a transfer that was broken off may still read what it was.
ParameterVector& PeerState::Mixed() {
  if (mixed_ != nullptr) {
    Detach(&mixed_);
    return *mixed_;
  }
  mixed_ = std::move(spare_);
  Renew(sent_->elements(), &mixed_);
  SetZero(mixed_.get());
  return *mixed_;
}

void PeerState::Give(int peer, double weight) {
  given_[peer] = weight;  // taken off in Mix: when this is called is chance
  Flow& flow = flows_[peer];
  flow.sum -= weight * SumOf(*sent_);
  flow.omega -= weight * omega_;
}

void PeerState::KeepDoubt(const gossip_effect::KeepDoubt& doubt) {
  Kept kept = {.use = doubt.step.use(),
               .plain = plain_,
               .round = doubt.step.round(),
               .change = ParameterVector(x_.dtype(), sent_->elements())};
  if (kept.use == v1::EXCHANGE) {
    if (EdgeStates* const states = algorithm_->edge_states()) {
      states->FoldDoubt(doubt.peer, doubt.weight, *staged_, *sent_,
                        &kept.change);
    } else if (traits_.pairs) {
      AddDifference(doubt.weight, *staged_, *sent_, &kept.change);
    } else {
      CopyInto(*staged_, &kept.change);
      if (mixed_ != nullptr) AddScaled(-1, *mixed_, &kept.change);
    }
  } else if (kept.use == v1::FLOW) {
    Give(doubt.peer, doubt.weight);
    AddScaled(doubt.weight, *sent_, &kept.change);
    kept.omega = doubt.weight * omega_;
  } else {
    CopyInto(Mixed(), &kept.change);
    if (plain_) {
      ScaleBy(1.0 / peers_, &kept.change);
      kept.omega = MeanOmega();
    } else {
      TakeMean(&kept.change, &kept.omega);
    }
  }
  kept.sum = SumOf(kept.change);
  doubts_.emplace(doubt.peer, std::move(kept));
}

void PeerState::Settle(const gossip_effect::Settle& settle) {
  auto [it, end] = doubts_.equal_range(settle.peer);
  while (it != end && it->second.round != settle.step.round()) ++it;
  if (it == end) return;
  Kept& kept = it->second;
  const bool applies =
      kept.use == v1::FLOW ? !settle.committed : settle.committed;
  if (applies) {
    const double before = Sum();
    summary_.reset();
    if (kept.plain && kept.use == v1::AVERAGE) {
      CopyInto(kept.change, &x_);
      kept.omega -= omega_;
    } else if (kept.plain) {
      AddScaled(1, kept.change, &x_);
    } else {
      algorithm_->MixLate(settle.peer, kept.round, kept.change,
                          settle.rounds_late, &x_);
    }
    if (kept.omega != 0) omega_ += kept.omega;  // training reads it
    const double change = Sum() - before;
    // What went on since, by momentum or such, is no part of what was missed.
    const double missed = algorithm_->carries_on() ? kept.sum : change;
    const bool edge = kept.use != v1::AVERAGE;
    if (edge) {
      flows_[settle.peer].sum += missed;
      flows_[settle.peer].omega += kept.omega;
    }
    added_.sum += edge ? change - missed : change;
    if (!edge) added_.omega += kept.omega;
  }
  doubts_.erase(it);
}

absl::Status PeerState::Mix() {
  summary_.reset();
  const bool has_total = std::exchange(mean_due_, false);
  if (lbfgs_ && !plain_) {
    StepByLbfgs(has_total);
  } else if (has_total) {
    MixMean();
  } else {
    MixChange();
  }
  trained_sum_.reset();
  // A finite sum has only finite terms.
  if ((summary_ && std::isfinite(summary_->sums.result)) || x_.AllFinite()) {
    return absl::OkStatus();
  }
  return DivergedError(
      "parameters are infinite or NaN after averaging with the neighbours");
}

void PeerState::MixMean() {
  summary_ = MoveToMean(1.0 / peers_, *sent_, &Mixed(), &x_,
                        TrainerMapsDelta() ? &x_ : &delta_);
  delta_is_model_ = !TrainerMapsDelta();
  added_.sum += summary_->sums.change + trained_sum_.value_or(0);
  const double change = MeanOmega() - omega_;
  added_.omega += change;
  omega_ += change;
}

// All peers compute the same gradient from the same total, and so the same
// step. L-BFGS would amplify any difference between them, even a rounding
// error.
void PeerState::StepByLbfgs(bool has_total) {
  if (!has_total) return;
  const double omega = MeanOmega();
  ParameterVector& mean = Mixed();
  ScaleBy(1 / (peers_ * omega), &mean);
  added_.sum -= SumOf(x_);
  if (omega == 1) {
    // Each peer has sent x minus its weighted gradient.
    ScaleBy(-1, &mean);
    AddScaled(1, x_, &mean);
    lbfgs_->Step(mean.As<double>(), x_.As<double>());
  } else {
    // A peer has joined without the model, and gets it in this round.
    CopyInto(mean, &x_);
    lbfgs_->Reset();
    added_.omega += 1 - std::exchange(omega_, 1);
  }
  added_.sum += SumOf(x_);
}

void PeerState::MixChange() {
  ParameterVector& mixed = Mixed();
  double given = 0;
  for (const auto& [peer, weight] : given_) given += weight;
  if (std::abs(given - 1) < 1e-12) given = 1;  // all, to the last bit
  if (given != 0) {
    AddScaled(-given, *sent_, &mixed);
    mixed_omega_ -= given * omega_;
  }
  omega_ += mixed_omega_;
  if (plain_) {
    AddScaled(1, mixed, &x_);
  } else {
    added_.sum +=
        trained_sum_ ? *trained_sum_ : algorithm_->LocalSum(delta_, *sent_, x_);
    if (const double gain = algorithm_->gain(); gain != 1) {
      added_.sum += (gain - 1) * SumOf(mixed);
    }
    algorithm_->Mix(&delta_, *sent_, &mixed, &x_);
    AverageStatistics();
  }
}

// These algorithms add a change to another model than the one that it was made
// from, which can make a running variance negative. So such tensors become the
// mean of the mixed value and the trained one.
void PeerState::AverageStatistics() {
  if (statistics_.empty() || traits_.trains_first) return;
  const double before = SumOf(x_);
  for (const ElementRange range : statistics_) {
    // x holds the mixed value plus the change.
    AddRange(traits_.pairs ? base_ : *sent_, range.begin, range.end, &x_,
             range.begin);
    ScaleRange(0.5, range, &x_);
  }
  added_.sum += SumOf(x_) - before;
}

void PeerState::TakeModel() {
  summary_.reset();
  added_.sum -= Sum();
  CopyInto(*staged_, &x_);
  if (traits_.copied_models > 1) {
    CopyRange(*staged_, x_.elements(), staged_->elements(),
              algorithm_->copied_state(), 0);
    staged_.reset();
  }
  added_.sum += Sum();
}

void PeerState::TakeNothing() {
  summary_.reset();
  added_.sum -= SumOf(x_);
  added_.omega -= omega_;
  omega_ = 0;
  SetZero(&x_);
}

void PeerState::ChangeEpoch(const gossip_effect::ChangeEpoch& change) {
  self_ = change.self;
  peers_ = static_cast<int>(change.addresses.size());
  omegas_.clear();
  for (auto& [peer, flow] : std::exchange(flows_, {})) {
    const int index = change.index[peer];
    if (index >= 0 && !change.begins_anew[index]) {
      flows_[index] = flow;
    } else {
      gone_.sum += flow.sum;
      gone_.omega += flow.omega;
    }
  }
  std::multimap<int, Kept> doubts;
  for (auto& [peer, kept] : doubts_) {
    // After the last average nobody settles: what those that are gone were to
    // tell of edges is written off.
    if (peer >= 0 && change.index[peer] < 0) continue;
    doubts.emplace(peer < 0 ? peer : change.index[peer], std::move(kept));
  }
  doubts_ = std::move(doubts);
  added_.sum -= algorithm_->SumBesideX();
  algorithm_->BeginEpoch(self_, change.round);
  if (lbfgs_) lbfgs_->Reset();
  added_.sum += algorithm_->SumBesideX();
}

double PeerState::Sum() const {
  return (summary_ ? summary_->sums.result : SumOf(x_)) +
         algorithm_->SumBesideX();
}

double PeerState::SquaredNorm() const {
  return summary_ ? summary_->sums.squared_result
                  : Compare(1, x_, 0, x_).squared_distance;
}

uint64_t PeerState::ModelHash() const {
  if (omega_ != 1) return Model().Hash();
  return summary_ ? summary_->hash : x_.Hash();
}

ParameterVector PeerState::Model() const {
  ParameterVector model =
      ScratchVector(scratch_folder_, x_.dtype(), x_.elements());
  CopyInto(x_, &model);
  if (omega_ != 1 && omega_ != 0) ScaleBy(1 / omega_, &model);
  return model;
}

// -------------------------------------------- evaluations and checkpoints

std::shared_ptr<const ParameterVector> PeerState::EndEvaluation(bool complete) {
  average_.reset();
  if (!complete) return nullptr;
  if (holds_average_ || peers_ == 1) {
    if (omega_ != 0) average_ = std::make_shared<ParameterVector>(Model());
  } else if (const double omega = MeanOmega(); omega != 0) {
    // This rounds as the final average does.
    ScaleBy(1.0 / peers_, &Mixed());
    if (omega != 1) ScaleBy(1 / omega, mixed_.get());
    average_ = std::move(mixed_);
  }
  return average_;
}

void PeerState::KeepBest(int64_t round) {
  best_ = std::move(average_);
  best_round_ = best_ == nullptr ? 0 : round;
}

void PeerState::Visit(StateVisitor& visitor) {
  visitor.Number(&omega_);
  visitor.Number(&rows_);
  if (equal_steps_) visitor.Number(&*equal_steps_);
  for (double& share : class_shares_) visitor.Number(&share);
  if (measures_norms_) visitor.Number(&largest_norm_);
  if (was_left_out_) visitor.Number(&*was_left_out_);
  visitor.Number(&best_round_);
  visitor.Vector(&x_);
  algorithm_->Visit(visitor);
  if (lbfgs_) visitor.Vector(&lbfgs_->state());
  if (best_round_ == 0) return;
  if (best_ == nullptr) {
    best_ = std::make_shared<ParameterVector>(x_.dtype(), x_.elements());
  }
  visitor.Vector(best_.get());
}

void PeerState::OnLoaded(int64_t next_round, bool same) {
  if (!same) algorithm_->BeginEpoch(self_, next_round);
  if (!same && lbfgs_) lbfgs_->Reset();
  added_ = balance();
}

// ---------------------------------------------------------------- averages

PeerState::Range PeerState::Segment(int index, int64_t elements) const {
  return {elements * index / peers_, elements * (index + 1) / peers_};
}

// First each peer sums up one segment, then all get all sums.
PeerState::Range PeerState::SegmentOf(int sender, int receiver,
                                      const v1::PeerStep& step) const {
  const int s = step.step();
  if (step.use() == v1::ALL_TO_ALL) {
    const int owner = s < Pieces() ? receiver : sender;
    return PieceOf(Segment(owner, sent_->elements()), s % Pieces());
  }
  const int shift = s < peers_ - 1 ? -s : peers_ - s;
  return Segment(((sender + shift) % peers_ + peers_) % peers_,
                 sent_->elements());
}

PeerState::Range PeerState::SlotOf(int sender, int64_t elements) const {
  const Range own = Segment(self_, elements);
  const int64_t length = own.end - own.begin;
  const int64_t slot = (sender - self_ - 1 + peers_) % peers_;
  return {slot * length, (slot + 1) * length};
}

int PeerState::Pieces() const { return AllToAllPieces(x_.bytes(), peers_); }

PeerState::Range PeerState::PieceOf(Range range, int piece) const {
  const int64_t length = range.end - range.begin;
  return {range.begin + length * piece / Pieces(),
          range.begin + length * (piece + 1) / Pieces()};
}

// The parts arrive in staged_, and the sums in spare_, which becomes mixed_.
void PeerState::OpenAllToAll(bool plain) {
  const int64_t elements = x_.elements() * (plain ? 1 : traits_.sent_models);
  if (mixed_ != nullptr) spare_ = std::move(mixed_);
  Renew(elements, &spare_);
  const Range last = SlotOf((self_ + peers_ - 1) % peers_, elements);
  Renew(std::max(elements, last.end), &staged_);
}

// Adds in the ring's order: segment s starts with peer s.
void PeerState::SumSegment(const gossip_effect::SumSegment& sum) {
  if (sum.piece == 0) {
    for (int i = 0; i < peers_; ++i) omegas_[i] = sum.omegas[i];
    omegas_[self_] = omega_;
    mixed_ = std::move(spare_);
    sum_checksums_ = std::make_shared<SharedChecksums>();
  }
  const int64_t elements = mixed_->elements();
  const Range piece = PieceOf(Segment(self_, elements), sum.piece);
  std::vector<int64_t> offsets;
  for (int i = 1; i < peers_; ++i) {
    offsets.push_back(
        PieceOf(SlotOf((self_ + i) % peers_, elements), sum.piece).begin);
  }
  AddParts(*sent_, piece.begin, piece.end, *staged_, offsets, mixed_.get());
}

void PeerState::FoldSegment(const v1::PeerStep& step, double omega) {
  const int sender = (self_ + peers_ - 1) % peers_;
  const Range range = SegmentOf(sender, self_, step);
  if (step.step() == 0) AddScaled(1, *sent_, &Mixed());
  if (step.step() < peers_ - 1) {
    omegas_[(sender - step.step() + peers_) % peers_] = omega;
    AddRange(*staged_, 0, range.end - range.begin, mixed_.get(), range.begin);
  } else {
    CopyRange(*staged_, 0, range.end - range.begin, mixed_.get(), range.begin);
  }
}

double PeerState::TakeMean(ParameterVector* mixed, double* omega) const {
  *omega = MeanOmega() - omega_;
  return ScaleAndSubtract(1.0 / peers_, *sent_, mixed);
}

double PeerState::MeanOmega() const {
  double sum = 0;
  for (const auto& [peer, omega] : omegas_) sum += omega;
  return sum / peers_;
}

void PeerState::CloseAverage(bool applied) {
  if (applied && !plain_) {
    mean_due_ = trained_sum_.has_value() || lbfgs_.has_value();
    if (mean_due_) return;
    added_.sum += TakeMean(&Mixed(), &mixed_omega_);
    added_.omega += mixed_omega_;
    return;
  }
  if (applied) {
    summary_.reset();
    // Without the detour of the difference all peers end with the same bits.
    added_.sum -= SumOf(x_);
    added_.omega += MeanOmega() - omega_;
    omega_ = MeanOmega();
    CopyInto(Mixed(), &x_);
    ScaleBy(1.0 / peers_, &x_);
    added_.sum += SumOf(x_);
  }
  // Where this peer gives up, its last segment may still be on its way, and the
  // others may take the average. Before Prepare there is nothing yet.
  if (mixed_ != nullptr) spare_ = std::move(mixed_);
}

// --------------------------------------------------------------- transfers

std::shared_ptr<PayloadSink> PeerState::Staging(const gossip_effect::Arm& arm) {
  const v1::PeerStep& step = arm.step;
  if (step.use() == v1::ALL_TO_ALL) {
    std::shared_ptr<PayloadSink> sinks;  // chained from the last to the first
    for (int s = 2 * Pieces() - 1; s >= 0; --s) {
      const bool part = s < Pieces();
      const Range range = PieceOf(part ? SlotOf(arm.peer, spare_->elements())
                                       : Segment(arm.peer, spare_->elements()),
                                  s % Pieces());
      sinks = std::make_shared<SegmentSink>(
          part ? staged_ : spare_, range.begin, range.end, std::move(sinks));
    }
    return sinks;
  }
  int64_t elements = sent_ ? sent_->elements() : x_.elements();
  if (step.use() == v1::COPY_MODEL) {
    elements = x_.elements() * traits_.copied_models;
  } else if (IsOnRing(step)) {
    const Range range = SegmentOf(arm.peer, self_, step);
    elements = range.end - range.begin;
  }
  if (staged_ == nullptr) staged_ = std::move(spare_);
  Renew(elements, &staged_);
  if (step.use() == v1::EXCHANGE && algorithm_->edge_states() != nullptr) {
    return algorithm_->edge_states()->SinkFor(arm.peer, staged_);
  }
  // Of pairs what is to be sent is not known yet.
  const bool edge = step.use() == v1::EXCHANGE || step.use() == v1::FLOW;
  if (!edge || traits_.pairs) return std::make_shared<NumberSink>(staged_);
  mixing_ = std::make_shared<MixingSink>(
      MixingSink::Options{.flow = step.use() == v1::FLOW,
                          .weight = arm.weight,
                          .omega = omega_,
                          .sent = sent_,
                          .mixed = mixed_,
                          .staged = staged_});
  return mixing_;
}

std::shared_ptr<ChunkSource> PeerState::Source(int peer,
                                               const v1::PeerStep& step) const {
  if (step.use() == v1::COPY_MODEL) {
    const int64_t n = x_.elements();
    const auto copy = std::make_shared<ParameterVector>(
        ParameterVector::Uninitialized(x_.dtype(), n * traits_.copied_models));
    CopyInto(x_, copy.get());
    if (traits_.copied_models > 1) {
      CopyRange(*algorithm_->copied_state(), 0, n, copy.get(), n);
    }
    return std::make_shared<NumberSource>(copy, 0, copy->elements());
  }
  if (IsSegment(step)) {
    const Range range = SegmentOf(self_, peer, step);
    // Links that share the bandwidth get smaller chunks, so that each of them
    // shows progress as often as a single link would.
    const bool ring = IsOnRing(step);
    const unsigned links = ring ? 1 : peers_ - 1;
    const bool summed = step.step() >= (ring ? 1 : Pieces());
    auto source = std::make_shared<NumberSource>(
        summed ? mixed_ : sent_, range.begin, range.end, /*payload=*/0,
        kPeerChunkBytes / std::bit_floor(links));
    if (summed && !ring) source->ShareChecksums(sum_checksums_);
    return source;
  }
  if (step.use() == v1::EXCHANGE) {
    if (EdgeStates* const states = algorithm_->edge_states()) {
      return states->SourceFor(peer);
    }
  }
  return std::make_shared<NumberSource>(sent_, 0, sent_->elements());
}

double PeerState::OmegaOf(const v1::PeerStep& step) const {
  if (step.use() == v1::FLOW) return omega_;
  if ((step.use() == v1::ALL_TO_ALL && step.step() == 0) ||
      (IsOnRing(step) && step.step() < peers_ - 1)) {
    const auto known = omegas_.find((self_ - step.step() + peers_) % peers_);
    return known == omegas_.end() ? 0 : known->second;
  }
  return 1;
}

uint64_t PeerState::BytesOf(int peer, const v1::PeerStep& step) const {
  const uint64_t size = SizeOf(x_.dtype());
  if (step.use() == v1::COPY_MODEL) return x_.bytes() * traits_.copied_models;
  if (IsSegment(step)) {
    const Range range = SegmentOf(self_, peer, step);
    return (range.end - range.begin) * size;
  }
  if (step.use() == v1::EXCHANGE && algorithm_->edge_states() != nullptr) {
    return algorithm_->edge_states()->BytesFor(peer);
  }
  return sent_->elements() * size;
}

}  // namespace parley
