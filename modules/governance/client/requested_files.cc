#include "modules/governance/client/requested_files.h"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <set>
#include <utility>
#include <variant>

#include "common/config/survey_needs.h"
#include "common/data/input/file_kind.h"
#include "common/data/spelling.h"
#include "common/setup/own_data_form.h"
#include "common/setup/sources.h"
#include "modules/tables/csv/csv_rows.h"
#include "modules/tables/question/question.h"
#include "modules/tables/sources/table_file.h"

namespace parley {

void DescribeFiles(v1::RunRequest& request) {
  request.clear_files();
  const v1::RunConfig& config = request.config();
  DataSource source;
  if (auto form = ReadOwnDataForm(request.data()); form.ok()) {
    source.kind = *std::move(form);
  } else if (request.data().empty() && config.data().train().has_csv()) {
    v1::RunConfig bare;  // The other settings have not been checked.
    *bare.mutable_data()->mutable_train() = config.data().train();
    if (config.data().has_by_name()) {
      bare.mutable_data()->set_by_name(config.data().by_name());
    }
    source = SourceOf(bare, bare.data().train(), "train");
  } else {
    return;
  }
  for (const std::string& path : PathsOf(source)) {
    request.add_files()->set_path(
        (std::filesystem::path(request.working_folder()) / path).string());
  }
  auto* const csv = std::get_if<CsvOptions>(&source.kind);
  if (csv == nullptr) return;
  v1::RequestedFile& file = *request.mutable_files(0);
  // Reading a pipe would take the client's data.
  if (!IsStoredTable(file.path())) return;
  csv->path = file.path();
  csv->maker = NoFeatures();
  csv->site = request.client();
  if (!ApplyQuestion(config, *csv).ok()) return;
  if (csv->target.empty()) csv->without_target = csv->outcome_column.empty();
  const absl::StatusOr<CsvRows> rows = CsvRows::Open(*csv);
  if (!rows.ok()) return;
  for (std::string& name : rows->FeatureColumns()) {
    file.add_columns(std::move(name));
  }
  const CsvLayout& layout = rows->layout();
  if (layout.target) file.set_target(layout.names[*layout.target]);
}

std::string VersionToConvert(const v1::RunRequest& request) {
  const auto form = ReadOwnDataForm(request.data());
  const auto* const csv = form.ok() ? std::get_if<CsvOptions>(&*form) : nullptr;
  if (csv == nullptr || !IsStoredTable(csv->path)) return "";
  std::string begin(kFileKindBytes, '\0');
  std::ifstream(csv->path).read(begin.data(), std::ssize(begin));
  return TableFormatOf(begin) == nullptr && !IsParquetFolder(csv->path)
             ? ""
             : TableFileVersion(csv->path);
}

bool CoversFiles(const v1::RunRequest& decided, const v1::RunRequest& offered) {
  if (!std::ranges::equal(decided.files(), offered.files(), {},
                          &v1::RequestedFile::path, &v1::RequestedFile::path)) {
    return false;
  }
  if (offered.files().empty() ||
      !ListedColumns(decided.config().data()).empty()) {
    return true;
  }
  const v1::RequestedFile& then = decided.files(0);
  const v1::RequestedFile& now = offered.files(0);
  // No names were shown, which is right only if there are none to show.
  if (then.columns().empty()) return now.columns().empty();
  if (!now.target().empty() && now.target() != then.target()) return false;
  const std::vector<std::string> listed =
      ListedColumns(offered.config().data());
  // A run's names match those of a file in any case and Unicode form.
  const auto key = [&listed](const std::string& name) {
    return listed.empty() ? name : NameKey(name);
  };
  std::set<std::string> shown;
  for (const std::string& name : then.columns()) shown.insert(key(name));
  const auto was_shown = [&](const std::string& name) {
    return shown.contains(key(name));
  };
  return listed.empty() ? std::ranges::all_of(now.columns(), was_shown)
                        : std::ranges::all_of(listed, was_shown);
}

}  // namespace parley
