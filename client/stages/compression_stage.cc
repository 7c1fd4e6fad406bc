// Compresses updates for wire.compress, with error feedback (Seide et al.
// 2014): what the codec drops is kept as a residual, and is added to the next
// update.
#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "client/stages/stage_table.h"
#include "client/tasks/failure_marks.h"
#include "common/base/status_macros.h"
#include "common/features/compression.h"
#include "common/wire/failure.h"

namespace parley {
namespace {

constexpr char kResidualState[] = "residual";

class CompressionStage final : public TaskStage {
 public:
  explicit CompressionStage(Codec codec) : codec_(std::move(codec)) {}

  absl::StatusOr<TaskOutput> Run(TaskInput& input, Earlier earlier) override {
    PARLEY_ASSIGN_OR_RETURN(TaskOutput output, earlier());
    if (output.payloads.empty()) return output;
    if (output.payloads.size() > 1 || input.masked) {
      return InvalidRequest(
          "the coordinator requests an update that cannot be compressed, but "
          "the run compresses uploads");
    }
    const ParameterSpec& spec = codec_.spec();
    auto residual =
        ParameterVector::Uninitialized(spec.dtype(), spec.elements());
    PARLEY_ASSIGN_OR_RETURN(const bool found,
                            input.ReadState(kResidualState, residual));
    if (!found) std::fill_n(residual.data(), residual.bytes(), '\0');
    ParameterVector& update = output.payloads[0].values;
    absl::StatusOr<std::string> coded =
        codec_.EncodeWithFeedback(update, &residual);
    if (!coded.ok()) {
      return DivergedError(
          "the update is too large to compress; a smaller step size may help");
    }
    PARLEY_RETURN_IF_ERROR(
        input.WriteState(kResidualState, std::move(residual)));
    output.coded = std::make_shared<std::string>(*std::move(coded));
    input.spares.Keep(std::exchange(update, {}));
    return output;
  }

 private:
  const Codec codec_;
};

}  // namespace

std::shared_ptr<TaskStage> MakeCompressionStage(const StageSetup& setup) {
  std::optional<Codec> codec = UploadCodec(setup.config, setup.bench.spec);
  setup.bench.compresses_uploads = codec.has_value();
  if (!codec) return nullptr;
  return std::make_shared<CompressionStage>(*std::move(codec));
}

}  // namespace parley
