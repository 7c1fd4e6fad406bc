// The delivery of a run's final model to its sites (FORMAT.md).
#ifndef PARLEY_COMMON_WIRE_FINAL_MODEL_H_
#define PARLEY_COMMON_WIRE_FINAL_MODEL_H_

namespace parley {

// In Register.features, of a client that wants to download the final model.
inline constexpr char kFinalModelFeature[] = "final_model";

}  // namespace parley

#endif  // PARLEY_COMMON_WIRE_FINAL_MODEL_H_
