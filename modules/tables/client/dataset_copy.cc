#include "modules/tables/client/dataset_copy.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <string>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/status/statusor.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/string_view.h"
#include "client/tasks/failure_marks.h"
#include "common/base/child_process.h"
#include "common/base/data_root.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/files/file_io.h"
#include "common/setup/own_data_form.h"
#include "common/wire/failure.h"
#include "modules/tables/client/load_datasets.h"
#include "modules/tables/sources/duckdb_query.h"
#include "modules/tables/sources/sql_query.h"
#include "modules/tables/sources/sql_text.h"

namespace parley {
namespace {

// Returns a descriptor that holds the folder's lock, or -1.
int LockCopyFolder(const std::string& folder) {
  const int fd =
      open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  if (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) == 0) return fd;
  close(fd);
  return -1;
}

void RemoveCopy(const std::string& path) {
  std::error_code error;
  std::filesystem::remove_all(path, error);
  if (error) LogWarning("cannot delete ", path, ": ", error.message());
}

absl::StatusOr<CsvOptions> TableOfDataset(const v1::SiteDataset& dataset) {
  PARLEY_ASSIGN_OR_RETURN(const auto kind, ReadOwnDataForm(SpecOf(dataset)));
  if (const auto* csv = std::get_if<CsvOptions>(&kind)) return *csv;
  return absl::InvalidArgumentError(
      absl::StrCat("the data set \"", dataset.name(), "\" is not a table"));
}

absl::Status RunDatasetSql(const RunData& data, int index,
                           const SqlLimits& limits, ByteSink output) {
  const auto [sql, duckdb] = SqlOf(data.site.dataset(index));
  if (!duckdb)
    return Marked(absl::InvalidArgumentError(kSqliteIsGone), kPublicMark);
  const bool planned = data.planned && index == 0;
  const SqlText text(sql);
  std::vector<SqlTable> tables;
  for (int i = index + 1; i < data.site.dataset_size(); ++i) {
    const v1::SiteDataset& input = data.site.dataset(i);
    if (!text.Reads(input.name()) || (planned && input.hidden())) continue;
    PARLEY_ASSIGN_OR_RETURN(CsvOptions csv, TableOfDataset(input));
    tables.push_back({input.name(), std::move(csv), input.hidden()});
  }
  const absl::Status ran = RunDuckDbQuery(sql, tables, limits, output).status();
  if (CauseOf(ran).code() == v1::Cause::NOT_INSTALLED && planned) {
    LogError(ran.message());
    return Marked(absl::FailedPreconditionError(
                      "this site must install the Python package duckdb"),
                  kPublicMark);
  }
  const bool is_public =
      planned && (absl::IsInvalidArgument(ran) || absl::IsOutOfRange(ran));
  return is_public ? Marked(ran, kPublicMark) : ran;
}

// Writes the file of data.site.dataset(index), whole or not at all.
absl::Status WriteDataset(const RunData& data, int index,
                          const std::atomic<bool>* cancelled) {
  const v1::Site& site = data.site;
  const v1::SiteDataset& dataset = site.dataset(index);
  SqlLimits limits = {.cancelled = cancelled};
  if (site.has_max_query_minutes())
    limits.time = absl::Minutes(site.max_query_minutes());
  if (site.has_max_query_megabytes())
    limits.megabytes = site.max_query_megabytes();
  if (site.has_max_query_rows()) limits.rows = site.max_query_rows();
  PARLEY_ASSIGN_OR_RETURN(const CsvOptions csv, TableOfDataset(dataset));
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileReplacer::Create(csv.path));
  const bool is_command = !dataset.command().empty();
  if (std::error_code ignored; is_command && !site.has_max_query_megabytes()) {
    const auto free =
        std::filesystem::space(data.copy_folder, ignored).available;
    limits.megabytes =
        std::max(limits.megabytes, static_cast<int64_t>(free) / 2'000'000);
  }
  const auto output = [&](absl::string_view bytes) {
    if (is_command &&
        std::cmp_greater_equal(file->written() / 1'000'000, limits.megabytes)) {
      return absl::OutOfRangeError(
          absl::StrCat(dataset.command(0), " printed more than ",
                       limits.megabytes, " MB (max_query_megabytes)"));
    }
    return file->Write(bytes);
  };
  LogInfo("running the ", is_command ? "command" : "SQL", " of data set \"",
          dataset.name(), "\"");
  if (is_command) {
    const auto said =
        RunChild({.words = {dataset.command().begin(), dataset.command().end()},
                  .folder = dataset.resolved().folder(),
                  .time_limit = limits.time,
                  .cancelled = cancelled},
                 output);
    if (absl::IsDeadlineExceeded(said.status()))
      return absl::DeadlineExceededError(
          absl::StrCat(said.status().message(), " (max_query_minutes)"));
    PARLEY_RETURN_IF_ERROR(said.status());
    if (!said->empty())
      LogWarning(dataset.command(0), " succeeded, but said: ", *said);
    if (file->written() == 0)
      return absl::DataLossError(dataset.command(0) + " printed nothing");
  } else {
    PARLEY_RETURN_IF_ERROR(RunDatasetSql(data, index, limits, output));
  }
  return file->Commit(/*durable=*/index == 0);
}

}  // namespace

DatasetCopy::DatasetCopy(RunData data, uint64_t run_id)
    : data_(std::move(data)), run_id_(run_id) {
  const std::string& folder = data_.copy_folder;
  claimed_ = MakeFolders(folder);
  if (claimed_.ok()) folder_ = LockCopyFolder(folder);
  if (folder_ < 0 || fchmod(folder_, S_IRWXU) != 0)
    claimed_.Update(FileError("lock", folder));
  AllowCopiesIn(folder);
}

DatasetCopy::~DatasetCopy() {
  if (folder_ < 0) return;
  if (!keeps_) RemoveCopy(data_.copy_folder);
  close(folder_);
}

absl::Status DatasetCopy::Make(const std::atomic<bool>* cancelled) {
  PARLEY_RETURN_IF_ERROR(claimed_);
  std::string stamp = absl::StrCat(run_id_);
  for (const v1::SiteDataset& dataset : data_.site.dataset())
    absl::StrAppend(&stamp, "\n", SpecOf(dataset), "\n", DefinitionOf(dataset));
  // The option changes no copy of a command, and Parley 0.5 lacked it.
  absl::StrReplaceAll({{".csv,missing=empty", ".csv"}}, &stamp);
  const std::string stamp_file = data_.copy_folder + "/complete",
                    inputs = data_.copy_folder + "/inputs";
  if (run_id_ != 0 && ReadWhole(stamp_file).value_or("") == stamp)
    return absl::OkStatus();
  RemoveCopy(stamp_file);
  PARLEY_RETURN_IF_ERROR(MakeFolders(inputs));
  const absl::Cleanup remove_inputs = [&inputs] { RemoveCopy(inputs); };
  for (int i = data_.site.dataset_size() - 1; i >= 0; --i) {
    if (IsQuery(data_.site.dataset(i)))
      PARLEY_RETURN_IF_ERROR(WriteDataset(data_, i, cancelled));
  }
  if (data_.planned) {  // Its header is the analyst's own.
    v1::SiteDataset result = data_.site.dataset(0);
    PARLEY_RETURN_IF_ERROR(
        Marked(OpenDataset(data_.site, result), kPublicMark));
  }
  return ReplaceFile(stamp_file, stamp);
}

std::string CopyFolder(const v1::Site& site, uint64_t key) {
  return absl::StrCat(site.copies(), "/run-", absl::Hex(key, absl::kZeroPad16));
}

void RemoveUnusedCopies(const v1::Site& site) {
  if (site.copies().empty()) return;
  for (const std::string& name :
       ListFolderEntries(site.copies()).value_or(std::vector<std::string>())) {
    const bool is_copy =
        name.starts_with("run-") && name.size() == 20 &&
        std::ranges::all_of(name.substr(4), absl::ascii_isxdigit);
    const std::string folder = absl::StrCat(site.copies(), "/", name);
    const int lock = is_copy ? LockCopyFolder(folder) : -1;
    if (lock < 0) continue;
    RemoveCopy(folder);
    close(lock);
  }
}

}  // namespace parley
