#include <google/protobuf/descriptor.h>

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/features/step_weights.h"
#include "server/strategies/builtin_strategies.h"
#include "server/strategies/strategy.h"

namespace parley {

// Each factory is in its strategy's file, and only this table calls it. Those
// of Parley 0.1 are declared in strategy.h.
StrategyOr MakeBulyan(const v1::Aggregation& config);
StrategyOr MakeFedNova(const v1::Aggregation& config);
StrategyOr MakeGeometricMedian(const v1::Aggregation& config);
StrategyOr MakeKrum(const v1::Aggregation& config);
StrategyOr MakePooled(const v1::Aggregation& config);
StrategyOr MakeQFedAvg(const v1::Aggregation& config);

std::vector<std::string> StrategyNames() {
  const google::protobuf::OneofDescriptor& fields =
      *v1::Aggregation::descriptor()->FindOneofByName("strategy");
  std::vector<std::string> names;
  for (int i = 0; i < fields.field_count(); ++i) {
    const google::protobuf::FieldDescriptor& field = *fields.field(i);
    if (field.number() == v1::Aggregation::kCustomFieldNumber) continue;
    names.emplace_back(field.name());
  }
  std::sort(names.begin(), names.end());
  return names;
}

StrategyOr MakeStrategy(const v1::Aggregation& config,
                        absl::Span<const CustomStrategy> custom) {
  std::vector<std::string> names;
  switch (config.strategy_case()) {
    case v1::Aggregation::kFedAvg:
    case v1::Aggregation::kScaffold:
    case v1::Aggregation::kFedBuff:
      return MakeFedAvg(config);
    case v1::Aggregation::kPooled:
      return MakePooled(config);
    case v1::Aggregation::kUniform:
      return MakeUniform(config);
    case v1::Aggregation::kMedian:
      return MakeCoordinateMedian(config);
    case v1::Aggregation::kTrimmedMean:
      return MakeTrimmedMean(config);
    case v1::Aggregation::kKrum:
      return MakeKrum(config);
    case v1::Aggregation::kBulyan:
      return MakeBulyan(config);
    case v1::Aggregation::kGeometricMedian:
      return MakeGeometricMedian(config);
    case v1::Aggregation::kFedNova:
      return MakeFedNova(config);
    case v1::Aggregation::kQFedAvg:
      return MakeQFedAvg(config);
    case v1::Aggregation::kCustom: {
      const v1::Custom& wanted = config.custom();
      for (const CustomStrategy& strategy : custom) {
        if (strategy.name == wanted.name()) {
          return strategy.make(
              {wanted.params().begin(), wanted.params().end()});
        }
        names.push_back(strategy.name);
      }
      break;
    }
    case v1::Aggregation::STRATEGY_NOT_SET:
      break;
  }
  return absl::InvalidArgumentError(absl::StrCat(
      "aggregation.custom.name: \"", config.custom().name(),
      "\" is not a custom strategy of this coordinator, which has ",
      names.empty() ? "none" : absl::StrJoin(names, ", "),
      "; the built-in strategies are fields of aggregation: ",
      absl::StrJoin(StrategyNames(), ", ")));
}

absl::Status PrepareForStrategy(const v1::RunConfig& config,
                                const v1::Task& task, v1::UpdateReady& answer) {
  if (config.aggregation().has_fed_nova()) {
    return PrepareFedNovaAnswer(config, task, answer);
  }
  // In a secure sum, the clients weight their updates themselves.
  if (config.aggregation().has_pooled() && !config.privacy().has_secure_sum()) {
    answer.set_step_divisor(
        StepDivisor(config, task, answer.task().round(), answer));
  }
  if (config.aggregation().has_q_fed_avg()) return CheckQFedAvgAnswer(answer);
  return absl::OkStatus();
}

}  // namespace parley
