// Aggregates the fragment of the model that a round updates.
#ifndef PARLEY_SERVER_AGGREGATORS_FRAGMENT_AGGREGATOR_H_
#define PARLEY_SERVER_AGGREGATORS_FRAGMENT_AGGREGATOR_H_

#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "common/features/fragments.h"
#include "server/aggregators/aggregator.h"

namespace parley {

// Makes an aggregator for each round's fragment, and frees it with its sum when
// the round ends.
class FragmentAggregator final : public Aggregator {
 public:
  // Its aggregators get the whole model as Context::values, and must not keep
  // state in checkpoints.
  using Factory = std::function<std::unique_ptr<Aggregator>(
      const Fragment& fragment, int64_t round)>;

  // Unless it `settles`, all updates stay staged until the report, which then
  // needs no memory for a sum.
  FragmentAggregator(std::vector<Fragment> fragments, Factory make,
                     bool settles)
      : fragments_(std::move(fragments)),
        make_(std::move(make)),
        settles_(settles) {}

  void Accumulate(const Contribution& contribution) override {
    Current(contribution.answer.task().round()).Accumulate(contribution);
  }
  bool settles() const override { return settles_; }
  void Settle() override {
    if (current_ != nullptr) current_->Settle();
  }
  absl::Status Report(const Context& context, Sink sink) override {
    const int64_t first = ForRound(fragments_, context.round).begin;
    absl::Status reported =
        Current(context.round)
            .Report(context, [&](MergeRule rule, int64_t begin,
                                 absl::Span<const double> block) {
              sink(rule, first + begin, block);
            });
    Reset();
    return reported;
  }
  void Reset() override { current_.reset(); }

 private:
  Aggregator& Current(int64_t round) {
    if (current_ == nullptr)
      current_ = make_(ForRound(fragments_, round), round);
    return *current_;
  }

  const std::vector<Fragment> fragments_;
  const Factory make_;
  const bool settles_;
  std::unique_ptr<Aggregator> current_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_AGGREGATORS_FRAGMENT_AGGREGATOR_H_
