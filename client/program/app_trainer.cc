#include "client/program/app_trainer.h"

#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "client/program/bridge_trainer.h"
#include "client/sdk/message_responder.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/bridge/app_process.h"

namespace parley {
namespace {

class AppTrainer final : public Trainer, private MessageResponder {
 public:
  AppTrainer(const v1::Site& site, v1::RunConfig config)
      : app_(site.app(0)),
        max_minutes_(site.max_task_minutes()),
        config_(std::move(config)) {}

  absl::Status Begin(const TrainerStart& start) override {
    spec_ = start.spec;
    state_folder_ = start.state_folder;
    return StartProcess();
  }

  absl::StatusOr<TrainResult> Train(const TrainTask&,
                                    ParameterVector&) override {
    return absl::FailedPreconditionError("an app only replies to messages");
  }
  absl::StatusOr<TrainResult> Evaluate(const TrainTask&,
                                       const ParameterVector&) override {
    return absl::FailedPreconditionError("an app only replies to messages");
  }

  MessageResponder* AsResponder() override { return this; }

 private:
  absl::StatusOr<std::string> Reply(const TrainTask& task,
                                    absl::string_view header,
                                    absl::string_view body) override {
    const absl::Time begin = absl::Now();
    if (script_ == nullptr) PARLEY_RETURN_IF_ERROR(StartProcess());
    auto reply = script_->AsResponder()->Reply(task, header, body);
    // The site's timer has begun a little earlier.
    const bool overran =
        absl::IsCancelled(reply.status()) && max_minutes_ > 0 &&
        absl::Now() - begin > absl::Minutes(max_minutes_) - absl::Seconds(1);
    if (!absl::IsAborted(reply.status()) && !overran) return reply;
    script_.reset();
    return absl::InternalError(absl::StrCat(process_->End().message(),
                                            ", so its context.state is lost"));
  }

  absl::Status StartProcess() {
    PARLEY_ASSIGN_OR_RETURN(
        process_,
        AppProcess::Start({"client", app_.folder(), app_.node_config()},
                          app_.resolved().working_folder()));
    process_->ForwardOutput([run = config_.name()](const std::string& line) {
      LogInfo(run, ": app: ", line);
    });
    auto script = MakeBridgeTrainer(&process_->bridge(), config_, std::nullopt);
    absl::Status begun =
        script->Begin({.spec = spec_, .state_folder = state_folder_});
    if (begun.ok()) script_ = std::move(script);
    if (!absl::IsAborted(begun)) return begun;
    return absl::FailedPreconditionError(absl::StrCat(
        process_->End().message(),
        " while it loaded the ClientApp; the reason is in the site's log"));
  }

  const v1::SiteApp app_;
  const double max_minutes_;
  const v1::RunConfig config_;
  ParameterSpec spec_;
  std::string state_folder_;
  std::unique_ptr<AppProcess> process_;
  std::unique_ptr<Trainer> script_;  // It borrows the bridge of process_.
};

}  // namespace

absl::Status OpenSiteApps(v1::Site& site) {
  std::set<std::string> names;
  for (v1::SiteApp& app : *site.mutable_app()) {
    const auto name = QueryApp({"name", app.folder(), app.node_config()},
                               app.resolved().working_folder());
    if (!name.ok() || !names.insert(*name).second) {
      return absl::InvalidArgumentError(
          absl::StrCat("the site file's app in ", app.folder(), ": ",
                       name.ok() ? "another app has the same name and version"
                                 : name.status().message()));
    }
    app.mutable_resolved()->set_name(*name);
  }
  return absl::OkStatus();
}

std::unique_ptr<Trainer> MakeAppTrainer(const v1::Site& site,
                                        v1::RunConfig config) {
  return std::make_unique<AppTrainer>(site, std::move(config));
}

}  // namespace parley
