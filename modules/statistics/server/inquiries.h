// The coordinator's side of `describe`.
#ifndef PARLEY_MODULES_STATISTICS_SERVER_INQUIRIES_H_
#define PARLEY_MODULES_STATISTICS_SERVER_INQUIRIES_H_

#include <memory>

#include "server/algorithms/sums/inquiry.h"

namespace parley {

// These are entries of ServerHooks::inquiries.
std::unique_ptr<Inquiry> MakeDescription(const v1::RunConfig& config,
                                         Outbox* out);
std::unique_ptr<Inquiry> MakeValidation(const v1::RunConfig& config,
                                        Outbox* out);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_SERVER_INQUIRIES_H_
