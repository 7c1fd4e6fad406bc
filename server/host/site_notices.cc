#include "server/host/site_notices.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/printable.h"

namespace parley {
namespace {

constexpr size_t kMaxNoticeRunBytes = 200;

const char* TitleOfNotice(v1::SiteNotice::Kind kind) {
  switch (kind) {
    case v1::SiteNotice::AWAITING_APPROVAL:
      return "waiting for approval";
    case v1::SiteNotice::OUTSIDE_HOURS:
      return "outside training hours";
    case v1::SiteNotice::TRANSFER_REFUSED:
      return "a transfer was refused";
    case v1::SiteNotice::PEER_UNREACHABLE:
      return "a neighbour is unreachable";
    case v1::SiteNotice::CANNOT_SAVE:
      return "a file cannot be written";
    default:
      return "a notice of an unknown kind";
  }
}

}  // namespace

std::string SiteText(absl::string_view text, size_t most) {
  // Escapes lengthen the text, so it is cut again.
  return Printable(Printable(text, most), most);
}

std::string SiteNotices::Notice::ToString(absl::Time now) const {
  std::string phrase = TitleOfNotice(kind);
  if (absl::StartsWith(text, phrase)) {  // The site has said it all itself.
    return run.empty() ? text : absl::StrCat(text, " (run ", run, ")");
  }
  if (!run.empty()) {
    absl::StrAppend(
        &phrase,
        kind == v1::SiteNotice::AWAITING_APPROVAL ? " of run " : " in run ",
        run);
  }
  const absl::Time end = absl::FromUnixSeconds(until);
  if (end > now && end < now + absl::Hours(24 * 366)) {
    phrase +=
        absl::FormatTime(" until %Y-%m-%d %H:%M UTC", end, absl::UTCTimeZone());
  }
  return text.empty() ? phrase : absl::StrCat(phrase, ": ", text);
}

bool SiteNotices::Notice::IsError() const {
  return kind == v1::SiteNotice::TRANSFER_REFUSED ||
         kind == v1::SiteNotice::PEER_UNREACHABLE ||
         kind == v1::SiteNotice::CANNOT_SAVE;
}

bool SiteNotices::Take(uint64_t session, const v1::SiteNotice& notice) {
  Notice next = {notice.kind(), SiteText(notice.run(), kMaxNoticeRunBytes),
                 SiteText(notice.text(), kMaxTextBytes), notice.until(),
                 session};
  const bool clears = next.kind == v1::SiteNotice::KIND_UNSPECIFIED;
  bool repeated = false;
  const size_t ended = std::erase_if(notices_, [&](const Notice& old) {
    const bool same =
        old.kind == next.kind && old.run == next.run && old.text == next.text;
    repeated = repeated || same;
    if (same || (!next.run.empty() && old.run == next.run)) return true;
    return old.session == session &&
           (old.run.empty() || (clears && next.run.empty()));
  });
  if (clears) return ended > 0;
  if (notices_.size() == kMaxNotices) notices_.erase(notices_.begin());
  notices_.push_back(std::move(next));
  return !repeated;
}

void SiteNotices::OnJoined(uint64_t session, const std::string& run) {
  std::erase_if(notices_, [&](const Notice& notice) {
    return !run.empty() && notice.run == run && notice.session != session;
  });
}

void SiteNotices::KeepSessions(const std::set<uint64_t>& open) {
  std::erase_if(notices_, [&](const Notice& notice) {
    return notice.run.empty() && !open.contains(notice.session);
  });
}

void SiteNotices::KeepRuns(const std::set<std::string>& active) {
  std::erase_if(notices_, [&](const Notice& notice) {
    return !notice.run.empty() && !active.contains(notice.run);
  });
}

bool SiteNotices::Has(v1::SiteNotice::Kind kind) const {
  return std::ranges::find(notices_, kind, &Notice::kind) != notices_.end();
}

}  // namespace parley
