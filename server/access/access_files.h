// The files that say who may what at a coordinator. They may change while it
// runs.
#ifndef PARLEY_SERVER_ACCESS_ACCESS_FILES_H_
#define PARLEY_SERVER_ACCESS_ACCESS_FILES_H_

#include <memory>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "common/base/executor.h"
#include "common/base/mutex.h"
#include "server/access/access.h"

namespace parley {

// Notices that a file has become another.
class ChangingFile {
 public:
  explicit ChangingFile(std::string path);  // empty: never does
  const std::string& path() const { return path_; }

  // True once for each change, at the second look after it: at the first one
  // somebody may still be writing.
  bool HasChanged();
  // It could not be used: HasChanged says so again, as it may have been the
  // disk. True: `why` is new.
  bool Retry(const absl::Status& why);

 private:
  std::string Stamp() const;  // empty: it is gone

  const std::string path_;
  std::string seen_, taken_;
  std::string told_;  // why it could not be used
};

// Open and Look come from one thread at a time.
class AccessFiles {
 public:
  struct Paths {
    // Empty: there is none.
    std::string policy = {}, audit = {};
    TlsFiles tls = {};
  };
  // InvalidArgument: all that is wrong with one of them. Any code of the file
  // system.
  static absl::StatusOr<std::unique_ptr<AccessFiles>> Open(const Paths& paths);

  Access* access() { return access_.get(); }

  // Takes up what has changed, and ends the open calls that are no
  // longer allowed. What cannot be read, or is wrong, is warned of, and
  // the earlier rules stay.
  void Look();

 private:
  AccessFiles(const Paths& paths, std::unique_ptr<AuditLog> audit)
      : policy_(paths.policy),
        audit_(audit.get()),
        access_(std::make_unique<Access>(std::move(audit), paths.tls)) {}
  absl::Status TakePolicy();

  ChangingFile policy_;
  AuditLog* const audit_;  // the access's; null: there is none
  const std::unique_ptr<Access> access_;
};

// Has the files looked at every second, on a thread of its own, while it lives.
class AccessWatch {
 public:
  explicit AccessWatch(AccessFiles* files);
  ~AccessWatch();
  AccessWatch(const AccessWatch&) = delete;
  AccessWatch& operator=(const AccessWatch&) = delete;

 private:
  Mutex mu_;
  CondVar over_changed_;
  bool over_ GUARDED_BY(mu_) = false;
  ThreadPool thread_{1};  // goes first
};

}  // namespace parley

#endif  // PARLEY_SERVER_ACCESS_ACCESS_FILES_H_
