#include "modules/papers/cli/queued_sites.h"

#include <google/protobuf/text_format.h>

#include <algorithm>
#include <cstdio>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "common/base/status_macros.h"
#include "common/base/visible_text.h"
#include "common/config/run_text.h"
#include "common/report/metrics_log.h"
#include "common/report/run_status.h"
#include "modules/statistics/cli/ask_sites.h"
#include "tools/shared/await_run.h"
#include "tools/shared/coordinator_connection.h"
#include "tools/shared/event_printer.h"

namespace parley {
namespace {

class QueuedSites final : public SiteRunner {
 public:
  explicit QueuedSites(AdminTarget target) : coordinator_(std::move(target)) {}

  std::string DataVersion() const override { return "queue"; }

  absl::StatusOr<SiteRunResult> Run(const SiteRun& run) override {
    const absl::StatusOr<std::string> name = FindOrSubmit(run);
    if (absl::IsInvalidArgument(name.status())) {
      return SiteRunResult{.failure = std::string(name.status().message())};
    }
    PARLEY_RETURN_IF_ERROR(name.status());
    const auto is_impossible = [&run](const v1::RunStatus& status) {
      // If all its sites are there and none fits, their data has been rejected.
      return !run.sites.empty() && !HasEnded(status.state()) &&
             !IsHeld(status) &&
             (status.blocked() || (status.no_client_fits() &&
                                   status.clients() >= std::ssize(run.sites)));
    };
    std::string last_detail;
    const auto on_event = [&](const WaitEvent& event) {
      EventPrinter().ConnectionChange(event);
      if (event.kind != WaitEvent::kStatus) return true;
      const v1::RunStatus& status = event.status;
      if (is_impossible(status) || HasEnded(status.state())) return false;
      const bool waits = status.state() == v1::QUEUED || status.awaited() > 0 ||
                         status.blocked() || status.no_client_fits();
      if (waits && !status.detail().empty() && status.detail() != last_detail) {
        last_detail = status.detail();
        absl::FPrintF(stderr, "  %s\n",
                      VisibleText(*name + ": " + last_detail));
      }
      return true;
    };
    PARLEY_ASSIGN_OR_RETURN(const v1::RunStatus last,
                            AwaitRun(coordinator_, *name, on_event));
    if (is_impossible(last)) {
      PARLEY_RETURN_IF_ERROR(
          coordinator_.Call(&AdminClient::Stop, *name, last.detail()).status());
      return SiteRunResult{.failure = last.detail()};
    }
    if (last.state() == v1::FINISHED) return Collect(last);
    if (last.state() == v1::STOPPED) {
      return absl::CancelledError(FormatEnd(last));
    }
    return SiteRunResult{.failure = last.detail()};
  }

 private:
  // Returns the run's name in the queue.
  absl::StatusOr<std::string> FindOrSubmit(const SiteRun& run) {
    const std::string tag = "cross-site-" + run.key;
    PARLEY_ASSIGN_OR_RETURN(const auto known,
                            coordinator_.Call(&AdminClient::ListRuns));
    for (const v1::RunStatus& status : known) {
      if (std::ranges::count(status.tags(), tag) > 0 &&
          status.state() != v1::FAILED && status.state() != v1::STOPPED) {
        return status.run();
      }
    }
    v1::RunConfig written = run.written;
    for (const std::string& site : run.sites) {
      written.mutable_cohort()->add_clients(site);
    }
    v1::SubmitRequest request;
    request.set_text(PrintRun(written));
    request.set_path("/" + written.name());
    request.set_folder("/");
    request.add_tags(tag);
    PARLEY_ASSIGN_OR_RETURN(const auto reply,
                            coordinator_.Call(&AdminClient::Submit, request));
    return reply.run();
  }

  absl::StatusOr<std::string> Fetch(const std::string& run, v1::RunFile file) {
    std::string text;
    PARLEY_RETURN_IF_ERROR(
        coordinator_.ReadFile(run, file, 0, [&text](absl::string_view piece) {
          absl::StrAppend(&text, piece);
          return absl::OkStatus();
        }));
    return text;
  }

  absl::StatusOr<SiteRunResult> Collect(const v1::RunStatus& end) {
    PARLEY_ASSIGN_OR_RETURN(const std::string run_file,
                            Fetch(end.run(), v1::RUN_FILE_CONFIG));
    google::protobuf::TextFormat::Parser parser;
    parser.AllowUnknownField(true);
    v1::RunConfig config;
    if (!parser.ParseFromString(WithCurrentNames(run_file), &config)) {
      return absl::DataLossError(absl::StrCat("the coordinator's run file of ",
                                              end.run(), " is damaged"));
    }
    SiteRunResult result = {.folder = end.folder(), .model = config.model()};
    // A submitted path must be absolute, but this one is relative to the
    // coordinator's working directory if its --dir is.
    if (!result.folder.starts_with('/')) {
      result.folder.insert(0, "/proc/self/cwd/");
    }
    PARLEY_ASSIGN_OR_RETURN(const std::string metrics,
                            Fetch(end.run(), v1::RUN_FILE_METRICS));
    for (const absl::string_view line :
         absl::StrSplit(metrics, '\n', absl::SkipEmpty())) {
      PARLEY_ASSIGN_OR_RETURN(const RoundReport round,
                              FromJsonLine(std::string(line)));
      result.Add(round);
    }
    return result;
  }

  CoordinatorConnection coordinator_;
};

}  // namespace

std::unique_ptr<SiteRunner> MakeQueuedSites(AdminTarget target) {
  return std::make_unique<QueuedSites>(std::move(target));
}

}  // namespace parley
