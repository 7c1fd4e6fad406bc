// The session machine's events and effects. Tensors stay with the driver. Jobs,
// transfers, trainers and connections are identified by numbers, from 1.
#ifndef PARLEY_CLIENT_SESSION_MACHINE_SESSION_EVENTS_H_
#define PARLEY_CLIENT_SESSION_MACHINE_SESSION_EVENTS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <variant>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/session/check_in_pace.h"
#include "common/base/log.h"
#include "parley/v1/coordinator.pb.h"

namespace parley {

namespace session_event {

struct Started {};
struct Received {
  uint64_t connection;
  v1::ServerMessage message;
};
struct Closed {
  uint64_t connection;
  absl::Status why;
};
// Answers session_effect::MakeTrainer.
struct TrainerMade {
  uint64_t trainer;
  absl::Status status;
};
// Answers Review, as OfferReview::Check does.
struct Reviewed {
  uint64_t offer;
  absl::StatusOr<std::string> awaits;
  absl::Time wall_time;
  bool runs_query = false;  // It awaits the site's data, and not a person.
};
// Answers Survey.
struct Surveyed {
  uint64_t survey;
  absl::StatusOr<v1::Surveyed> answer;
};
// Answers StartDownload or StartUpload. It is OK if all bytes were moved.
struct TransferEnded {
  uint64_t transfer;
  absl::Status status;
};
// Answers LookAtTransfer.
struct TransferMoved {
  uint64_t transfer;
  uint64_t chunks;  // The total so far.
};
// Answers Work with the result or the trainer's error. The machine fills in the
// result's task and base_version.
struct Worked {
  uint64_t job;
  absl::StatusOr<v1::UpdateReady> result;
};
// Answers ListenForPeers with the address that other peers should dial.
struct PeerListens {
  absl::StatusOr<std::string> address;
};
// The peer's checkpoints, before TrainerMade and after each change.
struct PeerStatusChanged {
  v1::PeerStatus status;
};
// Answers ReadResult.
struct ResultRead {
  v1::ResultPiece piece;
};
// These two come from the peer that StartPeer started.
struct PeerReported {
  v1::PeerReport report;
};
struct PeerEnded {
  absl::StatusOr<v1::PeerDone> done;
};
// Sets the session's notice of this kind, or removes it if `text` is empty.
struct NoticeChanged {
  v1::SiteNotice::Kind kind;
  std::string text;
};
struct TimerFired {
  // How much of the job's work is done, 0..1, if the trainer reports it.
  std::optional<double> fraction = {};
};
// The runs that the client's other sessions have joined.
struct InRuns {
  std::vector<std::string> runs;
};
// As StopRequested, but a running peer hands over first.
struct LeaveRequested {
  std::string reason;
};
struct StopRequested {
  std::string reason;
};

}  // namespace session_event

using SessionEvent =
    std::variant<session_event::Started, session_event::Received,
                 session_event::Closed, session_event::TrainerMade,
                 session_event::Surveyed, session_event::TransferEnded,
                 session_event::TransferMoved, session_event::Worked,
                 session_event::PeerListens, session_event::PeerReported,
                 session_event::PeerEnded, session_event::TimerFired,
                 session_event::InRuns, session_event::LeaveRequested,
                 session_event::StopRequested, session_event::NoticeChanged,
                 session_event::Reviewed, session_event::PeerStatusChanged,
                 session_event::ResultRead>;

namespace session_effect {

// Opens a stream to `address`. There is one at a time.
struct Dial {
  uint64_t connection;
  std::string address;
};
struct HangUp {};
struct Send {
  v1::ClientMessage message;
  bool without_chunks = false;  // An UpdateReady's chunks must be uploaded.
};
// Makes a trainer for the run, replacing any earlier one. It fails with
// FailedPrecondition if the trainer's model differs from the coordinator's.
struct MakeTrainer {
  uint64_t trainer;
  v1::Registered registered;
};
// Asks whether the site accepts an offer. Only the first review of an offer has
// `registered`.
struct Review {
  uint64_t offer;
  std::optional<v1::Registered> registered;
};
// The run of the latest offer needs no approval any more.
struct CancelReview {};
// Computes what a run asks about this client's data.
struct Survey {
  uint64_t survey;
  v1::Survey request;
};
// Opens a job for a new task. There is one job at a time.
struct OpenJob {
  uint64_t job;
  v1::Task task;
};
// Downloads the job's payloads, resuming any earlier download of the same job.
// There is one transfer at a time.
struct StartDownload {
  uint64_t transfer;
  std::string token;
  v1::TaskId task;
};
// Trains or evaluates, as the job's task says.
struct Work {
  uint64_t job;
};
// With wire.overlap: trains the round after the job's in the background. Later
// Work waits for it. There is no answer.
struct TrainAhead {};
// Cancels that training, if it is still under way.
struct CancelAhead {};
// Sends the payloads of the job's result, from `offset` on.
struct StartUpload {
  uint64_t transfer;
  std::string token;
  uint64_t offset;
  v1::TaskId task;  // It differs from OpenJob's if the job was reused.
};
struct StopTransfer {};
// Asks for the transfer's progress. There is no answer if it has not begun.
struct LookAtTransfer {};
// Cancels the job's work and frees its tensors.
struct DropJob {};
// Starts listening for the other peers of a gossip run, once the trainer is
// made. `server` is the coordinator's address.
struct ListenForPeers {
  std::string server;
};
// Runs this client's peer with the trainer. PeerEnded follows when it ends,
// unless EndPeer or Exit has stopped it.
struct StartPeer {
  v1::Registered registered;
  v1::Membership membership;
};
// Gives the peer new addresses or a new epoch.
struct UpdatePeer {
  v1::Membership membership;
};
struct JudgePeer {
  v1::PeerVerdict verdict;
};
// Reads a piece of the model with which the peer has ended.
struct ReadResult {
  v1::ResultRequest request;
};
// Makes the peer hand over and end. PeerEnded follows, with an error.
struct LeavePeer {
  std::string reason;
};
// Stops the peer, which sends no more events. Another StartPeer may follow.
struct EndPeer {};
// The device has closed its connection, and is due again after `pace.absence`.
struct Away {
  CheckInPace pace;
};

// Writes a line to the log.
struct Say {
  LogLevel level;
  std::string text;
};
// The coordinator offers the report of a run that has finished, or with
// `fleet`, the final model of a run that this session has not joined.
struct FetchResults {
  std::string run;
  std::optional<v1::FinishedFleet> fleet = {};
};
// The run has finished, and its result is the model of this round.
struct RestorePersonalModel {
  int64_t best_round = 0;
};
// The gossip run has ended with these warnings, as in Goodbye.model_warnings.
struct NoteWarnings {
  std::string json;
};
// The session's last effect.
struct Exit {
  absl::Status status;
  // If it is OFFERED, no HangUp has come before: the open connection keeps the
  // coordinator waiting while the model is downloaded.
  v1::Goodbye::FinalModel final_model = {};
};

}  // namespace session_effect

using SessionEffect =
    std::variant<session_effect::Dial, session_effect::HangUp,
                 session_effect::Send, session_effect::MakeTrainer,
                 session_effect::Survey, session_effect::OpenJob,
                 session_effect::StartDownload, session_effect::Work,
                 session_effect::StartUpload, session_effect::StopTransfer,
                 session_effect::LookAtTransfer, session_effect::DropJob,
                 session_effect::ListenForPeers, session_effect::StartPeer,
                 session_effect::UpdatePeer, session_effect::JudgePeer,
                 session_effect::ReadResult, session_effect::LeavePeer,
                 session_effect::EndPeer, session_effect::Say,
                 session_effect::Review, session_effect::CancelReview,
                 session_effect::TrainAhead, session_effect::CancelAhead,
                 session_effect::Away, session_effect::FetchResults,
                 session_effect::RestorePersonalModel,
                 session_effect::NoteWarnings, session_effect::Exit>;

}  // namespace parley

#endif  // PARLEY_CLIENT_SESSION_MACHINE_SESSION_EVENTS_H_
