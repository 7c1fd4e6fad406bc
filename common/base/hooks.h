// How modules extend the framework. Each layer declares a struct of hooks in
// its hooks.h, and the table of modules that a program links fills it in.
#ifndef PARLEY_COMMON_BASE_HOOKS_H_
#define PARLEY_COMMON_BASE_HOOKS_H_

#include <type_traits>
#include <utility>

#include "absl/status/statusor.h"

namespace parley {

template <typename Signature>
class Hook;

// A function that one module provides. Without that module, a call does nothing
// and returns a default value, or Unimplemented instead of a StatusOr's value.
template <typename Result, typename... Args>
class Hook<Result(Args...)> {
 public:
  Hook& operator=(Result (*function)(Args...)) {
    function_ = function;
    return *this;
  }

  explicit operator bool() const { return function_ != nullptr; }

  Result operator()(Args... args) const {
    if (function_ != nullptr) return function_(std::forward<Args>(args)...);
    if constexpr (std::is_constructible_v<Result, absl::Status> &&
                  !std::is_same_v<Result, absl::Status>) {
      return absl::UnimplementedError(
          "this needs one of Parley's modules, which this build lacks");
    } else {
      return Result();
    }
  }

 private:
  Result (*function_)(Args...) = nullptr;
};

// Defined in tools/modules, once with all modules and once with none.
template <typename Hooks>
void AddModules(Hooks& hooks);

// Returns a layer's hooks. Thread-safe.
template <typename Hooks>
const Hooks& HooksOf() {
  static const Hooks* const kHooks = [] {
    auto* const hooks = new Hooks;
    AddModules(*hooks);
    return hooks;
  }();
  return *kHooks;
}

}  // namespace parley

#endif  // PARLEY_COMMON_BASE_HOOKS_H_
