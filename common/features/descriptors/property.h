// The properties of a run through which its features meet. A run has each of
// them until one of its features removes it.
#ifndef PARLEY_COMMON_FEATURES_DESCRIPTORS_PROPERTY_H_
#define PARLEY_COMMON_FEATURES_DESCRIPTORS_PROPERTY_H_

namespace parley::features {

enum class Property {
  // The model.
  kBuiltinTrainer,     // Parley's own code reads the data and trains.
  kBuiltinLoss,        // Parley defines the loss.
  kRowGradients,       // The gradient of each row can be clipped.
  kWholeModel,         // The shared model has all tensors.
  kRunningStatistics,  // Running variances stay valid.

  // Local training.
  kTraining,       // Clients do more than evaluate.
  kGradientSteps,  // Clients take gradient steps.
  kPlainSteps,     // A step is a multiple of the gradient.
  kFullGradient,   // That gradient is of the reported loss, on all rows.
  kLinearSteps,    // An update is a known sum of the round's gradients.
  kEqualRows,      // All rows have the same weight in the loss.
  kRawRows,        // Clients may use their rows without noise.
  kCarriedState,   // An update may depend on state from earlier rounds.

  // What travels.
  kModelUpdates,       // Clients send changes to the model.
  kIndividualUpdates,  // The coordinator sees what each client sends.
  kNoiselessReports,   // What clients send is neither clipped nor noised.
  kExactNumbers,       // Nothing that clients send is rounded.
  kDenseUpdates,       // Rounding leaves most numbers of an update nonzero.
  kUploadEncoding,     // The encoding of updates is free to choose.
  kDownloadEncoding,   // The encoding of the model is free to choose.
  kClientEvaluation,   // Clients may report results on held-out rows.

  // Rounds.
  kCoordinator,        // A coordinator holds the model and runs the rounds.
  kWeightedMean,       // The aggregate is the weighted mean of the updates.
  kAdjustableSteps,    // The run file decides how far the model moves.
  kSynchronousRounds,  // A round waits for the clients that it selected.
  kCurrentModel,       // Clients do not train ahead of the previous round.
  kAllSelected,        // Every client is selected in every round.
  kAllAnswers,         // A round completes only with all clients' answers.
  kUsableRounds,       // The model of any round can be the result.

  // Gossip.
  kPeersInStep,    // All peers are in the same round.
  kGlobalAverage,  // The models of all peers may be averaged.

  kCount
};

// Each table of descriptors asserts this with the number of properties that its
// features have been reviewed for. A new property therefore does not compile
// until someone has decided, table by table, which features need or remove it.
constexpr bool ReviewedForProperties(int count) {
  return count == static_cast<int>(Property::kCount);
}

}  // namespace parley::features

#endif  // PARLEY_COMMON_FEATURES_DESCRIPTORS_PROPERTY_H_
