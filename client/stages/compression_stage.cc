// Compresses updates for wire.compress, with error feedback (Seide et al.
// 2014): what the codec drops is kept as a residual, and is added to the next
// update.
#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/stages/stage_table.h"
#include "client/tasks/failure_marks.h"
#include "common/base/status_macros.h"
#include "common/features/compression.h"
#include "common/features/fragments.h"
#include "common/wire/failure.h"

namespace parley {
namespace {

constexpr char kResidualState[] = "residual";

class CompressionStage final : public TaskStage {
 public:
  explicit CompressionStage(std::vector<Codec> codecs)
      : codecs_(std::move(codecs)), residuals_(codecs_.size()) {}

  absl::StatusOr<TaskOutput> Run(TaskInput& input, Earlier earlier) override {
    PARLEY_ASSIGN_OR_RETURN(TaskOutput output, earlier());
    if (output.payloads.empty()) return output;
    if (output.payloads.size() > 1 || input.masked) {
      return InvalidRequest(
          "the coordinator requests an update that cannot be compressed, but "
          "the run compresses uploads");
    }
    const int64_t round = input.task.task().round();
    const Codec& codec = ForRound(codecs_, round);
    // A loop never goes back to an earlier round, so it needs no versions.
    const bool versioned = input.bench.loop == nullptr;
    ParameterVector residual = std::exchange(ForRound(residuals_, round), {});
    if (residual.data() == nullptr) {
      residual = ParameterVector::Uninitialized(codec.spec().dtype(),
                                                codec.spec().elements());
      bool found = false;
      if (versioned) {
        PARLEY_ASSIGN_OR_RETURN(found,
                                input.ReadState(kResidualState, residual));
      }
      if (!found) std::fill_n(residual.data(), residual.bytes(), '\0');
    }

    ParameterVector& update = output.payloads[0].values;
    absl::StatusOr<std::string> coded =
        codec.EncodeWithFeedback(update, &residual);
    if (!coded.ok()) {
      return DivergedError(
          "the update is too large to compress; a smaller step size may help");
    }
    if (versioned) {
      PARLEY_RETURN_IF_ERROR(
          input.WriteState(kResidualState, std::move(residual)));
    } else {
      ForRound(residuals_, round) = std::move(residual);
    }
    output.coded = std::make_shared<std::string>(*std::move(coded));
    input.spares.Keep(std::exchange(update, {}));
    return output;
  }

 private:
  const std::vector<Codec> codecs_;         // By fragment.
  std::vector<ParameterVector> residuals_;  // By fragment, with `loop`.
};

}  // namespace

std::shared_ptr<TaskStage> MakeCompressionStage(const StageSetup& setup) {
  std::vector<Codec> codecs = UploadCodecs(setup.config, setup.bench.spec);
  setup.bench.compresses_uploads = !codecs.empty();
  if (codecs.empty()) return nullptr;
  return std::make_shared<CompressionStage>(std::move(codecs));
}

}  // namespace parley
