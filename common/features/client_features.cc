#include "common/features/client_features.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>
#include <google/protobuf/unknown_field_set.h>

#include <functional>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/goals.h"
#include "common/config/run_queries.h"
#include "common/onnx/exported_file.h"
#include "common/wire/protocol.h"

namespace parley {
namespace {

// The client evaluates an exported model as its LossFacts say.
constexpr char kLossFactsFeature[] = "model.exported.loss_facts";

// What carries a feature out: the client program whatever its trainer is, or
// the trainer together with the data that it reads.
enum class By { kProgram, kTrainer };

struct FeatureUse {
  ClientFeature feature;
  By by;
  std::function<bool(const v1::RunConfig&)> used;
};

// Whether the measure can only be computed from what clients count in their
// held-out rows.
bool NeedsClientCounts(const MeasureKind& kind, const v1::RunConfig& config) {
  return !kind.always && !EvaluatesCentrally(config) &&
         !config.model().has_custom();
}

// Adds an option of a data source. Clients read data.train if they take a part
// of it, and data.test if they are gossip peers.
void AddSourceOption(const char* path, bool (*used)(const v1::Source&),
                     std::vector<FeatureUse>* table) {
  table->push_back(
      {{absl::StrCat("data.train.", path), {kMeasuresFeature}, true},
       By::kTrainer,
       [used](const v1::RunConfig& c) { return used(c.data().train()); }});
  table->push_back({{absl::StrCat("data.test.", path), {kMeasuresFeature}},
                    By::kProgram,
                    [used](const v1::RunConfig& c) {
                      return c.has_gossip() && used(c.data().test());
                    }});
}

void AddSourceOptions(std::vector<FeatureUse>* table) {
  using S = const v1::Source&;
  AddSourceOption(
      "arrays", [](S s) { return s.has_arrays(); }, table);
  AddSourceOption(
      "libsvm.zero_based", [](S s) { return s.libsvm().zero_based(); }, table);
  AddSourceOption(
      "csv.separator", [](S s) { return s.csv().separator() > v1::Csv::COMMA; },
      table);
  AddSourceOption(
      "csv.decimal_comma", [](S s) { return s.csv().decimal_comma(); }, table);
  AddSourceOption(
      "csv.header",
      [](S s) { return s.csv().has_header() && !s.csv().header(); }, table);
  AddSourceOption(
      "csv.skip_missing", [](S s) { return s.csv().skip_missing(); }, table);
  AddSourceOption(
      "csv.dates", [](S s) { return s.csv().dates() != 0; }, table);
}

std::vector<FeatureUse> MakeFeatureTable() {
  using C = const v1::RunConfig&;
  std::vector<FeatureUse> table = {
      {{"privacy.secure_sum"},
       By::kProgram,
       [](C c) { return c.privacy().has_secure_sum(); }},
      {{"privacy.dp"}, By::kProgram, [](C c) { return c.privacy().has_dp(); }},
      {{"privacy.dp.rows"}, By::kTrainer, ProtectsRows},
      {{"privacy.dp.compose_survey"},
       By::kProgram,
       [](C c) { return c.privacy().dp().compose_survey(); }},
      {{"privacy.dp.target"},
       By::kProgram,
       [](C c) { return c.privacy().dp().target().has_deviation(); }},
      {{"describe"}, By::kProgram, ClientsDescribe},
      {{"model.exported", {kMeasuresFeature}},
       By::kTrainer,
       [](C c) { return c.model().has_exported(); }},
      {{"model.poisson"},
       By::kTrainer,
       [](C c) { return c.model().has_poisson(); }},
      {{"model.cox"}, By::kTrainer, [](C c) { return c.model().has_cox(); }},
      {{"local.newton"},
       By::kTrainer,
       [](C c) { return c.local().has_newton(); }},
      {{"data.prepare", {kMeasuresFeature, kSurveyFeature}},
       By::kTrainer,
       [](C c) { return c.data().has_prepare(); }},
      // Clients of 0.1 ignore the order of model.class_names.
      {{"model.positive_class"},
       By::kTrainer,
       [](C c) { return !c.model().positive_class().empty(); }},
      {{"data.prepare.range"},
       By::kTrainer,
       [](C c) {
         return absl::c_any_of(c.data().prepare().column(), [](const auto& x) {
           return x.number().has_low();
         });
       }},
      {{"data.prepare.categories"},
       By::kTrainer,
       [](C c) {
         return absl::c_any_of(c.data().prepare().column(), [](const auto& x) {
           return !x.text().categories().empty();
         });
       }},
      // A run that starts from an exact fit keeps its references.
      {{"data.prepare.reference"},
       By::kTrainer,
       [](C c) {
         return absl::c_any_of(
             c.data().prepare().prepared(),
             [](const auto& x) { return !x.text().reference().empty(); });
       }},
      {{"data.prepare.codes"},
       By::kTrainer,
       [](C c) {
         return absl::c_any_of(
             c.data().prepare().prepared(),
             [](const auto& x) { return x.text().as_written(); });
       }},
      // Clients of 0.2 keep the incomplete rows, and so divide other rows.
      {{"data.prepare.skip_missing", {}, true},
       By::kTrainer,
       [](C c) {
         return c.data().has_prepare() && c.data().train().csv().skip_missing();
       }},
      {{"data.images"},
       By::kTrainer,
       [](C c) { return c.data().has_images(); }},
      {{"data.train.image_folder", {}, true},
       By::kTrainer,
       [](C c) { return c.data().train().has_image_folder(); }},
      {{"data.test.image_folder"},
       By::kProgram,
       [](C c) {
         return c.has_gossip() && c.data().test().has_image_folder();
       }},
      {{"diagnostics.average_direction.probe.image_folder"},
       By::kTrainer,
       [](C c) {
         return c.diagnostics().average_direction().probe().has_image_folder();
       }},
      {{"data.train.image_folder.skip_damaged", {}, true},
       By::kTrainer,
       [](C c) { return c.data().train().image_folder().skip_damaged(); }},
      {{"data.test.image_folder.skip_damaged"},
       By::kProgram,
       [](C c) {
         return c.has_gossip() && c.data().test().image_folder().skip_damaged();
       }},
      {{"diagnostics.average_direction.probe.image_folder.skip_damaged"},
       By::kTrainer,
       [](C c) {
         const v1::Source& probe = c.diagnostics().average_direction().probe();
         return probe.image_folder().skip_damaged();
       }},
      {{"data.partition.consecutive", {}, true},
       By::kTrainer,
       [](C c) { return c.data().partition().has_consecutive(); }},
      {{"data.train.regression.true_models", {}, true},
       By::kTrainer,
       [](C c) { return c.data().train().regression().true_models() > 1; }},
      {{"data.test.regression.true_models"},
       By::kProgram,
       [](C c) {
         return c.has_gossip() &&
                c.data().test().regression().true_models() > 1;
       }},
      {{"diagnostics.average_direction.probe.regression.true_models"},
       By::kTrainer,
       [](C c) {
         const v1::Source& probe = c.diagnostics().average_direction().probe();
         return probe.regression().true_models() > 1;
       }},
      {{"data.held_out_by_column", {kMeasuresFeature}},
       By::kTrainer,
       [](C c) { return !c.data().held_out_by_column().empty(); }},
      {{"data.held_out_by_class", {kMeasuresFeature}},
       By::kTrainer,
       [](C c) { return c.data().held_out_by_class(); }},
      {{"local.clip_norm", {kMeasuresFeature}},
       By::kTrainer,
       [](C c) { return c.local().has_clip_norm(); }},
      {{"local.adam_w", {kMeasuresFeature}},
       By::kTrainer,
       [](C c) { return c.local().has_adam_w(); }},
      {{"local.class_weight", {kMeasuresFeature}},
       By::kTrainer,
       [](C c) { return c.local().class_weight() != 0; }},
      {{"local.class_weights", {kMeasuresFeature}},
       By::kTrainer,
       [](C c) { return c.local().class_weights_size() > 0; }},
      {{"aggregation.scaffold"},
       By::kTrainer,
       [](C c) { return c.aggregation().has_scaffold(); }},
      {{"aggregation.q_fed_avg"},
       By::kTrainer,
       [](C c) { return c.aggregation().has_q_fed_avg(); }},
      {{"local.keep_optimizer_state"},
       By::kTrainer,
       [](C c) { return c.local().keep_optimizer_state(); }},
      {{"personal.tensors"},
       By::kTrainer,
       [](C c) { return !c.personal().tensors().empty(); }},
      {{"personal.batch_norm"},
       By::kTrainer,
       [](C c) { return c.personal().batch_norm(); }},
      {{"personal.ditto"},
       By::kTrainer,
       [](C c) { return c.personal().has_ditto(); }},
      {{"wire.compress"},
       By::kProgram,
       [](C c) { return c.wire().has_compress(); }},
      {{"wire.overlap"}, By::kProgram, [](C c) { return c.wire().overlap(); }},
      {{"gossip.choco.compress"},
       By::kProgram,
       [](C c) { return c.gossip().choco().has_compress(); }},
      {{"gossip.clipped_gossip"},
       By::kProgram,
       [](C c) { return c.gossip().has_clipped_gossip(); }},
      // A custom model's clients choose the rows to evaluate on themselves.
      {{"evaluation.only"},
       By::kTrainer,
       [](C c) { return c.evaluation().only() && !c.model().has_custom(); }},
      {{"gossip.d_sgd.adaptive_consensus", {kMeasuresFeature}},
       By::kProgram,
       [](C c) { return c.gossip().d_sgd().has_adaptive_consensus(); }},
      {{"start.random.per_peer"},
       By::kProgram,
       [](C c) { return c.start().random().per_peer(); }},
      {{"gossip.keep_ensemble", {kPeerModelsFeature}},
       By::kProgram,
       [](C c) { return c.gossip().keep_ensemble(); }},
      // Clients of 0.2 measure only built-in models.
      {{"diagnostics.average_direction.exported"},
       By::kTrainer,
       [](C c) {
         return c.diagnostics().has_average_direction() &&
                c.model().has_exported();
       }},
      {{"diagnostics.average_direction", {kPeerModelsFeature}},
       By::kTrainer,
       [](C c) { return c.diagnostics().has_average_direction(); }}};
  AddSourceOptions(&table);
  for (const MeasureKind& kind : MeasureKinds()) {
    // Gossip peers have to stop by themselves, whatever the measure is.
    table.push_back({{absl::StrCat("stop.", kind.name), {kMeasuresFeature}},
                     By::kProgram,
                     [&kind](C c) {
                       return absl::c_linear_search(GoalsOf(c.stop()), &kind) &&
                              (c.has_gossip() || NeedsClientCounts(kind, c));
                     }});
  }
  table.push_back(
      {{"checkpoints.best_by", {kMeasuresFeature}}, By::kProgram, [](C c) {
         const MeasureKind* const by = BestBy(c);
         return by != nullptr && NeedsClientCounts(*by, c);
       }});
  return table;
}

const std::vector<FeatureUse>& FeatureTable() {
  static const auto& table = *new auto(MakeFeatureTable());
  return table;
}

// Describes the first unknown field or enum value in the message at `path`.
// Returns an empty string if there is none.
std::string FindUnknown(const google::protobuf::Message& message,
                        const std::string& path) {
  const auto& reflection = *message.GetReflection();
  if (const auto& unknown = reflection.GetUnknownFields(message);
      !unknown.empty()) {
    return absl::StrCat("field number ", unknown.field(0).number(),
                        path.empty() ? "" : " in ", path);
  }
  std::vector<const google::protobuf::FieldDescriptor*> fields;
  reflection.ListFields(message, &fields);
  for (const auto* field : fields) {
    if (field->enum_type() == nullptr && field->message_type() == nullptr) {
      continue;
    }
    const std::string inner =
        absl::StrCat(path, path.empty() ? "" : ".", field->name());
    const bool list = field->is_repeated();
    const int size = list ? reflection.FieldSize(message, field) : 1;
    for (int i = 0; i < size; ++i) {
      if (field->enum_type() != nullptr) {
        const int value =
            list ? reflection.GetRepeatedEnumValue(message, field, i)
                 : reflection.GetEnumValue(message, field);
        if (field->enum_type()->FindValueByNumber(value) != nullptr) continue;
        return absl::StrCat("value number ", value, " of ", inner);
      }
      std::string found =
          FindUnknown(list ? reflection.GetRepeatedMessage(message, field, i)
                           : reflection.GetMessage(message, field),
                      inner);
      if (!found.empty()) return found;
    }
  }
  return "";
}

// Returns what else the user of a client that lacks the feature needs to know.
const char* WayToSupport(const std::string& feature) {
  if (feature == "privacy.dp.rows") {
    return ", with --data instead of training code of your own";
  }
  if (feature == "privacy.dp.compose_survey") {
    return ", or begin the run with privacy.dp.compose_survey: false";
  }
  if (feature == "aggregation.q_fed_avg") {
    return "; training code of your own must list this feature, and report "
           "its training loss before the first step as the metric start_loss";
  }
  if (feature == "describe") return ", with --data csv:FILE,target=COLUMN";
  if (absl::StartsWith(feature, "privacy.") ||
      absl::StartsWith(feature, "wire.")) {
    return "; a Python client needs that program to be installed, and must "
           "not pass native=False";
  }
  return "";
}

}  // namespace

std::vector<std::string> ClientFeatureNames() {
  std::vector<std::string> names = {kLossFactsFeature};
  for (const FeatureUse& row : FeatureTable()) {
    names.push_back(row.feature.name);
  }
  return names;
}

std::vector<std::string> TrainerIndependentFeatureNames() {
  std::vector<std::string> names;
  for (const FeatureUse& row : FeatureTable()) {
    if (row.by == By::kProgram) names.push_back(row.feature.name);
  }
  return names;
}

std::vector<ClientFeature> RequiredFeatures(const v1::RunConfig& config) {
  std::vector<ClientFeature> required;
  for (const FeatureUse& row : FeatureTable()) {
    if (row.used(config)) required.push_back(row.feature);
  }
  return required;
}

absl::StatusOr<std::vector<ClientFeature>> ModelFileFeatures(
    const v1::RunConfig& config) {
  std::vector<ClientFeature> required;
  const bool clients_evaluate =
      config.evaluation().federated() ||
      (config.has_gossip() && config.evaluation().central());
  if (!config.model().has_exported() || !clients_evaluate) return required;
  PARLEY_ASSIGN_OR_RETURN(const auto file,
                          ExportedFile::Read(config.model().exported().path()));
  // Clients of Parley 0.2 report all measures and count every target.
  const LossFacts& loss = file->loss();
  const bool ignores_a_class = absl::c_any_of(loss.ignored, [&](double target) {
    return target >= 0 && target < static_cast<double>(file->classes());
  });
  if (file->targets().elements > 1 || ignores_a_class ||
      loss.measures != LossFacts::Measures::kAll) {
    required.push_back({kLossFactsFeature});
  }
  return required;
}

absl::Status CheckFeatures(const std::vector<ClientFeature>& required,
                           const v1::Register& client) {
  const auto listed = [&client](const std::string& name) {
    return absl::c_linear_search(client.features(), name);
  };
  for (const ClientFeature& feature : required) {
    if (feature.only_with_part && !client.wants_part()) continue;
    if (listed(feature.name) || absl::c_any_of(feature.bundles, listed)) {
      continue;
    }
    return absl::FailedPreconditionError(absl::StrCat(
        "the run uses ", feature.name,
        ", which this client does not support: use parley-client of the same "
        "Parley version as the coordinator",
        WayToSupport(feature.name)));
  }
  return absl::OkStatus();
}

absl::Status CheckKnownFields(const v1::RunConfig& config) {
  v1::RunConfig for_clients = config;
  for_clients.clear_aggregation();
  for_clients.clear_cohort();
  for_clients.clear_checkpoints();
  for_clients.clear_limits();
  const std::string unknown = FindUnknown(for_clients, "");
  if (unknown.empty()) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      "the run uses a setting that this client does not support (", unknown,
      "): update the client to the same Parley version as the coordinator"));
}

}  // namespace parley
