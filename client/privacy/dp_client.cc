#include "client/privacy/dp_client.h"

namespace parley {

absl::StatusOr<std::unique_ptr<DpClient>> DpClient::Create(PrivacySetup) {
  return absl::UnimplementedError("privacy.dp is not implemented");
}

absl::Status DpClient::Configure(const v1::RunConfig&, Trainer*) {
  return absl::UnimplementedError("privacy.dp is not implemented");
}

absl::StatusOr<TaskOutput> DpClient::Answer(TaskHandler, TaskInput&,
                                            const NoiseSharing&) {
  return absl::UnimplementedError("privacy.dp is not implemented");
}

absl::StatusOr<Tally> DpClient::Release(SurveyCounts, const NoiseSharing&) {
  return absl::UnimplementedError("privacy.dp is not implemented");
}

}  // namespace parley
