// Prints run files, and edits them while preserving their layout and comments.
#ifndef PARLEY_COMMON_CONFIG_RUN_TEXT_H_
#define PARLEY_COMMON_CONFIG_RUN_TEXT_H_

#include <string>

#include "absl/strings/string_view.h"
#include "parley/v1/run.pb.h"

namespace parley {

// A run file with what it leaves to defaults told apart.
struct WrittenRun {
  std::string text;  // of the file, without the overrides
  // What it says with them, and the run's name; paths are absolute.
  v1::RunConfig written;
  v1::RunConfig config;  // as LoadRunText returns it
};

// The run file that LoadRunText reads back as `config`.
std::string PrintRun(const v1::RunConfig& config);

// Returns the text of a run folder's file with today's names of its fields.
// Parley 0.6 and earlier wrote evaluation.test_set as `central`, and
// evaluation.held_out as `federated`.
std::string WithCurrentNames(absl::string_view text);

// Returns the run file `text`, minimally edited so that it parses as `config`.
// Falls back to PrintRun(config) if it cannot be edited in place.
std::string ChangeRunText(absl::string_view text, const v1::RunConfig& config);

// The files in a run folder that hold the output of PrintRun and PrintWritten.
inline constexpr char kRunFile[] = "run.textproto";
inline constexpr char kWrittenFile[] = "written.textproto";

// Returns the user's run file with overrides applied and paths made absolute,
// but without defaults.
inline std::string PrintWritten(const WrittenRun& run) {
  return ChangeRunText(run.text, run.written);
}

}  // namespace parley

#endif  // PARLEY_COMMON_CONFIG_RUN_TEXT_H_
