#include "modules/onnx/model/graph_index.h"

#include <cstring>
#include <string>

#include "modules/onnx/model/exported_file.h"

namespace parley {

GraphIndex::GraphIndex(const onnx::Graph& graph) {
  for (const onnx::Tensor& tensor : graph.initializer()) {
    if (tensor.data_type() == static_cast<int>(OnnxType::kInt64) &&
        tensor.raw_data().size() == sizeof(int64_t)) {
      std::memcpy(&integers_[tensor.name()], tensor.raw_data().data(),
                  sizeof(int64_t));
    }
  }
  // ONNX lists nodes in topological order, so one pass finds all origins.
  for (const onnx::Node& node : graph.node()) {
    if (node.input().empty() || node.output().empty()) continue;
    producers_[node.output(0)] = &node;
    const std::string& op = node.op_type();
    if (op == "Reshape" || op == "Flatten" || op == "Squeeze" ||
        op == "Unsqueeze" || op == "Identity") {
      const absl::string_view origin = Origin(node.input(0));
      origins_[node.output(0)] = origin;
    }
  }
}

const onnx::Node* GraphIndex::Producer(absl::string_view value,
                                       absl::string_view op_type,
                                       int inputs) const {
  const auto found = producers_.find(value);
  if (found == producers_.end()) return nullptr;
  const onnx::Node* const node = found->second;
  return node->op_type() == op_type && node->input_size() >= inputs ? node
                                                                    : nullptr;
}

absl::string_view GraphIndex::Origin(absl::string_view value) const {
  const auto found = origins_.find(value);
  return found == origins_.end() ? value : found->second;
}

std::optional<int64_t> GraphIndex::Integer(absl::string_view value) const {
  const auto found = integers_.find(value);
  if (found == integers_.end()) return std::nullopt;
  return found->second;
}

}  // namespace parley
