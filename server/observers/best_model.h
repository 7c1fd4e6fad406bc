// Keeps the model of the best round so far in the run folder.
#ifndef PARLEY_SERVER_OBSERVERS_BEST_MODEL_H_
#define PARLEY_SERVER_OBSERVERS_BEST_MODEL_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "common/config/goals.h"
#include "common/files/safetensors.h"
#include "common/model/parameters.h"
#include "common/report/round_ranking.h"
#include "common/report/round_report.h"
#include "common/setup/model_notes.h"
#include "parley/v1/run.pb.h"

namespace parley {

// The best model as of the last checkpoint, which a resumed run continues with.
inline constexpr char kBestBeforeFile[] = "best-before.safetensors";

// Why a run that has been evaluated has no best model.
inline constexpr char kNoRanking[] =
    "no evaluation reported a loss or another measure that ranks the rounds; "
    "name a metric in checkpoints.best_by_metric";

// The prefix of the file's notes that hold measures, as in "parley_auc".
inline constexpr char kMeasureNotes[] = "parley_";

// Returns whether a run with a model of this spec keeps its best model.
bool KeepsBest(const v1::RunConfig& config, const ParameterSpec& spec);

// Call Take and best from one thread, and the others from one thread at a time.
class BestModel {
 public:
  // Resumes from the folder's best model of the first `committed` rounds.
  // `notes` are written to the file.
  BestModel(const v1::RunConfig& config, const std::string& folder,
            int64_t committed, FileNotes notes = {});

  // Records the round, and returns whether it is the best so far.
  bool Take(const RoundReport& report) { return ranking_.Add(report); }
  const BestRound& best() const { return ranking_.best(); }
  std::string Caveat() const { return ranking_.Caveat(); }

  // Returns the file system's errors. The file is durable only after Sync.
  absl::Status Write(const BestRound& best, const ParameterSpec& spec,
                     const ParameterVector& model);
  // Call Sync before writing a checkpoint, and Settle afterwards.
  absl::Status Sync();
  void Settle();

 private:
  const std::string path_, before_;
  const FileNotes notes_;
  RoundRanking ranking_;
  bool kept_before_ = false;  // Whether kBestBeforeFile is up to date.
  bool synced_ = true;
};

}  // namespace parley

#endif  // PARLEY_SERVER_OBSERVERS_BEST_MODEL_H_
