#include "common/features/pooled_answer.h"

#include <algorithm>
#include <cmath>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/features/personal.h"
#include "common/measures/model_measures.h"
#include "common/privacy/measures_tally.h"
#include "common/wire/spec.h"

namespace parley {
namespace {

constexpr char kWeightEntry[] = "weight";
constexpr char kStateLostEntry[] = "state_lost";
constexpr char kStepsEntry[] = "steps";
constexpr char kStepWeightEntry[] = "step_weight";
constexpr char kClassesEntry[] = "classes";  // Of a custom model's measures.
constexpr char kScalarPrefix[] = "scalar:";
constexpr char kTallyPrefix[] = "tally:";
constexpr size_t kMaxPooledScalars = 1000;
constexpr size_t kMaxScalarNameBytes = 128;

void SetProduct(absl::string_view name, double a, double b, Tally& tally) {
  ExactSum product;
  product.AddProduct(a, b);
  tally.SetReals(name, {product});
}

// Returns NaN unless the entry is one real number.
double RealOf(const Tally& sum, absl::string_view name) {
  const std::vector<ExactSum> reals = sum.Reals(name);
  return reals.size() == 1 ? reals[0].ToDouble() : NAN;
}

absl::Status CheckPooled(const v1::RunConfig& config,
                         const v1::UpdateReady& answer) {
  const double weight = answer.weight();
  const double most = std::min(config.limits().max_weight(), 0x1p60);
  if (!(weight > 0 && (weight <= most || weight == 1))) {
    return absl::InvalidArgumentError(
        "the client's aggregation weight exceeds limits.max_weight");
  }
  if (answer.scalars().size() > kMaxPooledScalars) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the client has more than ", kMaxPooledScalars, " metrics"));
  }
  for (const auto& [name, value] : answer.scalars()) {
    if (name.empty() || name.size() > kMaxScalarNameBytes ||
        !(std::abs(weight * value) < 1e290) ||
        (name == "accuracy" && (value < 0 || value > 1))) {
      return absl::InvalidArgumentError(
          absl::StrCat("the name or the value of the metric \"",
                       name.substr(0, kMaxScalarNameBytes), "\" is invalid"));
    }
  }
  return absl::OkStatus();
}

}  // namespace

std::string ExponentsEntry(int scale) {
  return absl::StrCat("exponents:", scale);
}

SumLayout SumLayoutOf(const v1::RunConfig& config, const ParameterSpec& spec) {
  const ParameterSpec sent = TravellingSpec(spec);
  const std::vector<ElementRange> buffers = SharedBuffersOf(config, spec);
  SumLayout layout = {sent.dtype(), sent.elements(), buffers.empty() ? 1 : 2};
  const auto add = [&layout](int64_t begin, int64_t end, int group) {
    if (begin >= end) return;
    if (!layout.ranges.empty() && layout.ranges.back().group == group) {
      layout.ranges.back().end = end;
    } else {
      layout.ranges.push_back({begin, end, group});
    }
  };
  auto buffer = buffers.begin();
  for (size_t i = 0; i < sent.tensors().size(); ++i) {
    const int64_t end = sent.offset(i) + sent.tensors()[i].elements();
    if (sent.tensors()[i].merge == MergeRule::kCopy) {
      add(sent.offset(i), end, SumLayout::kUnsummed);
      continue;
    }
    for (int64_t at = sent.offset(i); at < end;) {
      while (buffer != buffers.end() && buffer->end <= at) ++buffer;
      const bool inside = buffer != buffers.end() && buffer->begin <= at;
      const int64_t next =
          buffer == buffers.end()
              ? end
              : std::min(end, inside ? buffer->end : buffer->begin);
      add(std::exchange(at, next), next, inside ? 1 : 0);
    }
  }
  return layout;
}

std::vector<ElementRange> RangesOf(const SumLayout& layout, bool learned) {
  std::vector<ElementRange> ranges;
  for (const auto& [begin, end, group] : layout.ranges) {
    if ((group == 0) == learned) ranges.push_back({begin, end});
  }
  return ranges;
}

absl::StatusOr<Tally> TallyOfAnswer(const v1::RunConfig& config,
                                    const v1::UpdateReady& answer, Tally own) {
  PARLEY_RETURN_IF_ERROR(CheckPooled(config, answer));
  Tally tally;
  SetProduct(kWeightEntry, answer.weight(), 1, tally);
  tally.SetCounts(kStateLostEntry, {answer.state_lost() ? 1 : 0});
  if (answer.step_divisor() > 0) {
    tally.SetCounts(kStepsEntry,
                    {answer.local_steps(), answer.local_steps() > 0 ? 1 : 0});
    SetProduct(kStepWeightEntry, answer.weight() / answer.step_divisor(), 1,
               tally);
  }
  for (const auto& [name, value] : answer.scalars()) {
    SetProduct(kScalarPrefix + name, answer.weight(), value, tally);
  }
  PARLEY_ASSIGN_OR_RETURN(Tally listed, Tally::FromProto(answer.tally()));
  own.entries().merge(listed.entries());
  for (auto& [name, entry] : own.entries()) {
    tally.entries()[kTallyPrefix + name] = std::move(entry);
  }
  const auto measures = answer.blobs().find(kMeasuresBlob);
  if (measures == answer.blobs().end()) return tally;
  int64_t classes = StatedFacts(config.model()).classes;
  if (config.model().has_custom()) {
    classes = ClassesOfMeasures(measures->second);
    if (!ModelMeasures::FromBytes(measures->second, classes).ok()) return tally;
    tally.SetCounts(kClassesEntry, {classes});
  }
  PARLEY_RETURN_IF_ERROR(TallyMeasures(measures->second, classes, tally));
  return tally;
}

absl::StatusOr<v1::UpdateReady> AnswerOfTally(const v1::RunConfig& config,
                                              Tally sum, int32_t clients,
                                              Tally& own) {
  v1::UpdateReady answer;
  answer.set_contributors(clients);
  answer.set_weight(RealOf(sum, kWeightEntry));
  answer.set_state_lost(sum.Counts(kStateLostEntry) != std::vector<int64_t>{0});
  bool valid = answer.weight() > 0 && std::isfinite(answer.weight());
  if (const std::vector<int64_t> steps = sum.Counts(kStepsEntry);
      steps.size() == 2) {
    if (steps[1] == clients) {
      answer.set_local_steps((steps[0] + clients - 1) / clients);
    } else if (steps[1] != 0 && config.aggregation().has_pooled()) {
      return absl::InvalidArgumentError(
          "only some clients report their local_steps, so their updates cannot "
          "be weighted alike; report them at all clients, or set "
          "aggregation.fed_avg");
    }
    answer.set_step_divisor(answer.weight() / RealOf(sum, kStepWeightEntry));
    valid = valid && std::isnormal(answer.step_divisor());
  }
  for (auto& [entry_name, entry] : sum.entries()) {
    absl::string_view name = entry_name;
    if (absl::ConsumePrefix(&name, kTallyPrefix)) {
      own.entries()[std::string(name)] = std::move(entry);
    } else if (absl::ConsumePrefix(&name, kScalarPrefix)) {
      const double mean = RealOf(sum, entry_name) / answer.weight();
      valid = valid && std::isfinite(mean);
      (*answer.mutable_scalars())[std::string(name)] = mean;
    }
  }
  if (!valid || answer.scalars().size() > kMaxPooledScalars) {
    return absl::InvalidArgumentError(
        "the clients' total weight or one of their metrics is invalid");
  }
  int64_t classes = StatedFacts(config.model()).classes;
  if (config.model().has_custom()) {
    const std::vector<int64_t> total = sum.Counts(kClassesEntry);
    if (total.size() != 1 || clients < 1) return answer;
    classes = total[0] / clients;
    if (classes < 0 || classes == 1) return answer;
  }
  PARLEY_ASSIGN_OR_RETURN(std::string measures, MeasuresOfTally(sum, classes));
  if (!measures.empty()) {
    (*answer.mutable_blobs())[kMeasuresBlob] = std::move(measures);
  }
  return answer;
}

Tally::Entry* FindNarrowEntry(const v1::Task& task, Tally& tally) {
  const auto it = tally.entries().find(absl::StrCat(kTallyPrefix, kSumsEntry));
  return task.sum_bytes() > 0 && task.sum_bytes() < 8 &&
                 it != tally.entries().end() && it->second.width == 1
             ? &it->second
             : nullptr;
}

absl::Status CheckUnmasked(const Tally& sum, int32_t clients) {
  if (sum.Counts(kClientsEntry) == std::vector<int64_t>{clients, 0}) {
    return absl::OkStatus();
  }
  return absl::DataLossError(
      "the clients' masks do not cancel; a client has sent wrong numbers");
}

}  // namespace parley
