// What each of a client's sessions is doing, for the site's page.
#ifndef PARLEY_CLIENT_SESSION_SESSION_BOARD_H_
#define PARLEY_CLIENT_SESSION_SESSION_BOARD_H_

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "common/base/mutex.h"

namespace parley {

struct SessionStatus {
  std::string server;
  bool connected = false;
  std::string run;  // Empty unless the session has joined or holds a run.
  std::string activity;
};

// Thread-safe. A session is identified by any address of its own.
class SessionBoard {
 public:
  void Set(const void* session, SessionStatus status) {
    MutexLock lock(mu_);
    sessions_[session] = std::move(status);
  }
  void Remove(const void* session) {
    MutexLock lock(mu_);
    sessions_.erase(session);
  }
  std::vector<SessionStatus> Get() const {
    MutexLock lock(mu_);
    std::vector<SessionStatus> all;
    all.reserve(sessions_.size());
    for (const auto& [session, status] : sessions_) all.push_back(status);
    return all;
  }

 private:
  mutable Mutex mu_;
  std::map<const void*, SessionStatus> sessions_ GUARDED_BY(mu_);
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_SESSION_BOARD_H_
