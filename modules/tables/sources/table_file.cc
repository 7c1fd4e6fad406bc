#include "modules/tables/sources/table_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <filesystem>
#include <map>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "common/base/data_root.h"
#include "common/base/mutex.h"
#include "common/base/status_macros.h"
#include "common/data/input/file_kind.h"
#include "common/data/input/spooled_pipe.h"
#include "modules/tables/sources/python_converter.h"
#include "modules/tables/sources/sqlite_file.h"

namespace parley {
namespace {

std::string PathOfOpenFile(int file) {
  return absl::StrCat("/proc/self/fd/", file);
}

// Returns "" for an empty or missing file.
std::string FileStamp(const std::string& path,
                      timespec stat::*time = &stat::st_ctim) {
  struct stat info = {};
  if (stat(path.c_str(), &info) != 0 || info.st_size == 0) return "";
  return absl::StrCat(info.st_dev, " ", info.st_ino, " ", info.st_nlink, " ",
                      info.st_size, " ", (info.*time).tv_sec, " ",
                      (info.*time).tv_nsec, ";");
}

// Returns the absolute path of the catalog with a SAS file's labels, or "".
absl::StatusOr<std::string> FindSasCatalog(std::filesystem::path path) {
  std::error_code ignored;
  if (!std::filesystem::exists(path.replace_extension("sas7bcat"), ignored) &&
      !std::filesystem::exists(path.replace_filename("formats.sas7bcat"),
                               ignored)) {
    return "";
  }
  PARLEY_ASSIGN_OR_RETURN(const DataPath found, DataPath::Find(path));
  return std::filesystem::canonical(found.place(), ignored).string();
}

// The CSV of one table in one version of a file. Thread-safe.
class ConvertedTable {
 public:
  // Holds the file, so that no other one can get its inode.
  ConvertedTable(int file, std::string catalog)
      : source_(fcntl(file, F_DUPFD_CLOEXEC, 3)),
        catalog_(std::move(catalog)),
        version_(CurrentVersion()) {}
  ~ConvertedTable() {
    close(source_);
    if (csv_ >= 0) close(csv_);
  }

  const std::string& version() const { return version_; }
  bool IsStale() const { return failed_ || version_ != CurrentVersion(); }

  // Returns a new descriptor of the CSV. Other callers wait for a conversion.
  absl::StatusOr<int> Open(const TableFormat& format,
                           const std::string& table) {
    MutexLock lock(mu_);
    if (csv_ < 0) {
      PARLEY_ASSIGN_OR_RETURN(const int csv, MakeNamelessFile());
      absl::Cleanup discard = [&] {
        close(csv);
        failed_ = true;
      };
      PARLEY_RETURN_IF_ERROR(Convert(format, table, csv));
      std::move(discard).Cancel();
      csv_ = csv;
    }
    const int file = open(PathOfOpenFile(csv_).c_str(), O_RDONLY | O_CLOEXEC);
    if (file < 0) return absl::ErrnoToStatus(errno, "cannot open its copy");
    return file;
  }

 private:
  std::string CurrentVersion() const {
    return TableFileVersion(PathOfOpenFile(source_)) + FileStamp(catalog_);
  }

  absl::Status Convert(const TableFormat& format, const std::string& table,
                       int csv) const {
    const auto write = [csv](absl::string_view bytes) {
      return AppendToNamelessFile(csv, bytes, "its rows");
    };
    const std::string before = FileStamp(PathOfOpenFile(source_)),
                      id(format.id);
    lseek(source_, 0, SEEK_SET);
    absl::Status status =
        id == "sqlite" ? ConvertSqliteFile(source_, table, write)
                       : ConvertWithPython(source_, id, table, catalog_, write);
    if (before == FileStamp(PathOfOpenFile(source_))) return status;
    return absl::FailedPreconditionError(
        "it changed while it was read; try again");
  }

  const int source_;
  const std::string catalog_, version_;
  std::atomic<bool> failed_ = false;
  Mutex mu_;
  int csv_ GUARDED_BY(mu_) = -1;
};

// The copies that this process keeps. Thread-safe.
class ConvertedTables {
 public:
  // Also drops what failed, so that wrong table names do not use descriptors.
  void DropStale() {
    MutexLock lock(mu_);
    std::erase_if(copies_,
                  [](const auto& one) { return one.second->IsStale(); });
  }

  std::shared_ptr<ConvertedTable> Get(int file, const std::string& catalog,
                                      const std::string& table) {
    const auto copy = std::make_shared<ConvertedTable>(file, catalog);
    MutexLock lock(mu_);
    return copies_.emplace(copy->version() + "/" + table, copy).first->second;
  }

 private:
  Mutex mu_;
  std::map<std::string, std::shared_ptr<ConvertedTable>> copies_
      GUARDED_BY(mu_);
};

}  // namespace

std::string TableFileVersion(const std::string& path) {
  std::error_code error;
  const std::string real = std::filesystem::canonical(path, error);
  // SQLite's readers can change the log's ctime.
  return FileStamp(path) + FileStamp(FindSasCatalog(path).value_or("")) +
         (error ? "" : FileStamp(real + "-wal", &stat::st_mtim));
}

absl::StatusOr<std::unique_ptr<InputFile>> OpenTableFile(
    const std::string& path, const std::string& table) {
  static ConvertedTables& copies = *new ConvertedTables;
  copies.DropStale();
  PARLEY_ASSIGN_OR_RETURN(const int file, InputFile::OpenDescriptor(path));
  absl::Cleanup close_file = [file] { close(file); };
  std::string begin(kFileKindBytes, '\0');
  begin.resize(
      std::max<ssize_t>(pread(file, begin.data(), begin.size(), 0), 0));
  const TableFormat* const format = TableFormatOf(begin);
  if (!table.empty() && (format == nullptr || !format->has_tables)) {
    return absl::InvalidArgumentError(
        path + ": the table option applies only to Excel and SQLite files");
  }
  if (format == nullptr) {
    std::move(close_file).Cancel();
    return InputFile::Adopt(path, file);
  }
  std::string catalog;
  if (format->id == "sas7bdat" || format->id == "xport") {
    PARLEY_ASSIGN_OR_RETURN(catalog, FindSasCatalog(path));
  }
  const absl::StatusOr<int> csv =
      copies.Get(file, catalog, table)->Open(*format, table);
  if (csv.ok()) return InputFile::Adopt(path, *csv);
  return absl::Status(
      csv.status().code(),
      absl::StrCat(path, ": cannot read this ", format->name, " file",
                   catalog.empty() ? "" : " with the catalog ", catalog, ": ",
                   csv.status().message()));
}

}  // namespace parley
