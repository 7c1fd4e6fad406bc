// The element types of tensor files. Models are float32 or float64, but files
// also hold integer counters and half-precision values.
#ifndef PARLEY_COMMON_FILES_NUMBER_TYPE_H_
#define PARLEY_COMMON_FILES_NUMBER_TYPE_H_

#include <cstdint>

#include "absl/strings/string_view.h"
#include "common/model/parameters.h"

namespace parley {

struct NumberType {
  absl::string_view name;         // NumPy's name, such as "int64".
  absl::string_view npy;          // "<i8"
  absl::string_view safetensors;  // "I64"
  uint64_t size;                  // in bytes
  DType dtype;                    // The type that it is read as by default.
  bool whole;                     // Whether it is an integer or bool type.
  void (*to_float)(const char* in, int64_t elements, float* out);
  void (*to_double)(const char* in, int64_t elements, double* out);
};

// Return the type with the given name in that format, or null if unsupported.
const NumberType* FindNpyType(absl::string_view npy);
const NumberType* FindSafetensorsType(absl::string_view safetensors);

}  // namespace parley

#endif  // PARLEY_COMMON_FILES_NUMBER_TYPE_H_
