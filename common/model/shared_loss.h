// The metrics that give the training loss of the shared model. A client's other
// losses are those of its own model, which can fit its rows far better.
#ifndef PARLEY_COMMON_MODEL_SHARED_LOSS_H_
#define PARLEY_COMMON_MODEL_SHARED_LOSS_H_

namespace parley {

// A client's mean training loss at the model that it was sent, which
// aggregation.q_fed_avg needs with each update. A run that will have kFinalLoss
// has it in the first round, to compare the two.
inline constexpr char kStartLoss[] = "start_loss";

// The same on the first batch alone, which costs nothing.
inline constexpr char kFirstLoss[] = "first_loss";

// The mean training loss of a run's last model. An evaluation task that has a
// value of this name asks for it in place of the held-out rows' scores. A
// client that can answer has a feature of this name.
inline constexpr char kFinalLoss[] = "final_loss";

// What each row counts in a client's weight, if class weights make that differ
// from 1. A site's rules need it to tell the number of rows.
inline constexpr char kRowWeight[] = "row_weight";

}  // namespace parley

#endif  // PARLEY_COMMON_MODEL_SHARED_LOSS_H_
