#include "common/data/images/picture_files.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <map>
#include <set>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "common/base/data_root.h"
#include "common/base/mutex.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"

namespace parley {
namespace {

constexpr int64_t kMaxPictureFileBytes = int64_t{1} << 30;

bool IsHiddenOrSystemEntry(absl::string_view name) {
  constexpr absl::string_view kSystem[] = {
      "Thumbs.db", "desktop.ini",  "__MACOSX",
      "@eaDir",    "$RECYCLE.BIN", "System Volume Information",
      "Icon\r",    "lost+found"};
  return absl::StartsWith(name, ".") ||
         std::ranges::any_of(kSystem, [name](absl::string_view system) {
           return absl::EqualsIgnoreCase(name, system);
         });
}

// A file or subfolder below a folder, or the folder itself if `relative` is
// empty.
struct FolderEntry {
  const std::string& folder;
  const std::string& relative;

  std::string Name() const {
    if (relative.empty()) return folder;
    return absl::StrCat(folder, ": ", QuoteFileName(relative));
  }
  absl::Status Error(absl::StatusCode code, absl::string_view what) const {
    return absl::Status(code, absl::StrCat(Name(), ": ", what));
  }
  absl::Status SystemError() const {
    const int error = errno;
    return Error(error == ENOENT ? absl::StatusCode::kNotFound
                                 : absl::StatusCode::kFailedPrecondition,
                 std::strerror(error));
  }
  absl::StatusOr<DataPath> Find() const {
    if (relative.empty()) return DataPath::Find(folder);
    const std::string path = absl::StrCat(folder, "/", relative);
    absl::StatusOr<DataPath> found = DataPath::Find(path);
    if (found.ok()) return found;
    return absl::Status(
        found.status().code(),
        absl::StrReplaceAll(found.status().message(), {{path, Name()}}));
  }
};

// Lists one folder, which is borrowed.
class PictureLister {
 public:
  explicit PictureLister(const std::string& folder) : folder_(folder) {}

  absl::StatusOr<PictureFiles> List() && {
    PARLEY_RETURN_IF_ERROR(Visit(""));
    return std::move(files_);
  }

 private:
  // Names with their type, as readdir reports it.
  using Entries = std::set<std::pair<std::string, unsigned char>>;

  absl::StatusOr<Entries> ReadFolder(const FolderEntry& entry) {
    PARLEY_ASSIGN_OR_RETURN(const DataPath found, entry.Find());
    DIR* const dir = opendir(found.place().c_str());
    if (dir == nullptr) return entry.SystemError();
    const absl::Cleanup closer = [dir] { closedir(dir); };
    struct stat info;
    if (fstat(dirfd(dir), &info) != 0) return entry.SystemError();
    if (!visited_.emplace(info.st_dev, info.st_ino).second) {
      return entry.Error(absl::StatusCode::kInvalidArgument,
                         "a link leads to this folder a second time; remove "
                         "the link");
    }
    Entries entries;
    while (true) {
      errno = 0;
      const dirent* const next = readdir(dir);
      if (next == nullptr) break;
      if (IsHiddenOrSystemEntry(next->d_name)) continue;
      entries.emplace(next->d_name, next->d_type);
    }
    if (errno != 0) return entry.SystemError();
    return entries;
  }

  static absl::StatusOr<bool> LeadsToFolder(const FolderEntry& entry,
                                            unsigned char type) {
    if (type != DT_LNK && type != DT_UNKNOWN) return type == DT_DIR;
    PARLEY_ASSIGN_OR_RETURN(const DataPath found, entry.Find());
    struct stat info;
    if (stat(found.place().c_str(), &info) != 0) return entry.SystemError();
    return S_ISDIR(info.st_mode);
  }

  absl::Status Visit(const std::string& relative) {
    PARLEY_ASSIGN_OR_RETURN(const Entries entries,
                            ReadFolder({folder_, relative}));
    const bool top = relative.empty();
    for (const auto& [name, type] : entries) {
      const std::string path = top ? name : absl::StrCat(relative, "/", name);
      PARLEY_ASSIGN_OR_RETURN(const bool is_folder,
                              LeadsToFolder({folder_, path}, type));
      if (is_folder) {
        if (top) files_.subfolders.push_back(name);
        PARLEY_RETURN_IF_ERROR(Visit(path));
      } else {
        (HasPictureExtension(name) ? files_.pictures : files_.others)
            .push_back(path);
      }
    }
    return absl::OkStatus();
  }

  const std::string& folder_;
  std::set<std::pair<dev_t, ino_t>> visited_;
  PictureFiles files_;
};

absl::StatusOr<std::string> ReadPictureBytes(const FolderEntry& entry) {
  PARLEY_ASSIGN_OR_RETURN(const DataPath found, entry.Find());
  // Without O_NONBLOCK, opening a pipe would wait for a writer.
  const int fd = open(found.place().c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
  if (fd < 0) return entry.SystemError();
  const absl::Cleanup closer = [fd] { close(fd); };
  struct stat info;
  if (fstat(fd, &info) != 0) return entry.SystemError();
  if (!S_ISREG(info.st_mode)) {
    return entry.Error(absl::StatusCode::kFailedPrecondition,
                       "not a regular file");
  }
  if (info.st_size > kMaxPictureFileBytes) {
    return entry.Error(
        absl::StatusCode::kResourceExhausted,
        absl::StrCat("the file has ", info.st_size,
                     " bytes, but the maximum is ", kMaxPictureFileBytes));
  }
  std::string bytes(info.st_size, '\0');
  for (size_t done = 0; done < bytes.size();) {
    const ssize_t got = read(fd, &bytes[done], bytes.size() - done);
    if (got < 0 && errno != EINTR) return entry.SystemError();
    if (got == 0) bytes.resize(done);
    if (got > 0) done += got;
  }
  return bytes;
}

// Returns the status of DecodePicture. A run lists a folder several times, so
// the process remembers the result for each content.
absl::Status CheckDecodes(absl::string_view bytes) {
  struct Results {
    Mutex mu;
    std::map<uint64_t, absl::Status> by_hash GUARDED_BY(mu);
  };
  static Results& results = *new Results;
  const uint64_t hash = XXH3_64bits(bytes.data(), bytes.size());
  {
    MutexLock lock(results.mu);
    const auto known = results.by_hash.find(hash);
    if (known != results.by_hash.end()) return known->second;
  }
  const absl::Status status = DecodePicture(bytes, 3).status();
  MutexLock lock(results.mu);
  if (!absl::IsResourceExhausted(status)) results.by_hash[hash] = status;
  return status;
}

}  // namespace

bool HasPictureExtension(absl::string_view name) {
  constexpr absl::string_view kExtensions[] = {".jpg", ".jpeg", ".jpe", ".jfif",
                                               ".png"};
  return std::ranges::any_of(kExtensions, [name](absl::string_view extension) {
    return absl::EndsWithIgnoreCase(name, extension);
  });
}

absl::StatusOr<PictureFiles> ListPictures(const std::string& folder) {
  PARLEY_ASSIGN_OR_RETURN(PictureFiles files, PictureLister(folder).List());
  if (!files.pictures.empty()) return files;
  return absl::InvalidArgumentError(absl::StrCat(
      folder, ": the folder has no JPEG or PNG pictures",
      files.others.empty() ? "" : "; " + DescribeOtherFiles(files)));
}

std::string DescribeOtherFiles(const PictureFiles& files) {
  return absl::StrCat("skipping files that are not named .jpg, .jpeg or .png: ",
                      files.others.size(), ", such as ",
                      QuoteFileName(files.others.front()));
}

absl::StatusOr<Picture> ReadPicture(const std::string& folder,
                                    const std::string& file, int64_t channels) {
  const FolderEntry entry = {folder, file};
  PARLEY_ASSIGN_OR_RETURN(const std::string bytes, ReadPictureBytes(entry));
  absl::StatusOr<Picture> picture = DecodePicture(bytes, channels);
  if (picture.ok()) return picture;
  return entry.Error(picture.status().code(), picture.status().message());
}

absl::StatusOr<std::string> RemoveDamagedPictures(
    const std::string& folder, std::vector<std::string>& pictures) {
  std::vector<std::string> whole;
  std::string first;
  for (const std::string& file : pictures) {
    const FolderEntry entry = {folder, file};
    PARLEY_ASSIGN_OR_RETURN(const std::string bytes, ReadPictureBytes(entry));
    const absl::Status status = CheckDecodes(bytes);
    if (status.ok()) {
      whole.push_back(file);
    } else if (!absl::IsInvalidArgument(status)) {
      return entry.Error(status.code(), status.message());
    } else if (first.empty()) {
      first = absl::StrCat(QuoteFileName(file), ": ", status.message());
    }
  }
  if (first.empty()) return first;
  if (whole.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat(folder, ": all pictures are damaged, such as ", first));
  }
  const size_t all = std::exchange(pictures, std::move(whole)).size();
  return absl::StrCat("skipping damaged pictures: ", all - pictures.size(),
                      " of ", all, ", such as ", first);
}

absl::Status SuggestSkipping(const absl::Status& status) {
  if (!absl::IsInvalidArgument(status)) return status;
  return absl::InvalidArgumentError(absl::StrCat(
      status.message(),
      "; to leave such pictures out, use images:FOLDER,skip_damaged=yes, or "
      "skip_damaged in a run file's image_folder"));
}

std::string QuoteFileName(absl::string_view name) {
  return QuoteValue(Printable(name));
}

}  // namespace parley
