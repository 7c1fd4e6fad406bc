// Calculates the rounds of a secure run again, from what the clients' trainers
// computed, without masks and without the product's encoding.
#ifndef PARLEY_TESTS_FAULTS_PLAIN_ROUNDS_H_
#define PARLEY_TESTS_FAULTS_PLAIN_ROUNDS_H_

#include "absl/status/status.h"
#include "parley/v1/admin.pb.h"
#include "tests/faults/eavesdropper.h"

namespace parley {

// Returns an error unless each round in the run's journal has opened sums over
// exactly the clients that it names, with their total weight, and has the model
// that their updates give, bit for bit. Noised updates are not compared.
absl::Status CheckPlainRounds(const v1::RunStatus& run,
                              const Eavesdropper& eavesdropper);

}  // namespace parley

#endif  // PARLEY_TESTS_FAULTS_PLAIN_ROUNDS_H_
