#include "client/session/machine/peer_outbox.h"

#include <gtest/gtest.h>

#include "client/gossip/peer_report.h"

namespace parley {
namespace {

TEST(PeerOutboxTest, TellsAThousandRoundsASecond) {
  v1::PeerReport report;
  report.mutable_sent_sketch()->Resize(kMixingSketchNumbers, 1);
  report.mutable_mixed_sketch()->Resize(kMixingSketchNumbers, 1);
  report.mutable_model_sketch()->Resize(kModelSketchNumbers, 1);
  PeerOutbox outbox;
  for (size_t i = 0; i < PeerOutbox::kMaxReports; ++i) outbox.Add(report);
  int messages = 0, rounds = 0;
  for (absl::Time now; now < absl::FromUnixSeconds(1); now = outbox.next_at()) {
    const v1::ClientMessage message = outbox.Next(now).value();
    EXPECT_LT(message.ByteSizeLong(), 1 << 20);
    ++messages;
    rounds += message.peer_reports().report_size();
  }
  EXPECT_LT(messages, 20);
  EXPECT_GE(rounds, 1000);
}

}  // namespace
}  // namespace parley
