#include "client/session/session_driver.h"

#include <algorithm>
#include <atomic>
#include <deque>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "client/privacy/run_privacy.h"
#include "client/sdk/loop_trainer.h"
#include "client/session/counted_chunks.h"
#include "client/session/final_model.h"
#include "client/session/hooks.h"
#include "client/session/loop_position.h"
#include "client/session/machine/session_machine.h"
#include "client/session/model_file.h"
#include "client/session/oversight.h"
#include "client/session/personal_model_file.h"
#include "client/session/run_data.h"
#include "client/session/session_board.h"
#include "client/session/session_setup.h"
#include "client/session/site.h"
#include "client/session/task_job.h"
#include "client/stages/overlap.h"
#include "client/state/identity.h"
#include "client/tasks/failure_marks.h"
#include "common/base/inflow.h"
#include "common/base/lifetime.h"
#include "common/base/random.h"
#include "common/base/status_macros.h"
#include "common/base/wake_timer.h"
#include "common/config/run_queries.h"
#include "common/features/client_features.h"
#include "common/report/html_report.h"
#include "common/wire/failure.h"
#include "common/wire/spec.h"
#include "common/wire/warnings.h"

namespace parley {
namespace {

// A longer task gains nothing from a handoff, and each thread that it runs on
// would keep its freed memory.
constexpr double kShortTaskSeconds = 0.02;
// A round with long training may have several short tasks too.
constexpr int kShortTasksInARow = 8;

// ReadSpec applies the same limit to a model.
absl::Status CheckMessageSize(const v1::Task& task, int64_t max_bytes) {
  const uint64_t bytes = BytesOf(task.payloads());
  if (task.kind() != v1::MESSAGE || std::cmp_less_equal(bytes, max_bytes)) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      absl::StrCat("the message has ", bytes, " bytes, but this client's ",
                   "limit is ", max_bytes, " (--max-model-bytes)"));
}

}  // namespace

// All but Start, Stop, Leave and the destructor runs on the sequence, or on
// `work` where it says so.
class SessionDriver::Impl final : private Oversight::Session {
 public:
  Impl(SessionDriverOptions&& options, SessionDriverSeams seams,
       TrainerFactory factory)
      : options_(std::move(options)),
        seams_(seams),
        factory_(std::move(factory)),
        machine_(MachineOptions(options_, seams.peer != nullptr),
                 Rng(options_.incarnation, options_.name, 0, "jitter")),
        timer_(seams.clock, &sequence_, [this] { Wake(); }),
        sequence_(seams.control) {
    oversight_ =
        HooksOf<SessionHooks>().make_oversight(&options_, this, &sequence_);
    if (oversight_ == nullptr) oversight_ = std::make_unique<Oversight>();
  }

  ~Impl() override {
    lifetime_.AwaitEnd([this] { Stop("the client is shutting down"); });
  }

  void Start(Done done) {
    lifetime_.Start();
    sequence_.Post([this, done = std::move(done)]() mutable {
      done_ = std::move(done);
      Handle(session_event::Started{});
    });
  }

  void Stop(std::string reason) {
    stopped_ = true;
    Post(session_event::StopRequested{std::move(reason)});
  }

  void Leave(std::string reason) {
    stopped_ = true;
    Post(session_event::LeaveRequested{std::move(reason)});
  }

  void SetInRuns(std::vector<std::string> runs) {
    Post(session_event::InRuns{std::move(runs)});
  }

 private:
  // Hears of one connection; says so on the sequence. Where more comes than
  // that gets done with, the connection is given up.
  class Listener final : public SessionListener {
   public:
    Listener(Impl* impl, uint64_t connection)
        : impl_(impl), connection_(connection) {}
    void OnMessage(v1::ServerMessage message) override {
      if ((first_ || message.has_kit_outdated()) &&
          impl_->options_.refresh_kit) {
        impl_->options_.refresh_kit();
      }
      if (message.has_kit_outdated()) return;
      // The first message has the run's settings, which are slow to measure.
      // Leaving one message out still bounds the queue.
      const size_t bytes =
          sizeof(message) +
          (std::exchange(first_, false) ? 0 : message.ByteSizeLong());
      const bool taken = inflow_.Take(
          impl_->sequence_, bytes,
          [impl = impl_, event = session_event::Received{
                             connection_, std::move(message)}]() mutable {
            impl->Handle(std::move(event));
          });
      if (taken) return;
      OnClosed(
          absl::ResourceExhaustedError("the coordinator sends messages faster "
                                       "than this client can process them"));
    }
    void OnClosed(const absl::Status& status) override {
      impl_->Post(session_event::Closed{connection_, status});
    }

   private:
    Impl* const impl_;
    const uint64_t connection_;
    Inflow inflow_;
    bool first_ = true;
  };

  struct Connection {
    Listener listener;
    std::unique_ptr<ClientSession> session;
  };
  // The members go in the reverse order: first whoever uses the others.
  struct ActiveTransfer {
    std::shared_ptr<TaskJob> job;
    ChunkCount chunks;                      // an atomic begins with 0
    std::unique_ptr<CountedSink> sink;      // of a download
    std::unique_ptr<CountedSource> source;  // of an upload
    std::unique_ptr<Transfer> transfer;
  };

  enum class Peer { kNone, kBegins, kRuns };
  enum class Kind {
    kTraining,
    kAhead,
    kPeer,
    kTrainer,
    kSurvey,
    kPort,
    kRows,
    kResults,
    kOwed,
    kPersonal,
    kWarnings,
    kFleetModel,
    kFinalModel
  };
  struct WorkItem {
    Kind kind;
    absl::AnyInvocable<Closure() &&> run;
  };

  void Post(SessionEvent event) {
    sequence_.Post([this, event = std::move(event)]() mutable {
      Handle(std::move(event));
    });
  }

  void Step(SessionEvent event) override {
    if (connection_ == nullptr && options_.current_servers) {
      machine_.SetServers(options_.current_servers());
    }
    for (SessionEffect& effect :
         machine_.Step(std::move(event), seams_.clock->Now())) {
      std::visit([this](auto& e) { Perform(e); }, effect);
    }
  }
  void Handle(SessionEvent event) override {
    if (const auto* received = std::get_if<session_event::Received>(&event)) {
      const v1::ServerMessage& message = received->message;
      oversight_->OnMessage(message);
      // A session that has no run gets a notice every few seconds.
      if (!joined_ && (message.has_notice() || message.goodbye().run_over()))
        FetchOwedResults();
    }
    Step(std::move(event));
    if (options_.board && exit_) options_.board->Remove(this);
    if (options_.board && !exit_) options_.board->Set(this, machine_.Status());
    SetTimer();
    FinishIfQuiet();
  }

  // ------------------------------------------------------- effects: the link

  void Perform(session_effect::Dial& e) {
    connection_.reset();
    connection_.reset(new Connection{Listener(this, e.connection), nullptr});
    connection_->session =
        seams_.transport->OpenSession(e.address, &connection_->listener);
  }
  void Perform(session_effect::HangUp&) { connection_.reset(); }

  void Perform(session_effect::Away& e) {
    if (options_.once) joined_.reset();  // There is no final model yet.
    if (options_.on_away) options_.on_away(e.pace);
  }
  void Perform(session_effect::Send& e) {
    if (!connection_) return;
    const bool announces = e.message.has_update_ready();
    // They are repeated, because a coordinator may crash before it stores them.
    if (announces || e.message.has_peer_reports())
      AddPublicWarnings(warnings_, e.message.mutable_warnings());
    if (e.message.has_heartbeat()) {
      e.message.mutable_heartbeat()->set_working(
          working_ || transfer_ ||
          (peer_ == Peer::kRuns && seams_.peer->IsWorking()));
    }
    if (e.message.has_heartbeat() && bench_ && position_ != nullptr) {
      if (const auto at = position_->Get())
        e.message.mutable_heartbeat()->set_loop_position(*at);
    }
    const Attachments attached =
        announces && job_
            ? job_->TakeAttachments(e.message.update_ready(), !e.without_chunks)
            : Attachments();
    const bool recorded = oversight_->Record(e.message, attached.tally);
    if (announces) may_upload_ = recorded;
    // The machine has to know of that failure, so that it tries the run again.
    if (!recorded && e.message.has_surveyed()) {
      return Post(session_event::Surveyed{
          survey_,
          Marked(absl::ResourceExhaustedError(e.message.surveyed().failure()),
                 kPublicMark)});
    }
    ClientSession& session = *connection_->session;
    if (!announces || !recorded) return session.Send(std::move(e.message));
    session.SendWith(std::move(e.message), attached);
  }
  void Perform(session_effect::Say& e) { Say(e.level, e.text); }
  void Say(LogLevel level, absl::string_view text) {
    if (options_.log) {
      options_.log(level, text);
    } else {
      Log(level, text);
    }
  }
  void FetchFleetModel(const std::string& run, const v1::FinishedFleet& fleet) {
    if (!options_.saves_final_model) return;
    fetches_model_ = true;
    const absl::Time end = absl::Now() - absl::Milliseconds(fleet.age_ms());
    RunWork(Kind::kFleetModel,
            [this, run, end, personal = fleet.personal()]() -> Closure {
              const FinalModelOutcome outcome =
                  ReceiveFleetModel(*seams_.transport, options_, run, end,
                                    personal, [this] { return !stopped_; });
              return [this, outcome] {
                if (!outcome.text.empty()) Say(outcome.level, outcome.text);
                FinishIfQuiet();
              };
            });
  }
  void FetchOwedResults() {
    if (options_.owed_results == nullptr) return;
    RunWork(Kind::kOwed, [this, now = seams_.clock->Now()]() -> Closure {
      auto outcomes = ReceiveOwedResults(*seams_.transport, options_, now,
                                         [this] { return !stopped_; });
      return [this, outcomes = std::move(outcomes)] {
        for (const auto& outcome : outcomes) Say(outcome.level, outcome.text);
        FinishIfQuiet();
      };
    });
  }
  void Serve(const v1::RunConfig& config) {
    if (!options_.saves_final_model) return;
    const bool is_new = !served_ || served_->name() != config.name();
    if (is_new) ReleaseOwedResults();
    served_ = config;
    if (options_.owed_results && !ChecksIn(config) && is_new)
      options_.owed_results->Hold(config);
  }
  void ReleaseOwedResults() {
    if (options_.owed_results == nullptr || !served_) return;
    options_.owed_results->Release(served_->name());
  }
  void Perform(session_effect::RestorePersonalModel& e) {
    if (bench_ == nullptr || bench_->personal.path.empty()) return;
    // As work, it follows a task that is still saving its model.
    RunWork(
        Kind::kPersonal,
        [this, path = bench_->personal.path,
         round = e.best_round]() -> Closure {
          const absl::Status status = RestoreBestPersonalModel(path, round);
          return [this, status, round] {
            if (!status.ok()) {
              Say(LogLevel::kWarning,
                  absl::StrCat("cannot restore the personal model of round ",
                               round, ", the run's best: ", status.message()));
            }
            FinishIfQuiet();
          };
        });
  }
  void Perform(session_effect::NoteWarnings& e) {
    RunWork(Kind::kWarnings, [this, json = std::move(e.json)]() -> Closure {
      seams_.peer->NoteWarnings(json);
      return [this] { FinishIfQuiet(); };
    });
  }
  void Perform(session_effect::FetchResults& e) {
    if (e.fleet) return FetchFleetModel(e.run, *e.fleet);
    if (!served_ || served_->name() != e.run || !options_.save_model.empty() ||
        ChecksIn(*served_) || !StoresReport(*served_)) {
      return;
    }
    RunWork(Kind::kResults, [this, config = *served_]() -> Closure {
      const FinalModelOutcome outcome =
          ReceiveResults(*seams_.transport, options_.state_folder, config,
                         [this] { return !stopped_; });
      return [this, outcome] {
        Say(outcome.level, outcome.text);
        if (!joined_) ReleaseOwedResults();  // The session waits for more runs.
        FinishIfQuiet();
      };
    });
  }
  void Perform(session_effect::Exit& e) {
    if (e.final_model == v1::Goodbye::WITHHELD && options_.owed_results &&
        served_)
      options_.owed_results->Forget(served_->name());
    if (e.final_model == v1::Goodbye::WITHHELD && seams_.peer != nullptr)
      seams_.peer->DiscardResult();
    exit_ = std::move(e.status);
    ends_ = true;
    oversight_->Stop();
    for (const WorkItem& item : backlog_) {
      if (item.kind == Kind::kPeer) peer_ = Peer::kNone;
    }
    std::erase_if(backlog_, [](const WorkItem& item) {
      return item.kind != Kind::kResults && item.kind != Kind::kOwed &&
             item.kind != Kind::kFleetModel && item.kind != Kind::kPersonal &&
             item.kind != Kind::kWarnings;
    });
    if (peer_ == Peer::kRuns) seams_.peer->Stop("the client is shutting down");
    if (!served_ && !fetches_model_) return connection_.reset();
    // This follows the results, so the connection stays open for them too.
    RunWork(Kind::kFinalModel,
            [this, offer = e.final_model, bench = bench_]() -> Closure {
              const FinalModelOutcome outcome =
                  !joined_ ? FinalModelOutcome()
                           : ReceiveFinalModel(*seams_.transport, offer,
                                               options_, *joined_, spec_,
                                               bench && bench->model_file
                                                   ? bench->model_file->path()
                                                   : "",
                                               [this] { return !stopped_; });
              return [this, outcome] {
                connection_.reset();
                if (exit_->ok() && outcome.fails) {
                  exit_ = absl::UnknownError(outcome.text);
                } else if (!outcome.text.empty()) {
                  Say(outcome.level, outcome.text);
                }
                FinishIfQuiet();
              };
            });
  }

  void Perform(session_effect::Review& e) {
    if (e.registered) {
      // This precedes the next session, which would delete a query's copy as
      // unused.
      oversight_->OnOffer(e.offer, *e.registered);
      if (options_.on_joined) options_.on_joined(*e.registered);
    }
    oversight_->Review();
  }

  void Perform(session_effect::CancelReview&) { oversight_->CancelReview(); }
  void ReadRows(absl::AnyInvocable<Closure() &&> work) override {
    RunWork(Kind::kRows, std::move(work));
  }

  // ---------------------------------------------------------- effects: work

  void Perform(session_effect::MakeTrainer& e) {
    bench_.reset();
    has_loop_ = e.registered.config().has_loop();
    trains_on_copy_ = !e.registered.config().privacy().has_dp() &&
                      !e.registered.config().personal().has_ditto();
    if (options_.on_joined) options_.on_joined(e.registered);
    const uint64_t trainer = e.trainer;
    std::unique_ptr<RowAdmission> admission =
        oversight_->BeginReading(e.registered);
    absl::StatusOr<ParameterSpec> spec =
        ReadSpec(e.registered, options_.max_model_bytes);
    const v1::RunConfig& config = e.registered.config();
    absl::StatusOr<SessionDriverOptions> options =
        OptionsForRun(options_, config);
    absl::Status joins = CheckKnownFields(config);
    joins.Update(options.status());
    joins.Update(spec.status());
    if (joins.ok()) joins = AllowsRun(options->site, config, *spec);
    if (!joins.ok()) {
      return Post(
          session_event::TrainerMade{trainer, Marked(joins, kPublicMark)});
    }
    spec_ = *std::move(spec);
    if (options_.saves_final_model) joined_ = e.registered;
    Serve(config);
    site_ = std::make_shared<const v1::Site>(options->site);
    RunWork(Kind::kTrainer,
            [this, trainer, spec = spec_, options = *std::move(options),
             admission = std::move(admission),
             registered = std::move(e.registered)]() -> Closure {
              const auto factory =
                  admission->AdmitTrainer(options, registered, factory_);
              auto bench = factory.ok()
                               ? MakeBench(registered, spec, options, *factory,
                                           *seams_.transport, privacy_,
                                           [this] { return !ends_; })
                               : factory.status();
              if (bench.ok()) {
                auto warnings =
                    admission->TableWarnings(options, registered.config());
                if (warnings.ok()) {
                  (*bench)->warnings = *std::move(warnings);
                } else {
                  bench = warnings.status();
                }
              }
              LoopPosition* position = nullptr;
              if (bench.ok() && registered.config().has_gossip()) {
                std::unique_ptr<Trainer>& trainer = (*bench)->trainer;
                trainer =
                    TrainWithin(options.site, seams_.clock, std::move(trainer));
                if (registered.config().has_loop()) {
                  auto followed =
                      std::make_unique<LoopPosition>(std::move(trainer));
                  position = followed.get();
                  trainer = std::move(followed);
                }
                if (absl::Status opened = OpenPeer(registered); !opened.ok()) {
                  bench = std::move(opened);
                }
              }
              return [this, trainer, position, finish = admission->Finish(),
                      bench = std::move(bench)]() mutable {
                const absl::Status status = bench.status();
                if (bench.ok()) {
                  bench_ = *std::move(bench);
                  warnings_ = bench_->warnings;
                  position_ = position;
                  StartDeferredDownload();
                  if (const auto note = LocalTensorsNote(*bench_);
                      note && options_.may_restart) {
                    Say(note->first, note->second);
                  }
                }
                std::move(finish)();
                Handle(session_event::TrainerMade{trainer, status});
              };
            });
  }

  void Perform(session_effect::Survey& e) {
    survey_ = e.survey;
    Serve(e.request.config());
    v1::Registered run;
    *run.mutable_config() = e.request.config();
    run.set_run_id(e.request.run_id());
    run.set_submitted_by(e.request.submitted_by());
    std::unique_ptr<RowAdmission> admission = oversight_->BeginReading(run);
    if (!options_.survey && !options_.count) {
      return Post(session_event::Surveyed{
          e.survey, Marked(absl::FailedPreconditionError(
                               "this client cannot report column names or "
                               "statistics of its data"),
                           kPublicMark)});
    }
    RunWork(Kind::kSurvey,
            [this, admission = std::move(admission),
             e = std::move(e)]() -> Closure {
              auto answer = admission->Answer(e.request, privacy_);
              return [this, survey = e.survey, finish = admission->Finish(),
                      answer = std::move(answer)]() mutable {
                std::move(finish)();
                Handle(session_event::Surveyed{survey, std::move(answer)});
              };
            });
  }

  void Perform(session_effect::OpenJob& e) {
    if (spares_ == nullptr) spares_ = SpareVectors::Shared();
    job_ = std::make_shared<TaskJob>(e.job, std::move(e.task), spares_);
  }
  void Perform(session_effect::DropJob&) {
    if (job_) job_->Cancel();
    job_.reset();
  }

  void Perform(session_effect::Work&) {
    RunWork(Kind::kTraining,
            [this, job = job_, bench = bench_, site = site_,
             begin = seams_.clock->Now()]() -> Closure {
              absl::StatusOr<v1::UpdateReady> result =
                  WorkWithin(*site, seams_.clock, *job, *bench);
              if (result.ok()) job->DetachTally(*result);
              return [this, job, begin, warnings = bench->warnings,
                      result = std::move(result)]() mutable {
                warnings_ = std::move(warnings);
                if (result.ok()) {
                  result->set_seconds(
                      absl::ToDoubleSeconds(seams_.clock->Now() - begin));
                  const bool is_short = result->seconds() < kShortTaskSeconds;
                  short_tasks_ = is_short ? short_tasks_ + 1 : 0;
                }
                const uint64_t number = job->number();
                job.reset();
                Handle(session_event::Worked{number, std::move(result)});
              };
            });
  }

  void Perform(session_effect::TrainAhead&) {
    ahead_ = std::make_shared<AheadJob>();
    ahead_->answered = job_->task();
    RunWork(Kind::kAhead,
            [this, job = ahead_, bench = bench_, site = site_]() -> Closure {
              TrainAheadWithin(*site, seams_.clock, *job, *bench);
              return [this] { FinishIfQuiet(); };
            });
  }
  void Perform(session_effect::CancelAhead&) {
    if (ahead_) std::exchange(ahead_, nullptr)->cancelled = true;
  }

  // -------------------------------------------------------- effects: the peer

  // On `work`.
  absl::Status OpenPeer(const v1::Registered& run) {
    if (seams_.peer == nullptr) return absl::OkStatus();  // Listening fails.
    return seams_.peer->Open(run, options_.name, [this](v1::PeerStatus status) {
      Post(session_event::PeerStatusChanged{std::move(status)});
    });
  }

  void Perform(session_effect::ListenForPeers& e) {
    if (seams_.peer == nullptr) {
      return Post(session_event::PeerListens{absl::FailedPreconditionError(
          "this client does not support gossip runs")});
    }
    RunWork(Kind::kPort, [this, server = e.server]() -> Closure {
      auto address = seams_.peer->Listen(server);
      return [this, address = std::move(address)]() mutable {
        Handle(session_event::PeerListens{std::move(address)});
      };
    });
  }

  void Perform(session_effect::StartPeer& e) {
    if (const absl::Status status = oversight_->RecordGossip(0); !status.ok()) {
      return Post(session_event::PeerEnded{status});
    }
    next_peer_ = std::move(e);  // an earlier one is to end first
    peer_update_.reset();
    peer_verdict_.reset();
    if (peer_ == Peer::kNone) StartNextPeer();
  }

  void StartNextPeer() {
    const uint64_t number = ++peer_number_;
    PeerHost::Setup setup;
    setup.registered = std::move(next_peer_->registered);
    if (bench_->model_file) {
      setup.registered.mutable_config()
          ->mutable_model()
          ->mutable_exported()
          ->set_path(bench_->model_file->path());
    }
    if (bench_->start_file) {
      setup.registered.mutable_config()->mutable_start()->set_file(
          bench_->start_file->path());
    }
    setup.membership = std::move(next_peer_->membership);
    next_peer_.reset();
    setup.name = options_.name;
    setup.incarnation = options_.incarnation;
    setup.trainer = bench_->trainer.get();
    setup.on_report = [this, number](v1::PeerReport report) {
      sequence_.Post([this, number, report = std::move(report)]() mutable {
        oversight_->RecordGossip(report.bytes_sent()).IgnoreError();
        if (number != peer_number_) return;
        Handle(session_event::PeerReported{std::move(report)});
      });
    };
    setup.on_notice = [this](v1::SiteNotice::Kind kind, std::string text) {
      Post(session_event::NoticeChanged{kind, std::move(text)});
    };
    // The trainer stays for as long as the peer does.
    setup.on_done = [this, number,
                     bench = bench_](absl::StatusOr<v1::PeerDone> done) {
      sequence_.Post([this, number, done = std::move(done)]() mutable {
        OnPeerDone(number, std::move(done));
      });
    };
    peer_ = Peer::kBegins;
    begins_ = number;
    backlog_.push_back({.kind = Kind::kPeer,
                        .run = [this, number, bench = bench_,
                                setup = std::move(setup)]() mutable -> Closure {
                          const absl::Status status =
                              seams_.peer->Begin(std::move(setup));
                          return [this, number, bench = std::move(bench),
                                  status] { OnBegun(number, status); };
                        }});
    StartWork();
  }

  void OnBegun(uint64_t number, const absl::Status& status) {
    if (!status.ok()) return OnPeerDone(number, status);
    if (peer_ != Peer::kBegins || begins_ != number) return;  // is over already
    peer_ = Peer::kRuns;
    if (number != peer_number_ || exit_) {
      return seams_.peer->Stop("the client is shutting down");
    }
    if (peer_update_) seams_.peer->Update(*peer_update_);
    if (peer_verdict_) seams_.peer->Judge(*peer_verdict_);
    if (peer_leaves_) seams_.peer->Leave(*peer_leaves_);
  }

  void OnPeerDone(uint64_t number, absl::StatusOr<v1::PeerDone> done) {
    peer_ = Peer::kNone;
    if (number == peer_number_) {
      return Handle(session_event::PeerEnded{std::move(done)});
    }
    if (next_peer_ && !exit_) StartNextPeer();
    FinishIfQuiet();
  }

  void Perform(session_effect::EndPeer&) {
    next_peer_.reset();
    ++peer_number_;
    if (peer_ == Peer::kRuns) {
      seams_.peer->Stop("the coordinator removed this client from the run");
    }
  }

  void Perform(session_effect::UpdatePeer& e) {
    if (!next_peer_ && peer_ == Peer::kRuns) {
      return seams_.peer->Update(e.membership);
    }
    (next_peer_ ? next_peer_->membership : peer_update_.emplace()) =
        e.membership;
  }

  // A peer that is just starting may already have reported a round.
  void Perform(session_effect::JudgePeer& e) {
    if (next_peer_) return;
    if (peer_ == Peer::kRuns) return seams_.peer->Judge(e.verdict);
    peer_verdict_ = e.verdict;
  }

  void Perform(session_effect::ReadResult& e) {
    Post(session_event::ResultRead{seams_.peer->ReadResult(e.request)});
  }

  void Perform(session_effect::LeavePeer& e) {
    if (next_peer_ || peer_ == Peer::kNone) {  // it has not begun
      next_peer_.reset();
      return Post(session_event::PeerEnded{absl::CancelledError(e.reason)});
    }
    if (peer_ == Peer::kRuns) return seams_.peer->Leave(e.reason);
    peer_leaves_ = std::move(e.reason);
  }

  // Runs `work` on the executor for it, when earlier work is done, and then the
  // closure that it returns on the sequence. Of each kind the last one counts:
  // others that have not begun are left out.
  void RunWork(Kind kind, absl::AnyInvocable<Closure() &&> work) {
    std::erase_if(backlog_,
                  [kind](const WorkItem& item) { return item.kind == kind; });
    backlog_.push_back({kind, std::move(work)});
    StartWork();
  }

  void StartWork() {
    if (working_ || backlog_.empty()) return;
    working_ = true;
    training_ = backlog_.front().kind == Kind::kTraining;
    const Handoff::Scope there(training_ && short_tasks_ >= kShortTasksInARow &&
                               options_.trains_on_any_thread);
    seams_.work->Post([this, work = std::move(backlog_.front().run)]() mutable {
      Closure then = std::move(work)();
      work = nullptr;  // what it holds goes here, not while deciding
      // By way of the control executor, not straight onto the sequence: what
      // work posts may happen later by the simulator's time, and the sequence
      // must not wait for that.
      const Handoff::Scope back;
      seams_.control->Post([this, then = std::move(then)]() mutable {
        const Handoff::Scope onwards;
        sequence_.Post([this, then = std::move(then)]() mutable {
          working_ = training_ = false;
          StartWork();
          StartDeferredDownload();
          std::move(then)();
        });
      });
    });
    backlog_.pop_front();
  }

  // ----------------------------------------------------- effects: transfers

  void Perform(session_effect::StartDownload& e) {
    // A dropped task's numbers stay until its work notices: no third model
    // beside them.
    deferred_download_ = std::move(e);
    StartDeferredDownload();
  }

  void StartDeferredDownload() {
    if (!deferred_download_ || training_) return;
    // A loop's downloads write into the model that its work uses.
    if (has_loop_ && (working_ || bench_ == nullptr)) return;
    LoopModel* const loop = has_loop_ ? bench_->loop.get() : nullptr;
    const session_effect::StartDownload e =
        *std::exchange(deferred_download_, std::nullopt);
    absl::Status taken =
        CheckMessageSize(job_->task(), options_.max_model_bytes);
    if (taken.ok()) taken = job_->TakeChunks(spec_, loop, trains_on_copy_);
    if (!absl::IsNotFound(taken)) {
      return Post(session_event::TransferEnded{e.transfer, taken});
    }
    absl::StatusOr<ChunkSink*> sink = job_->Sink(spec_, loop);
    if (!sink.ok()) {
      return Post(session_event::TransferEnded{e.transfer, sink.status()});
    }
    v1::DownloadRequest request;
    *request.mutable_task() = e.task;
    request.set_token(e.token);
    request.set_offset(job_->received());
    transfer_.emplace();
    transfer_->job = job_;
    transfer_->sink = std::make_unique<CountedSink>(*sink, &transfer_->chunks);
    transfer_->transfer = seams_.transport->Download(
        request, transfer_->sink.get(), WhenEnded(e.transfer));
  }

  void Perform(session_effect::StartUpload& e) {
    absl::StatusOr<std::unique_ptr<ChunkSource>> source =
        job_->Source(e.offset);
    if (!may_upload_) {
      source = absl::FailedPreconditionError("the result is not in the record");
    }
    if (!source.ok()) {
      return Post(session_event::TransferEnded{e.transfer, source.status()});
    }
    v1::TransferHeader header;
    *header.mutable_task() = e.task;
    header.set_token(e.token);
    transfer_.emplace();
    transfer_->job = job_;
    transfer_->source =
        std::make_unique<CountedSource>(*std::move(source), &transfer_->chunks);
    transfer_->transfer = seams_.transport->Upload(
        header, transfer_->source.get(), WhenEnded(e.transfer));
  }

  void Perform(session_effect::StopTransfer&) {
    deferred_download_.reset();
    transfer_.reset();
    transfer_id_ = 0;
  }

  void Perform(session_effect::LookAtTransfer&) {
    if (!transfer_) return;
    Post(session_event::TransferMoved{transfer_id_, transfer_->chunks});
  }

  CoordinatorTransport::Done WhenEnded(uint64_t transfer) {
    transfer_id_ = transfer;
    return [this, transfer](absl::Status status) {
      sequence_.Post([this, transfer, status = std::move(status)] {
        if (transfer == transfer_id_) transfer_.reset();
        Handle(session_event::TransferEnded{transfer, status});
      });
    };
  }

  // ------------------------------------------------------------ time and end

  void SetTimer() {
    if (exit_) return timer_.Cancel();
    timer_.SetBy(machine_.wake_at());
  }
  void Wake() {
    std::optional<double> fraction = job_ ? job_->Fraction() : std::nullopt;
    if (job_ && ahead_ && !fraction)
      fraction = ahead_->FractionOf(job_->task());
    Handle(session_event::TimerFired{fraction});
  }

  void FinishIfQuiet() override {
    if (!exit_ || working_ || peer_ != Peer::kNone || !done_) return;
    if (!oversight_->TryEnd(exit_->ok() || absl::IsUnavailable(*exit_))) return;
    if (has_loop_ && bench_) bench_->trainer->AsLoop()->End(*exit_);
    bench_.reset();
    spares_.reset();
    ReleaseOwedResults();
    Done done = std::exchange(done_, nullptr);
    lifetime_.End();
    std::move(done)(*exit_);
  }

  // Constant after construction.
  const SessionDriverOptions options_;
  const SessionDriverSeams seams_;
  const TrainerFactory factory_;

  RunPrivacy privacy_;  // Of the work.

  // Of the sequence.
  SessionMachine machine_;
  Done done_;
  std::optional<absl::Status> exit_;
  std::atomic<bool> ends_ = false;        // the same, for its work
  std::atomic<bool> stopped_ = false;     // Set by Stop and Leave.
  std::optional<v1::Registered> joined_;  // With `saves_final_model`.
  std::optional<v1::RunConfig> served_;   // Likewise, but also of a survey.
  bool fetches_model_ = false;  // Of a fleet's run that it has not joined.
  std::unique_ptr<Connection> connection_;
  std::unique_ptr<Oversight> oversight_;
  bool may_upload_ = true;  // The last announced result is in the record.
  uint64_t survey_ = 0;     // The number of the latest request.
  ParameterSpec spec_;
  bool has_loop_ = false;                   // The joined run has `loop`.
  const LoopPosition* position_ = nullptr;  // It belongs to bench_.
  Warnings warnings_;                       // A copy of those of bench_.
  bool trains_on_copy_ = false;             // As in TaskJob::TakeChunks.
  std::shared_ptr<const v1::Site> site_;    // The limits of the joined run.
  std::shared_ptr<SpareVectors> spares_;    // from the first task on
  std::shared_ptr<Workbench> bench_;        // shared with the work under way
  std::shared_ptr<TaskJob> job_;            // the same
  std::shared_ptr<AheadJob> ahead_;         // the same
  std::optional<session_effect::StartDownload> deferred_download_;
  std::optional<ActiveTransfer> transfer_;
  uint64_t transfer_id_ = 0;
  Peer peer_ = Peer::kNone;
  uint64_t peer_number_ = 0;                     // others are to end
  uint64_t begins_ = 0;                          // the last that has begun
  std::optional<v1::Membership> peer_update_;    // while it begins
  std::optional<v1::PeerVerdict> peer_verdict_;  // the same
  std::optional<std::string> peer_leaves_;       // the same
  std::optional<session_effect::StartPeer> next_peer_;  // when peer_ has ended
  std::deque<WorkItem> backlog_;
  bool working_ = false;
  bool training_ = false;    // that is what it works on
  int64_t short_tasks_ = 0;  // in a row
  WakeTimer timer_;

  Lifetime lifetime_;

  Sequence sequence_;  // last: goes first
};

absl::StatusOr<std::unique_ptr<SessionDriver>> SessionDriver::Create(
    SessionDriverOptions options, SessionDriverSeams seams,
    TrainerFactory trainer_factory) {
  if (options.servers.empty()) {
    return absl::InvalidArgumentError("no coordinator address was given");
  }
  PARLEY_RETURN_IF_ERROR(CheckClientName(options.name));
  if (options.incarnation == 0) {
    return absl::InvalidArgumentError(
        "the session option `incarnation` must not be 0: set it to a random "
        "number that identifies this process");
  }
  return std::unique_ptr<SessionDriver>(
      new SessionDriver(std::make_unique<Impl>(std::move(options), seams,
                                               std::move(trainer_factory))));
}

SessionDriver::SessionDriver(std::unique_ptr<Impl> impl)
    : impl_(std::move(impl)) {}
SessionDriver::~SessionDriver() = default;

void SessionDriver::Start(Done done) { impl_->Start(std::move(done)); }
void SessionDriver::Leave(std::string reason) {
  impl_->Leave(std::move(reason));
}
void SessionDriver::Stop(std::string reason) { impl_->Stop(std::move(reason)); }
void SessionDriver::SetInRuns(std::vector<std::string> runs) {
  impl_->SetInRuns(std::move(runs));
}

}  // namespace parley
