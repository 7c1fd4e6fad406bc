// Reports a command's progress on standard error, to people or to programs.
#ifndef PARLEY_TOOLS_SHARED_EVENT_PRINTER_H_
#define PARLEY_TOOLS_SHARED_EVENT_PRINTER_H_

#include "absl/strings/string_view.h"
#include "common/base/flags.h"
#include "common/base/warning.h"
#include "tools/shared/run_event.h"

namespace parley {

// Prints one line for each event. The Python and R packages read the JSON form,
// which docs/fits.md specifies.
struct EventPrinter {
  void AddTo(Flags& flags);  // Adds --events.

  void Submitted(absl::string_view run) const;
  void Waiting(absl::string_view run, absl::string_view reason) const;
  void Warn(const Warning& warning) const;
  void Progress(absl::string_view message) const;
  // Prints the loss and the return of the coordinator, and no other event.
  void ConnectionChange(const WaitEvent& event) const;

  bool json = false;
  bool names_runs = true;  // If it is false, Submitted prints nothing.
};

}  // namespace parley

#endif  // PARLEY_TOOLS_SHARED_EVENT_PRINTER_H_
