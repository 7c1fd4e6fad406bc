// Decodes the models that a client downloads with wire.compress.
#ifndef PARLEY_CLIENT_TASKS_HELD_MODEL_H_
#define PARLEY_CLIENT_TASKS_HELD_MODEL_H_

#include <cstdint>
#include <functional>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "client/tasks/spare_vectors.h"
#include "common/model/parameters.h"
#include "common/wire/codec.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

// Returns the error with which a client asks for the whole model.
absl::Status ModelMissing(absl::string_view why);

// The latest model that a client has received, which the coordinator's coded
// steps advance. It is kept only in memory, and belongs to the Workbench.
// Thread-compatible.
class HeldModel {
 public:
  using DeriveStart = std::function<absl::StatusOr<ParameterVector>()>;

  // If the first model arrives as a chain from version 0, `derive_start` is
  // called for that version. It may be null.
  explicit HeldModel(Codec codec, DeriveStart derive_start = nullptr)
      : codec_(std::move(codec)), derive_start_(std::move(derive_start)) {}

  // Holds a copy of the model that a task has brought whole.
  void Replace(const v1::Task& task, const ParameterVector& model);

  // Applies the steps of `chain` that are newer than the held model, and
  // returns a copy of the result. If that is not the task's model, the error
  // has kModelMissingMark. Returns InvalidArgument if the chain is malformed.
  absl::StatusOr<ParameterVector> Advance(const v1::Task& task,
                                          absl::string_view chain,
                                          SpareVectors& spares);

 private:
  static constexpr int64_t kNoVersion = -1;

  const Codec codec_;
  DeriveStart derive_start_;
  ParameterVector model_;
  int64_t version_ = kNoVersion;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_TASKS_HELD_MODEL_H_
