#include "server/algorithms/attendance.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace parley {

std::string NameSome(std::vector<std::string> names, absl::string_view more) {
  constexpr size_t kMostNamed = 5;
  if (names.size() <= kMostNamed) return absl::StrJoin(names, ", ");
  names.resize(kMostNamed);
  return absl::StrCat(absl::StrJoin(names, ", "), more);
}

Attendance::Attendance(const std::vector<std::string>& names, int32_t needed,
                       absl::FunctionRef<bool(const std::string&)> is_present) {
  for (const std::string& name : names) {
    (is_present(name) ? present_ : missing_).push_back(name);
  }
  awaited_ = needed - static_cast<int32_t>(present_.size());
}

Attendance::Attendance(const std::vector<std::string>& names, int32_t needed,
                       Registry& registry)
    : Attendance(names, needed, [&registry](const std::string& name) {
        return registry.Find(name) != nullptr;
      }) {}

step::Wait Attendance::Wait(std::string reason, absl::Time until) const {
  return {.reason = std::move(reason),
          .awaited = awaited_,
          .started = true,
          .until = until};
}

}  // namespace parley
