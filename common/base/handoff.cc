#include "common/base/handoff.h"

#include <utility>

namespace parley {
namespace {

thread_local struct {
  bool in_run = false;
  bool in_scope = false;
  Handoff::Target* deferred = nullptr;
} handoff;

}  // namespace

Handoff::Scope::Scope(bool enabled)
    : outer_(std::exchange(handoff.in_scope, enabled)) {}
Handoff::Scope::~Scope() { handoff.in_scope = outer_; }

void Handoff::Run(absl::FunctionRef<void()> first) {
  handoff.in_run = true;
  first();
  while (handoff.deferred) std::exchange(handoff.deferred, nullptr)->RunHere();
  handoff.in_run = false;
}

bool Handoff::Defer(Target* target) {
  if (!handoff.in_run || !handoff.in_scope || handoff.deferred) return false;
  handoff.deferred = target;
  return true;
}

bool Handoff::IsDeferred(const Target* target) {
  return handoff.in_scope && handoff.deferred == target;
}

void Handoff::Release() {
  if (handoff.deferred) std::exchange(handoff.deferred, nullptr)->Wake();
}

}  // namespace parley
