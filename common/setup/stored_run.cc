#include "common/setup/stored_run.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>
#include <google/protobuf/util/message_differencer.h>

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/config/dp_target.h"
#include "common/config/run_text.h"
#include "common/features/rules/validate.h"
#include "common/setup/facts.h"
#include "common/setup/load.h"

namespace parley {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using google::protobuf::OneofDescriptor;
using google::protobuf::Reflection;
using google::protobuf::util::MessageDifferencer;

void Keep(const Message& written, Message* filled, const Message& now,
          Message* config);

// Of a list. What defaults fill in is within its elements, or it is all theirs.
void KeepElements(const FieldDescriptor& field, const Message& written,
                  Message* filled, const Message& now, Message* config) {
  const Reflection& get = *filled->GetReflection();
  const int size = get.FieldSize(written, &field);
  if (size == 0 && get.FieldSize(now, &field) == 0) {
    return get.ClearField(config, &field);
  }
  if (field.cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE && !field.is_map() &&
      size == get.FieldSize(*filled, &field) &&
      size == get.FieldSize(now, &field)) {
    for (int i = 0; i < size; ++i) {
      Keep(get.GetRepeatedMessage(written, &field, i),
           get.MutableRepeatedMessage(filled, &field, i),
           get.GetRepeatedMessage(now, &field, i),
           get.MutableRepeatedMessage(config, &field, i));
    }
  }
  get.ClearField(filled, &field);
}

// Leaves in *filled what *config is to take from it, and merges that.
void Keep(const Message& written, Message* filled, const Message& now,
          Message* config) {
  const Reflection& get = *filled->GetReflection();
  std::vector<const FieldDescriptor*> fields;
  get.ListFields(*filled, &fields);
  for (const FieldDescriptor* field : fields) {
    if (field->is_repeated()) {
      KeepElements(*field, written, filled, now, config);
      continue;
    }
    const OneofDescriptor* oneof = field->real_containing_oneof();
    const bool says = get.HasField(written, field) || get.HasField(now, field);
    if (field->cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE &&
        get.HasField(*config, field)) {
      Keep(get.GetMessage(written, field), get.MutableMessage(filled, field),
           get.GetMessage(now, field), get.MutableMessage(config, field));
      get.ClearField(filled, field);
    } else if (says || (oneof != nullptr && get.HasOneof(now, oneof))) {
      get.ClearField(filled, field);
    }
  }
  config->MergeFrom(*filled);
}

// What a coordinator states of the data, and a run file takes from other files.
void DropFacts(const v1::RunConfig& written, v1::RunConfig* filled) {
  // Where there is no data.train clients were asked, once and for all.
  if (filled->has_model() && written.data().has_train()) {
    v1::Model* model = filled->mutable_model();
    // A cnn keeps the shape that it has read from arrays, which CheckLayout
    // might otherwise ask the resumed run to confirm.
    const bool keeps = model->has_cnn() && written.data().train().has_arrays();
    if (!keeps) model->clear_features();
    model->clear_classes();
    if (model->has_cnn() && !keeps) {
      model->mutable_cnn()->clear_channels();
      model->mutable_cnn()->clear_height();
      model->mutable_cnn()->clear_width();
    }
    if (model->has_custom() && !written.model().custom().has_spec()) {
      model->mutable_custom()->clear_spec();
    }
  }
  const v1::Partition& partition = filled->data().partition();
  if (partition.has_index_file() || partition.has_by_column()) {
    filled->mutable_data()->mutable_partition()->clear_parts();
  }
}

// A run that predates data.by_name keeps its positional columns and its
// numbered classes.
void KeepNumbers(const v1::RunConfig& filled, const v1::RunConfig& now,
                 v1::RunConfig* config) {
  if (filled.data().has_by_name() || now.data().has_by_name()) return;
  if (config->has_data()) {
    v1::Data* data = config->mutable_data();
    data->clear_by_name();
    *data->mutable_columns() = now.data().columns();
  }
  if (!config->has_model()) return;
  v1::Model* model = config->mutable_model();
  *model->mutable_class_names() = now.model().class_names();
  if (filled.model().has_classes() && !now.model().has_classes()) {
    model->set_classes(filled.model().classes());
  }
}

// States the old meaning of each field that an earlier release left unset, and
// that a new run would get from its data.
void KeepMeanings(v1::RunConfig* config) {
  // Parley 0.4 and earlier held out rows by position.
  StateSplit(/*by_content=*/false, config);
  if (!config->model().has_custom() && !config->data().has_by_name()) {
    config->mutable_data()->set_by_name(false);
  }
}

}  // namespace

void DropNewDefaults(const v1::RunConfig& stored, const v1::RunConfig& now,
                     v1::RunConfig* config) {
  if (!stored.has_equal_steps() && !now.has_equal_steps()) {
    config->clear_equal_steps();
  }
  if (!stored.has_correct_drift() && !now.has_correct_drift()) {
    config->clear_correct_drift();
  }
  if (config->aggregation().has_pooled() &&
      !stored.aggregation().has_pooled() && !now.aggregation().has_pooled()) {
    config->mutable_aggregation()->mutable_fed_avg();
  }
  if (config->has_aggregation() &&
      !stored.aggregation().has_leave_out_outliers() &&
      !now.aggregation().has_leave_out_outliers()) {
    config->mutable_aggregation()->clear_leave_out_outliers();
  }
  if (config->has_local() && !stored.local().has_pooled_classes() &&
      !now.local().has_pooled_classes()) {
    config->mutable_local()->clear_pooled_classes();
  }
  if (config->local().has_adam_w() &&
      !stored.local().adam_w().has_share_moments() &&
      !now.local().adam_w().has_share_moments()) {
    config->mutable_local()->mutable_adam_w()->clear_share_moments();
  }
  if (config->has_checkpoints() &&
      !stored.checkpoints().has_best_by_held_out() &&
      !now.checkpoints().has_best_by_held_out()) {
    config->mutable_checkpoints()->clear_best_by_held_out();
    if (config->checkpoints().ByteSizeLong() == 0) config->clear_checkpoints();
  }
  if (!config->has_gossip()) return;
  if (stored.gossip().has_d_sgd() && config->gossip().has_exact_average() &&
      !now.gossip().has_exact_average()) {
    *config->mutable_gossip()->mutable_d_sgd() = stored.gossip().d_sgd();
    *config->mutable_gossip()->mutable_topology() = stored.gossip().topology();
  }
  if (!stored.gossip().has_leave_out_outliers() &&
      !now.gossip().has_leave_out_outliers()) {
    config->mutable_gossip()->clear_leave_out_outliers();
  }
  if (config->gossip().has_gradient_tracking() &&
      stored.gossip().gradient_tracking().order() == 0 &&
      now.gossip().gradient_tracking().order() == 0) {
    config->mutable_gossip()->mutable_gradient_tracking()->clear_order();
  }
  // Parley 0.6 could not tell false from unset, and stored neither.
  if (!stored.gossip().has_send_result() && !now.gossip().send_result()) {
    config->mutable_gossip()->clear_send_result();
  }
  // Unset weights were equal ones.
  if (stored.gossip().weights() == v1::Gossip::WEIGHTS_UNSPECIFIED &&
      now.gossip().weights() != v1::Gossip::ROWS) {
    config->mutable_gossip()->clear_weights();
  }
}

void KeepDefaults(const v1::RunConfig& written, const v1::RunConfig& filled,
                  const v1::RunConfig& now, v1::RunConfig* config) {
  v1::RunConfig original = filled;
  DropFacts(written, &original);
  Keep(written, &original, now, config);
  // A gossip run may have taken more sites than its file asked for.
  if (filled.has_gossip() && !filled.data().has_train() &&
      now.data().partition().parts() > 0 &&
      now.data().partition().parts() == written.data().partition().parts()) {
    *config->mutable_data()->mutable_partition() = filled.data().partition();
  }
  // It then also needs them all, unless the user now asks for another number.
  if (filled.has_gossip() && now.cohort().min() == written.cohort().min() &&
      filled.cohort().min() > config->cohort().min()) {
    config->mutable_cohort()->set_min(filled.cohort().min());
  }
  // The run began without the target's scale, or its survey could not find it.
  if (MeasuresTarget(config->privacy().dp())) {
    config->mutable_privacy()->mutable_dp()->clear_target();
  }
  // Parley 0.2 named an exported model's classes after numeric labels.
  if (config->model().has_exported() && config->model().class_names().empty()) {
    *config->mutable_model()->mutable_class_names() =
        filled.model().class_names();
  }
}

void KeepDefaultsOf01(const v1::RunConfig& now, v1::RunConfig* config) {
  // It computed in float32 whatever a custom model starts from.
  if (now.precision() == v1::DTYPE_UNSPECIFIED &&
      config->precision() != v1::FLOAT32) {
    *config = now;
    config->set_precision(v1::FLOAT32);
    CompleteRun(config);
  }
  if (config->gossip().has_d_sgd() && now.gossip().d_sgd().order() == 0) {
    config->mutable_gossip()->mutable_d_sgd()->set_order(
        v1::DSgd::ADAPT_WHILE_COMMUNICATING);
  }
  if (config->gossip().has_choco() &&
      !now.gossip().choco().has_consensus_step()) {
    config->mutable_gossip()->mutable_choco()->set_consensus_step(1);
  }
  if (!config->has_gossip() &&
      now.cohort().too_few() == v1::Cohort::TOO_FEW_UNSPECIFIED) {
    config->mutable_cohort()->set_too_few(v1::Cohort::WAIT);
  }
  DropNewDefaults(v1::RunConfig::default_instance(), now, config);
}

absl::StatusOr<v1::RunConfig> UpgradeStoredRun(const std::string& folder,
                                               const v1::RunConfig& now,
                                               v1::RunConfig config) {
  const absl::StatusOr<WrittenRun> then =
      ReadWrittenRun(absl::StrCat(folder, "/", kWrittenFile));
  const absl::StatusOr<WrittenRun> filled =
      ReadWrittenRun(absl::StrCat(folder, "/", kRunFile));
  if (filled.ok() && MessageDifferencer::Equals(filled->written, now)) {
    // The given file is the folder's own, which states all of its defaults.
  } else if (absl::IsNotFound(then.status())) {
    KeepDefaultsOf01(now, &config);
  } else if (then.ok() && filled.ok()) {
    KeepDefaults(then->written, filled->written, now, &config);
    // The run file still lists any columns that the preparation has dropped.
    const v1::Data& used = filled->written.data();
    if (!used.prepare().prepared().empty() &&
        std::ranges::equal(then->written.data().columns(),
                           now.data().columns())) {
      *config.mutable_data()->mutable_columns() = used.columns();
    }
  } else {
    // The coordinator still refuses any difference from the run's journal.
    LogWarning(
        "cannot read the run's original settings, so unset fields get this "
        "release's defaults: ",
        (then.ok() ? filled : then).status().message());
  }
  if (filled.ok()) {
    KeepNumbers(filled->written, now, &config);
    DropNewDefaults(filled->written, now, &config);
  }
  PARLEY_RETURN_IF_ERROR(CheckRun(config));
  KeepMeanings(&config);
  return config;
}

}  // namespace parley
