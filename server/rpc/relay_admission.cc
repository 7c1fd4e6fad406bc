#include "server/rpc/relay_admission.h"

#include <memory>
#include <string>
#include <utility>

#include "absl/time/clock.h"
#include "common/base/status_macros.h"
#include "server/rendezvous/run_relay.h"
#include "server/rpc/caller.h"

namespace parley {
namespace {

struct RelayAdmission {
  absl::Status operator()(const std::shared_ptr<RelayPort>& port,
                          v1::RelayFrame frame) {
    const absl::Time now = absl::Now();
    // The caller may be revoked while its call is open.
    if (absl::AbsDuration(now - checked_at) > absl::Seconds(2)) {
      PARLEY_RETURN_IF_ERROR(access->Check(caller, Action::kTakePart));
      checked_at = now;
    }
    if (relay == nullptr) {
      // Behind a proxy that terminates TLS, callers name themselves.
      name = caller.name.empty() ? frame.ping().name() : caller.name;
      if (frame.has_ping()) relay = coordinator->FindRelay(frame.ping().run());
      if (relay == nullptr)
        return absl::NotFoundError("no such run has a relay");
    }
    if (frame.has_ping()) {
      frame.mutable_ping()->set_name(name);
      PARLEY_RETURN_IF_ERROR(relay->Attach(frame.ping(), port, now));
    }
    for (v1::RelaySegment& segment : *frame.mutable_segments())
      relay->Forward(name, *port, std::move(segment));
    return absl::OkStatus();
  }

  Coordinator* coordinator;
  Access* access;
  Caller caller;
  absl::Time checked_at = absl::InfinitePast();
  std::string name = {};
  std::shared_ptr<RunRelay> relay = nullptr;
};

}  // namespace

RelayService::MakeHandler AdmitToRelay(Coordinator* coordinator,
                                       Access* access) {
  return [=](const grpc::ServerContextBase& context) {
    return RelayAdmission{coordinator, access, CallerOf(context)};
  };
}

}  // namespace parley
