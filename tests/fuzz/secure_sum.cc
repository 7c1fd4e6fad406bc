// The real coordinator and four real clients of a secure run, with the secure
// sum's part of their messages and of the stored sum distorted.
#include <deque>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "client/privacy/secure_client.h"
#include "client/tasks/failure_marks.h"
#include "common/base/log.h"
#include "common/features/client_features.h"
#include "common/features/pooled_answer.h"
#include "common/measures/model_measures.h"
#include "common/setup/load.h"
#include "common/wire/checksum.h"
#include "common/wire/protocol.h"
#include "common/wire/spec.h"
#include "server/aggregators/masked_aggregator.h"
#include "server/algorithms/programs.h"
#include "server/algorithms/secure/opening.h"
#include "server/store/sealed_sum_file.h"
#include "tests/fuzz/memory_file.h"
#include "tests/fuzz/tape.h"
#include "tests/fuzz/target.h"

namespace parley {
namespace {

class SecureFuzzWorld {
 public:
  explicit SecureFuzzWorld(Tape* tape)
      : tape_(*tape),
        options_(Options()),
        machine_(options_, MakeProgram),
        sum_(SumLayoutOf(options_.config, options_.spec)) {}

  // Returns whether the run has finished.
  bool Play() {
    events_.emplace_back(event::Ready{});
    for (SessionId session = 1; session <= 4; ++session) Join(session);
    absl::Time now = absl::UnixEpoch();
    for (int i = 0; i < 300 && !events_.empty(); ++i) {
      RoundEvent event = std::move(events_.front());
      events_.pop_front();
      for (RoundEffect& effect : machine_.Step(std::move(event), now)) {
        if (auto* end = std::get_if<effect::EndRun>(&effect)) {
          return end->state == v1::FINISHED;
        }
        std::visit([this](auto& e) { On(e); }, effect);
      }
      if (!events_.empty()) continue;
      now += absl::Seconds(10);
      events_.emplace_back(event::TimerFired{});
    }
    return false;
  }

 private:
  static RoundMachineOptions Options() {
    static const auto& config = *new v1::RunConfig(
        LoadRunText("model { softmax {} features: 1 classes: 2 } "
                    "local { gd {} step_size { initial: 1 } } "
                    "data { held_out: 0.5 } cohort { min: 4 quorum: 0.7 } "
                    "limits { lease_seconds: 86400 } stop { rounds: 2 } "
                    "privacy { secure_sum {} }",
                    "run.textproto")
            .value());
    RoundMachineOptions options;
    options.config = config;
    options.run = "run";
    options.token_key = "key";
    options.spec = ParameterSpec::Create(DType::kFloat32, {{"w", {4}}}).value();
    return options;
  }

  void Join(SessionId session) {
    const std::string name = absl::StrCat("c", session);
    clients_.push_back(SecureClient::Create({.client = name}).value());
    clients_.back()->Configure(options_.config, options_.spec);
    v1::ClientMessage message;
    v1::Register& hello = *message.mutable_register_();
    hello.set_protocol_version(kProtocolVersion);
    hello.set_name(name);
    hello.set_incarnation(session);
    hello.add_encodings(v1::ENCODING_FLOAT32);
    hello.add_kinds(v1::TRAIN);
    hello.add_kinds(v1::EVALUATE);
    hello.add_features(kInlineFeature);
    for (const std::string& one : ClientFeatureNames()) hello.add_features(one);
    events_.emplace_back(event::SessionOpened{session, {}});
    events_.emplace_back(event::MessageReceived{session, std::move(message)});
  }

  static TaskOutput Result(const v1::Task& task) {
    TaskOutput output;
    output.answer.set_weight(2);
    (*output.answer.mutable_scalars())["loss"] = 0.5;
    if (task.kind() == v1::TRAIN) {
      output.payloads.push_back({kModelPayload, {DType::kFloat32, 4}});
      output.payloads[0].values.As<float>()[1] = 3;
      return output;
    }
    const float probabilities[] = {0.25, 0.75};
    const float label = 1;
    ModelMeasures measures;
    measures.Add(Predictions<float>{1, 2, probabilities, &label, &label});
    (*output.answer.mutable_blobs())[kMeasuresBlob] = measures.ToBytes();
    return output;
  }

  void On(effect::Send& e) {
    if (!e.message.has_task()) return;
    v1::Task& task = *e.message.mutable_task();
    tape_.Distort(task.mutable_secure());
    std::vector<ParameterVector> model;
    model.emplace_back(DType::kFloat32, 4).As<float>()[0] =
        static_cast<float>(task.model_version());
    auto output = clients_[e.session - 1]->Answer(
        task, model, [&](const NoiseSharing&) { return Result(task); });
    v1::ClientMessage message;
    message.set_run("run");
    message.set_term(1);
    if (!output.ok()) {
      *message.mutable_task_failed()->mutable_task() = task.task();
      message.mutable_task_failed()->set_keys_lost(
          HasMark(output.status(), kKeysLostMark));
    } else {
      v1::UpdateReady& answer = *message.mutable_update_ready();
      answer = std::move(output->answer);
      tape_.Distort(answer.mutable_secure());
      tape_.Distort(answer.mutable_tally());
      *answer.mutable_task() = task.task();
      answer.set_contributors(1);
      answer.set_base_version(task.model_version());
      for (const NamedPayload& sent : output->payloads) {
        v1::Payload& payload = *answer.add_payloads();
        payload = PayloadFor(sent.name, options_.spec, v1::ENCODING_FLOAT32);
        payload.set_masked(true);
        answer.add_chunks()->set_data(sent.values.data(), 16);
        aggregator_.Accumulate({.answer = answer, .data = sent.values.data()});
      }
    }
    events_.emplace_back(event::MessageReceived{e.session, std::move(message)});
  }
  void On(effect::StageChunks& e) {
    events_.emplace_back(event::ChunksStaged{e.update, {}, 16, 16});
  }
  void On(effect::Aggregate& e) {
    const auto ignore = [](MergeRule, int64_t, absl::Span<const double>) {};
    PARLEY_CHECK(aggregator_.Report({.factors = e.factors}, ignore).ok());
    events_.emplace_back(event::Aggregated{{}, static_cast<uint64_t>(e.round)});
  }
  void On(effect::OpenSum& e) {
    events_.emplace_back(event::SumDone{sum_.Open(e.sum, e.shares)});
  }
  // A stored sum that can be read must be safe to ask about.
  void On(effect::SealSum& e) {
    events_.emplace_back(event::SumDone{});
    tape_.Distort(&e.sum);
    const std::string head = e.sum.SerializeAsString();
    const uint64_t header[] = {head.size(), Checksum(head)};
    const MemoryFile file(absl::StrCat(
        "PRLYSUM1",
        absl::string_view(reinterpret_cast<const char*>(header), 16), head));
    const auto sum = ReadSealedSum(*FileReader::Open(file.path()).value());
    if (!sum.ok()) return;
    const Opening opening(*sum);
    for (const std::string& name : SurvivorsOf(*sum)) opening.RequestFor(name);
    PARLEY_CHECK(!opening.HasAllShares());
  }
  template <typename Effect>
  void On(Effect&) {}

  Tape& tape_;
  const RoundMachineOptions options_;
  RoundMachine machine_;
  MaskedSum sum_;
  MaskedAggregator aggregator_{&sum_, 0, nullptr};
  std::vector<std::unique_ptr<SecureClient>> clients_;
  std::deque<RoundEvent> events_;
};

}  // namespace

PARLEY_FUZZ(secure_sum) {
  Tape tape(input);
  const bool honest = input.find_first_not_of('\0') == absl::string_view::npos;
  const bool finished = SecureFuzzWorld(&tape).Play();
  PARLEY_CHECK(finished || !honest);
}

}  // namespace parley
