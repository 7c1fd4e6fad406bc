// The folder in which a client leaves its requests to take part in runs, and in
// which `parley approve` decides them. FORMAT.md specifies the files.
#ifndef PARLEY_MODULES_GOVERNANCE_CLIENT_APPROVALS_H_
#define PARLEY_MODULES_GOVERNANCE_CLIENT_APPROVALS_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "client/session/site.h"
#include "parley/v1/site.pb.h"
#include "parley/v1/site_record.pb.h"

namespace parley {

enum class Decision { kPending, kApproved, kRejected };

// Returns "pending", "approved" or "rejected".
absl::string_view DecisionName(Decision decision);

using DifferenceChoice = v1::SmallDifference::Choice;

struct ChoiceWords {
  DifferenceChoice choice;
  const char* name;
  const char* consequence;
};
inline constexpr ChoiceWords kDifferenceChoices[] = {
    {v1::SmallDifference::ACCEPT, "accept",
     "Runs are not held for these differences, so results may reveal any value "
     "of these patients."},
    {v1::SmallDifference::LEAVE_OUT, "leave-out",
     "Those few patients are left out of the study's runs, and counted as "
     "incomplete. Runs with other differences are still held."},
    {v1::SmallDifference::ASK, "ask",
     "Each run with such a difference is held for your decision."}};

const ChoiceWords& WordsOfChoice(DifferenceChoice choice);
// Returns InvalidArgument for an unknown name. An empty one means ASK.
absl::StatusOr<DifferenceChoice> ChoiceNamed(absl::string_view name);

// Returns whether `text` has the form of ApprovalFolder::Entry::id.
bool IsRequestId(absl::string_view text);

// Returns the same bytes for equal requests.
std::string SerializeRequest(const v1::RunRequest& request);
// Returns the ID under which the request is filed.
std::string IdOfRequest(const v1::RunRequest& request);

// Holds no state, and several processes may use one folder. A request never
// changes, and a decision only renames its file. Errors are those of the file
// system unless stated otherwise.
class ApprovalFolder {
 public:
  static constexpr size_t kMaxPending = 100;
  static constexpr size_t kMaxRequestBytes = 4 << 20;

  struct Entry {
    uint64_t run_id = 0;
    std::string id;  // The request's hash, as 32 hexadecimal digits.
    Decision decision = Decision::kPending;
    absl::Time received;
    absl::Time changed;  // When it was filed, or last decided.
  };

  explicit ApprovalFolder(std::string path) : path_(std::move(path)) {}

  // Returns the requests of one run or of all runs, oldest first.
  absl::StatusOr<std::vector<Entry>> List(
      std::optional<uint64_t> run_id = std::nullopt) const;
  // Returns DataLoss if the file does not match the hash in its name.
  absl::StatusOr<v1::RunRequest> Read(const Entry& entry) const;
  // Adds a pending request, and removes the oldest beyond kMaxPending.
  absl::Status Add(const v1::RunRequest& request) const;
  // Returns NotFound if the entry has been removed or decided since List. `by`
  // names the person who decides. Approving again can change `differences`.
  absl::Status Decide(
      const Entry& entry, Decision decision, absl::string_view by = "",
      DifferenceChoice differences = v1::SmallDifference::ASK) const;
  // Returns whether Decide would change anything.
  bool Changes(const Entry& entry, Decision decision,
               DifferenceChoice differences) const;
  // Returns who has approved or rejected an entry, and when.
  v1::Approval ApprovalOf(const Entry& entry) const;
  // Returns the one of `entries` that was approved last, if any. Among the
  // plans of a study, that is the one in force.
  std::optional<Entry> LastApproved(const std::vector<Entry>& entries) const;

  void Remove(const Entry& entry) const;

 private:
  // If `entry` is a plan in force, removes the earlier ones that could take its
  // place.
  void RemoveSupersededPlans(const Entry& entry) const;
  // The default extension is the entry's decision.
  std::string PathOf(const Entry& entry,
                     absl::string_view extension = "") const;

  std::string path_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_GOVERNANCE_CLIENT_APPROVALS_H_
