#include "common/setup/facts.h"

#include <algorithm>
#include <cmath>
#include <optional>
#include <variant>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/config/survey_needs.h"
#include "common/config/workload.h"
#include "common/setup/hooks.h"
#include "common/setup/layout_check.h"
#include "common/setup/positive_class.h"

namespace parley {
namespace {

void StateDpRows(const DataFacts& facts, v1::RunConfig* config) {
  const v1::Dp& dp = config->privacy().dp();
  if (!LacksDpRows(*config) || facts.parts == 0) return;
  const int64_t units = dp.unit_column().empty() ? facts.rows : facts.persons;
  const double rows = static_cast<double>(units) *
                      (1 - config->data().held_out()) /
                      static_cast<double>(facts.parts);
  config->mutable_privacy()->mutable_dp()->set_rows(
      std::llround(std::clamp(rows, 1.0, 1e9)));
}

}  // namespace

void StateSplit(bool by_content, v1::RunConfig* config) {
  const v1::Data& data = config->data();
  // parley.sklearn.client holds out rows even without data.held_out.
  const bool splits = data.held_out() > 0 || (config->model().has_custom() &&
                                              config->evaluation().held_out());
  if (splits && !data.has_held_out_by_content() && !data.has_train() &&
      !WorkloadOf(*config).has_app && !ProtectsRows(*config)) {
    config->mutable_data()->set_held_out_by_content(by_content);
  }
}

void StateFacts(const DataFacts& facts, v1::RunConfig* config) {
  StateSplit(/*by_content=*/true, config);
  if (config->model().has_custom() || !HasModel(*config)) return;
  if (facts.surveyed_dp) {
    *config->mutable_privacy()->mutable_dp() = *facts.surveyed_dp;
  }
  StateDpRows(facts, config);
  if (facts.features > 0) config->mutable_model()->set_features(facts.features);
  if (facts.classes > 0) config->mutable_model()->set_classes(facts.classes);
  if (config->model().has_cnn() && facts.image.height > 0) {
    v1::Cnn* cnn = config->mutable_model()->mutable_cnn();
    cnn->set_channels(static_cast<int32_t>(facts.image.channels));
    cnn->set_height(static_cast<int32_t>(facts.image.height));
    cnn->set_width(static_cast<int32_t>(facts.image.width));
  }
  if (!facts.class_names.empty()) {
    config->mutable_model()->mutable_class_names()->Assign(
        facts.class_names.begin(), facts.class_names.end());
  }
  v1::Data* data = config->mutable_data();
  if (!facts.columns.empty()) {
    data->mutable_columns()->Assign(facts.columns.begin(), facts.columns.end());
  }
  if (!facts.prepared.empty()) {
    data->mutable_prepare()->mutable_prepared()->Assign(facts.prepared.begin(),
                                                        facts.prepared.end());
  }
  // ProbeData reports a failure, and so does MapOfOwn.
  if (!NeedsSurvey(*config)) {
    // A run that has begun keeps the order of its classes.
    if (!data->has_by_name())
      HooksOf<SetupHooks>().tables.put_reference_first(*config).IgnoreError();
    OrderClasses(*config->mutable_model()).IgnoreError();
  }
  // A stored run that was begun without names does not state the field, and its
  // journal must still match.
  if (data->has_by_name() && !data->by_name()) {
    // The rule on privacy.dp.survey_share recognizes a surveyed run by it.
    const bool marks = config->privacy().has_dp() && !data->has_train();
    if (!marks) data->clear_by_name();
  } else if (!data->has_train() || data->columns_size() > 0 ||
             config->model().class_names_size() > 0) {
    data->set_by_name(true);
  }
}

absl::Status CheckFacts(const v1::RunConfig& config, int64_t features,
                        int64_t classes) {
  const v1::Model& model = config.model();
  PARLEY_RETURN_IF_ERROR(
      HooksOf<SetupHooks>().check_features(config, features));
  if (model.has_features() && features != model.features()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the data has ", features,
        " features, but the run's model.features is ", model.features()));
  }
  if (model.has_classes() && classes > model.classes()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the data has ", classes, " classes, but the run's model.classes is ",
        model.classes()));
  }
  return absl::OkStatus();
}

absl::Status CheckImages(const v1::RunConfig& config,
                         const DataSource& source) {
  const v1::Images& images = config.data().images();
  if ((images.mean_size() > 0 || images.std_size() > 0) &&
      (std::holds_alternative<IdxOptions>(source.kind) ||
       std::holds_alternative<Cifar10Options>(source.kind))) {
    return absl::InvalidArgumentError(
        "the run normalizes pictures with data.images.mean and std, which do "
        "not apply to idx and cifar10 data; supply a folder of pictures");
  }
  const ImageShape stated = StatedFacts(config.model()).image;
  if (stated.height == 0) return CheckLayout(config, source);
  PARLEY_ASSIGN_OR_RETURN(const std::optional<ImageShape> image,
                          ImageShapeOf(source));
  if (!image || *image == stated) return CheckLayout(config, source);
  const auto print = [](const ImageShape& s) {
    return absl::StrCat(s.channels, " × ", s.height, " × ", s.width,
                        " (channels, height, width)");
  };
  return absl::InvalidArgumentError(
      absl::StrCat("the data's images are ", print(*image),
                   ", but the run's model.cnn takes ", print(stated)));
}

}  // namespace parley
