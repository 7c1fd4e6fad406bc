#include "tools/sim/failure_tally.h"

#include "absl/strings/str_format.h"
#include "common/report/conservation.h"

namespace parley {

void FailureTally::Add(const RoundReport& report, bool averaged) {
  ++rounds_;
  present_ = report.clients;
  missed_rounds_ += peers_ - present_;
  if (average_every_ > 0 && report.round % average_every_ == 0) {
    ++averages_;
    skipped_averages_ += !averaged;
  } else {
    used_edges_ += report.metrics.at(kUsedEdges);
    lost_edges_ += report.metrics.at(kLostEdges);
  }
}

std::string FailureTally::Summary() const {
  std::string text;
  if (averages_ < rounds_) {
    absl::StrAppendFormat(
        &text, "; %.0f of %.0f transfers between neighbours were lost",
        lost_edges_, lost_edges_ + used_edges_);
  }
  if (averages_ > 0) {
    absl::StrAppendFormat(&text, "; %d of %d exact averages were skipped",
                          skipped_averages_, averages_);
  }
  if (missed_rounds_ == 0) return text;
  absl::StrAppendFormat(&text,
                        "; peers were away for %d of their %d rounds, and the "
                        "final model averages %d of %d peers",
                        missed_rounds_, rounds_ * peers_, present_, peers_);
  return text;
}

}  // namespace parley
