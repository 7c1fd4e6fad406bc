#include "modules/governance/rules/field_classes.h"

#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "common/config/defaults.h"
#include "common/config/field_path.h"
#include "common/config/text_format.h"
#include "google/protobuf/util/message_differencer.h"

namespace parley {
namespace {

namespace pb = google::protobuf;

// The longest path that contains a field gives its class.
constexpr std::pair<FieldClass, const char*> kFieldClasses[] = {
    {{FieldClass::kHidden, true},
     "limits checkpoints tags site_files wire.inline_bytes data.by_name "
     "cohort.too_few choice.id choice.name choice.findings "
     "choice.on_own_files"},
    // A plan has no models; each run supplies its own.
    {{FieldClass::kHidden, true}, "study.derive.model study.filter.model"},
    {{FieldClass::kHidden, false}, "model.exported.path model.custom.spec"},
    {{FieldClass::kStated, true},
     "name purpose no_secure_sum study choice checkpoints.withhold_final_model "
     "data.dataset "
     "data.columns data.outcome data.where data.derive data.formula "
     "describe.by describe.survival.time describe.survival.by cohort.clients "
     "local.newton.weights stop.rounds privacy.secure_sum privacy.dp.epsilon "
     "privacy.dp.delta privacy.dp.unit_column model.trees.weights"},
    {{FieldClass::kStated, false},
     "model.exported.hash model.exported.bytes model.custom.name "
     "model.custom.params"},
    {{FieldClass::kListed, true},
     "model data local aggregation cohort evaluation stop start seed precision "
     "wire privacy describe personal equal_steps correct_drift"},
    {{FieldClass::kListed, false},
     "model.exported model.custom aggregation.custom data.train data.test "
     "data.partition data.images"},
};

// Visits the fields that are set, and those within them if `visit` returns
// true. It may clear the field that it gets.
void VisitSetFields(
    pb::Message& message, const std::string& prefix,
    absl::FunctionRef<bool(pb::Message&, const pb::FieldDescriptor*,
                           const std::string&)>
        visit) {
  const pb::Reflection& reflection = *message.GetReflection();
  std::vector<const pb::FieldDescriptor*> fields;
  reflection.ListFields(message, &fields);
  for (const pb::FieldDescriptor* field : fields) {
    const std::string path = absl::StrCat(prefix, field->name());
    if (visit(message, field, path) && field->message_type() != nullptr &&
        !field->is_repeated()) {
      VisitSetFields(*reflection.MutableMessage(&message, field), path + ".",
                     visit);
    }
  }
}

// Clears each field that FillDefaults would restore.
void RemoveDefaults(v1::RunConfig& config) {
  const auto filled = [&config] {
    v1::RunConfig copy = config;
    FillDefaults(&copy);
    return copy;
  };
  const v1::RunConfig whole = filled();
  VisitSetFields(
      config, "", [&](pb::Message& message, auto* field, auto& path) {
        if (ClassOfField(path).display != FieldClass::kListed) return false;
        const std::unique_ptr<pb::Message> aside(message.New());
        message.GetReflection()->SwapFields(&message, aside.get(), {field});
        if (pb::util::MessageDifferencer::Equals(filled(), whole)) return false;
        message.GetReflection()->SwapFields(&message, aside.get(), {field});
        return true;
      });
}

}  // namespace

FieldClass ClassOfField(absl::string_view path) {
  FieldClass found;
  size_t longest = 0;
  for (const auto& [field_class, paths] : kFieldClasses) {
    for (const absl::string_view outer : absl::StrSplit(paths, ' ')) {
      if (outer.size() <= longest || !IsWithin(path, outer)) continue;
      found = field_class;
      longest = outer.size();
    }
  }
  return found;
}

std::string ListedSettings(const v1::RunConfig& config) {
  v1::RunConfig listed = config;
  listed.clear_study();
  RemoveDefaults(listed);
  // Without settings, these say nothing that the request does not.
  const std::set<std::string> headings = {
      "data",         "describe", "describe.survival", "cohort", "local",
      "local.newton", "privacy",  "privacy.dp",        "stop"};
  for (size_t size = 0; size != listed.ByteSizeLong();) {
    size = listed.ByteSizeLong();
    VisitSetFields(
        listed, "", [&](pb::Message& message, auto* field, auto& path) {
          const pb::Reflection& reflection = *message.GetReflection();
          const bool is_heading =
              headings.contains(path) ||
              (IsWithin(path, "model") && field->message_type() != nullptr &&
               !field->is_repeated());
          const bool stays =
              ClassOfField(path).display == FieldClass::kListed &&
              !(is_heading &&
                reflection.GetMessage(message, field).ByteSizeLong() == 0);
          if (!stays) reflection.ClearField(&message, field);
          return stays;
        });
  }
  pb::TextFormat::Printer printer;
  printer.SetSingleLineMode(true);
  printer.SetUseUtf8StringEscaping(true);
  std::string text;
  (void)printer.PrintToString(listed, &text);
  if (text.ends_with(' ')) text.pop_back();
  return text;
}

std::vector<std::string> FieldsOutsidePlans(const v1::RunConfig& config) {
  std::vector<std::string> paths;
  v1::RunConfig copy = config;
  VisitSetFields(copy, "", [&paths](pb::Message&, auto*, auto& path) {
    const bool allowed = ClassOfField(path).in_plans;
    if (!allowed) paths.push_back(path);
    return allowed;
  });
  return paths;
}

}  // namespace parley
