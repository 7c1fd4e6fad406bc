// Gathers which rules a run's configuration breaks.
#ifndef PARLEY_COMMON_CONFIG_COMPLAINTS_H_
#define PARLEY_COMMON_CONFIG_COMPLAINTS_H_

#include <google/protobuf/descriptor.h>

#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/string_view.h"

namespace parley {

struct Problem {
  enum class Kind {
    kValue,    // of one field by itself
    kMissing,  // a field that has to be there
    kConflict  // between fields
  };
  Kind kind;
  std::string path;  // "cohort.quorum", "round_values[1].name"
  std::string text;  // "is 1.5: must be > 0 and <= 1"
};

// The arm of the oneof `kind` that a message has, as a run file names it:
// "logistic". One must be set.
template <typename M>
std::string KindOf(const M& message) {
  return std::string(
      M::descriptor()->FindFieldByNumber(message.kind_case())->name());
}

// Adds to *problems, which must outlive it.
class Complaints {
 public:
  explicit Complaints(std::vector<Problem>* problems) : problems_(*problems) {
    for (const Problem& problem : *problems) wrong_.insert(problem.path);
  }

  // False where the field's value is wrong by itself, and was reported before:
  // what it does not go with then is nobody's fault.
  bool InRange(const std::string& path) const { return !wrong_.contains(path); }

  bool empty() const { return problems_.empty(); }

  void NotEmpty(const std::string& path, const std::string& value) {
    if (!value.empty()) return;
    problems_.push_back({Problem::Kind::kMissing, path, "is missing or empty"});
  }
  void Value(std::string path, std::string text) {
    problems_.push_back(
        {Problem::Kind::kValue, std::move(path), std::move(text)});
  }
  void Missing(std::string path, const std::string& rule) {
    problems_.push_back(
        {Problem::Kind::kMissing, std::move(path), "is missing: " + rule});
  }
  // That the message there has no arm of its oneof `kind`.
  void MissingKind(std::string path,
                   const google::protobuf::Descriptor& message) {
    const google::protobuf::OneofDescriptor& kind =
        *message.FindOneofByName("kind");
    std::vector<std::string> arms;
    for (int i = 0; i < kind.field_count(); ++i) {
      arms.emplace_back(kind.field(i)->name());
    }
    Missing(std::move(path), "must have one of " + absl::StrJoin(arms, ", "));
  }
  void Conflict(std::string path, std::string text) {
    problems_.push_back(
        {Problem::Kind::kConflict, std::move(path), std::move(text)});
  }
  // Reports that the field, or those of its values that `qualifier` names, does
  // not work with the setting `other`, unless the field is out of range. `why`
  // gives the reason and what to do.
  void Incompatible(const std::string& path, absl::string_view other,
                    absl::string_view why, absl::string_view qualifier = "") {
    if (!InRange(path)) return;
    Conflict(path, absl::StrCat(qualifier, qualifier.empty() ? "" : " ",
                                "cannot be combined with ", other, ": ", why));
  }

 private:
  std::vector<Problem>& problems_;
  std::set<std::string> wrong_;  // paths
};

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_COMPLAINTS_H_
