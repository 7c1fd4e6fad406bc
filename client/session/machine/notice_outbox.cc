#include "client/session/machine/notice_outbox.h"

#include "common/base/printable.h"

namespace parley {
namespace {

constexpr size_t kMaxNoticeBytes = 1000;

}  // namespace

void NoticeOutbox::Set(v1::SiteNotice::Kind kind, absl::string_view text,
                       const std::string& run, int64_t until) {
  if (text.empty()) {
    notices_.erase(kind);
    return;
  }
  v1::SiteNotice& notice = notices_[kind];
  notice.set_kind(kind);
  // Escaping lengthens the text, and cutting it adds an ellipsis.
  notice.set_text(Printable(Printable(text, kMaxNoticeBytes),
                            kMaxNoticeBytes - sizeof("...")));
  notice.set_run(run);
  notice.set_until(until);
}

void NoticeOutbox::AddTo(v1::ClientMessage& message, absl::Time now) {
  if (due_at() == absl::InfiniteFuture()) return;
  *message.mutable_notice() = sent_ = Current();
  sent_at_ = now;
}

absl::Time NoticeOutbox::due_at() const {
  const v1::SiteNotice& current = Current();
  const bool same =
      current.kind() == sent_.kind() && current.text() == sent_.text() &&
      current.run() == sent_.run() && current.until() == sent_.until();
  return same ? absl::InfiniteFuture() : sent_at_ + kInterval;
}

const v1::SiteNotice& NoticeOutbox::Current() const {
  return notices_.empty() ? v1::SiteNotice::default_instance()
                          : notices_.begin()->second;
}

}  // namespace parley
