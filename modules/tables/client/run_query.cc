#include "modules/tables/client/run_query.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "client/session/session_driver.h"
#include "client/tasks/failure_marks.h"

namespace parley {

void RunQuery::Follow(const SessionDriverOptions& options,
                      const v1::Registered& offer) {
  auto data = DataForRun(options.site, options.own_data, offer.config());
  if (data.ok() && copy_ && copy_->IsFor(*data, offer.run_id())) return;
  Cancel();
  if (thread_.joinable()) thread_.join();
  End(/*keeps_copy=*/false);
  dataset_ = offer.config().data().dataset();
  if (data.ok() && !data->copy_folder.empty())
    copy_ = std::make_unique<DatasetCopy>(*std::move(data), offer.run_id());
  if (!offer.more_runs()) RemoveUnusedCopies(options.site);
}

void RunQuery::Start(Sequence* sequence, Closure done) {
  running_ = true;
  cancelled_ = false;
  thread_ = std::thread([this, sequence, done = std::move(done)]() mutable {
    absl::Status made = copy_->Make(&cancelled_);
    if (HasMark(made, kPublicMark)) {
      made = Marked(absl::FailedPreconditionError(absl::StrCat(
                        "data set \"", dataset_, "\": ", made.message())),
                    kPublicMark);
    } else if (!made.ok() && !absl::IsCancelled(made)) {
      // With another code, the client would try the run and the query again.
      made = UnreadableDataset(dataset_,
                               absl::FailedPreconditionError(made.message()));
    }
    if (!absl::IsCancelled(made)) made_ = made;
    sequence->Post([this, done = std::move(done)]() mutable {
      if (thread_.joinable()) thread_.join();
      running_ = false;
      std::move(done)();
    });
  });
}

void RunQuery::End(bool keeps_copy) {
  if (copy_ && keeps_copy) copy_->Keep();
  copy_.reset();
  made_.reset();
}

void RemoveCopiesIfIdle(const v1::Site& site,
                        const v1::ServerMessage& message) {
  const v1::Goodbye& goodbye = message.goodbye();
  if (message.notice().idle() || (goodbye.run_over() && !goodbye.more_runs()))
    RemoveUnusedCopies(site);
}

}  // namespace parley
