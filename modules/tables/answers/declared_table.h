// What a site keeps between the questions of one run.
#ifndef PARLEY_MODULES_TABLES_ANSWERS_DECLARED_TABLE_H_
#define PARLEY_MODULES_TABLES_ANSWERS_DECLARED_TABLE_H_

#include <map>
#include <memory>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "common/base/status_macros.h"
#include "modules/tables/answers/declarations.h"

namespace parley {

// The gate makes a new one whenever the run or the file changes.
// Thread-compatible.
class DeclaredTable : public Declarations {
 public:
  using Declarations::Declarations;

  // Returns what `make` has returned for this key, which must imply the type.
  template <typename T>
  absl::StatusOr<const T*> Cached(const std::string& key,
                                  absl::FunctionRef<absl::StatusOr<T>()> make) {
    std::shared_ptr<const void>& kept = cache_[key];
    if (kept == nullptr) {
      PARLEY_ASSIGN_OR_RETURN(T made, make());
      kept = std::make_shared<T>(std::move(made));
    }
    return static_cast<const T*>(kept.get());
  }

 private:
  std::map<std::string, std::shared_ptr<const void>> cache_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_ANSWERS_DECLARED_TABLE_H_
