#include "tests/faults/schedule.h"

#include <algorithm>
#include <iterator>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "common/base/random.h"

namespace parley {
namespace {

constexpr double kLast = 240;  // seconds: no fault begins later

// By FaultKind.
constexpr const char* kNames[kFaultKinds] = {
    "KillCoordinator",  "KillCoordinatorAtWrite",
    "EndCoordinator",   "RebootCoordinator",
    "PauseCoordinator", "JumpCoordinator",
    "KillClient",       "RebootClient",
    "PauseClient",      "JumpClient",
    "TwinClient",       "CutToCoordinator",
    "CutToClient",      "CutBoth",
    "SlowLink",         "ShakyLink",
    "LyingClient",      "FullDisk",
    "FailingDisk",
};

// Below and above the lease of 15 s, and all that waits for a minute.
constexpr double kLengths[] = {0.2, 2, 8, 14, 17, 25, 70, 200};

// By SumStep, with about as many messages or calls as a run has of it.
constexpr struct {
  const char* name;
  int count;
} kSteps[kSumSteps] = {{"survey", 40},   {"keys", 12},      {"shares", 12},
                       {"range", 12},    {"train", 20},     {"upload", 10},
                       {"seal", 40},     {"confirm", 8},    {"unmask", 30},
                       {"evaluate", 10}, {"checkpoint", 20}};

constexpr absl::string_view kPrivate = "private ";
constexpr absl::string_view kFleet = "fleet ";

Fault DrawFault(Rng& rng, double last) {
  Fault fault;
  fault.at = static_cast<double>(rng.Below(last * 10)) / 10;
  fault.kind = static_cast<FaultKind>(rng.Below(kFaultKinds));
  fault.number =
      static_cast<int>(fault.kind == FaultKind::kKillCoordinatorAtWrite
                           ? rng.Below(40)
                           : rng.Below(kFarmClients));
  fault.seconds = kLengths[rng.Below(std::size(kLengths))];
  return fault;
}

// Adds up to three faults at one message. Most of them end a process.
void DrawBurst(Rng& rng, SumStep step, std::vector<Fault>& faults) {
  constexpr FaultKind kEnds[] = {
      FaultKind::kKillCoordinator, FaultKind::kRebootCoordinator,
      FaultKind::kKillClient, FaultKind::kRebootClient, FaultKind::kFullDisk};
  // Before the message, while it travels, and after it has arrived.
  constexpr double kDelays[] = {0, 0, 0.0005, 0.002, 0.005};
  const auto count =
      static_cast<int>(rng.Below(kSteps[static_cast<int>(step)].count));
  for (auto left = 1 + rng.Below(3); left > 0; --left) {
    Fault& fault = faults.emplace_back(DrawFault(rng, kLast));
    if (rng.Below(3) > 0) fault.kind = kEnds[rng.Below(std::size(kEnds))];
    fault.at = kDelays[rng.Below(std::size(kDelays))];
    fault.trigger = {step, count};
  }
}

std::optional<Fault> ParseFault(absl::string_view text) {
  std::vector<absl::string_view> words =
      absl::StrSplit(text, absl::ByAnyChar(" /"), absl::SkipEmpty());
  Fault fault;
  for (int step = 0; step < kSumSteps && words.size() == 6; ++step) {
    int count = 0;
    if (words[0] == kSteps[step].name && absl::SimpleAtoi(words[1], &count)) {
      fault.trigger = {static_cast<SumStep>(step), count};
      words.erase(words.begin(), words.begin() + 2);
    }
  }
  if (words.size() != 4 || !absl::SimpleAtod(words[0], &fault.at) ||
      !absl::SimpleAtoi(words[2], &fault.number) ||
      !absl::SimpleAtod(words[3], &fault.seconds)) {
    return std::nullopt;
  }
  const auto* const name =
      std::find(std::begin(kNames), std::end(kNames), words[1]);
  if (name == std::end(kNames) || fault.number < 0) return std::nullopt;
  fault.kind = static_cast<FaultKind>(name - std::begin(kNames));
  return fault;
}

}  // namespace

const char* NameOf(SumStep step) { return kSteps[static_cast<int>(step)].name; }

Schedule DrawSchedule(uint64_t seed, bool privacy, bool fleet) {
  Rng rng(seed, "schedule");
  Schedule schedule{
      .seed = seed, .faults = {}, .privacy = privacy, .fleet = fleet};
  // Private runs are shorter, and a fault at a random time would rarely hit the
  // short steps of a secure sum.
  for (auto left = privacy ? rng.Below(3) : 1 + rng.Below(8); left > 0;
       --left) {
    schedule.faults.push_back(DrawFault(rng, privacy ? kLast / 4 : kLast));
  }
  std::stable_sort(schedule.faults.begin(), schedule.faults.end(),
                   [](const Fault& a, const Fault& b) { return a.at < b.at; });
  for (auto left = privacy ? 1 + rng.Below(4) : 0; left > 0; --left) {
    DrawBurst(rng, static_cast<SumStep>(rng.Below(kSumSteps)), schedule.faults);
  }
  // Devices lose power together, so that their sum cannot be opened.
  for (auto left = fleet && privacy ? rng.Below(3) : 0; left > 0; --left) {
    const Trigger trigger = {SumStep::kUnmask, static_cast<int>(rng.Below(30))};
    for (int device = 0; device < 3; ++device) {
      schedule.faults.push_back({0, FaultKind::kRebootClient, device,
                                 kLengths[rng.Below(std::size(kLengths))],
                                 trigger});
    }
  }
  return schedule;
}

std::string ToString(const Schedule& schedule) {
  std::string text =
      absl::StrCat(schedule.fleet ? kFleet : "",
                   schedule.privacy ? kPrivate : "", schedule.seed, ":");
  for (const Fault& fault : schedule.faults) {
    text += &fault == schedule.faults.data() ? " " : ", ";
    if (fault.trigger) {
      absl::StrAppend(&text, NameOf(fault.trigger->step), "/",
                      fault.trigger->count, "/");
    }
    absl::StrAppendFormat(&text, "%g %s %d %g", fault.at,
                          kNames[static_cast<int>(fault.kind)], fault.number,
                          fault.seconds);
  }
  return text;
}

std::optional<Schedule> ParseSchedule(absl::string_view text) {
  Schedule schedule;
  schedule.fleet = absl::ConsumePrefix(&text, kFleet);
  schedule.privacy = absl::ConsumePrefix(&text, kPrivate);
  const std::vector<absl::string_view> parts =
      absl::StrSplit(text, absl::MaxSplits(':', 1));
  if (parts.size() != 2 || !absl::SimpleAtoi(parts[0], &schedule.seed)) {
    return std::nullopt;
  }
  for (const absl::string_view fault :
       absl::StrSplit(parts[1], ',', absl::SkipWhitespace())) {
    const std::optional<Fault> parsed = ParseFault(fault);
    if (!parsed) return std::nullopt;
    schedule.faults.push_back(*parsed);
  }
  return schedule;
}

Schedule Shorten(Schedule schedule,
                 const std::function<bool(const Schedule&)>& fails) {
  for (size_t i = 0; i < schedule.faults.size();) {
    Schedule shorter = schedule;
    shorter.faults.erase(shorter.faults.begin() + static_cast<int64_t>(i));
    if (fails(shorter)) {
      schedule = std::move(shorter);
      i = 0;  // one that was needed may not be any more
    } else {
      ++i;
    }
  }
  return schedule;
}

}  // namespace parley
