// Chains of coded steps, from the coordinator's history to a client's model.
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "client/tasks/failure_marks.h"
#include "client/tasks/held_model.h"
#include "common/wire/coded_payload.h"
#include "common/wire/inline_chunks.h"
#include "server/aggregators/step_coder.h"
#include "server/round/model_history.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

std::vector<int64_t> VersionsIn(const SharedBytes& chain) {
  std::vector<int64_t> versions;
  const auto steps = ParseChain(chain.bytes);
  EXPECT_OK(steps);
  for (const CodedStep& step : steps.value_or(std::vector<CodedStep>())) {
    versions.push_back(step.version);
  }
  return versions;
}

TEST(ModelHistory, KeepsHalfAModelOfSteps) {
  ModelHistory history(/*version=*/4, /*model_bytes=*/600);
  Client client;
  client.name = "a";
  EXPECT_FALSE(history.BaseOf(client));
  history.SetHeld(client, 4);
  EXPECT_TRUE(history.ChainSince(4).bytes.empty());
  const std::string step(100 - kStepHeaderBytes, 'x');
  for (const int64_t version : {5, 7, 8}) history.Add({version, step});
  EXPECT_EQ(history.BaseOf(client), 4);
  const SharedBytes in_use = history.ChainSince(4);
  EXPECT_EQ(VersionsIn(history.ChainSince(6)), (std::vector<int64_t>{7, 8}));

  history.Add({9, step});
  EXPECT_FALSE(history.BaseOf(client));
  EXPECT_EQ(VersionsIn(history.ChainSince(5)), (std::vector<int64_t>{7, 8, 9}));
  EXPECT_EQ(VersionsIn(in_use), (std::vector<int64_t>{5, 7, 8}));

  history.SetHeld(client, 9);
  ++client.incarnation;
  EXPECT_FALSE(history.BaseOf(client));
}

TEST(ModelHistory, OffersNoChainThatIsTooLongOrAsLargeAsTheModel) {
  ModelHistory history(/*version=*/0, /*model_bytes=*/100'000);
  const Client client;
  history.SetHeld(client, 0);
  for (int64_t version = 1; version <= 65; ++version) {
    EXPECT_TRUE(history.BaseOf(client));
    history.Add({version, "x"});
  }
  EXPECT_FALSE(history.BaseOf(client));
  EXPECT_EQ(VersionsIn(history.ChainSince(1)).size(), kMaxChainSteps);

  history.SetHeld(client, 65);
  history.Add({66, std::string(60'000, 'x')});
  EXPECT_EQ(history.BaseOf(client), 65);
  history.SetHeld(client, 66);
  history.Add({67, std::string(100'000, 'x')});
  EXPECT_FALSE(history.BaseOf(client));
}

TEST(ModelHistory, AssumesTheStartUntilAProcessReportsItMissing) {
  ModelHistory history(/*version=*/0, /*model_bytes=*/600,
                       /*clients_derive_start=*/true);
  const std::string step(100 - kStepHeaderBytes, 'x');
  Client client;
  EXPECT_EQ(history.BaseOf(client), 0);
  history.ForgetHeld(client);
  for (const int64_t version : {1, 2, 3}) history.Add({version, step});
  EXPECT_FALSE(history.BaseOf(client));
  ++client.incarnation;
  EXPECT_EQ(history.BaseOf(client), 0);
  history.Add({4, step});
  EXPECT_FALSE(history.BaseOf(client));

  const ModelHistory resumed(/*version=*/1, /*model_bytes=*/600,
                             /*clients_derive_start=*/true);
  EXPECT_FALSE(resumed.BaseOf(client));
}

TEST(ParseChain, RefusesMalformedChains) {
  std::string chain;
  AppendStep({2, "abc"}, chain);
  for (size_t size = 1; size < chain.size(); ++size) {
    EXPECT_FALSE(ParseChain(chain.substr(0, size)).ok()) << size;
  }
  EXPECT_FALSE(ParseChain(chain + chain).ok());
  for (int64_t version = 3; version <= 65; ++version) {
    AppendStep({version, ""}, chain);
  }
  EXPECT_OK(ParseChain(chain));
  AppendStep({66, ""}, chain);
  EXPECT_FALSE(ParseChain(chain).ok());
}

TEST(CodedChunks, ResumeAtAnyByte) {
  const auto bytes = std::make_shared<std::string>("coded bytes");
  const SharedBytes all = {bytes, *bytes};
  CodedSink sink(bytes->size());
  ASSERT_OK_AND_ASSIGN(
      const auto front,
      CodedSource::Create({bytes, all.bytes.substr(0, 3)}, /*offset=*/0));
  EXPECT_FALSE(WriteAll(ReadAll(*front), sink).ok());
  ASSERT_OK_AND_ASSIGN(const auto rest,
                       CodedSource::Create(all, sink.bytes().size()));
  EXPECT_OK(WriteAll(ReadAll(*rest), sink));
  EXPECT_EQ(sink.bytes(), *bytes);
  EXPECT_FALSE(CodedSource::Create(all, bytes->size() + 1).ok());
}

class HeldModelTest : public ::testing::Test {
 protected:
  HeldModelTest() { held_.Replace(Task(), model_); }

  // Advances the coordinator's model by one version.
  void Step() {
    coder_.BeforeStep(model_);
    float change = static_cast<float>(++version_);
    for (float& x : model_.As<float>()) x += change *= -0.999F;
    AppendStep({version_, coder_.AfterStep(model_).value_or("")}, chain_);
  }
  v1::Task Task() const {
    v1::Task task;
    task.set_model_version(version_);
    task.set_model_hash(model_.Hash());
    task.add_payloads()->set_coded(true);
    return task;
  }
  absl::Status Advance(const v1::Task& task) {
    const auto model = held_.Advance(task, chain_, spares_);
    if (model.ok()) {
      EXPECT_EQ(model->Hash(), model_.Hash());
    }
    return model.status();
  }

  const Codec codec_{*ParameterSpec::Create(DType::kFloat32, {{"w", {2000}}}),
                     /*ratio=*/10};
  ParameterVector model_{DType::kFloat32, 2000};
  int64_t version_ = 0;
  std::string chain_;
  StepCoder coder_{codec_};
  HeldModel held_{codec_};
  SpareVectors spares_;
};

TEST_F(HeldModelTest, SkipsTheStepsThatItHasApplied) {
  for (int i = 0; i < 3; ++i) {
    Step();
    EXPECT_OK(Advance(Task()));
  }
}

TEST_F(HeldModelTest, NeedsTheWholeModelAfterAWrongHash) {
  Step();
  v1::Task other = Task();
  other.set_model_hash(other.model_hash() + 1);
  EXPECT_TRUE(HasMark(Advance(other), kModelMissingMark));
  EXPECT_TRUE(HasMark(Advance(Task()), kModelMissingMark));
  held_.Replace(Task(), model_);
  Step();
  EXPECT_OK(Advance(Task()));
}

TEST_F(HeldModelTest, UsesADerivedStartOnlyIfItLeadsToTheModel) {
  Step();
  const auto advance_from = [this](float first) {
    HeldModel held(codec_, [first] {
      ParameterVector start(DType::kFloat32, 2000);
      start.As<float>()[0] = first;
      return start;
    });
    return held.Advance(Task(), chain_, spares_).status();
  };
  EXPECT_OK(advance_from(0));
  EXPECT_TRUE(HasMark(advance_from(1), kModelMissingMark));
  HeldModel unable(codec_, [] { return absl::NotFoundError("no runtime"); });
  EXPECT_TRUE(HasMark(unable.Advance(Task(), chain_, spares_).status(),
                      kModelMissingMark));
}

TEST_F(HeldModelTest, RefusesAMalformedStep) {
  AppendStep({++version_, "garbage"}, chain_);
  EXPECT_TRUE(absl::IsInvalidArgument(Advance(Task())));
}

}  // namespace
}  // namespace parley
