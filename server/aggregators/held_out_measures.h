// What clients found on their held-out rows beside means, merged as it comes.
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

// The same in whatever order clients answer. Not thread-safe.
class HeldOutMeasures {
 public:
  // One client's, as ModelMeasures::ToBytes wrote them: adds what follows from
  // them to its `scalars`, as far as it has not sent that itself. Those of a
  // custom model are passed over, as nobody here knows its classes.
  // InvalidArgument: not of the run's model; then nothing has changed.
  absl::Status Take(const v1::Model& model, absl::string_view bytes,
                    google::protobuf::Map<std::string, double>* scalars);

  // Over all rows of those that sent some; else empty.
  std::map<std::string, double> Numbers() const { return sum_.Numbers(); }
  std::vector<int64_t> confusion() const { return sum_.confusion(); }

 private:
  ModelMeasures sum_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_AGGREGATORS_HELD_OUT_MEASURES_H_
