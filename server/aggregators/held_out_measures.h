// Merges the measures that clients computed on their held-out rows.
#ifndef PARLEY_SERVER_AGGREGATORS_HELD_OUT_MEASURES_H_
#define PARLEY_SERVER_AGGREGATORS_HELD_OUT_MEASURES_H_

#include <google/protobuf/map.h>

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "common/measures/model_measures.h"
#include "parley/v1/run.pb.h"

namespace parley {

// The result does not depend on the order of the clients. Not thread-safe.
class HeldOutMeasures {
 public:
  // Merges one client's ModelMeasures::ToBytes, and adds its measures to
  // `scalars` without overwriting any. Returns InvalidArgument and changes
  // nothing if the bytes do not match the model or the other clients' measures.
  // A custom model may send other bytes, which are ignored.
  absl::Status Take(const v1::Model& model, absl::string_view bytes,
                    google::protobuf::Map<std::string, double>* scalars);

  // These cover the rows of all merged clients, and are empty without any.
  std::map<std::string, double> Numbers() const { return sum_.Numbers(); }
  std::vector<int64_t> confusion() const { return sum_.confusion(); }

 private:
  ModelMeasures sum_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_AGGREGATORS_HELD_OUT_MEASURES_H_
