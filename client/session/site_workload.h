// What a workload asks of a site: the limits that apply to it, the settings of
// its trainer, and the words with which the site's administrator is asked.
#ifndef PARLEY_CLIENT_SESSION_SITE_WORKLOAD_H_
#define PARLEY_CLIENT_SESSION_SITE_WORKLOAD_H_

#include <cstdint>
#include <functional>
#include <optional>

#include "absl/status/status.h"
#include "client/sdk/builtin_trainer.h"
#include "client/tasks/task_output.h"
#include "common/config/workload.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/site.pb.h"
#include "parley/v1/survey.pb.h"

namespace parley {

// Makes the trainer of a workload's sums; see BuiltinTrainerOptions. Only the
// factory for the workload's precision is set.
struct SumSettings {
  SumTrainerFactory<float> from_float32 = {};
  SumTrainerFactory<double> from_float64 = {};
  int64_t auxiliary = 0;
};

struct SessionDriverOptions;
class DeclaredTable;

// A question that a workload asks before the first round.
struct SiteQuestion {
  bool is_summed;  // Otherwise it asks for names, which are not masked.
  std::function<absl::StatusOr<TaskOutput>(
      const v1::RunConfig&, const SessionDriverOptions&, DeclaredTable&)>
      answer;
};

// A member is null if the workload needs nothing that training does not. The
// check fails as the Allows functions of site.h do.
struct SiteWorkload {
  // Checks what is known before a survey.
  absl::Status (*allows_settings)(const v1::Site&,
                                  const v1::RunConfig&) = nullptr;
  SumSettings (*sum_settings)(const v1::RunConfig&) = nullptr;
  // Returns nullopt if the question is not one of the workload's.
  std::optional<SiteQuestion> (*read_question)(const v1::SurveyQuestion&) =
      nullptr;
  const char* work = nullptr;  // It replaces "up to N rounds of ...".
};

SiteWorkload SiteWorkloadOf(const Workload& workload);

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_SITE_WORKLOAD_H_
