// The model of the best round so far, in the run's folder.
#ifndef PARLEY_SERVER_OBSERVERS_BEST_MODEL_H_
#define PARLEY_SERVER_OBSERVERS_BEST_MODEL_H_

#include <cstdint>
#include <map>
#include <string>

#include "absl/status/status.h"
#include "common/config/goals.h"
#include "common/config/model_notes.h"
#include "common/files/safetensors.h"
#include "common/model/parameters.h"
#include "common/report/round_report.h"
#include "parley/v1/run.pb.h"

namespace parley {

inline constexpr char kBestFile[] = "best.safetensors";
// The best one of the last checkpoint, while there is a better one: a run that
// is taken up again from there goes on with it.
inline constexpr char kBestBeforeFile[] = "best-before.safetensors";

// Notes of the file (FileNotes): kRoundNote, and how good it is: "parley_loss",
// "parley_auc", ... for each measure of a run file.
inline constexpr char kMeasureNotes[] = "parley_";

struct BestRound {
  int64_t round = 0;                         // none
  std::map<std::string, double> found = {};  // finite
  // The measure that ranks rounds first; null means the loss.
  const MeasureKind* by = nullptr;
};

// "round 12 (accuracy 0.9134)".
std::string ToText(const BestRound& best);

// Whether the run keeps a best model, which is of `spec`.
bool KeepsBest(const v1::RunConfig& config, const ParameterSpec& spec);

// Take and best are for one thread, the rest for one at a time.
class BestModel {
 public:
  // Goes on with what the folder has of the first `committed` rounds. `notes`
  // go into the file. `by`: as BestRound.
  BestModel(std::string folder, int64_t committed, FileNotes notes = {},
            const MeasureKind* by = nullptr);

  // Whether the round is the best so far.
  bool Take(const RoundReport& report);
  const BestRound& best() const { return best_; }

  // Any code of the file system. On the disk after Sync: a power failure before
  // it costs rounds that are run again.
  absl::Status Write(const BestRound& best, const ParameterSpec& spec,
                     const ParameterVector& model);
  // Before a checkpoint, and once it is there.
  absl::Status Sync();
  void Settle();

 private:
  const std::string path_, before_;
  const FileNotes notes_;
  BestRound best_;
  bool kept_before_ = false;  // what the last checkpoint needs
  bool synced_ = true;
};

}  // namespace parley

#endif  // PARLEY_SERVER_OBSERVERS_BEST_MODEL_H_
