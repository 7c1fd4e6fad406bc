// Measures how far the clients' models diverge within one round.
#ifndef PARLEY_MODULES_PAPERS_SERVER_CLIENT_DRIFT_H_
#define PARLEY_MODULES_PAPERS_SERVER_CLIENT_DRIFT_H_

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/types/span.h"
#include "server/strategies/update_view.h"

namespace parley {

// Streams over the updates, using two float64 models of memory.
// Thread-compatible.
class ClientDrift {
 public:
  // The clients' models are compared with `reference`, unless it is empty.
  explicit ClientDrift(std::vector<double> reference)
      : reference_(std::move(reference)) {}

  // Adds an update of `model`, which must be float64 without COPY tensors.
  void Add(const UpdateView& update, absl::Span<const double> model);
  // Returns "drift", "drift_share" and "client_gap_*" for
  // RoundReport::direction, or nothing if no update was added.
  std::map<std::string, double> Numbers() const;
  void Clear();

 private:
  const std::vector<double> reference_;
  double weight_ = 0;            // Σ p
  double squares_ = 0;           // Σ p·‖Δ − mean‖²
  std::vector<double> mean_;     // of the changes so far, weighted
  std::vector<double> scratch_;  // one update
  std::vector<double> gaps_;     // of the clients' models
};

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_SERVER_CLIENT_DRIFT_H_
