// Loads a coordinator's access-control files, and reloads them on change.
#ifndef PARLEY_SERVER_ACCESS_ACCESS_FILES_H_
#define PARLEY_SERVER_ACCESS_ACCESS_FILES_H_

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "common/base/executor.h"
#include "common/base/mutex.h"
#include "server/access/access.h"

namespace parley {

// Detects that a file was modified or replaced.
class ChangingFile {
 public:
  explicit ChangingFile(std::string path);  // an empty path never changes
  const std::string& path() const { return path_; }

  // Returns true once per change, on the second call after the change, because
  // the file may still be incomplete on the first.
  bool HasChanged();
  // Makes HasChanged report the change again, after a failure that may be
  // transient. Returns true if `why` differs from the previous failure.
  bool Retry(const absl::Status& why);

 private:
  std::string Stamp() const;  // empty if the file is missing

  const std::string path_;
  std::string seen_, taken_;
  std::string told_;  // the last failure passed to Retry
};

// Thread-compatible.
class AccessFiles {
 public:
  struct Paths {
    // An empty path disables the feature.
    std::string policy = {}, audit = {};
    TlsFiles tls = {};
  };
  // Returns InvalidArgument, listing every problem, if a file is invalid, or a
  // file system error if it cannot be opened.
  static absl::StatusOr<std::unique_ptr<AccessFiles>> Open(const Paths& paths);

  Access* access() { return access_.get(); }

  // Reloads changed files and ends the open calls that are no longer allowed.
  // If a file is unreadable or invalid, warns and keeps the previous rules.
  void Look();

 private:
  AccessFiles(const Paths& paths, std::unique_ptr<AuditLog> audit)
      : policy_(paths.policy),
        audit_(audit.get()),
        access_(std::make_unique<Access>(std::move(audit), paths.tls)) {}
  absl::Status TakePolicy();

  ChangingFile policy_;
  AuditLog* const audit_;  // owned by access_; may be null
  const std::unique_ptr<Access> access_;
};

// Calls AccessFiles::Look every second on its own thread, until destroyed.
class AccessWatch {
 public:
  // `after_look`, which may be null, is called after each look.
  explicit AccessWatch(AccessFiles* files,
                       std::function<void()> after_look = nullptr);
  ~AccessWatch();
  AccessWatch(const AccessWatch&) = delete;
  AccessWatch& operator=(const AccessWatch&) = delete;

 private:
  Mutex mu_;
  CondVar over_changed_;
  bool over_ GUARDED_BY(mu_) = false;
  ThreadPool thread_{1};  // destroyed first
};

}  // namespace parley

#endif  // PARLEY_SERVER_ACCESS_ACCESS_FILES_H_
