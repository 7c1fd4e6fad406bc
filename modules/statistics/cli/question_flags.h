// The flags with which `parley fit` and `parley describe` choose their rows.
#ifndef PARLEY_MODULES_STATISTICS_CLI_QUESTION_FLAGS_H_
#define PARLEY_MODULES_STATISTICS_CLI_QUESTION_FLAGS_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/base/flags.h"
#include "modules/statistics/cli/frame_factors.h"
#include "modules/statistics/cli/study_flag.h"
#include "parley/v1/run.pb.h"

namespace parley {

struct QuestionFlags {
  // Adds --study, --dataset, --where and --derive. This object must outlive
  // `flags`.
  void AddTo(Flags& flags);

  // Sets data.dataset, data.where and data.derive, once `flags` is parsed.
  // Returns InvalidArgument if a flag is empty or --derive lacks its name. The
  // expressions are checked when the run file is loaded.
  absl::Status Apply(const Flags& flags, v1::RunConfig& config) const;

  bool any() const {
    return !dataset.empty() || !where.empty() || !derive.empty();
  }

  StudyFlag study;
  FrameFactors factors;
  std::string dataset;
  std::string where;
  std::vector<std::string> derive;  // NAME=EXPRESSION
};

// Appends the numbers of a repeated flag, whose values may also be lists with
// commas. Returns InvalidArgument if one is not a number.
absl::Status ReadNumberFlag(const char* flag,
                            const std::vector<std::string>& values,
                            google::protobuf::RepeatedField<double>& numbers);

// Returns whether the argument has a ~, and is not the path of a file.
bool IsFormulaArgument(const std::string& argument);

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_CLI_QUESTION_FLAGS_H_
