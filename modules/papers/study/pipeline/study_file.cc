#include "modules/papers/study/pipeline/study_file.h"

#include <google/protobuf/text_format.h>

#include <filesystem>
#include <system_error>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/config_errors.h"
#include "common/config/config_text.h"
#include "common/config/ranges.h"
#include "common/features/rules/rules.h"
#include "common/setup/load.h"

namespace parley {
namespace {

constexpr size_t kLongestStudyName = 64;

bool CheckStudyName(const std::string& path, const std::string& name,
                    size_t longest, Complaints& complaints) {
  if (IsRunName(name) && name.size() <= longest) return true;
  complaints.Value(
      path,
      absl::StrCat(
          "is \"", name, "\": must be 1 to ", longest,
          " characters from A-Z a-z 0-9 . _ - and must not start with a dot"));
  return false;
}

std::vector<Problem> CheckNameAndRanges(const v1::StudyConfig& config) {
  std::vector<Problem> problems;
  Complaints complaints(&problems);
  CheckStudyName("name", config.name(), kLongestStudyName, complaints);
  if (const auto* section =
          config.GetDescriptor()->FindFieldByNumber(config.kind_case())) {
    CheckRanges(config.GetReflection()->GetMessage(config, section),
                KindOf(config) + ".", &problems);
  }
  return problems;
}

}  // namespace

absl::StatusOr<v1::StudyConfig> LoadStudyConfig(
    absl::string_view text, const std::string& path,
    absl::Span<const std::string> overrides,
    absl::FunctionRef<void(v1::StudyConfig*, std::vector<Problem>*)> complete) {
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
  std::vector<Problem> problems = CheckNameAndRanges(config);
  complete(&config, &problems);
  for (const Problem& problem : problems) errors.AddProblem(problem);
  PARLEY_RETURN_IF_ERROR(errors.ToStatus());
  return config;
}

std::string PrintStudy(const v1::StudyConfig& config) {
  google::protobuf::TextFormat::Printer printer;
  printer.SetUseUtf8StringEscaping(true);
  std::string text;
  (void)printer.PrintToString(config, &text);
  return text;
}

void CheckLabel(const std::string& path, const std::string& label,
                absl::string_view element, std::set<std::string>* labels,
                Complaints& complaints) {
  if (CheckStudyName(path + ".label", label, kLongestStudyLabel, complaints) &&
      !labels->insert(label).second) {
    complaints.Conflict(
        path, absl::StrCat("has the duplicate label \"", label,
                           "\": give each ", element, " a unique label"));
  }
}

bool CheckRunCount(const std::string& section, double count,
                   Complaints& complaints) {
  if (count <= kMaxCells) return true;
  complaints.Conflict(
      section,
      absl::StrCat("expands to more than the maximum of ", kMaxCells, " runs"));
  return false;
}

}  // namespace parley
