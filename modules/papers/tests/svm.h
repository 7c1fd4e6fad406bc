// The solution that Local-GD is compared with.
#ifndef PARLEY_MODULES_PAPERS_TESTS_SVM_H_
#define PARLEY_MODULES_PAPERS_TESTS_SVM_H_

#include <utility>

#include "modules/papers/analysis/max_margin.h"
#include "modules/papers/analysis/signed_rows.h"
#include "tests/unit/sim/runs.h"

namespace parley {

// The support vector machine of all clients' rows.
inline MaxMargin SvmOf(const v1::RunConfig& config) {
  v1::RunConfig together = config;
  together.mutable_data()->mutable_partition()->set_parts(1);
  together.mutable_data()->mutable_partition()->mutable_iid();
  const auto rows = SignedRows::Create(PartsOf(together)[0]);
  EXPECT_OK(rows);
  auto svm = FindMaxMargin(*rows);
  EXPECT_OK(svm);
  EXPECT_EQ(svm->verdict, Separability::kSeparable);
  return *std::move(svm);
}

}  // namespace parley

#endif  // PARLEY_MODULES_PAPERS_TESTS_SVM_H_
