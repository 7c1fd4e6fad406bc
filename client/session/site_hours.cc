#include "client/session/site_hours.h"

#include <regex.h>
#include <sys/stat.h>

#include <cstdlib>
#include <ctime>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "common/base/printable.h"
#include "common/config/complaints.h"

namespace parley {
namespace {

// Returns 0 for "mon" or "Monday", up to 6 for Sunday.
std::optional<int> ParseWeekday(absl::string_view text) {
  constexpr absl::string_view kNames[] = {"monday",   "tuesday", "wednesday",
                                          "thursday", "friday",  "saturday",
                                          "sunday"};
  for (int day = 0; day < 7; ++day) {
    if (absl::EqualsIgnoreCase(text, kNames[day]) ||
        absl::EqualsIgnoreCase(text, kNames[day].substr(0, 3))) {
      return day;
    }
  }
  return std::nullopt;
}

// Returns the minutes since midnight of "H:MM" or "HH:MM", up to "24:00".
std::optional<int> ParseTimeOfDay(absl::string_view text) {
  const std::pair<absl::string_view, absl::string_view> parts =
      absl::StrSplit(text, absl::MaxSplits(':', 1));
  int hour = 0;
  int minute = 0;
  if (text.find_first_not_of("0123456789:") != absl::string_view::npos ||
      parts.first.size() > 2 || parts.second.size() != 2 ||
      !absl::SimpleAtoi(parts.first, &hour) ||
      !absl::SimpleAtoi(parts.second, &minute) || minute > 59 ||
      hour * 60 + minute > 24 * 60) {
    return std::nullopt;
  }
  return hour * 60 + minute;
}

std::string HoursProblem(absl::string_view value, absl::string_view rule) {
  return absl::StrCat("is \"", Printable(value), "\": ", rule);
}

// Recognizes rules such as "JST-9" and "CET-1CEST,M3.5.0,M10.5.0/3". The C
// library silently takes UTC for what it cannot parse.
bool IsPosixZoneRule(const std::string& text) {
  const std::string name = "([A-Za-z]{3,}|<[A-Za-z0-9+-]{3,}>)";
  const std::string minutes = "(:[0-5]?[0-9]){0,2}";
  const std::string offset = "[+-]?([01]?[0-9]|2[0-4])" + minutes;
  const std::string change =
      ",(M(0?[1-9]|1[0-2])\\.[1-5]\\.[0-6]|J?([0-2]?[0-9]?[0-9]|3[0-5][0-9]|"
      "36[0-5]))(/[+-]?[0-9]{1,3}" +
      minutes + ")?";
  const std::string pattern =
      absl::StrCat("^", name, offset, "(", name, "(", offset, ")?(", change,
                   change, ")?)?$");
  regex_t rule;
  if (regcomp(&rule, pattern.c_str(), REG_EXTENDED | REG_NOSUB) != 0) {
    return false;
  }
  const bool matches = regexec(&rule, text.c_str(), 0, nullptr, 0) == 0;
  regfree(&rule);
  return matches;
}

std::tm MachineTime(absl::Time time) {
  const std::time_t seconds = absl::ToTimeT(time);
  std::tm local = {};
  localtime_r(&seconds, &local);
  return local;
}

}  // namespace

TrainingHours::TrainingHours(const v1::Site& site, Complaints* complaints) {
  std::vector<Problem> unreported;
  Complaints ignored(&unreported);
  Complaints& problems = complaints != nullptr ? *complaints : ignored;
  if (site.hours().empty()) {
    open_.set();
    if (site.time_zone().empty()) return;
    problems.Conflict("time_zone",
                      "has no effect without hours; set hours, or remove it");
    return;
  }
  if (site.time_zone().empty() || site.time_zone() == "localtime") {
    UseMachineZone(problems);
  } else if (!absl::LoadTimeZone(site.time_zone(), &*zone_)) {
    problems.Value("time_zone",
                   HoursProblem(site.time_zone(),
                                "must name a zone of this machine's time zone "
                                "database (the package tzdata), such as "
                                "\"Europe/Berlin\" or \"UTC\""));
  }
  for (int i = 0; i < site.hours_size(); ++i) {
    Add(site.hours(i), absl::StrCat("hours[", i, "]"), problems);
  }
}

// absl::LocalTimeZone would silently take UTC if it cannot load the zone.
void TrainingHours::UseMachineZone(Complaints& complaints) {
  constexpr char kSystemZone[] = "/etc/localtime";
  const char* const variable = std::getenv("TZ");
  std::string name(
      absl::StripPrefix(variable != nullptr ? variable : kSystemZone, ":"));
  if (name == "localtime") name = kSystemZone;
  // A machine without a zone runs on UTC, but a dangling link names a zone.
  struct stat link = {};
  if (name.empty() || (name == kSystemZone && lstat(kSystemZone, &link) != 0) ||
      absl::LoadTimeZone(name, &*zone_)) {
    return;
  }
  if (IsPosixZoneRule(name)) {
    tzset();
    zone_.reset();
    return;
  }
  complaints.Value(
      "hours",
      absl::StrCat("needs this machine's time zone, but ",
                   variable != nullptr ? "TZ=" : "", Printable(name),
                   " is neither a zone that can be loaded nor a POSIX rule; "
                   "correct it, install the package tzdata, or set time_zone"));
}

void TrainingHours::Add(const v1::SiteHours& range, const std::string& path,
                        Complaints& complaints) {
  std::bitset<7> days;
  if (range.days().empty()) days.set();
  for (int i = 0; i < range.days_size(); ++i) {
    const std::vector<absl::string_view> ends =
        absl::StrSplit(range.days(i), absl::MaxSplits('-', 1));
    const std::optional<int> first = ParseWeekday(ends.front());
    const std::optional<int> last = ParseWeekday(ends.back());
    if (!first || !last) {
      complaints.Value(
          absl::StrCat(path, ".days[", i, "]"),
          HoursProblem(range.days(i),
                       "must be a day such as \"sat\", or a range of days such "
                       "as \"mon-fri\""));
      continue;
    }
    for (int day = *first; day != *last; day = (day + 1) % 7) days.set(day);
    days.set(*last);
  }
  const auto read = [&](const char* field, const std::string& text, int unset) {
    const std::optional<int> time = text.empty() ? unset : ParseTimeOfDay(text);
    if (!time) {
      complaints.Value(
          absl::StrCat(path, ".", field),
          HoursProblem(text, "must be a time from \"00:00\" to \"24:00\""));
    }
    return time;
  };
  const std::optional<int> from = read("from", range.from(), 0);
  const std::optional<int> to = read("to", range.to(), kMinutesPerDay);
  if (!from || !to) return;
  const int minutes = *to - *from + (*to < *from ? kMinutesPerDay : 0);
  if (minutes == 0) {
    complaints.Conflict(
        absl::StrCat(path, range.to().empty() ? ".from" : ".to"),
        "makes the range empty; omit both from and to for whole days");
  }
  for (int day = 0; day < 7; ++day) {
    for (int i = 0; days[day] && i < minutes; ++i) {
      open_.set((day * kMinutesPerDay + *from + i) % kMinutesPerWeek);
    }
  }
}

bool TrainingHours::IsOpen(absl::Time time) const {
  const std::tm local = zone_ ? absl::ToTM(time, *zone_) : MachineTime(time);
  const int day = (local.tm_wday + 6) % 7;
  return open_[day * kMinutesPerDay + local.tm_hour * 60 + local.tm_min];
}

std::optional<absl::Time> TrainingHours::ClosedUntil(absl::Time time) const {
  if (IsOpen(time)) return std::nullopt;
  // Stepping through real time handles changes to and from summer time. One may
  // skip a week's only range, so the search covers three weeks.
  absl::Time next = absl::FromUnixSeconds(absl::ToUnixSeconds(time) / 60 * 60);
  for (int i = 0; i < 3 * kMinutesPerWeek; ++i) {
    next += absl::Minutes(1);
    if (IsOpen(next)) break;
  }
  return next;
}

std::string TrainingHours::Format(absl::Time time) const {
  if (zone_) return absl::FormatTime("%a %Y-%m-%d %H:%M %Z", time, *zone_);
  const std::tm local = MachineTime(time);
  return absl::FormatTime(
             "%a %Y-%m-%d %H:%M ", time,
             absl::FixedTimeZone(static_cast<int>(local.tm_gmtoff))) +
         local.tm_zone;
}

}  // namespace parley
