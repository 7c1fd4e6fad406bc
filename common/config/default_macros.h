// For the code that fills in a run's defaults.
#ifndef PARLEY_COMMON_CONFIG_DEFAULT_MACROS_H_
#define PARLEY_COMMON_CONFIG_DEFAULT_MACROS_H_

#include "parley/v1/run.pb.h"

// Sets an optional field of *message unless it has a value.
#define DEFAULT(message, field, value) \
  if (!(message)->has_##field()) (message)->set_##field(value)

// The same for an enum, whose 0 stands for none.
#define DEFAULT_ENUM(message, field, value) \
  if ((message)->field() == 0) (message)->set_##field(value)

namespace parley {

inline void DefaultToZeros(v1::Start* start) {
  if (start->kind_case() == v1::Start::KIND_NOT_SET) start->mutable_zeros();
}

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_DEFAULT_MACROS_H_
