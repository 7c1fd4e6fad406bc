// Keeps the notices with which a session explains why it makes no progress.
#ifndef PARLEY_CLIENT_SESSION_MACHINE_NOTICE_OUTBOX_H_
#define PARLEY_CLIENT_SESSION_MACHINE_NOTICE_OUTBOX_H_

#include <cstdint>
#include <map>
#include <string>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

// Holds one notice of each kind. The coordinator gets the one whose kind has
// the lowest number. A pure part of SessionMachine; not thread-safe.
class NoticeOutbox {
 public:
  // Changes are sent at most this often, to stay within the rate limit.
  static constexpr absl::Duration kInterval = absl::Seconds(1);

  // Replaces the notice of this kind. An empty `text` removes it.
  void Set(v1::SiteNotice::Kind kind, absl::string_view text,
           const std::string& run, int64_t until = 0);
  // Call it for each new connection, on which no notice has been sent yet.
  void Restart() { sent_.Clear(); }
  // Adds the notice to `message` if it has changed since it was last added.
  void AddTo(v1::ClientMessage& message, absl::Time now);
  // Returns when a change needs a message of its own, or InfiniteFuture.
  absl::Time due_at() const;

 private:
  const v1::SiteNotice& Current() const;

  std::map<v1::SiteNotice::Kind, v1::SiteNotice> notices_;
  v1::SiteNotice sent_;
  absl::Time sent_at_ = absl::InfinitePast();
};

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_MACHINE_NOTICE_OUTBOX_H_
