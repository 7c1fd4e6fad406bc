#include "client/program/next_check_in.h"

#include <algorithm>
#include <cstdint>

#include "absl/status/statusor.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/files/file_io.h"
#include "common/wire/checksum.h"

namespace parley {
namespace {

constexpr char kCheckInFile[] = "/check-in.json";

}  // namespace

NextCheckIn ReadNextCheckIn(const std::string& state_folder, absl::Time now) {
  const std::string path = state_folder + kCheckInFile;
  const absl::StatusOr<std::string> text = ReadWhole(path);
  if (absl::IsNotFound(text.status())) return {};
  const Json json = Json::Parse(text.value_or("")).value_or(Json());
  const auto time = [&json](const char* name) {
    const Json* const ms = json.Find(name);
    return absl::Milliseconds(ms == nullptr ? -1 : ms->AsInt64().value_or(-1));
  };
  const absl::Time left = absl::UnixEpoch() + time("left_unix_ms");
  const CheckInPace pace = {time("longest_ms"), time("absence_ms")};
  if (left < absl::UnixEpoch() || pace.absence < absl::ZeroDuration() ||
      pace.absence > pace.longest) {
    LogWarning("cannot read ", path, "; checking in now");
    return {};
  }
  const absl::Time due = left > now ? now : left + pace.absence;
  return {std::max(due - now, absl::ZeroDuration()), pace, left};
}

absl::Status WriteNextCheckIn(const std::string& state_folder, absl::Time now,
                              const CheckInPace& pace) {
  Json json = Json::Object();
  json.Set("left_unix_ms", absl::ToUnixMillis(now))
      .Set("absence_ms", absl::ToInt64Milliseconds(pace.absence))
      .Set("longest_ms", absl::ToInt64Milliseconds(pace.longest));
  return ReplaceFile(state_folder + kCheckInFile, json.ToString() + "\n");
}

bool IsNewDay(const std::string& name, absl::Time earlier, absl::Time now) {
  constexpr int64_t kDay = 86400;
  const auto shift = static_cast<int64_t>(Checksum(name) % kDay);
  return (absl::ToUnixSeconds(earlier) + shift) / kDay !=
         (absl::ToUnixSeconds(now) + shift) / kDay;
}

}  // namespace parley
