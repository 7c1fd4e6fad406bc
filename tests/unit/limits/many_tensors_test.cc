// A model with very many tensors, whose names alone are megabytes: from the run
// file to the update of a client.
#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/rpc/coordinator_client.h"
#include "client/session/session_driver.h"
#include "common/config/run_text.h"
#include "common/files/file_io.h"
#include "common/setup/load.h"
#include "common/wire/payload_source.h"
#include "common/wire/protocol.h"
#include "common/wire/spec.h"
#include "server/registry/welcome.h"
#include "server/round/update_check.h"
#include "server/rpc/server.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/files/files_testing.h"
#include "tests/unit/rpc/fake_coordinator.h"

namespace parley {
namespace {

constexpr int kTensors = 100'000;
constexpr int64_t kElements = 2 * kTensors;

class AddOne final : public Trainer {
 public:
  absl::StatusOr<TrainResult> Train(const TrainTask&,
                                    ParameterVector& parameters) override {
    for (float& x : parameters.As<float>()) ++x;
    return TrainResult{.examples = 1};
  }
  absl::StatusOr<TrainResult> Evaluate(const TrainTask&,
                                       const ParameterVector&) override {
    return absl::UnimplementedError("no rows");
  }
};

class ManyTensorsTest : public testing::Test {
 protected:
  ManyTensorsTest() {
    std::vector<TensorSpec> tensors;
    for (int i = 0; i < kTensors; ++i) {
      tensors.push_back(
          {absl::StrCat("model.layers.", i, ".experts.weight"), {2}});
    }
    spec_ = *ParameterSpec::Create(DType::kFloat32, std::move(tensors));
    config_.set_name("run");
    *config_.mutable_model()->mutable_custom()->mutable_spec() =
        SpecToProto(spec_);
    config_.mutable_model()->mutable_custom()->set_name("experts");
  }

  ParameterSpec spec_;
  v1::RunConfig config_;
};

TEST_F(ManyTensorsTest, TheirRunFileIsReadBack) {
  config_.mutable_stop()->set_rounds(1);
  config_.mutable_cohort()->set_min(1);
  config_.set_precision(v1::FLOAT32);
  const std::string path = NewPath("run.textproto");
  ASSERT_OK(ReplaceFile(path, PrintRun(config_)));
  ASSERT_OK_AND_ASSIGN(const v1::RunConfig read, LoadRunFile(path));
  EXPECT_EQ(read.model().custom().spec().tensors_size(), kTensors);
}

TEST_F(ManyTensorsTest, AClientTrainsThem) {
  const ParameterVector model(DType::kFloat32, kElements);
  FakeCoordinator coordinator;
  coordinator.make_source = [&](const v1::DownloadRequest& request) {
    return PayloadSource::Create(
        {{.elements = kElements, .data = model.data()}}, request.offset());
  };
  ASSERT_OK_AND_ASSIGN(const auto server,
                       RpcServer::Start({}, &coordinator, &coordinator));

  const std::unique_ptr<Clock> clock = MakeRealClock();
  ThreadPool control(1), work(1);
  CoordinatorClient transport{DialOptions()};
  SessionDriverOptions options;
  options.servers = {absl::StrCat("127.0.0.1:", server->port())};
  options.name = "ann";
  options.incarnation = 7;
  ASSERT_OK_AND_ASSIGN(
      const auto session,
      SessionDriver::Create(options, {&transport, clock.get(), &control, &work},
                            [](const v1::RunConfig&, std::optional<int32_t>)
                                -> absl::StatusOr<std::unique_ptr<Trainer>> {
                              return std::make_unique<AddOne>();
                            }));
  DoneStatus done;
  session->Start(done.callback());

  using Session = FakeCoordinator::Session;
  const Session joined = coordinator.Await(
      1, [](const Session& s) { return !s.messages.empty(); });
  const auto send = [&](v1::ServerMessage message) {
    message.set_run("run");
    message.set_term(1);
    joined.sink->Send(std::move(message));
  };
  send(MakeWelcome(config_, spec_, 42));
  v1::ServerMessage message;
  v1::Task& task = *message.mutable_task();
  task.mutable_task()->set_run("run");
  task.mutable_task()->set_term(1);
  task.mutable_task()->set_round(1);
  task.mutable_task()->set_client("ann");
  task.set_kind(v1::TRAIN);
  task.set_update_encoding(v1::ENCODING_FLOAT32);
  *task.add_payloads() = PayloadFor(kModelPayload, spec_, v1::ENCODING_FLOAT32);
  send(message);
  const Session trained = coordinator.Await(1, [](const Session& s) {
    return s.closed || s.messages.back().has_update_ready() ||
           s.messages.back().has_task_failed();
  });
  ASSERT_FALSE(trained.closed) << *trained.closed;
  ASSERT_TRUE(trained.messages.back().has_update_ready())
      << trained.messages.back().task_failed().reason();
  EXPECT_OK(CheckUpdate(trained.messages.back().update_ready(), task, spec_,
                        /*max_weight=*/1, {"model"}, 0));

  v1::ServerMessage over;
  over.mutable_goodbye()->set_run_over(true);
  send(over);
  EXPECT_OK(done.Await());
}

}  // namespace
}  // namespace parley
