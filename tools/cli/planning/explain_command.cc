#include <cstdio>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_format.h"
#include "common/base/flags.h"
#include "common/base/log.h"
#include "common/config/run_queries.h"
#include "common/config/run_text.h"
#include "common/config/survey_needs.h"
#include "common/config/workload.h"
#include "common/costs/explain.h"
#include "common/costs/explain_privacy.h"
#include "common/features/rules/ineffective_settings.h"
#include "common/features/rules/privacy_rules.h"
#include "common/setup/facts.h"
#include "common/setup/load.h"
#include "server/round/run_model.h"
#include "tools/cli/command.h"
#include "tools/cli/planning/explain_link.h"

namespace parley {

int ExplainCommand(int argc, const char* const* argv) {
  std::vector<std::string> sets;
  bool json = false;
  Flags flags(
      {"parley explain", "FILE",
       "Prints the run file with every default filled in, and the estimated\n"
       "costs of the run. The output is itself a valid run file.\n",
       "Example:\n"
       "  $ parley explain examples/fashion_fedavg.textproto --set "
       "stop.rounds=100\n",
       1, 1});
  flags.Add("set", &sets, "FIELD=VALUE",
            "Override a field of the run file; may be repeated.");
  flags.Add("json", &json, "", "Print the costs as one JSON object.");
  std::string link_text;
  flags.Add("link", &link_text, "RATE,RTT",
            "Also predict the time of a round if each site has such a\n"
            "link, and suggest faster settings. For example, 20Mb/s,40ms\n"
            "is 20 megabits per second each way, and a round trip of\n"
            "40 ms. Trains for up to a second to time the computation.");
  std::optional<double> training;
  flags.Add("training", &training, "SECONDS",
            "With --link: the time that the slowest site trains in a\n"
            "round. Default: measured on this machine.");
  if (const std::optional<int> code = flags.ParseMain(argc, argv)) return *code;
  std::optional<SiteLink> link;
  if (!link_text.empty()) {
    const absl::StatusOr<SiteLink> parsed = ParseSiteLink(link_text);
    if (!parsed.ok()) return flags.UsageError(parsed.status());
    link = *parsed;
  }
  if (training && (!link || !(*training >= 0 && *training <= 1e9))) {
    return flags.UsageError(absl::InvalidArgumentError(
        "--training requires --link, and must be from 0 to 1e9 seconds"));
  }
  auto config = LoadRunFile(flags.arguments()[0], sets);
  if (!config.ok()) return Complain(config.status(), kExitUsage);
  const std::vector<std::string> warnings = IneffectiveSettings(*config);
  for (const std::string& warning : warnings) LogWarning(warning);
  if (const absl::Status matched = MatchStartModel(&*config); !matched.ok()) {
    return Complain(matched);
  }
  if (WorkloadOf(*config).has_app) {
    return Complain(absl::FailedPreconditionError(
        "the costs of a run with messages depend on its app, and are unknown"));
  }
  if (link && (!HasModel(*config) || NeedsSurvey(*config))) {
    return Complain(absl::FailedPreconditionError(
        "--link needs the size of the run's model, which is not known before "
        "the clients report their data; for a run that has started, explain "
        "the run.textproto in its folder"));
  }
  if (!HasModel(*config)) {
    absl::PrintF("%s", json ? "{}\n"
                            : PrintRun(*config) +
                                  "\n# The run only describes the data, so it "
                                  "has no costs of training.\n");
    return kExitOk;
  }
  std::optional<RunCosts> costs;
  v1::RunConfig stated = *config;
  if (!NeedsSurvey(*config)) {
    absl::StatusOr<RunCosts> computed = ComputeCosts(*config);
    if (!computed.ok()) return Complain(computed.status());
    costs = *std::move(computed);
    StateFacts(costs->facts, &stated);
  } else if (json && !config->has_privacy()) {
    return Complain(absl::FailedPreconditionError(
        "cannot estimate this run's costs in advance: they depend on the "
        "columns of the clients' data, which are known only after the run "
        "starts"));
  }
  for (const std::string& warning : PrivacyWarnings(stated)) {
    if (!absl::c_linear_search(warnings, warning)) LogWarning(warning);
  }
  const auto privacy = ExplainPrivacy(stated);
  if (!privacy.ok()) return Complain(privacy.status());
  LinkExplanation timing;
  if (link) {
    auto explained = ExplainLink(stated, *costs, *link, training);
    if (!explained.ok()) return Complain(explained.status());
    timing = *std::move(explained);
  }
  if (json) {
    Json all = costs ? ToJson(*costs) : Json::Object();
    if (config->has_privacy()) all.Set("privacy", privacy->json);
    if (link) all.Set("link", std::move(timing.json));
    absl::PrintF("%s\n", all.ToString());
  } else {
    absl::PrintF("%s%s%s",
                 costs ? Explain(*config, *costs) : ExplainSurvey(*config),
                 privacy->text, timing.text);
  }
  return kExitOk;
}

}  // namespace parley
