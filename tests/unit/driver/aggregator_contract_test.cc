// What Aggregator promises, for each implementation.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <bit>
#include <cstring>
#include <deque>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "common/base/stop_signals.h"
#include "common/bridge/bridge.h"
#include "server/aggregators/masked_aggregator.h"
#include "server/aggregators/script_aggregator.h"
#include "server/aggregators/strategy_aggregator.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

constexpr int64_t kContractElements = 5000;  // Several blocks and a remainder.

// Answers a bridge's calls of `aggregate` with the mean of the trained models,
// until the bridge is closed.
void ServeMeans(int socket) {
  while (true) {
    uint32_t size = 0;
    std::array<int, 4> memory = {};
    iovec into = {&size, sizeof(size)};
    std::vector<char> control(CMSG_SPACE(sizeof(memory)));
    msghdr message = {};
    message.msg_iov = &into;
    message.msg_iovlen = 1;
    message.msg_control = control.data();
    message.msg_controllen = control.size();
    if (recvmsg(socket, &message, MSG_WAITALL) <= 0) return;
    const cmsghdr* const header = CMSG_FIRSTHDR(&message);
    if (header == nullptr) FAIL() << "the request has no file descriptors";
    std::memcpy(memory.data(), CMSG_DATA(header), sizeof(memory));
    std::string bytes(size, '\0');
    ASSERT_EQ(recv(socket, bytes.data(), size, MSG_WAITALL), size);
    v1::BridgeRequest request;
    ASSERT_TRUE(request.ParseFromString(bytes));

    const int count = request.aggregate().updates_size();
    constexpr int64_t kBytes = kContractElements * sizeof(double);
    std::vector<double> trained(kContractElements), mean(kContractElements);
    for (int k = 1; k <= count; ++k) {
      ASSERT_EQ(pread(memory[0], trained.data(), kBytes, k * kBytes), kBytes);
      for (size_t i = 0; i < mean.size(); ++i) mean[i] += trained[i];
    }
    for (double& value : mean) value /= count;
    ASSERT_EQ(pwrite(memory[1], mean.data(), kBytes, 0), kBytes);
    for (const int descriptor : memory) close(descriptor);

    v1::BridgeReply reply;
    reply.mutable_result();
    size = static_cast<uint32_t>(reply.ByteSizeLong());
    bytes.assign(reinterpret_cast<const char*>(&size), sizeof(size));
    bytes += reply.SerializeAsString();
    ASSERT_EQ(write(socket, bytes.data(), bytes.size()), std::ssize(bytes));
  }
}

// The updates have equal weights and lie symmetrically, so that every
// implementation computes their mean exactly.
class AggregatorContractTest : public ::testing::TestWithParam<std::string> {
 protected:
  void SetUp() override {
    answer_.set_weight(1);
    std::ranges::fill(model_.As<double>(), 100);
    v1::Aggregation config;
    if (GetParam() == "Median") {
      config.mutable_median();
    } else {
      config.mutable_fed_avg();
    }
    if (GetParam() == "ScriptWithFullStep")
      config.mutable_plain()->set_step_size(1);
    strategy_ = *MakeStrategy(config);
    if (GetParam() == "Masked") {
      aggregator_ = std::make_unique<MaskedAggregator>(&sum_, 0, &pool_);
    } else if (GetParam().starts_with("Script")) {
      std::array<int, 2> ends = {};
      ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, ends.data()), 0);
      bridge_ = *Bridge::Create(ends[0]);
      script_ = std::jthread([socket = ends[1]] {
        ServeMeans(socket);
        close(socket);
      });
      aggregator_ = std::make_unique<ScriptAggregator>(
          *ScriptFunctions::Create(bridge_.get(), spec_, &pool_), config,
          strategy_.get(), spec_, &pool_);
    } else {
      aggregator_ =
          std::make_unique<StrategyAggregator>(strategy_.get(), spec_, &pool_);
    }
  }

  // Accumulates the change slope·i of each element i.
  void Accumulate(int64_t slope) {
    std::vector<double>& update = updates_.emplace_back();
    for (int64_t i = 0; i < kContractElements; ++i) {
      update.push_back(GetParam() == "Masked" ? std::bit_cast<double>(slope * i)
                                              : static_cast<double>(slope * i));
    }
    aggregator_->Accumulate({answer_, v1::ENCODING_FLOAT64,
                             reinterpret_cast<const char*>(update.data())});
  }

  // Settles if that is allowed, and then spoils the updates' memory.
  void SettleIfAllowed() {
    if (!aggregator_->settles()) return;
    aggregator_->Settle();
    for (std::vector<double>& update : updates_) std::ranges::fill(update, 1e9);
  }

  // Expects that the report of `count` updates changes each element i once, by
  // slope·i. The sink modifies the model, as ModelStore's does.
  void ExpectReport(int count, int64_t slope) {
    const absl::Span<double> model = model_.As<double>();
    std::vector<double> expected(model.begin(), model.end());
    for (int64_t i = 0; i < kContractElements; ++i)
      expected[i] += static_cast<double>(slope * i);
    std::vector<int> visits(kContractElements);
    const auto apply = [&](MergeRule rule, int64_t begin,
                           absl::Span<const double> block) {
      for (size_t i = 0; i < block.size(); ++i) {
        double& value = model[begin + i];
        value = rule == MergeRule::kCopy ? block[i] : value + block[i];
        ++visits[begin + i];
      }
    };
    const double factors[] = {1.0 / count};
    ASSERT_OK(aggregator_->Report({1, &model_, factors}, apply));
    EXPECT_THAT(visits, ::testing::Each(1));
    EXPECT_EQ(std::vector<double>(model.begin(), model.end()), expected);
  }

  StopSignals signals_;
  const ParameterSpec spec_ = *ParameterSpec::Create(
      DType::kFloat64, {{"w", {kContractElements - 3}}, {"b", {3}}});
  ParameterVector model_{DType::kFloat64, kContractElements};
  v1::UpdateReady answer_;
  std::deque<std::vector<double>> updates_;
  ThreadPool pool_{2};
  MaskedSum sum_{SumLayout{
      DType::kFloat64, kContractElements, 1, {{0, kContractElements, 0}}}};
  std::jthread script_;  // It ends when bridge_ is destroyed.
  std::unique_ptr<Bridge> bridge_;
  std::unique_ptr<Strategy> strategy_;
  std::unique_ptr<Aggregator> aggregator_;
};

TEST_P(AggregatorContractTest, ReportsEachElementOnce) {
  for (const int64_t slope : {-1, 2, 4, 7}) Accumulate(slope);
  ExpectReport(4, 3);
}

TEST_P(AggregatorContractTest, SettledUpdatesCountWithoutTheirMemory) {
  for (const int64_t slope : {-1, 2, 4}) {
    Accumulate(slope);
    SettleIfAllowed();
  }
  Accumulate(7);
  ExpectReport(4, 3);
}

TEST_P(AggregatorContractTest, IsEmptyAfterReport) {
  Accumulate(9);
  SettleIfAllowed();
  ExpectReport(1, 9);
  Accumulate(-2);
  SettleIfAllowed();
  ExpectReport(1, -2);
}

TEST_P(AggregatorContractTest, IsEmptyAfterReset) {
  Accumulate(9);
  SettleIfAllowed();
  Accumulate(5);
  aggregator_->Reset();
  Accumulate(-2);
  SettleIfAllowed();
  ExpectReport(1, -2);
}

INSTANTIATE_TEST_SUITE_P(All, AggregatorContractTest,
                         ::testing::Values("Mean", "Median", "Masked", "Script",
                                           "ScriptWithFullStep"),
                         [](const auto& test) { return test.param; });

}  // namespace
}  // namespace parley
