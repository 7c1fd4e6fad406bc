#include "client/session/machine/joined_run.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/wire/protocol.h"
#include "google/protobuf/util/message_differencer.h"

namespace parley::session_internal {

absl::Status JoinedRun::CheckTerm(const v1::ServerMessage& message,
                                  const std::string& server) {
  if (deposed_.contains({message.term(), message.registered().token()})) {
    return absl::UnavailableError(
        absl::StrCat("the coordinator at ", server,
                     " is stale: a newer one has taken over the run; restart "
                     "it if it should lead again"));
  }
  if (message.run() != name() || message.term() >= term()) {
    return absl::OkStatus();
  }
  const std::string stale = absl::StrCat(
      "the coordinator at ", server, " is stale or was restored: it has term ",
      message.term(), ", but this client has seen term ", term());
  stale_since_ = std::min(stale_since_, step_->now());
  if (step_->now() < stale_since_ + kStaleTimeout) {
    return absl::UnavailableError(stale);
  }
  step_->Log(LogLevel::kWarning,
             stale + "; using it anyway because no newer coordinator responds");
  return absl::OkStatus();
}

bool JoinedRun::NeedsNewTrainer(const v1::ServerMessage& message) const {
  const v1::Registered& a = registered();
  const v1::Registered& b = message.registered();
  return trainer_state_ == TrainerState::kNone ||
         a.has_part() != b.has_part() || a.part() != b.part() ||
         a.spec_hash() != b.spec_hash() || a.run_id() != b.run_id() ||
         !google::protobuf::util::MessageDifferencer::Equals(a.config(),
                                                             b.config());
}

JoinedRun::Change JoinedRun::Join(v1::ServerMessage message,
                                  const std::string& server) {
  const Change change = NeedsNewTrainer(message)   ? Change::kTrainer
                        : message.run() != name()  ? Change::kRun
                        : message.term() != term() ? Change::kTerm
                                                   : Change::kNone;
  if (message.run() == name() && message.term() > term()) {
    deposed_.emplace(term(), registered().token());
  }
  message_ = std::move(message);
  stale_since_ = absl::InfiniteFuture();
  std::string text = absl::StrCat("joined run ", name(), " at ", server, " as ",
                                  client_->name(), ", term ", term());
  if (registered().has_part()) {
    absl::StrAppend(&text, ", partition ", registered().part(), " of ",
                    registered().parts());
  }
  step_->Log(LogLevel::kInfo, text);
  return change;
}

void JoinedRun::MakeTrainer() {
  trainer_state_ = TrainerState::kMaking;
  step_->Emit(session_effect::MakeTrainer{++trainer_, registered()});
}

}  // namespace parley::session_internal
