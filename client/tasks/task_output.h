// The result of a task, and the form in which its payloads are uploaded.
#ifndef PARLEY_CLIENT_TASKS_TASK_OUTPUT_H_
#define PARLEY_CLIENT_TASKS_TASK_OUTPUT_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/model/parameters.h"
#include "common/privacy/tally.h"
#include "common/wire/chunk.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

// A payload of the answer. It has the model's tensors without the LOCAL ones,
// at the front of `values`.
struct NamedPayload {
  std::string name;
  ParameterVector values;
};

struct TaskOutput {
  v1::UpdateReady answer;  // The weight, steps, scalars and blobs.
  std::vector<NamedPayload> payloads = {};
  double step_size = 0;  // As in TrainResult.
  // If it is not 0, the payloads hold integers for a secure sum, each of which
  // stands for this much.
  double unit = 0;
  bool masked = false;  // As Payload.masked.
  // If it is not null, it is sent in place of the only payload's values.
  std::shared_ptr<const std::string> coded = {};
  // If it is not 0, one protected unit changes the tally's counts by a norm of
  // at most this many times kCountScale.
  double sensitivity = 0;
  // If it is set, all such results of the run must be in secure sums over the
  // same clients, because their differences would reveal one client's part.
  bool same_clients = false;
  // If it is not empty, all secure sums with this name must have the same hash
  // of this client's rows.
  std::string series = {};
  uint64_t rows_hash = 0;
  // Further entries of the answer's tally, which only a secure sum sends. They
  // may be long, and so are not converted to a message and back.
  Tally tally_to_mask = {};
};

// Lists the output's payloads in its answer. `spec` is the run's.
void DescribePayloads(const ParameterSpec& spec, v1::Encoding encoding,
                      TaskOutput& output);

// Returns the chunks of the output's payloads, each of which has `elements`
// numbers, from byte `offset` on. The source borrows `output`. Returns the
// errors of PayloadSource::Create.
absl::StatusOr<std::unique_ptr<ChunkSource>> UploadSource(
    const TaskOutput& output, v1::Encoding encoding, int64_t elements,
    uint64_t offset);

}  // namespace parley

#endif  // PARLEY_CLIENT_TASKS_TASK_OUTPUT_H_
