// Looks up where the values of an ONNX graph come from.
#ifndef PARLEY_MODULES_ONNX_MODEL_GRAPH_INDEX_H_
#define PARLEY_MODULES_ONNX_MODEL_GRAPH_INDEX_H_

#include <cstdint>
#include <optional>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/string_view.h"
#include "onnx/onnx.pb.h"

namespace parley {

// Borrows the graph, which may be malformed. Immutable.
class GraphIndex {
 public:
  explicit GraphIndex(const onnx::Graph& graph);

  // Returns the node that computes `value`, if it is an `op_type` with at least
  // `inputs` inputs, and null otherwise.
  const onnx::Node* Producer(absl::string_view value, absl::string_view op_type,
                             int inputs) const;

  // Returns the value that `value` is a reshaped copy of, or `value` itself.
  absl::string_view Origin(absl::string_view value) const;

  // Returns the content of `value` if it is an initializer with one int64.
  std::optional<int64_t> Integer(absl::string_view value) const;

 private:
  absl::flat_hash_map<absl::string_view, const onnx::Node*> producers_;
  absl::flat_hash_map<absl::string_view, absl::string_view> origins_;
  absl::flat_hash_map<absl::string_view, int64_t> integers_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_ONNX_MODEL_GRAPH_INDEX_H_
