#include "modules/onnx/model/loss_facts.h"

#include <cmath>
#include <optional>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "modules/onnx/model/graph_index.h"
#include "onnx/onnx.pb.h"

namespace parley {
namespace {

using Measures = LossFacts::Measures;

constexpr size_t kMostListedTargets = 256;

bool ParseNumbers(absl::string_view text, std::vector<double>* numbers) {
  for (absl::string_view word : absl::StrSplit(text, ' ', absl::SkipEmpty())) {
    double& number = numbers->emplace_back();
    if (!absl::SimpleAtod(word, &number) || !std::isfinite(number)) {
      return false;
    }
  }
  return true;
}

// PyTorch exports nll_loss, and so cross_entropy, with the node
// Where(Not(Equal(y, ignore_index)), y, 0). Adds the facts that `node` shows if
// it is that one, and y is the targets, whole or without each row's first.
void ReadIgnoreIndex(const GraphIndex& graph, const onnx::Node& node,
                     LossFacts* facts) {
  if (node.op_type() != "Where" || node.input_size() != 3) return;
  const onnx::Node* const counts = graph.Producer(node.input(0), "Not", 1);
  if (counts == nullptr) return;
  const onnx::Node* const equal = graph.Producer(counts->input(0), "Equal", 2);
  if (equal == nullptr || equal->input(0) != node.input(1)) return;
  const std::optional<int64_t> ignore_index = graph.Integer(equal->input(1));
  absl::string_view y = graph.Origin(node.input(1));
  const onnx::Node* const slice = graph.Producer(y, "Slice", 4);
  if (slice != nullptr) {
    if (graph.Integer(slice->input(1)) != 1) return;  // The start.
    y = slice->input(0);
  }
  if (!ignore_index || y != "targets") return;
  facts->ignored = {static_cast<double>(*ignore_index)};
  facts->skipped = slice != nullptr ? 1 : 0;
  facts->mean_over_targets = graph.Producer("loss", "ReduceMean", 1) == nullptr;
}

// Returns whether `node` subtracts predictions and targets from each other.
bool IsResidual(const GraphIndex& graph, const onnx::Node& node) {
  if (node.op_type() != "Sub" || node.input_size() != 2) return false;
  const absl::string_view a = graph.Origin(node.input(0));
  const absl::string_view b = graph.Origin(node.input(1));
  const absl::string_view said = graph.Origin("said");
  return (a == said && b == "targets") || (a == "targets" && b == said);
}

// Returns whether the predictions of a model with one target per row are the
// probabilities that its loss compares with the unchanged targets.
bool PredictsProbabilities(const onnx::Graph& evaluation,
                           const GraphIndex& graph, bool has_nll_loss) {
  const onnx::Node* const softmax =
      graph.Producer(graph.Origin("said"), "Softmax", 1);
  if (softmax == nullptr) return true;  // It is one of PyTorch's binary losses.
  const absl::string_view scores = graph.Origin(softmax->input(0));
  bool reads_scores = graph.Producer(scores, "LogSoftmax", 1) != nullptr;
  bool reads_targets = has_nll_loss;
  for (const onnx::Node& node : evaluation.node()) {
    reads_scores |= node.op_type() == "LogSoftmax" && node.input_size() == 1 &&
                    graph.Origin(node.input(0)) == scores;
    reads_targets |= node.op_type() == "GatherElements" &&
                     node.input_size() == 2 &&
                     graph.Origin(node.input(1)) == "targets";
  }
  return reads_scores && reads_targets;
}

LossFacts FactsOfGraph(const onnx::Graph& evaluation, int64_t classes,
                       int64_t targets) {
  const GraphIndex graph(evaluation);
  LossFacts facts;
  for (const onnx::Node& node : evaluation.node()) {
    if (classes > 0) {
      ReadIgnoreIndex(graph, node, &facts);
    } else if (IsResidual(graph, node)) {
      facts.measures = Measures::kAll;
    }
  }
  if (classes == 0 || facts.skipped > 0) return facts;
  const bool known =
      targets == 1 &&
      PredictsProbabilities(evaluation, graph, !facts.ignored.empty());
  facts.measures = known ? Measures::kAll : Measures::kAccuracyIfCrossEntropy;
  return facts;
}

}  // namespace

absl::StatusOr<LossFacts> ReadLossFacts(const onnx::Model& model,
                                        int64_t classes, int64_t targets) {
  absl::flat_hash_map<std::string, std::string> notes;
  for (const onnx::Property& note : model.metadata_props()) {
    notes[note.key()] = note.value();
  }
  if (!notes.contains("parley.measures")) {
    return FactsOfGraph(model.training_info(1).algorithm(), classes, targets);
  }
  LossFacts facts;
  // A value from a later version reports no measure rather than a wrong one.
  if (notes["parley.measures"] == "all") facts.measures = Measures::kAll;
  if (notes["parley.measures"] == "accuracy") {
    facts.measures = Measures::kAccuracy;
  }
  facts.mean_over_targets = notes["parley.mean_over"] == "targets";
  const bool parsed =
      ParseNumbers(notes["parley.ignored_targets"], &facts.ignored) &&
      ParseNumbers(notes["parley.other_targets"], &facts.other_targets) &&
      ParseNumbers(notes["parley.class_weights"], &facts.class_weights) &&
      absl::SimpleAtoi(notes["parley.first_class"], &facts.first_class) &&
      absl::SimpleAtoi(notes["parley.skipped_targets"], &facts.skipped);
  if (!parsed || facts.ignored.size() > kMostListedTargets ||
      facts.other_targets.size() > kMostListedTargets || facts.skipped < 0 ||
      facts.skipped >= targets || facts.first_class < 0 ||
      facts.first_class > 1 ||
      (!facts.class_weights.empty() &&
       std::ssize(facts.class_weights) != classes)) {
    return absl::InvalidArgumentError(
        "is damaged (export the model again): it has malformed metadata about "
        "its loss function");
  }
  return facts;
}

}  // namespace parley
