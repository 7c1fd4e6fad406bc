#include "modules/papers/study/pipeline/cell.h"

#include <utility>

#include "common/setup/load.h"

namespace parley {

Cell MakeCell(v1::RunConfig written, std::vector<Problem>* problems) {
  Cell cell = {written.name(), written, std::move(written)};
  std::vector<Problem> found = CompleteRun(&cell.config);
  if (problems != nullptr) *problems = std::move(found);
  return cell;
}

void FillCellDefaults(v1::RunConfig* run) {
  if (!run->evaluation().has_every()) run->mutable_evaluation()->set_every(0);
  if (run->has_gossip()) return;
  if (!run->checkpoints().has_every() && !run->has_privacy()) {
    run->mutable_checkpoints()->set_every(0);
  }
  // Otherwise a run would wait forever for clients that have diverged.
  if (run->cohort().too_few() == v1::Cohort::TOO_FEW_UNSPECIFIED &&
      !run->aggregation().has_fed_buff()) {
    run->mutable_cohort()->set_too_few(v1::Cohort::FAIL);
  }
}

}  // namespace parley
