// Prints the results of `parley-client --check`.
#ifndef PARLEY_CLIENT_PROGRAM_CHECK_CHECK_REPORT_H_
#define PARLEY_CLIENT_PROGRAM_CHECK_CHECK_REPORT_H_

#include "absl/strings/string_view.h"

namespace parley {

// Writes each result to standard output at once. All text is escaped, because
// it may come from a server or a data file. Thread-compatible.
class CheckReport {
 public:
  void Heading(absl::string_view text);

  void Pass(absl::string_view check, absl::string_view finding);
  // The client can start, but some runs will not work or it may soon fail.
  void Warn(absl::string_view check, absl::string_view finding,
            absl::string_view remedy);
  void Fail(absl::string_view check, absl::string_view finding,
            absl::string_view remedy);
  void Skip(absl::string_view check, absl::string_view reason);

  // Reports all further failures as warnings.
  void TolerateFailures() { tolerates_ = true; }

  // Prints the summary, and returns the program's exit code.
  int Finish();

 private:
  int failures_ = 0;
  int warnings_ = 0;
  int skipped_ = 0;
  bool tolerates_ = false;
};

}  // namespace parley

#endif  // PARLEY_CLIENT_PROGRAM_CHECK_CHECK_REPORT_H_
