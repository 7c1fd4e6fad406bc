// Clients that say anything at any time, and a round machine that has to go on.
#include <string>
#include <utility>

#include "common/wire/protocol.h"
#include "tests/fuzz/expectations.h"
#include "tests/fuzz/tape.h"
#include "tests/fuzz/target.h"
#include "tests/unit/round_machine/round_world.h"

namespace parley {
namespace {

v1::RunConfig RoundRun(Tape& tape) {
  v1::RunConfig config = SmallRun(3, 3);
  config.mutable_cohort()->set_min(1 + tape.Below(3));
  config.mutable_cohort()->set_too_few(
      static_cast<v1::Cohort::TooFew>(tape.Below(4)));
  config.mutable_evaluation()->set_held_out(tape.Below(2) != 0);
  if (tape.Below(2) != 0) config.mutable_wire()->set_inline_bytes(kInlineBytes);
  return config;
}

class Clients {
 public:
  explicit Clients(Tape* tape) : tape_(*tape), world_(RoundRun(*tape)) {}

  void Act() {
    const std::string name(1, static_cast<char>('a' + tape_.Below(4)));
    const int act = tape_.Below(10);
    if (act == 0) return world_.Advance(absl::Seconds(tape_.Below(64)));
    if (world_.client(name).session == 0) return Join(name);
    switch (act) {
      case 1:
        return world_.Break(name);
      case 2:
        return world_.Restart(name);
      case 3:
        return Join(name);  // while it is there
      case 4:
        return Say(name, v1::ClientMessage());
      case 5:
        return Upload(name);
      case 6:
        return Download(name);
      default:
        return Answer(name);
    }
  }

 private:
  void Join(const std::string& name) {
    v1::Register hello = world_.Hello(name);
    hello.add_features(kInlineFeature);
    tape_.Distort(&hello);
    world_.Join(name, hello);
  }

  void Say(const std::string& name, v1::ClientMessage message) {
    message.set_run("test");
    message.set_term(7);
    tape_.Distort(&message);
    world_.Step(event::MessageReceived{world_.client(name).session,
                                       std::move(message)});
  }

  void Answer(const std::string& name) {
    if (!world_.client(name).task) return;
    const v1::TaskId& task = world_.client(name).task->task();
    v1::ClientMessage message;
    switch (tape_.Below(8)) {
      case 5:
        *message.mutable_task_failed()->mutable_task() = task;
        break;
      case 6:
        *message.mutable_progress()->mutable_task() = task;
        break;
      case 7:
        *message.mutable_update_ready() = world_.Update(name);
        message.mutable_update_ready()->add_chunks()->set_data("numbers");
        break;
      default:
        *message.mutable_update_ready() = world_.Update(name);
    }
    Say(name, std::move(message));
  }

  void Upload(const std::string& name) {
    if (world_.client(name).grant) {
      tape_.Distort(&*world_.client(name).grant);
    }
    End(world_.OpenUpload(name));
  }

  void Download(const std::string& name) {
    if (world_.client(name).task) {
      tape_.Distort(world_.client(name).task->mutable_task());
    }
    End(world_.OpenDownload(name, static_cast<uint64_t>(tape_.Whole())));
  }

  void End(TransferId transfer) {
    const int how = tape_.Below(8);
    if (how == 0) return world_.End(transfer, absl::OkStatus(), world_.total());
    world_.End(transfer, absl::Status(static_cast<absl::StatusCode>(how), ""),
               tape_.Below(static_cast<int>(world_.total())));
  }

  Tape& tape_;
  RoundWorld world_;
};

}  // namespace

PARLEY_FUZZ(round) {
  Tape tape(input);
  Clients clients(&tape);
  while (!tape.over()) clients.Act();
}

}  // namespace parley
