#include "tools/study/pipeline/study_file.h"

#include <google/protobuf/text_format.h>

#include <filesystem>
#include <system_error>
#include <vector>

#include "common/base/status_macros.h"
#include "common/config/config_errors.h"
#include "common/config/config_text.h"
#include "common/setup/load.h"

namespace parley {

absl::StatusOr<v1::StudyConfig> LoadStudyConfig(
    absl::string_view text, const std::string& path,
    absl::Span<const std::string> overrides,
    absl::FunctionRef<std::vector<Problem>(v1::StudyConfig*)> complete) {
  PARLEY_RETURN_IF_ERROR(CheckConfigText(text, path));
  const ConfigText parsed =
      ConfigText::Parse(text, v1::StudyConfig::default_instance());
  ConfigErrors errors(path, parsed);
  v1::StudyConfig config;
  config.CopyFrom(parsed.message());
  std::error_code ignored;
  const std::filesystem::path here = std::filesystem::current_path(ignored);
  MakePathsAbsolute((here / path).parent_path(), &config);
  errors.Apply(overrides, &config);
  MakePathsAbsolute(here, &config);
  if (config.name().empty()) config.set_name(NameOfFile(path));
  for (const Problem& problem : complete(&config)) errors.AddProblem(problem);
  PARLEY_RETURN_IF_ERROR(errors.ToStatus());
  return config;
}

absl::StatusOr<Study> LoadStudyFile(const std::string& path,
                                    absl::Span<const std::string> overrides) {
  PARLEY_ASSIGN_OR_RETURN(const std::string text, ReadConfigFile(path));
  return LoadStudyText(text, path, overrides);
}

absl::StatusOr<Study> LoadStudyText(absl::string_view text,
                                    const std::string& path,
                                    absl::Span<const std::string> overrides) {
  Study study;
  const auto complete = [&study](v1::StudyConfig* config) {
    FillStudyDefaults(config);
    std::vector<Problem> problems;
    study.cells = ExpandStudy(*config, &problems);
    return problems;
  };
  PARLEY_ASSIGN_OR_RETURN(study.config,
                          LoadStudyConfig(text, path, overrides, complete));
  return study;
}

std::string PrintStudy(const v1::StudyConfig& config) {
  google::protobuf::TextFormat::Printer printer;
  printer.SetUseUtf8StringEscaping(true);
  std::string text;
  (void)printer.PrintToString(config, &text);
  return text;
}

}  // namespace parley
