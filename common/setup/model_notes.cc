#include "common/setup/model_notes.h"

#include <google/protobuf/text_format.h>

#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "common/base/json.h"
#include "common/config/privacy_text.h"
#include "common/config/run_queries.h"

namespace parley {
namespace {

// Parley 0.4 to 0.6 described a model with expressions under this key.
constexpr char kExpressionModelNote[] = "model_with_expressions";

}  // namespace

FileNotes PrivacyNotes(const v1::RunConfig& config) {
  if (!config.privacy().has_dp()) return {};
  const v1::Dp& dp = config.privacy().dp();
  FileNotes notes = {
      {kEpsilonNote, Json(dp.start().epsilon() + dp.epsilon()).ToString()},
      {kDeltaNote, Json(ModelDelta(dp)).ToString()},
      {kStartEpsilonNote, Json(dp.start().epsilon()).ToString()},
      {kUnitNote, ProtectedUnit(dp)}};
  if (dp.target().has_deviation()) {
    notes[kTargetNote] =
        absl::StrCat("mean: ", Json(dp.target().mean()).ToString(),
                     " deviation: ", Json(dp.target().deviation()).ToString());
  }
  if (std::string left_out = NotCovered(config); !left_out.empty()) {
    notes[kNotCoveredNote] = std::move(left_out);
  }
  return notes;
}

FileNotes PrivacyNotesIn(const FileNotes& file) {
  FileNotes notes;
  for (const char* const key : {kEpsilonNote, kDeltaNote, kStartEpsilonNote,
                                kUnitNote, kNotCoveredNote, kTargetNote}) {
    if (file.contains(key)) notes[key] = file.at(key);
  }
  if (notes.contains(kEpsilonNote) && !notes.contains(kStartEpsilonNote)) {
    notes.emplace(kNotCoveredNote,
                  "any model that the run of Parley 0.3 started from, which "
                  "its file does not record");
  }
  return notes;
}

FileNotes ModelNotes(const v1::RunConfig& config) {
  FileNotes notes = PrivacyNotes(config);
  const auto add = [&notes](const char* name, const auto& texts) {
    if (texts.empty()) return;
    notes[name] = Json::Array(texts).ToString();
  };
  if (config.local().newton().intercept_per_site())
    notes[kMeanInterceptNote] = kMeanIntercept;
  add("columns", config.data().columns());
  add("class_names", config.model().class_names());
  if (config.has_model() && !config.model().has_custom()) {
    google::protobuf::TextFormat::Printer printer;
    printer.SetSingleLineMode(true);
    printer.SetUseUtf8StringEscaping(true);
    (void)printer.PrintToString(ModelPart(config), &notes[kModelNote]);
  }
  return notes;
}

v1::RunConfig ModelPart(const v1::RunConfig& config) {
  v1::RunConfig part;
  *part.mutable_model() = config.model();
  // Only training reads the weights.
  if (!config.model().trees().weights().empty()) {
    part.mutable_model()->mutable_trees()->clear_weights();
  }
  part.set_precision(config.precision());
  if (HasPersonalLayers(config)) *part.mutable_personal() = config.personal();
  v1::Data& data = *part.mutable_data();
  *data.mutable_columns() = config.data().columns();
  data.set_outcome(config.data().outcome());
  data.set_where(config.data().where());
  *data.mutable_derive() = config.data().derive();
  data.set_formula(config.data().formula());
  if (config.data().has_by_name()) data.set_by_name(config.data().by_name());
  if (config.data().has_prepare()) {
    *data.mutable_prepare() = config.data().prepare();
  }
  if (config.data().has_images())
    *data.mutable_images() = config.data().images();
  // What other data of the kind has in common with the run's.
  const v1::Data& from = config.data();
  const v1::Source& like = from.has_train() ? from.train() : from.test();
  if (like.has_text()) {
    data.mutable_test()->mutable_text()->set_alphabet(like.text().alphabet());
  } else if (like.has_csv()) {
    data.mutable_test()->mutable_csv()->set_target(
        from.outcome().empty() ? like.csv().target() : "");
  }
  return part;
}

absl::StatusOr<v1::RunConfig> ModelOfNotes(const FileNotes& notes) {
  auto model = notes.find(kExpressionModelNote);
  if (model == notes.end()) model = notes.find(kModelNote);
  if (model == notes.end()) {
    return absl::NotFoundError("the file's metadata has no model description");
  }
  v1::RunConfig part;
  google::protobuf::TextFormat::Parser parser;
  parser.AllowUnknownField(true);  // of a later release
  if (!parser.ParseFromString(model->second, &part)) {
    return absl::InvalidArgumentError(
        absl::StrCat("the file is damaged: the model description in its "
                     "metadata is malformed: ",
                     model->second.substr(0, 100)));
  }
  return part;
}

}  // namespace parley
