#include "tools/shared/event_printer.h"

#include <cstdio>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "common/base/json.h"
#include "common/base/visible_text.h"

namespace parley {
namespace {

void PrintEvent(bool json, absl::string_view name, absl::string_view run,
                absl::string_view message, absl::string_view separator = ": ",
                Json object = Json::Object()) {
  const std::string text = VisibleText(message);
  object.Set("event", name).Set("message", text);
  if (!run.empty()) object.Set("run", run);
  std::fflush(stdout);  // Keeps the order if both go to one file.
  absl::FPrintF(stderr, "%s\n",
                json ? object.ToString() : absl::StrCat(name, separator, text));
}

}  // namespace

void EventPrinter::AddTo(Flags& flags) {
  flags.Add("events", &json, "",
            "Print warnings and progress to standard error as lines\n"
            "of JSON.");
}

void EventPrinter::Submitted(absl::string_view run) const {
  if (names_runs)
    PrintEvent(json, "submitted", run, absl::StrCat("run ", run), " ");
}

void EventPrinter::Waiting(absl::string_view run,
                           absl::string_view reason) const {
  PrintEvent(json, "waiting", run, absl::StrCat(run, ": ", reason));
}

void EventPrinter::Warn(const Warning& warning) const {
  Json object = Json::Object();
  object.Set("code", warning.code).Set("subject", warning.subject);
  PrintEvent(json, "warning", "", warning.text, ": ", std::move(object));
}

void EventPrinter::Progress(absl::string_view message) const {
  PrintEvent(json, "progress", "", message);
}

void EventPrinter::ConnectionChange(const WaitEvent& event) const {
  if (event.kind == WaitEvent::kDisconnected) {
    PrintEvent(json, "disconnected", event.status.run(), event.message);
  } else if (event.kind == WaitEvent::kReconnected) {
    PrintEvent(json, "reconnected", event.status.run(), event.message);
  }
}

}  // namespace parley
