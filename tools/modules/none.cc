// The hooks of a program without modules, which refuses what would need one.
#include <filesystem>
#include <string>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "client/program/hooks.h"
#include "common/base/log.h"
#include "common/config/hooks.h"
#include "common/config/survey_needs.h"
#include "common/setup/build.h"
#include "common/setup/own_data_form.h"
#include "tools/modules/table.h"

namespace parley {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;

std::string NeedsModule(const char* name) {
  return absl::StrCat("needs the module ", name,
                      ", which this build of Parley lacks");
}

void FindModuleFields(const Message& message, const std::string& prefix,
                      Complaints& complaints) {
  std::vector<const FieldDescriptor*> fields;
  message.GetReflection()->ListFields(message, &fields);
  for (const FieldDescriptor* const field : fields) {
    const std::string path =
        absl::StrCat(prefix, field->name(), field->is_repeated() ? "[0]" : "");
    const std::string name =
        absl::StrCat(field->containing_type()->name(), ".", field->name());
    ForEachModule([&](auto one) {
      if (absl::c_linear_search(absl::StrSplit(one.kFields, ' '), name))
        complaints.Value(path, NeedsModule(one.kName));
    });
    if (field->message_type() == nullptr || field->is_repeated()) continue;
    FindModuleFields(message.GetReflection()->GetMessage(message, field),
                     path + ".", complaints);
  }
}

std::vector<Problem> FindUnavailable(const Message& message) {
  std::vector<Problem> problems;
  Complaints complaints(&problems);
  FindModuleFields(message, "", complaints);
  return problems;
}

// These runs need a module without setting any of its fields.
void CheckImpliedModules(const v1::RunConfig& config, Complaints& complaints) {
  if (complaints.empty() && NeedsSurvey(config)) {
    complaints.Missing(
        NeedsRowCount(config)           ? "privacy.dp.rows"
        : config.model().has_features() ? "model.classes"
                                        : "model.features",
        "asking the clients for it " + NeedsModule(TablesModule::kName));
  }
  if (MarginLossOf(config)) {
    complaints.Conflict("model.logistic", "with FLOAT64 and no bias " +
                                              NeedsModule(PapersModule::kName));
  }
}

absl::Status RefuseModuleFlags(const ClientSettings& settings) {
  const auto form = ReadOwnDataForm(settings.own_data);
  const bool is_table = form.ok() && std::holds_alternative<CsvOptions>(*form);
  const std::tuple<bool, const char*, const char*> flags[] = {
      {is_table, "--data with a table ", TablesModule::kName},
      {!settings.http.empty(), "--http ", GovernanceModule::kName},
      {!settings.onnx_library.empty(), "--onnxruntime ", OnnxModule::kName},
      {settings.onnx_threads != 1, "--onnx-threads ", OnnxModule::kName}};
  for (const auto& [is_set, flag, name] : flags) {
    if (is_set) return absl::InvalidArgumentError(flag + NeedsModule(name));
  }
  if (std::error_code error;
      !settings.state.empty() &&
      !std::filesystem::is_empty(settings.state + "/record", error) && !error) {
    return absl::InvalidArgumentError(
        "--state has a record of what the site has sent, and continuing it " +
        NeedsModule(GovernanceModule::kName) +
        "; a new site can use another folder");
  }
  if (!settings.site_file.empty() || !settings.state.empty()) {
    LogWarning("this client keeps no record of what it sends: that ",
               NeedsModule(GovernanceModule::kName));
  }
  return absl::OkStatus();
}

}  // namespace

template <typename Hooks>
void AddModules(Hooks& hooks) {
  if constexpr (std::is_same_v<Hooks, RunHooks>) {
    hooks.find_unavailable = FindUnavailable;
    hooks.question_rules.push_back(CheckImpliedModules);
  } else if constexpr (std::is_same_v<Hooks, ProgramHooks>) {
    hooks.configure.push_back(RefuseModuleFlags);
  }
}

template void AddModules(DataHooks&);
template void AddModules(RunHooks&);
template void AddModules(SetupHooks&);
template void AddModules(ReportHooks&);
template void AddModules(ServerHooks&);
template void AddModules(TrainerHooks&);
template void AddModules(SessionHooks&);
template void AddModules(ProgramHooks&);

}  // namespace parley
