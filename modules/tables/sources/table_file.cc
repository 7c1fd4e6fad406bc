#include "modules/tables/sources/table_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <map>
#include <set>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "common/base/data_root.h"
#include "common/base/mutex.h"
#include "common/base/status_macros.h"
#include "common/base/utf8.h"
#include "common/data/input/file_kind.h"
#include "common/data/input/spooled_pipe.h"
#include "common/wire/failure.h"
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

// Returns up to `most` files of a folder. Like Arrow, it skips the names that
// begin with a dot or an underscore.
std::set<std::string> PartsInFolder(const std::string& folder,
                                    size_t most = SIZE_MAX) {
  namespace fs = std::filesystem;
  std::set<std::string> parts;
  std::error_code error, ignored;
  for (fs::recursive_directory_iterator
           it(folder, fs::directory_options::follow_directory_symlink, error),
       end;
       !error && it != end && parts.size() < most; it.increment(error)) {
    if (const char first = it->path().filename().c_str()[0];
        first == '.' || first == '_') {
      it.disable_recursion_pending();
    } else if (!it->is_directory(ignored)) {
      parts.insert(it->path());
    }
  }
  return parts;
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

std::string ContentStamp(const std::string& path) {
  std::string stamp = FileStamp(path);
  for (const std::string& part : PartsInFolder(path))
    absl::StrAppend(&stamp, part.substr(path.size()), FileStamp(part));
  return stamp;
}

absl::StatusOr<int> OpenParquetFolder(const std::string& path) {
  PARLEY_RETURN_IF_ERROR(DataPath::Find(path).status());
  for (const std::string& part : PartsInFolder(path))
    PARLEY_RETURN_IF_ERROR(DataPath::Find(part).status());
  const int folder = open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (folder < 0) return absl::ErrnoToStatus(errno, "cannot read " + path);
  return folder;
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
                           const TableLocation& table) {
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

  absl::Status Convert(const TableFormat& format, const TableLocation& table,
                       int csv) const {
    const auto write = [csv](absl::string_view bytes) {
      return AppendToNamelessFile(csv, bytes, "its rows");
    };
    const std::string before = ContentStamp(PathOfOpenFile(source_)),
                      id(format.id);
    lseek(source_, 0, SEEK_SET);
    // The mark says that the copy is in UTF-8, whatever the file's encoding is.
    PARLEY_RETURN_IF_ERROR(write(kByteOrderMark));
    absl::Status status =
        id == "sqlite" ? ConvertSqliteFile(source_, table.name, write)
                       : ConvertWithPython(source_, id, table, catalog_, write);
    if (before == ContentStamp(PathOfOpenFile(source_))) return status;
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
                                      const TableLocation& table) {
    const auto copy = std::make_shared<ConvertedTable>(file, catalog);
    MutexLock lock(mu_);
    return copies_
        .emplace(absl::StrCat(copy->version(), "/", table.header_row, "/",
                              table.encoding, "/", table.name),
                 copy)
        .first->second;
  }

 private:
  Mutex mu_;
  std::map<std::string, std::shared_ptr<ConvertedTable>> copies_
      GUARDED_BY(mu_);
};

}  // namespace

bool IsParquetFolder(const std::string& path) {
  // A run's folder may also contain such a file.
  const std::set<std::string> parts = PartsInFolder(path, 20);
  return 2 * std::ranges::count_if(
                 parts,
                 [](const std::string& part) {
                   std::string begin(4, '\0');
                   if (std::error_code ignored;
                       std::filesystem::is_regular_file(part, ignored))
                     std::ifstream(part).read(begin.data(), 4);
                   return begin == "PAR1";
                 }) >=
         std::max<int64_t>(std::ssize(parts), 1);
}

bool IsStoredTable(const std::string& path) {
  std::error_code ignored;
  return std::filesystem::is_regular_file(path, ignored) ||
         IsParquetFolder(path);
}

std::string TableFileVersion(const std::string& path) {
  std::error_code error;
  const std::string real = std::filesystem::canonical(path, error);
  // SQLite's readers can change the log's ctime.
  return ContentStamp(path) + FileStamp(FindSasCatalog(path).value_or("")) +
         (error ? "" : FileStamp(real + "-wal", &stat::st_mtim));
}

absl::StatusOr<std::unique_ptr<InputFile>> OpenTableFile(
    const std::string& path, const TableLocation& table) {
  static ConvertedTables& copies = *new ConvertedTables;
  copies.DropStale();
  const bool is_folder = IsParquetFolder(path);
  PARLEY_ASSIGN_OR_RETURN(
      const int file,
      is_folder ? OpenParquetFolder(path) : InputFile::OpenDescriptor(path));
  absl::Cleanup close_file = [file] { close(file); };
  std::string begin(kFileKindBytes, '\0');
  begin.resize(
      std::max<ssize_t>(pread(file, begin.data(), begin.size(), 0), 0));
  static constexpr TableFormat kFolder = {"parquet", "Parquet", false};
  const TableFormat* const format = is_folder ? &kFolder : TableFormatOf(begin);
  if ((!table.name.empty() && (format == nullptr || !format->has_tables)) ||
      (table.header_row > 0 && format != nullptr && format->id != "excel")) {
    return absl::InvalidArgumentError(
        path +
        ": the table option applies only to Excel and SQLite files, and "
        "header=ROW to Excel and CSV files");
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
  return WithText(csv.status(),
                  absl::StrCat(path, ": cannot read this ", format->name,
                               is_folder ? " folder" : " file",
                               catalog.empty() ? "" : " with the catalog ",
                               catalog, ": ", csv.status().message()));
}

}  // namespace parley
