// Clients of a secure sum under a coordinator whose every message a test
// writes.
#ifndef PARLEY_TESTS_UNIT_PRIVACY_SCRIPTED_SUM_H_
#define PARLEY_TESTS_UNIT_PRIVACY_SCRIPTED_SUM_H_

#include <map>
#include <memory>
#include <numeric>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "client/privacy/secure_client.h"
#include "common/base/status_macros.h"
#include "common/privacy/sum_names.h"
#include "server/aggregators/masked_aggregator.h"
#include "server/aggregators/tally_sum.h"

namespace parley {

// The certificate is "AUTHORITY NAME KEY", and a signature is a hash.
class FakeIdentity final : public Identity {
 public:
  FakeIdentity(const std::string& name, const std::string& key)
      : certificate_(absl::StrCat("ca ", name, " ", key)) {}

  absl::StatusOr<Signed> Sign(absl::string_view message) const override {
    return Signed{certificate_, Sha256(absl::StrCat(certificate_, message))};
  }
  absl::StatusOr<std::string> Verify(absl::string_view name,
                                     absl::string_view message,
                                     const Signed& proof) const override {
    const std::string prefix = absl::StrCat("ca ", name, " ");
    if (name == revoked || !proof.certificate.starts_with(prefix) ||
        proof.signature != Sha256(absl::StrCat(proof.certificate, message))) {
      return absl::UnauthenticatedError("wrong signature");
    }
    return proof.certificate.substr(prefix.size());
  }

  std::string revoked;  // A name that it does not trust.

 private:
  const std::string certificate_;
};

// Client i is named "ci". Its update is {i + 1, -0.5, 0}, and its weight is 1.
class ScriptedSum {
 public:
  using Indices = std::vector<uint32_t>;

  explicit ScriptedSum(uint32_t clients) : all(clients), setups(clients) {
    std::iota(all.begin(), all.end(), 0);
    config.mutable_model()->mutable_custom();
    config.mutable_limits()->set_max_weight(10);
    clients_.resize(clients);
    for (const uint32_t i : all) {
      const std::string name = absl::StrCat("c", i);
      setups[i] = {.client = name,
                   .identity = std::make_shared<FakeIdentity>(name, name),
                   .run = "run",
                   .run_id = 7};
      Restart(i);
    }
  }

  void Restart(uint32_t i) {
    clients_[i] = SecureClient::Create(setups[i]).value();
    clients_[i]->Configure(config, Spec());
  }
  SecureClient& client(uint32_t i) { return *clients_[i]; }

  static ParameterSpec Spec() {
    return ParameterSpec::Create(DType::kFloat32, {{"w", {3}}}).value();
  }

  absl::StatusOr<TaskOutput> Ask(uint32_t i, const v1::SecureTask& secure,
                                 float model = 0) {
    v1::Task task;
    task.set_kind(secure.has_mask() ? kind : v1::SECURE_SUM);
    task.set_question(question);
    task.mutable_task()->set_round(round);
    *task.mutable_secure() = secure;
    std::vector<ParameterVector> payloads;
    payloads.emplace_back(DType::kFloat32, 3).As<float>()[0] = model;
    return clients_[i]->Answer(task, payloads, [&](const NoiseSharing& noise) {
      noise_ids.insert(noise.sum);
      TaskOutput output;
      output.answer.set_weight(1);
      output.answer.set_local_steps(12);
      (*output.answer.mutable_scalars())["loss"] = i;
      (*output.answer.mutable_scalars())[i == 0 ? "rare" : "usual"] = 5;
      ParameterVector update(DType::kFloat32, 3);
      update.As<float>()[0] = static_cast<float>(i + 1) + drift;
      update.As<float>()[1] = -0.5;
      if (!question.empty()) {
        Tally sums;
        sums.SetCounts("rows", {rows});
        *output.answer.mutable_tally() = sums.ToProto();
        output.same_clients = true;
        output.series = "rounds";
        output.rows_hash = static_cast<uint64_t>(rows);
      }
      if (!evaluates) output.payloads.push_back({"model", std::move(update)});
      return output;
    });
  }

  // Starts a new sum of the first `size` clients, or of all.
  void NewRoster(uint32_t size = 0) {
    roster.Clear();
    inboxes.clear();
    masked.clear();
    confirmations_.clear();
    roster.set_size(size == 0 ? all.size() : size);
    shares.assign(roster.size(), {});
    v1::SecureTask task;
    task.set_wants_keys(true);
    for (uint32_t i = 0; i < roster.size(); ++i) {
      v1::Roster::Member& member = *roster.add_members();
      member.set_index(i);
      member.set_name(setups[i].client);
      *member.mutable_keys() = Ask(i, task).value().answer.secure().keys();
    }
  }

  absl::Status Deal(const Indices& dealers) {
    roster.set_id(RosterId(roster));
    dealers_ = dealers;
    for (const uint32_t i : dealers) {
      v1::SecureTask task;
      task.mutable_deal()->set_id(roster.id());
      task.mutable_deal()->set_size(roster.size());
      for (const uint32_t j : SumGraph::Of(roster).Around(i)) {
        *task.mutable_deal()->add_members() = Member(j);
      }
      PARLEY_ASSIGN_OR_RETURN(const TaskOutput output, Ask(i, task));
      for (const v1::Sealed& sealed : output.answer.secure().dealt()) {
        inboxes[sealed.peer()].emplace_back(sealed).set_peer(i);
      }
    }
    return absl::OkStatus();
  }

  absl::Status Mask(const Indices& clients, float model = 0) {
    for (const uint32_t i : clients) {
      v1::SecureTask task;
      v1::SecureTask::Mask& mask = *task.mutable_mask();
      mask.set_roster(roster.id());
      mask.set_purpose(purpose);
      mask.set_may_void(may_void);
      mask.mutable_shares()->Assign(inboxes[i].begin(), inboxes[i].end());
      *mask.add_scales() = scale;
      PARLEY_ASSIGN_OR_RETURN(TaskOutput output, Ask(i, task, model));
      masked[i] = std::move(output);
    }
    return absl::OkStatus();
  }

  // Tells `clients` that the sum has these survivors.
  absl::Status Confirm(const Indices& clients, const Indices& survivors) {
    for (const uint32_t i : clients) {
      v1::SecureTask task;
      *task.mutable_confirm() = ListFor(i, survivors);
      PARLEY_ASSIGN_OR_RETURN(const TaskOutput output, Ask(i, task));
      for (const v1::Sealed& sealed : output.answer.secure().confirmations()) {
        confirmations_[sealed.peer()].emplace_back(sealed).set_peer(i);
      }
    }
    return absl::OkStatus();
  }

  absl::Status Unmask(const Indices& clients, const Indices& survivors) {
    for (const uint32_t i : clients) {
      v1::SecureTask task;
      *task.mutable_unmask() = ListFor(i, survivors);
      PARLEY_ASSIGN_OR_RETURN(const TaskOutput output, Ask(i, task));
      for (const auto& share : output.answer.secure().shares()) {
        shares[share.owner()][i] = share.value();
      }
    }
    return absl::OkStatus();
  }

  // Returns the sum of the survivors' updates, and keeps its tally.
  absl::StatusOr<std::vector<double>> Open(const Indices& survivors) {
    v1::SealedSum sealed;
    *sealed.mutable_roster() = roster;
    sealed.mutable_dealers()->Assign(dealers_.begin(), dealers_.end());
    sealed.mutable_survivors()->Assign(survivors.begin(), survivors.end());
    sealed.set_binding(masked[survivors[0]].answer.secure().binding());
    sealed.add_payloads("model");
    MaskedSum sum({DType::kFloat32, 3, 1, {{0, 3, 0}}});
    MaskedAggregator aggregator(&sum, 0, nullptr);
    TallySum tallies;
    for (const uint32_t i : survivors) {
      aggregator.Accumulate({.answer = masked[i].answer,
                             .data = masked[i].payloads[0].values.data()});
      PARLEY_RETURN_IF_ERROR(tallies.Accumulate(masked[i].answer));
    }
    *sealed.mutable_tally() = tallies.Take().ToProto();
    PARLEY_ASSIGN_OR_RETURN(tally, sum.Open(sealed, shares));
    std::vector<double> values;
    const double factors[] = {0x1p-15};
    PARLEY_RETURN_IF_ERROR(aggregator.Report(
        {.factors = factors},
        [&](MergeRule, int64_t, absl::Span<const double> block) {
          values.assign(block.begin(), block.end());
        }));
    return values;
  }

  // Plays a whole honest sum.
  absl::StatusOr<std::vector<double>> Play(const Indices& survivors,
                                           float model = 0) {
    NewRoster();
    PARLEY_RETURN_IF_ERROR(Deal(all));
    PARLEY_RETURN_IF_ERROR(Mask(survivors, model));
    if (survivors != all) PARLEY_RETURN_IF_ERROR(Confirm(survivors, survivors));
    PARLEY_RETURN_IF_ERROR(Unmask(survivors, survivors));
    return Open(survivors);
  }

  v1::Roster::Member& Member(uint32_t i) {
    return *roster.mutable_members(static_cast<int>(i));
  }

  Indices all;
  std::vector<PrivacySetup> setups;
  v1::RunConfig config;
  int64_t round = 1;
  v1::TaskKind kind = v1::TRAIN;
  std::string question;  // If it is set, the results also count `rows`.
  int64_t rows = 300;
  float drift = 0;         // Changes every client's result.
  bool evaluates = false;  // The results have no update.
  bool may_void = false;
  std::string purpose = "train";
  v1::SumScale scale = ScaleFor(8, 200, DType::kFloat32);
  std::set<std::string> noise_ids;  // Each NoiseSharing::sum so far.
  v1::Roster roster;
  std::map<uint32_t, std::vector<v1::Sealed>> inboxes;
  std::map<uint32_t, TaskOutput> masked;
  std::vector<KeyShares> shares;
  Tally tally;

 private:
  v1::SecureTask::Survivors ListFor(uint32_t i, const Indices& survivors) {
    v1::SecureTask::Survivors list;
    list.set_roster(roster.id());
    const Indices around = SumGraph::Of(roster).Around(i);
    std::vector<std::string> names;
    for (const uint32_t j : survivors) {
      names.push_back(Member(j).name());
      if (std::ranges::binary_search(around, j)) list.add_members(j);
    }
    list.set_digest(NamesDigest(names));
    list.mutable_confirmations()->Assign(confirmations_[i].begin(),
                                         confirmations_[i].end());
    return list;
  }

  std::vector<std::unique_ptr<SecureClient>> clients_;
  Indices dealers_;
  std::map<uint32_t, std::vector<v1::Sealed>> confirmations_;
};

}  // namespace parley

#endif  // PARLEY_TESTS_UNIT_PRIVACY_SCRIPTED_SUM_H_
