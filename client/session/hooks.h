// What modules add to a client's sessions.
#ifndef PARLEY_CLIENT_SESSION_HOOKS_H_
#define PARLEY_CLIENT_SESSION_HOOKS_H_

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "client/session/oversight.h"
#include "client/session/run_data.h"
#include "client/session/site_workload.h"
#include "common/base/hooks.h"
#include "common/base/warning.h"
#include "common/config/complaints.h"

namespace parley {

struct SessionHooks {
  using Run = const v1::RunConfig&;
  using Spec = const std::string&;  // A value of --data.

  WorkloadTable<SiteWorkload> workloads;
  // A description can precede any workload that has no questions of its own.
  Hook<std::optional<SiteQuestion>(const v1::SurveyQuestion&)>
      read_description_question;
  // The result borrows the arguments.
  Hook<std::unique_ptr<Oversight>(const SessionDriverOptions*,
                                  Oversight::Session*, Sequence*)>
      make_oversight;
  // As AddBuiltInRules. It is null without the module that enforces them.
  Hook<void(bool has_state, v1::Site&)> add_built_in_rules;

  // The files that a site stores of a run's results.
  struct ResultKind {
    const char* ending;
    const char* title = nullptr;  // If it is offered for download.
  };
  std::vector<ResultKind> result_kinds = {{".report.html", "the report"}};
  // Adds the tables in a run's report to `files`, by their endings.
  Hook<absl::Status(const std::string& report,
                    std::map<std::string, std::string>& files)>
      add_result_files;

  // For the named data sets in a site's file, in the order of their use.
  struct {
    Hook<void(const v1::Site&, Complaints&)> check;
    Hook<absl::Status(const std::string& folder, v1::SiteDataset&)> resolve;
    // Fills in their columns. `inspect` may be null.
    Hook<absl::Status(
        const std::string& site_file, v1::Site&,
        const std::function<void(const v1::SiteDataset&)>& inspect)>
        open;
    Hook<std::string(const v1::Site&, bool has_other_data)> budgets_warning;
    Hook<decltype(DataForRun)> select;
  } datasets;

  // For a client's own tables.
  struct {
    Hook<void(Spec, SessionDriverOptions&)> answer_surveys_from;
    // Answers a private survey if only the number of protected units is known.
    Hook<absl::StatusOr<ExactCounts>(int64_t units, Run,
                                     const v1::SurveyQuestion&)>
        count_units;
    Hook<absl::StatusOr<v1::DataSummary>(Spec, Run)> summarize;
    // Fails if the site's data evidently does not fit the other sites'.
    Hook<absl::StatusOr<Warnings>(Spec, Run)> warnings;
    // Fails if the loss would have to allow for offsets, strata or weights.
    Hook<absl::Status(Run)> check_evaluable;
    // Applies the site's limits to the model of a column that calls predict().
    Hook<absl::Status(const v1::Site&, const v1::DerivedColumn&)> allows_model;
  } tables;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_HOOKS_H_
