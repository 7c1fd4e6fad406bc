// The wait for particular clients, which no others can replace.
#ifndef PARLEY_SERVER_ALGORITHMS_ATTENDANCE_H_
#define PARLEY_SERVER_ALGORITHMS_ATTENDANCE_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/string_view.h"
#include "server/registry/registry.h"
#include "server/round/round_program.h"

namespace parley {

// Returns the first five names, followed by `more` if there are others.
std::string NameSome(std::vector<std::string> names,
                     absl::string_view more = " and others");

// Tells which of the named clients are present at one moment.
class Attendance {
 public:
  // At least `needed` of the clients must be present.
  Attendance(const std::vector<std::string>& names, int32_t needed,
             absl::FunctionRef<bool(const std::string&)> is_present);
  // The same, where a client is present if it is registered.
  Attendance(const std::vector<std::string>& names, int32_t needed,
             Registry& registry);

  bool suffices() const { return awaited_ <= 0; }
  // Both are in the order of `names`.
  const std::vector<std::string>& present() const { return present_; }
  const std::vector<std::string>& missing() const { return missing_; }

  // Returns the step that waits for the missing clients.
  step::Wait Wait(std::string reason,
                  absl::Time until = absl::InfiniteFuture()) const;

 private:
  std::vector<std::string> present_;
  std::vector<std::string> missing_;
  int32_t awaited_;
};

}  // namespace parley

#endif  // PARLEY_SERVER_ALGORITHMS_ATTENDANCE_H_
