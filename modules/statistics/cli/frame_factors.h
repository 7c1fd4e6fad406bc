// The categorical columns of the data frames that Python and R pass as files.
#ifndef PARLEY_MODULES_STATISTICS_CLI_FRAME_FACTORS_H_
#define PARLEY_MODULES_STATISTICS_CLI_FRAME_FACTORS_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/base/flags.h"
#include "parley/v1/run.pb.h"
#include "tools/shared/event_printer.h"

namespace parley {

// A CSV file cannot say that a column is a factor, so derived columns do. Sites
// get an ordinary run, in which each name is derived once and each level is
// declared.
class FrameFactors {
 public:
  // Adds the hidden flag --factors FILE. This object must outlive `flags`.
  void AddTo(Flags& flags) {
    flags.Add("factors", &path_, "FILE", /*help=*/"");
  }

  // Puts the declarations before data.derive, and warns if the run or `formula`
  // compares a factor with a level that it lacks.
  //
  // The file has a JSON list of objects with `name`, `levels` and `declare`. If
  // the last is null, the factor is declared unless the run only tests its
  // labels: a model keeps the declaration, which makes the levels that new data
  // add missing.
  absl::Status Declare(const std::string& formula, const EventPrinter& events,
                       v1::RunConfig& config);

  // Declares the levels that earlier models name, since new data may lack them.
  // `own` is the run's data before it got those models.
  void AddLevelsOfModels(const v1::Data& own, v1::RunConfig& config) const;

 private:
  // The levels of each declared factor. Those are the first of data.derive.
  std::vector<std::vector<std::string>> levels_;
  std::string path_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_CLI_FRAME_FACTORS_H_
