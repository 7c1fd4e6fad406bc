#include "common/wire/protocol_version.h"

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "common/base/flags.h"
#include "common/base/printable.h"
#include "common/wire/protocol.h"

namespace parley {
namespace {

// Parley 0.6 and earlier spoke this version, and stated it only in sessions.
constexpr uint32_t kUnstatedProtocol = 1;
constexpr char kUnstatedSoftware[] = "Parley 0.6 or earlier";

}  // namespace

std::string UserAgent() {
  return absl::StrCat("parley/", kVersion, " parley-protocol/",
                      kProtocolVersion);
}

absl::Status CheckProtocol(absl::string_view other, uint32_t protocol,
                           absl::string_view software, absl::string_view own) {
  if (protocol == kProtocolVersion) return absl::OkStatus();
  const std::string theirs =
      software.empty() ? "another release" : Printable(software, 80);
  const std::string ours = absl::StrCat("Parley ", kVersion);
  const std::string advice =
      protocol < kProtocolVersion
          ? absl::StrCat("install ", ours, " for ", other)
          : absl::StrCat("upgrade ", own, ", or install ", ours, " for ",
                         other);
  return absl::FailedPreconditionError(absl::StrCat(
      other, " runs ", theirs, " (protocol ", protocol, "), but ", own,
      " runs ", ours, " (protocol ", kProtocolVersion, "): ", advice));
}

absl::Status CheckUserAgent(absl::string_view user_agent) {
  uint32_t protocol = kUnstatedProtocol;
  std::string software = kUnstatedSoftware;
  for (absl::string_view word : absl::StrSplit(user_agent, ' ')) {
    if (absl::ConsumePrefix(&word, "parley/")) {
      software = absl::StrCat("Parley ", word);
    } else if (absl::ConsumePrefix(&word, "parley-protocol/") &&
               !absl::SimpleAtoi(word, &protocol)) {
      protocol = 0;
    }
  }
  return CheckProtocol("the caller", protocol, software, "the coordinator");
}

absl::Status UnversionedCoordinator() {
  return CheckProtocol("the coordinator", kUnstatedProtocol, kUnstatedSoftware,
                       "this program");
}

}  // namespace parley
