// Goes through every field that a run file can have, so that one that is added
// fails here until it is known what it does with gossip.
#include <google/protobuf/text_format.h>

#include <functional>
#include <map>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/config/defaults.h"
#include "common/config/field_path.h"
#include "common/features/rules/validate.h"
#include "parley/v1/run.pb.h"
#include "tests/support/status_matchers.h"

namespace parley::gossip_fields_test {
namespace {

using ::google::protobuf::FieldDescriptor;
using ::google::protobuf::Message;
using ::google::protobuf::TextFormat;

enum Use { kHonoured, kRefused, kWithoutEffect };

// With all that is in them. A message is here as a whole only where what comes
// to it is for the same code with gossip and without.
const std::map<std::string, Use>& Uses() {
  static const auto& uses = *new std::map<std::string, Use>{
      {"name", kHonoured},
      {"equal_steps", kHonoured},
      {"correct_drift", kHonoured},
      {"local.pooled_classes", kHonoured},
      {"checkpoints.best_by_held_out", kHonoured},
      {"gossip.leave_out_outliers", kHonoured},
      {"model", kHonoured},
      {"data.train", kHonoured},
      {"data.test", kHonoured},
      {"data.partition", kHonoured},
      {"data.held_out", kHonoured},
      {"data.held_out_by_column", kHonoured},
      {"data.held_out_by_class", kHonoured},
      {"data.held_out_by_content", kHonoured},
      {"data.images", kHonoured},
      {"data.dataset", kHonoured},
      {"data.formula", kHonoured},
      {"data.outcome", kHonoured},
      {"data.where", kHonoured},
      {"data.derive", kHonoured},
      {"data.columns", kHonoured},
      {"data.by_name", kHonoured},
      {"data.prepare", kHonoured},  // before the run begins
      {"local.gd", kHonoured},
      {"local.sgd", kHonoured},
      {"local.exact_prox", kHonoured},
      {"local.newton", kRefused},
      {"local.step_size.initial", kHonoured},
      {"local.step_size.constant", kHonoured},
      {"local.step_size.over_steps", kHonoured},
      {"local.step_size.over_rounds", kHonoured},
      {"local.step_size.step_decay", kHonoured},
      {"local.step_size.loss_normalised", kRefused},
      {"local.step_size.warmup_rounds", kHonoured},
      {"local.momentum", kHonoured},
      {"local.weight_decay", kHonoured},
      {"local.proximal", kHonoured},
      {"local.class_weight", kHonoured},
      {"local.class_weights", kHonoured},
      {"local.clip_norm", kHonoured},
      {"local.adam_w", kHonoured},
      {"local.keep_optimizer_state", kRefused},
      {"personal", kRefused},
      {"aggregation", kRefused},
      {"cohort.fraction", kRefused},
      {"cohort.min", kHonoured},
      {"cohort.min_to_continue", kHonoured},
      {"evaluation.only", kRefused},
      {"evaluation.custom", kRefused},
      {"cohort.expected", kRefused},
      {"cohort.check_in_seconds", kRefused},
      {"cohort.max", kRefused},
      {"cohort.over_selection", kRefused},
      {"cohort.deadline_seconds", kRefused},
      {"cohort.quorum", kRefused},
      {"cohort.too_few", kRefused},
      {"cohort.clients", kHonoured},
      {"cohort.label", kHonoured},
      {"evaluation.every", kHonoured},
      {"evaluation.test_set", kHonoured},
      {"evaluation.held_out", kHonoured},
      {"evaluation.measures", kHonoured},
      {"stop.rounds", kHonoured},
      {"stop.accuracy", kHonoured},
      {"stop.loss", kHonoured},
      {"stop.wall_seconds", kHonoured},
      {"stop.balanced_accuracy", kHonoured},
      {"stop.f1", kHonoured},
      {"stop.auc", kHonoured},
      {"stop.average_precision", kHonoured},
      {"stop.ece", kHonoured},
      {"stop.brier", kHonoured},
      {"stop.rmse", kHonoured},
      {"stop.mae", kHonoured},
      {"stop.r2", kHonoured},
      {"stop.patience", kHonoured},
      {"stop.min_improvement", kHonoured},
      {"local.lbfgs", kHonoured},
      {"site_files", kHonoured},
      {"choice", kHonoured},
      {"start", kHonoured},  // a checkpoint by the simulator alone
      {"seed", kHonoured},
      {"precision", kHonoured},
      {"wire", kRefused},
      {"round_values", kRefused},
      {"checkpoints.every", kHonoured},
      {"checkpoints.keep", kRefused},
      {"checkpoints.best", kHonoured},
      {"checkpoints.best_by", kHonoured},
      {"checkpoints.best_by_metric", kHonoured},
      {"checkpoints.withhold_final_model", kRefused},
      {"limits.lease_seconds", kHonoured},
      {"limits.clients", kHonoured},
      {"limits.unfit_seconds", kHonoured},
      // Of the updates that a coordinator takes. They are in the run file that
      // is in the folder of every gossip run, by their defaults.
      {"limits.staging_bytes", kWithoutEffect},
      {"limits.staging_disk_bytes", kWithoutEffect},
      {"limits.transfers", kWithoutEffect},
      {"limits.max_weight", kWithoutEffect},
      {"privacy.secure_sum", kRefused},
      {"privacy.dp", kHonoured},
      {"describe", kRefused},
      {"messages", kRefused},
      {"loop.steps", kHonoured},
      {"loop.max_seconds", kHonoured},
      {"loop.parts", kHonoured},
      {"loop.stall_seconds", kHonoured},
      {"loop.delay", kRefused},
      // These are refused only for other values than the 1 that is tried here.
      {"loop.fragments", kHonoured},
      {"loop.keep", kHonoured},
      {"loop.weight", kHonoured},
      {"tags", kHonoured},
      {"study", kHonoured},
      {"purpose", kHonoured},
      {"no_secure_sum", kHonoured},
      {"diagnostics.direction_gap", kRefused},
      {"diagnostics.average_direction", kHonoured},
      // For MakeGossipRun, SimulateGossip and CountGossip.
      {"gossip.topology", kHonoured},
      {"gossip.d_sgd", kHonoured},
      {"gossip.decent_lam", kHonoured},
      {"gossip.gradient_tracking", kHonoured},
      {"gossip.d2", kHonoured},
      {"gossip.push_sum", kHonoured},
      {"gossip.choco", kHonoured},
      {"gossip.ad_psgd", kHonoured},
      {"gossip.exact_average", kHonoured},
      {"gossip.clipped_gossip", kHonoured},
      {"faults", kHonoured},  // by the simulator alone
      {"gossip.average_every", kHonoured},
      {"gossip.outer", kHonoured},
      {"gossip.keep_ensemble", kHonoured},
      {"gossip.weights", kHonoured},
      {"gossip.evaluate_average", kHonoured},
      {"gossip.send_result", kHonoured},
      {"gossip.direct_only", kHonoured},
      {"gossip.edge_seconds", kHonoured}};
  return uses;
}

const char* SomeValue(const FieldDescriptor& field) {
  switch (field.cpp_type()) {
    case FieldDescriptor::CPPTYPE_MESSAGE:
      return " {}";
    case FieldDescriptor::CPPTYPE_STRING:
      return ": \"x\"";
    case FieldDescriptor::CPPTYPE_BOOL:
      return ": true";
    default:
      return ": 1";
  }
}

// Sets one field of `message` after the other, alone, and calls `f` with its
// path; of a message that has any its fields.
void ForEachField(const std::string& prefix, Message* message,
                  const std::function<void(const std::string& path)>& f) {
  for (int i = 0; i < message->GetDescriptor()->field_count(); ++i) {
    const FieldDescriptor* field = message->GetDescriptor()->field(i);
    const auto& reflection = *message->GetReflection();
    const std::string path = prefix + std::string(field->name());
    ASSERT_TRUE(TextFormat::MergeFromString(
        absl::StrCat(field->name(), SomeValue(*field)), message))
        << path;
    if (field->message_type() == nullptr || field->is_map() ||
        field->message_type()->field_count() == 0) {
      f(path);
    } else {
      ForEachField(path + ".",
                   field->is_repeated()
                       ? reflection.MutableRepeatedMessage(message, field, 0)
                       : reflection.MutableMessage(message, field),
                   f);
    }
    reflection.ClearField(message, field);
  }
}

// Whether it is refused beside gossip, itself or with what it is in.
bool Refused(v1::RunConfig config, const std::string& path) {
  config.mutable_gossip();
  FillDefaults(&config);
  for (const Problem& problem : ValidateRun(config)) {
    if (IsWithin(path, problem.path) &&
        absl::StartsWith(problem.text, "cannot be combined with gossip:")) {
      return true;
    }
  }
  return false;
}

TEST(GossipFieldsTest, EveryFieldIsHonouredOrRefused) {
  std::map<std::string, int> fields;  // by the entry that they belong to
  v1::RunConfig config;
  ForEachField("", &config, [&](const std::string& path) {
    int entries = 0;
    for (const auto& [outer, use] : Uses()) {
      if (!IsWithin(path, outer)) continue;
      ++entries;
      ++fields[outer];
      const bool refused = use == kRefused || IsWithin(path, "model.trees");
      EXPECT_EQ(Refused(config, path), refused) << path;
    }
    EXPECT_EQ(entries, 1) << path << ": what does it do with gossip?";
  });
  for (const auto& [path, use] : Uses()) {
    EXPECT_GT(fields[path], 0) << path << " is no field";
  }
}

}  // namespace
}  // namespace parley::gossip_fields_test
