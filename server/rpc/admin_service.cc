#include "server/rpc/admin_service.h"

#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/mutex.h"
#include "common/report/run_status.h"
#include "common/rpc/status.h"
#include "common/wire/valid_text.h"
#include "server/host/endpoint.h"
#include "server/rpc/caller.h"

namespace parley {
namespace {

grpc::ServerUnaryReactor* Answer(grpc::CallbackServerContext* context,
                                 const absl::Status& status) {
  grpc::ServerUnaryReactor* const reactor = context->DefaultReactor();
  reactor->Finish(ToGrpc(status));
  return reactor;
}

bool SeesOnlyProgress(Access& access, const Caller& caller) {
  return !access.Decide(caller, Action::kView).ok();
}

// Removes the texts that may quote a site's errors, files and columns, unless
// the caller may see them.
class StatusFilter {
 public:
  StatusFilter(Access& access, const Caller& caller)
      : viewer_(access.ViewerOf(caller)),
        only_progress_(SeesOnlyProgress(access, caller)) {}

  const RunViewer& viewer() const { return viewer_; }
  void Apply(v1::RunStatus& status) const {
    if (!only_progress_ && viewer_.Sees(status)) return;
    status.clear_detail();
    status.clear_folder();
    status.clear_client();
    status.clear_warnings();
    status.clear_site_figures();
  }

 private:
  RunViewer viewer_;
  bool only_progress_;
};

bool IsResultForSites(v1::RunFile file) {
  return file == v1::RUN_FILE_FINAL_MODEL || file == v1::RUN_FILE_SITE_RESULTS;
}

bool IsNeededToTrain(v1::RunFile file) {
  return file == v1::RUN_FILE_EXPORTED || file == v1::RUN_FILE_START;
}

// Answers with the first status that it hears. Deletes itself.
class GetStatusReactor final : public grpc::ServerUnaryReactor {
 public:
  GetStatusReactor(RunAdmin* admin, LiveCalls* calls, const std::string& run,
                   const StatusFilter& filter, v1::RunStatus* response)
      : admin_(admin), response_(response), live_(calls) {
    const auto watch =
        admin_->Watch(run, [this, filter](const v1::RunStatus& status) {
          if (!First()) return;
          *response_ = status;
          filter.Apply(*response_);
          MakeTextValid(response_);
          Finish(grpc::Status::OK);
        });
    if (watch.ok()) {
      watch_ = *watch;
    } else if (First()) {
      Finish(ToGrpc(watch.status()));
    }
  }

  void OnCancel() override {
    if (First()) Finish(grpc::Status::CANCELLED);
  }
  void OnDone() override {
    admin_->Unwatch(watch_);
    delete this;
  }

 private:
  bool First() {
    MutexLock lock(mu_);
    return !std::exchange(finished_, true);
  }

  RunAdmin* const admin_;
  v1::RunStatus* const response_;
  uint64_t watch_ = 0;  // set before gRPC knows the reactor, so before OnDone
  Mutex mu_;
  bool finished_ GUARDED_BY(mu_) = false;
  LiveCalls::Ref live_;
};

// Lives until it has been answered, whatever the client does. Deletes itself.
class SubmitReactor final : public grpc::ServerUnaryReactor {
 public:
  SubmitReactor(RunAdmin* admin, Access* access, Caller caller,
                LiveCalls* calls, v1::SubmitRequest request,
                v1::SubmitReply* response)
      : live_(calls) {
    request.set_submitted_by(caller.name);
    const RunViewer submitter = access->ViewerOf(caller);
    admin->SubmitAs(
        submitter, std::move(request),
        [this, access, caller = std::move(caller),
         response](absl::StatusOr<v1::SubmitReply> reply) {
          if (reply.ok()) *response = *std::move(reply);
          MakeTextValid(response);
          if (!response->run().empty()) {
            access->Record("submitted", caller, response->run(), "");
          } else {
            access->RecordRefusal(
                caller, "",
                absl::StrCat("submission: ", reply.ok()
                                                 ? response->errors()
                                                 : reply.status().message()));
          }
          Finish(ToGrpc(reply.status()));
        });
  }
  void OnDone() override { delete this; }

 private:
  LiveCalls::Ref live_;
};

// Writes the latest status whenever the one before is on its way; a slow
// watcher misses those between. Lives until OnDone, or until it is expelled
// where that is later.
class WatchReactor final : public grpc::ServerWriteReactor<v1::RunStatus>,
                           public OpenCall {
 public:
  // To be returned to gRPC.
  static WatchReactor* Open(RunAdmin* admin, Access* access, Caller caller,
                            LiveCalls* calls,
                            const absl::StatusOr<std::string>& run) {
    const StatusFilter filter(*access, caller);
    auto reactor =
        std::make_shared<WatchReactor>(admin, std::move(caller), calls);
    reactor->self_ = reactor;
    if (run.ok()) {
      reactor->Begin(*run, filter);
      access->Follow(reactor);
    } else {
      reactor->Expel(run.status());
    }
    return reactor.get();
  }

  WatchReactor(RunAdmin* admin, Caller caller, LiveCalls* calls)
      : OpenCall(std::move(caller), Action::kViewProgress),
        admin_(admin),
        live_(calls) {}

  void Begin(const std::string& run, const StatusFilter& filter) {
    const auto watch =
        admin_->Watch(run, [this, filter](const v1::RunStatus& status) {
          {
            MutexLock lock(mu_);
            if (over_) return;
            latest_ = status;
            filter.Apply(*latest_);
            over_ = HasEnded(status.state());
          }
          Advance();
        });
    if (watch.ok()) {
      watch_ = *watch;
    } else {
      Expel(watch.status());
    }
  }

  void OnWriteDone(bool ok) override {
    {
      MutexLock lock(mu_);
      writing_ = false;
    }
    if (ok) {
      Advance();
    } else {
      OnCancel();
    }
  }
  void OnCancel() override { Expel(absl::OkStatus()); }
  void Expel(const absl::Status& why) override {
    {
      MutexLock lock(mu_);
      latest_.reset();
      over_ = true;
      end_ = why;
    }
    Advance();
  }
  void OnDone() override {
    admin_->Unwatch(watch_);
    const std::shared_ptr<WatchReactor> self = std::move(self_);
  }

 private:
  void Advance() {
    std::optional<absl::Status> finish;
    {
      MutexLock lock(mu_);
      if (writing_ || finished_) return;
      if (latest_) {
        out_ = *std::exchange(latest_, std::nullopt);
        writing_ = true;
      } else if (over_) {
        finish = end_;
        finished_ = true;
      } else {
        return;
      }
    }
    if (finish) {
      Finish(ToGrpc(*finish));
    } else {
      MakeTextValid(&out_);
      StartWrite(&out_);
    }
  }

  RunAdmin* const admin_;
  uint64_t watch_ = 0;  // as above
  v1::RunStatus out_;   // being written
  Mutex mu_;
  std::optional<v1::RunStatus> latest_ GUARDED_BY(mu_);  // not yet written
  bool writing_ GUARDED_BY(mu_) = false;
  bool over_ GUARDED_BY(mu_) = false;  // nothing comes after latest_
  absl::Status end_ GUARDED_BY(mu_);   // to finish with, once over_
  bool finished_ GUARDED_BY(mu_) = false;
  std::shared_ptr<WatchReactor> self_;  // until OnDone
  LiveCalls::Ref live_;
};

}  // namespace

Caller AdminService::WhoCalls(const grpc::ServerContextBase& context) const {
  Caller caller = callers_ == For::kAnybody
                      ? CallerOf(context)
                      : Caller{.address = kAdminSocket, .is_owner = true};
  caller.version = VersionOfCaller(context);
  return caller;
}

grpc::ServerUnaryReactor* AdminService::Greet(
    grpc::CallbackServerContext* context, const v1::GreetRequest*,
    v1::GreetReply*) {
  const Caller caller = WhoCalls(*context);
  // It needs no role, but Check logs the refusal of another version.
  if (caller.version.ok()) return Answer(context, absl::OkStatus());
  return Answer(context, access_->Check(caller, Action::kViewProgress));
}

v1::RunStatus AdminService::Meant(const RunViewer& viewer,
                                  const std::string& run) const {
  std::optional<v1::RunStatus> next, last;
  for (v1::RunStatus& status : admin_->Runs()) {
    if (!viewer.Knows(status)) continue;
    if (!run.empty()) {
      if (status.run() == run) return status;
    } else if (HasEnded(status.state())) {
      last = std::move(status);
    } else if (status.state() != v1::QUEUED) {
      return status;
    } else if (!next) {
      next = std::move(status);
    }
  }
  return next ? *next : last.value_or(v1::RunStatus());
}

absl::StatusOr<std::string> AdminService::Resolve(
    const RunViewer& viewer, const std::string& run) const {
  if (viewer.is_operator) return run;
  std::string name = Meant(viewer, run).run();
  if (name.empty()) return NoSuchRun(run);
  return name;
}

grpc::ServerUnaryReactor* AdminService::GetStatus(
    grpc::CallbackServerContext* context, const v1::StatusRequest* request,
    v1::RunStatus* response) {
  const Caller caller = WhoCalls(*context);
  const absl::Status allowed =
      access_->Check(caller, Action::kViewProgress, request->run());
  if (!allowed.ok()) return Answer(context, allowed);
  const StatusFilter filter(*access_, caller);
  const auto run = Resolve(filter.viewer(), request->run());
  if (!run.ok()) return Answer(context, run.status());
  return new GetStatusReactor(admin_, &calls_, *run, filter, response);
}

grpc::ServerWriteReactor<v1::RunStatus>* AdminService::Watch(
    grpc::CallbackServerContext* context, const v1::StatusRequest* request) {
  const Caller caller = WhoCalls(*context);
  const absl::Status allowed =
      access_->Check(caller, Action::kViewProgress, request->run());
  return WatchReactor::Open(
      admin_, access_, caller, &calls_,
      allowed.ok() ? Resolve(access_->ViewerOf(caller), request->run())
                   : allowed);
}

grpc::ServerUnaryReactor* AdminService::Stop(
    grpc::CallbackServerContext* context, const v1::StopRequest* request,
    v1::StopReply* response) {
  const Caller caller = WhoCalls(*context);
  // By its name from here on: another run may be meant a moment later.
  v1::RunStatus meant = Meant(access_->ViewerOf(caller), request->run());
  if (meant.run().empty()) meant.set_run(request->run());
  const absl::Status allowed = access_->CheckStop(caller, meant);
  if (!allowed.ok()) return Answer(context, allowed);
  absl::StatusOr<std::string> run =
      admin_->Stop(meant.run(), request->reason());
  if (run.ok()) {
    if (!HasEnded(meant.state())) {
      access_->Record("stopped", caller, *run, request->reason());
    }
    response->set_run(*std::move(run));
  } else {
    access_->RecordRefusal(caller, meant.run(),
                           absl::StrCat("stop: ", run.status().message()));
  }
  return Answer(context, run.status());
}

grpc::ServerUnaryReactor* AdminService::Submit(
    grpc::CallbackServerContext* context, const v1::SubmitRequest* request,
    v1::SubmitReply* response) {
  Caller caller = WhoCalls(*context);
  absl::Status allowed = access_->Check(caller, Action::kSubmit);
  if (allowed.ok() && !request->resume().empty()) {
    // Whoever may stop a run may resume it.
    v1::RunStatus meant = Meant(access_->ViewerOf(caller), request->resume());
    meant.set_run(request->resume());
    allowed = access_->CheckStop(caller, meant);
  }
  if (!allowed.ok()) return Answer(context, allowed);
  return new SubmitReactor(admin_, access_, std::move(caller), &calls_,
                           *request, response);
}

grpc::ServerUnaryReactor* AdminService::Remove(
    grpc::CallbackServerContext* context, const v1::RemoveRequest* request,
    v1::RemoveReply* response) {
  const Caller caller = WhoCalls(*context);
  const std::string& run = request->run();
  const bool is_own =
      !caller.name.empty() &&
      caller.name == Meant(access_->ViewerOf(caller), run).submitted_by();
  // Without a queue, no role would help, and the answer says so.
  const Action action = !admin_->has_queue() ? Action::kViewProgress
                        : is_own             ? Action::kRemoveOwn
                                             : Action::kRemoveAny;
  const absl::Status allowed = access_->Check(caller, action, run);
  if (!allowed.ok()) return Answer(context, allowed);
  // The call, and with it `response`, lives until the reactor is finished.
  grpc::ServerUnaryReactor* const reactor = context->DefaultReactor();
  admin_->Remove(run, [access = access_, caller, run, response,
                       reactor](const absl::StatusOr<RemovedRun>& removed) {
    if (removed.ok()) {
      access->Record("removed", caller, run, removed->summary);
      response->set_bytes(removed->bytes);
    } else if (!absl::IsAborted(removed.status())) {
      access->RecordRefusal(
          caller, run, absl::StrCat("removal: ", removed.status().message()));
    }
    reactor->Finish(ToGrpc(removed.status()));
  });
  return reactor;
}

grpc::ServerUnaryReactor* AdminService::ListRuns(
    grpc::CallbackServerContext* context, const v1::ListRunsRequest*,
    v1::ListRunsReply* response) {
  const Caller caller = WhoCalls(*context);
  const absl::Status allowed = access_->Check(caller, Action::kViewProgress);
  if (!allowed.ok()) return Answer(context, allowed);
  const StatusFilter filter(*access_, caller);
  for (v1::RunStatus& run : admin_->Runs()) {
    if (!filter.viewer().Knows(run)) continue;
    filter.Apply(run);
    run.clear_client();
    *response->add_run() = std::move(run);
  }
  MakeTextValid(response);
  return Answer(context, absl::OkStatus());
}

grpc::ServerUnaryReactor* AdminService::ListSites(
    grpc::CallbackServerContext* context, const v1::ListSitesRequest*,
    v1::ListSitesReply* response) {
  if (sites_ == nullptr) return Answer(context, absl::UnimplementedError(""));
  const Caller caller = WhoCalls(*context);
  const absl::Status allowed = access_->Check(caller, Action::kView);
  if (allowed.ok()) *response = sites_->List(access_->ViewerOf(caller));
  return Answer(context, allowed);
}

grpc::ServerUnaryReactor* AdminService::ForgetSite(
    grpc::CallbackServerContext* context, const v1::ForgetSiteRequest* request,
    v1::ForgetSiteReply*) {
  if (sites_ == nullptr) return Answer(context, absl::UnimplementedError(""));
  const Caller caller = WhoCalls(*context);
  absl::Status status = access_->Check(caller, Action::kForgetSite);
  if (status.ok()) status = sites_->Forget(request->name());
  if (status.ok()) {
    access_->Record("forgot", caller, "",
                    absl::StrCat("site ", request->name()));
  }
  return Answer(context, status);
}

grpc::ServerWriteReactor<v1::FileBytes>* AdminService::ReadFile(
    grpc::CallbackServerContext* context, const v1::ReadFileRequest* request) {
  const Caller caller = WhoCalls(*context);
  const RunViewer viewer = access_->ViewerOf(caller);
  const bool as_site =
      IsNeededToTrain(request->file()) ||
      (IsResultForSites(request->file()) && SeesOnlyProgress(*access_, caller));
  const Action action = as_site ? Action::kFetchModel : Action::kView;
  const absl::Status allowed = access_->Check(caller, action, request->run());
  absl::StatusOr<std::string> run = request->run();
  if (!allowed.ok()) {
    run = allowed;
  } else if (run->empty() || !admin_->has_queue()) {
    run = Resolve(viewer, request->run());
  }
  if (run.ok() && run->empty()) run = Meant(viewer, "").run();
  const absl::StatusOr<std::string> folder =
      run.ok() ? admin_->FolderOf(*run) : run;
  const std::shared_ptr<FileReactor> reactor = FileReactor::Open(
      context, caller, action, &files_, &calls_, folder, *request,
      std::bind_front(&AdminService::AdmitReader, this, caller,
                      run.value_or(""), *request));
  if (folder.ok()) access_->Follow(reactor);
  return reactor.get();
}

absl::Status AdminService::AdmitReader(const Caller& caller,
                                       const std::string& run,
                                       const v1::ReadFileRequest& request,
                                       const std::string& folder) {
  const v1::RunFile file = request.file();
  const RunViewer viewer = access_->ViewerOf(caller);
  const absl::StatusOr<v1::RunStatus> members =
      viewer.is_operator ? v1::RunStatus() : ReadRunMembers(folder);
  if (!members.ok() || !viewer.Knows(*members)) {
    if (members.ok()) {
      access_->RecordRefusal(caller, run, "not a member of the run's study");
    }
    return IsResultForSites(file)
               ? FinalModelGate::NoFinalModel()
               : absl::NotFoundError("there is no run in " + folder);
  }
  const bool is_site =
      !viewer.Sees(*members) || SeesOnlyProgress(*access_, caller);
  absl::Status status;
  if (IsResultForSites(file)) {
    status = files_.final_models.Check(folder, is_site ? &caller.name : nullptr,
                                       file);
  } else if (is_site && !IsNeededToTrain(file)) {
    status = absl::PermissionDeniedError(
        "this file is only for the analysts of the run's study");
  }
  if (absl::IsPermissionDenied(status)) {
    access_->RecordRefusal(caller, run, status.message());
  }
  if (!status.ok()) return status;
  if (file == v1::RUN_FILE_FINAL_MODEL) {
    access_->Record("read", caller, run,
                    request.offset() > 0 ? "the rest of the run's final model"
                                         : "the run's final model");
  } else if (file == v1::RUN_FILE_MODEL || file == v1::RUN_FILE_BEST_MODEL ||
             file == v1::RUN_FILE_APP) {
    access_->Record(
        "read", caller, run,
        file == v1::RUN_FILE_APP ? "the app's files" : "the run's model");
  }
  return status;
}

}  // namespace parley
