// model.k_means: round 1 finds the start, and each later one is a step of
// Lloyd's algorithm.
#include "common/config/workloads/k_means.h"

#include <algorithm>
#include <cmath>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/base/json.h"
#include "common/base/status_macros.h"
#include "common/features/tree_options.h"
#include "server/algorithms/sums/sum_program.h"
#include "server/algorithms/workloads/protocols.h"

namespace parley {
namespace {

class KMeansProtocol final : public ModelProtocol {
 public:
  KMeansProtocol(const v1::RunConfig& config, SumHost* host)
      : config_(config),
        host_(*host),
        clusters_(config.model().k_means().clusters()),
        features_(config.model().features()) {}

  bool Restore(const v1::Checkpoint& head) override {
    state_ = head.k_means_state();
    return starts() || (state_.centroids_size() == clusters_ * features_ &&
                        state_.sizes_size() == clusters_);
  }

  void Save(v1::Checkpoint& head) override {
    *head.mutable_k_means_state() = state_;
    if (state_.rounds() > 1) host_.WriteResult(k_means::kResultFile, ToJson());
  }

  std::vector<std::string> sites() const override {
    return {state_.sites().begin(), state_.sites().end()};
  }

  std::string finished() const override {
    return state_.converged() || (done_ && next_.converged())
               ? "the centroids no longer move"
               : "";
  }

  void Restart() override { done_ = false; }
  bool done() const override { return done_; }

  SumQuestion Question() const override {
    return {starts() ? k_means::kMoments : k_means::kStep, "train"};
  }

  absl::Status Check(const v1::UpdateReady& answer) const override {
    PARLEY_ASSIGN_OR_RETURN(const Tally tally,
                            Tally::FromProto(answer.tally()));
    return CheckTally(tally);
  }

  absl::Status Take(SiteSum sum) override {
    PARLEY_RETURN_IF_ERROR(CheckTally(sum.tally));
    next_ = state_;
    next_.set_rounds(state_.rounds() + 1);
    if (starts()) {
      Start(sum.tally);
    } else {
      Step(sum.tally);
      next_.set_inertia(sum.loss * static_cast<double>(sum.rows));
    }
    if (!std::ranges::all_of(next_.centroids(),
                             [](double x) { return std::isfinite(x); })) {
      return absl::OutOfRangeError(
          "a centroid is not finite; scale the columns with data.prepare");
    }
    done_ = true;
    return absl::OkStatus();
  }

  ModelChange Finish(const std::vector<std::string>& sites, int64_t) override {
    std::set<std::string> all(sites.begin(), sites.end());
    all.insert(state_.sites().begin(), state_.sites().end());
    state_ = next_;
    state_.mutable_sites()->Assign(all.begin(), all.end());
    return {.values = {state_.centroids().begin(), state_.centroids().end()}};
  }

 private:
  bool starts() const { return state_.rounds() == 0; }

  absl::Status CheckTally(const Tally& tally) const {
    const int64_t groups = starts() ? 1 : clusters_;
    const std::vector<int64_t> sizes = tally.Counts(k_means::kSizes);
    if (std::ssize(sizes) == groups && std::ranges::min(sizes) >= 0 &&
        std::ranges::max(sizes) > 0 &&
        std::ssize(tally.Reals(k_means::kSums)) == groups * features_ &&
        std::ssize(tally.Reals(k_means::kSquares)) ==
            (starts() ? features_ : 0)) {
      return absl::OkStatus();
    }
    return absl::InvalidArgumentError("the sums do not fit model.k_means");
  }

  // Spreads the centroids evenly from one standard deviation below the mean to
  // one above it.
  void Start(const Tally& tally) {
    const auto rows = static_cast<double>(tally.Counts(k_means::kSizes)[0]);
    const std::vector<ExactSum> sums = tally.Reals(k_means::kSums);
    const std::vector<ExactSum> squares = tally.Reals(k_means::kSquares);
    for (int k = 0; k < clusters_; ++k) {
      next_.add_sizes(0);
      const double position = 2.0 * k / (clusters_ - 1) - 1;
      for (int64_t f = 0; f < features_; ++f) {
        const double mean = sums[f].ToDouble() / rows;
        const double variance = squares[f].ToDouble() / rows - mean * mean;
        next_.add_centroids(static_cast<float>(
            mean + position * std::sqrt(std::max(variance, 0.0))));
      }
    }
  }

  // The centroid of an empty cluster stays where it is.
  void Step(const Tally& tally) {
    const std::vector<int64_t> sizes = tally.Counts(k_means::kSizes);
    const std::vector<ExactSum> sums = tally.Reals(k_means::kSums);
    next_.mutable_sizes()->Assign(sizes.begin(), sizes.end());
    for (int i = 0; i < next_.centroids_size(); ++i) {
      const auto size = static_cast<double>(sizes[i / features_]);
      if (size == 0) continue;
      next_.set_centroids(i, static_cast<float>(sums[i].ToDouble() / size));
    }
    next_.set_converged(
        std::ranges::equal(next_.centroids(), state_.centroids()));
  }

  std::string ToJson() const {
    Json features = Json::Array();
    for (const TreeFeature& feature : TreeFeaturesOf(config_)) {
      features.Add(feature.name);
    }
    Json centroids = Json::Array();
    for (int k = 0; k < clusters_; ++k) {
      centroids.Add(Json::Array(absl::MakeConstSpan(
          state_.centroids().data() + k * features_, features_)));
    }
    Json json = Json::Object();
    json.Set("steps", state_.rounds() - 1)
        .Set("converged", state_.converged())
        .Set("inertia", state_.inertia())
        .Set("prepared", config_.data().has_prepare())
        .Set("features", std::move(features))
        .Set("sizes", Json::Array(state_.sizes()))
        .Set("centroids", std::move(centroids));
    return json.ToString() + "\n";
  }

  const v1::RunConfig& config_;
  SumHost& host_;
  const int clusters_;
  const int64_t features_;
  v1::KMeansState state_;
  v1::KMeansState next_;  // Once the round's sum is taken.
  bool done_ = false;
};

}  // namespace

std::unique_ptr<RoundProgram> MakeKMeansProgram(RoundContext* context) {
  return MakeSumProgram<KMeansProtocol>(context);
}

}  // namespace parley
