// A study with arms of all kinds.
#ifndef PARLEY_MODULES_PAPERS_TESTS_DECENTRALIZATION_SMALL_STUDY_H_
#define PARLEY_MODULES_PAPERS_TESTS_DECENTRALIZATION_SMALL_STUDY_H_

#include "modules/papers/study/decentralization/load.h"

namespace parley::decentralization {

inline absl::StatusOr<v1::StudyConfig> SmallStudy(
    absl::Span<const std::string> overrides = {}) {
  return Load(R"(
run {
  model { softmax {} }
  data {
    train { mixture { rows: 320 features: 4 classes: 3 } }
    test { mixture { rows: 100 features: 4 classes: 3 } }
  }
  stop { rounds: 800 }
}
decentralization {
  total_batch: [32, 256]
  arm { topology { ring {} } }
  arm { topology { grid {} } }
  arm { topology { ring {} } noise: ISOTROPIC total_batch: 32 }
  arm { topology { ring {} } noise: SHAPED total_batch: 32 }
})",
              "s.textproto", overrides);
}

}  // namespace parley::decentralization

#endif  // PARLEY_MODULES_PAPERS_TESTS_DECENTRALIZATION_SMALL_STUDY_H_
