// What is told of one round: a line of metrics.jsonl. The coordinator fills it,
// metrics_log.h writes and reads it.
#ifndef PARLEY_COMMON_REPORT_ROUND_REPORT_H_
#define PARLEY_COMMON_REPORT_ROUND_REPORT_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/base/warning.h"

namespace parley {

// Why a client that was asked did not count.
struct Refusal {
  std::string client;
  std::string reason;
  std::string cause = {};  // The name of a v1::Cause::Code other than OTHER.

  bool operator==(const Refusal&) const = default;
};

// Means over the examples evaluated. Accuracy is absent for regression, both
// where nothing was evaluated.
struct EvaluationReport {
  std::optional<double> loss;
  std::optional<double> accuracy;
  // What else was measured: "auc", "rmse", ... (common/measures), and what a
  // custom model's clients tell.
  std::map<std::string, double> measures = {};
  // Rows by class and by what the model said, line by line; empty: not told.
  std::vector<int64_t> confusion = {};

  bool empty() const { return !loss && !accuracy && measures.empty(); }
  bool operator==(const EvaluationReport&) const = default;
};

// What one client found on its own held-out rows; or a peer of a gossip run, of
// its own model, on data.test, else on its held-out rows.
struct ClientEvaluation {
  std::string client;
  double examples = 0;  // or what else the client weighed it by
  std::optional<double> loss;
  std::optional<double> accuracy;
  std::map<std::string, double> measures = {};  // as EvaluationReport

  bool operator==(const ClientEvaluation&) const = default;
};

// A round tells of so many clients' evaluations at most. Of more it tells of
// this many at even steps from the worst to the best, both included, so that
// the spread stays what it was.
inline constexpr size_t kMaxEvaluations = 200;
// And of so many metrics, whatever each client calls its own.
inline constexpr size_t kMaxRoundMetrics = 1000;

// What one peer of a gossip run sent to another in a round.
struct EdgeTraffic {
  int from = 0;  // peers' indices
  int to = 0;
  uint64_t bytes = 0;

  bool operator==(const EdgeTraffic&) const = default;
};

// What has come from another peer so far, less what has gone there: Σ of the
// numbers of x, and ω (conservation.h). Where the edge is in doubt, the most of
// them that may not be so.
struct EdgeFlow {
  int peer = 0;  // its index
  double sum = 0;
  double omega = 0;
  bool in_doubt = false;
  double doubt = 0;
  double doubt_omega = 0;

  bool operator==(const EdgeFlow&) const = default;
};

// What diagnostics.average_direction measured of the peers' models after a
// round. modules/papers/curvature/average_direction.h names the numbers.
struct AverageDirectionReport {
  struct Part {
    std::string name;
    std::map<std::string, double> numbers;

    bool operator==(const Part&) const = default;
  };
  std::map<std::string, double> numbers = {};
  std::vector<Part> layers = {};  // the model's tensors
  std::vector<Part> peers = {};

  bool empty() const { return numbers.empty(); }
  bool operator==(const AverageDirectionReport&) const = default;
};

// Of a gossip run, among RoundReport::metrics: (1/m) Σ ‖x_j − x̄‖² of the peers'
// models after the round (by sketches, where they are processes of their own);
// by how much mixing shrank the square root of that of what they sent; the mean
// of Σ_k W_jk·‖x_j − x_k‖²; ends of edges that were used and given up.
inline constexpr char kConsensusDistance[] = "consensus";
inline constexpr char kContraction[] = "contraction";
inline constexpr char kNeighbourDistance[] = "neighbour_distance";
inline constexpr char kUsedEdges[] = "used_edges";
inline constexpr char kLostEdges[] = "lost_edges";
// The rows of the largest peer divided by those of the smallest, if that is at
// least kUnequalRows.
inline constexpr char kRowsRatio[] = "rows_ratio";
inline constexpr double kUnequalRows = 3;
// It is 1 if RoundReport::held_out describes the peers' average.
inline constexpr char kHeldOutOfAverage[] = "held_out_of_average";

struct RoundReport {
  int64_t round = 0;  // from 1

  // Clients by name, in cohort order. Over all phases of the round: asked is
  // the cohort, counted are those whose updates are in the sum.
  std::vector<std::string> asked;
  std::vector<std::string> counted;
  std::vector<Refusal> refused;

  // Means over the clients that counted, by the weights of their updates.
  std::optional<double> train_loss;
  std::map<std::string, double> metrics;  // what else they sent, by name

  // Of the new model, on data.test. Of a gossip run: of the peers' average.
  EvaluationReport test_set;
  // Of the new model, on the clients' held-out rows. Of a gossip run: of the
  // peers' own models, each on its own rows, unless kHeldOutOfAverage is set.
  EvaluationReport held_out;
  // Of a gossip run: of the peers' own models, on data.test.
  EvaluationReport peers;
  // What peers, or else held_out, is made of.
  std::vector<ClientEvaluation> evaluations;

  // What diagnostics.direction_gap measured of the new model; empty where it
  // did not. Of w, the model, and w*, the reference:
  //   "gap"               DirectionGap(w, w*)
  //   "distance"          ‖w − w*‖/‖w*‖, where nothing separates the rows
  //   "margin"            min z·w/‖w‖, "margin_share": of the largest one; both
  //                       where something does
  //   "log_loss", "norm"  ln f(w) of all rows, as the strategy weighs them; ‖w‖
  //   "drift"             sqrt(Σ p·‖Δ − Δ̄‖²) over the clients' changes Δ, p
  //   what
  //                       each counts for; "drift_share": of ‖Δ̄‖
  //   "client_gap_min", "client_gap_median", "client_gap_max"
  //                       DirectionGap of the clients' own models to w*
  //   "centralized_rounds_gap", "centralized_rounds_reference_gap"
  //                       DirectionGap of centralized descent, after as many
  //                       steps as rounds, to w and to w*
  //   "centralized_steps_gap", "centralized_steps_reference_gap",
  //   "centralized_steps_distance"
  //                       the same of v, after as many steps as a client took,
  //                       and ‖w − v‖/‖v‖
  //   "centralized_steps_reference_distance"
  //                       ‖v − w*‖/‖w*‖, where there is a "distance"
  //   "accuracy", "centralized_steps_accuracy", "centralized_steps_agreement"
  //                       of w and of v on data.test; where they predict alike
  //   "w0", "w1"          w itself, of two features
  std::map<std::string, double> direction;
  AverageDirectionReport average_direction = {};

  uint64_t bytes_up = 0;  // payload bytes of this round, all clients
  uint64_t bytes_down = 0;
  // Of a gossip run; nothing of it passes the coordinator.
  std::vector<EdgeTraffic> edges;
  std::vector<EdgeFlow> flows;  // of one peer, which tells for itself alone

  // Wall time of each phase in the order run: {"train", 0.8}, {"aggregate",
  // 0.01}, {"evaluate", 0.1}. One name at most once.
  std::vector<std::pair<std::string, double>> seconds;

  // ParameterVector::Hash() of the new model. Of a gossip run: of the average
  // at the end; 0 before.
  uint64_t model_hash = 0;
  int32_t clients = 0;  // with a lease as the round ended
  // Since the run started; one that was resumed goes on from what stood here
  // for the round before.
  double elapsed_seconds = 0;
  // With privacy.dp: the privacy loss of the run up to and including this
  // round.
  std::optional<double> epsilon = {};
  // The clients behind `held_out`, if `evaluations` does not list them all, and
  // their total weight, which is 0 with privacy.dp.
  std::vector<std::string> evaluators = {};
  double evaluated_examples = 0;
  // With `loop`: what each site has reported of its training, for at most
  // kMaxEvaluations sites. It is empty in a secure sum.
  std::vector<ClientEvaluation> training = {};
  // Warnings for the run's result that have arisen in this round.
  Warnings warnings = {};

  // That of `evaluations`.
  const EvaluationReport& mean_evaluation() const {
    return peers.empty() ? held_out : peers;
  }
  bool has_test_scores() const { return !test_set.empty() || !peers.empty(); }
  // What tells best how good the run's model is.
  const EvaluationReport& quality() const {
    return test_set.empty() ? mean_evaluation() : test_set;
  }

  bool operator==(const RoundReport&) const = default;
};

// Returns the round as a run without a test set would have reported it.
inline RoundReport WithoutTestSet(RoundReport report) {
  report.test_set = {};
  if (!report.peers.empty()) report.evaluations.clear();
  report.peers = {};
  return report;
}

// In RunStatus.measures of a run without an evaluation: the mean loss of the
// clients' own models during their steps.
inline constexpr char kLocalLoss[] = "local_loss";

}  // namespace parley

#endif  // PARLEY_COMMON_REPORT_ROUND_REPORT_H_
