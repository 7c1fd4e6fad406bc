// A client's side of the secure sums of one run.
#ifndef PARLEY_CLIENT_PRIVACY_SECURE_CLIENT_H_
#define PARLEY_CLIENT_PRIVACY_SECURE_CLIENT_H_

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "client/privacy/opened_sums.h"
#include "client/privacy/privacy_setup.h"
#include "client/tasks/task_output.h"
#include "common/features/fragments.h"
#include "common/privacy/fixed_point.h"
#include "common/privacy/noise.h"
#include "common/privacy/sum_member.h"

namespace parley {

// It keeps its keys in memory only, for the last few sums. It outlives changes
// of the run's configuration and restarts of the coordinator.
// Thread-compatible.
class SecureClient {
 public:
  using Compute =
      absl::FunctionRef<absl::StatusOr<TaskOutput>(const NoiseSharing&)>;

  // Returns the errors of OpenedSums::Open.
  static absl::StatusOr<std::unique_ptr<SecureClient>> Create(
      PrivacySetup setup);

  // Call it before Answer. For a survey, `spec` is empty. `model_file` has the
  // contents of an exported model.
  void Configure(const v1::RunConfig& config, const ParameterSpec& spec,
                 absl::string_view model_file = "");

  // Answers any task of the run; `payloads` are those that it delivered. The
  // result of `compute` leaves the client only masked. If the client lacks the
  // keys, the error has kKeysLostMark.
  absl::StatusOr<TaskOutput> Answer(const v1::Task& task,
                                    absl::Span<const ParameterVector> payloads,
                                    Compute compute);

 private:
  struct Sum {
    explicit Sum(uint32_t min_clients) : member(min_clients) {}

    SumMember member;
    v1::Roster roster;  // Once the member has joined it.
    // What opening it reveals, once it is masked.
    std::vector<OpenedSum> opened;
  };

  SecureClient(PrivacySetup setup, OpenedSums opened)
      : setup_(std::move(setup)), opened_(std::move(opened)) {}

  absl::StatusOr<Sum*> Find(absl::string_view roster_id, bool masked);
  // Returns the sum whose keys are to mask a result.
  absl::StatusOr<Sum*> FindToMask(const v1::SecureTask::Mask& request);
  absl::Status OfferKeys(v1::SecureAnswer& answer);
  absl::Status Deal(const v1::Roster& roster, v1::SecureAnswer& answer);
  absl::StatusOr<TaskOutput> Mask(const v1::Task& task,
                                  absl::Span<const ParameterVector> payloads,
                                  Compute compute);
  // Turns the payloads into integers, and adds their sizes to `tally`.
  absl::Status Encode(const v1::SecureTask::Mask& task, TaskOutput& output,
                      Tally& tally) const;
  // Returns a hash of the tally and of the payloads as they are.
  uint64_t HashOf(const Tally& tally, const TaskOutput& output) const;
  Tally MeasureRange(const TaskOutput& output) const;
  double WeightOf(const TaskOutput& output, int group) const;
  absl::Status Reveal(const v1::SecureTask& task, v1::SecureAnswer& answer);

  const PrivacySetup setup_;
  OpenedSums opened_;
  v1::RunConfig config_;
  SumLayout whole_;
  std::vector<Fragment> fragments_;
  SumLayout layout_;      // Of the current task's fragment.
  std::string settings_;  // A digest of the configuration.
  std::deque<Sum> sums_;  // The oldest first.
  // An update that another sum may ask for, and the digest of its work.
  std::optional<std::pair<std::string, TaskOutput>> kept_;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_PRIVACY_SECURE_CLIENT_H_
