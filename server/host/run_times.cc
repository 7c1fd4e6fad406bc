#include "server/host/run_times.h"

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/files/file_io.h"
#include "server/run/run_files.h"
#include "server/store/run_store.h"

namespace parley {
namespace {

int64_t PlausibleTime(int64_t seconds) {
  constexpr int64_t kYear10000 = 253402300800;
  return seconds > 0 && seconds < kYear10000 ? seconds : 0;
}

}  // namespace

absl::Status WriteSubmitTime(const std::string& folder, int64_t time) {
  return ReplaceFile(absl::StrCat(folder, "/", kSubmitTimeFile),
                     absl::StrCat(time, "\n"));
}

int64_t ReadSubmitTime(const std::string& folder) {
  const std::string path = absl::StrCat(folder, "/", kSubmitTimeFile);
  const absl::StatusOr<std::string> text = ReadWhole(path);
  if (absl::IsNotFound(text.status())) return 0;
  int64_t time = 0;
  if (!text.ok() || !absl::SimpleAtoi(*text, &time) ||
      PlausibleTime(time) == 0) {
    LogWarning("cannot read a time from ", path,
               ", so the run is listed without one");
    return 0;
  }
  return time;
}

int64_t ReadEndTime(const std::string& folder) {
  const auto text = ReadWhole(absl::StrCat(folder, "/", kStatusFile));
  return text.ok() ? PlausibleTime(EndTimeInStatusJson(*text) / 1000) : 0;
}

}  // namespace parley
