// The message about gossip neighbours to which a peer has no link.
#ifndef PARLEY_CLIENT_PROGRAM_UNREACHABLE_TEXT_H_
#define PARLEY_CLIENT_PROGRAM_UNREACHABLE_TEXT_H_

#include <string>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "client/gossip/gossip_events.h"
#include "common/base/printable.h"

namespace parley {

// Returns what is wrong and how to fix it, or "" if all neighbours are linked.
// `address_of` returns the address at which a peer is dialled.
inline std::string UnreachableText(
    const gossip_effect::Unreachable& report,
    absl::FunctionRef<std::string(const std::string& name)> address_of) {
  if (report.neighbours.empty()) return "";
  const gossip_effect::Unreachable::Neighbour& first = report.neighbours[0];
  std::string text = absl::StrCat("cannot reach its neighbour ", first.name,
                                  " at ", Printable(address_of(first.name)),
                                  " (", Printable(first.error, 420), ")");
  for (size_t i = 1; i < report.neighbours.size(); ++i) {
    absl::StrAppend(&text, ", nor ", report.neighbours[i].name);
  }
  return absl::StrCat(
      text,
      ", and has not been reached in turn, so exchanges would be skipped and "
      "the final average could fail; one of two neighbours must be able to "
      "connect to the other");
}

}  // namespace parley

#endif  // PARLEY_CLIENT_PROGRAM_UNREACHABLE_TEXT_H_
