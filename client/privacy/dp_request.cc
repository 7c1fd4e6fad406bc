#include "client/privacy/dp_request.h"

#include <cmath>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "common/features/dp_plan.h"
#include "common/features/run_gossip.h"
#include "common/privacy/accountant.h"
#include "common/privacy/crypto.h"
#include "google/protobuf/io/coded_stream.h"
#include "google/protobuf/io/zero_copy_stream_impl_lite.h"

namespace parley {
namespace {

// Shortens a coordinator's text, but not within a UTF-8 character.
std::string ForLedger(const std::string& text) {
  size_t size = 256;
  while (size > 0 && size < text.size() && (text[size] & 0xC0) == 0x80) --size;
  return text.substr(0, size);
}

// The coordinator may not have validated the configuration.
absl::Status CheckDpRanges(const v1::RunConfig& config) {
  const v1::Dp& dp = config.privacy().dp();
  const v1::LocalAlgorithm& local = config.local();
  const auto within = [](auto value, double low, double high) {
    const auto number = static_cast<double>(value);
    return number >= low && number <= high;
  };
  constexpr int kMaxOrders = 256;  // Ledgers choose among fewer.
  const v1::Sgd& sgd = local.sgd();
  const bool steps = local.has_gd() ? local.gd().steps() >= 1
                                    : sgd.batch_size() >= 1 &&
                                          (sgd.has_epochs() ? sgd.epochs() > 0
                                                            : sgd.steps() >= 1);
  const std::pair<const char*, bool> rules[] = {
      {"privacy.dp.epsilon", within(dp.epsilon(), 0.01, 1000)},
      {"privacy.dp.delta", within(dp.delta(), 1e-12, 0.01)},
      {"privacy.dp.clip_norm", within(dp.clip_norm(), 1e-9, 1e9)},
      {"privacy.dp.rows", !dp.has_rows() || within(dp.rows(), 1, 1e9)},
      {"privacy.dp.rounds_per_client",
       !dp.has_rounds_per_client() || dp.rounds_per_client() >= 1},
      {"privacy.dp.survey_share", within(dp.survey_share(), 0, 0.9)},
      {"privacy.dp.evaluation_share",
       !config.evaluation().held_out() ||
           within(dp.evaluation_share(), 0.001, 0.9)},
      {"privacy.dp.max_loss",
       !dp.has_max_loss() || within(dp.max_loss(), 1e-9, 1e30)},
      {"privacy.dp.target",
       !dp.has_target() || (within(dp.target().deviation(), 1e-9, 1e15) &&
                            within(dp.target().mean(), -1e30, 1e30))},
      {"privacy.dp.renyi_orders",
       dp.renyi_orders_size() <= kMaxOrders &&
           absl::c_all_of(dp.renyi_orders(),
                          [&](int32_t order) {
                            return within(order, 2, kMaxRenyiOrder);
                          })},
      {"evaluation.every", within(config.evaluation().every(), 0, 1e9)},
      {"stop.rounds", within(config.stop().rounds(), 1, 1e9)},
      {"local",
       steps || !ProtectsRows(config) || !WorkloadOf(config).samples_rows}};
  for (const auto& [path, valid] : rules) {
    if (valid) continue;
    return absl::InvalidArgumentError(absl::StrCat(
        "this client cannot plan the run's noise: ", path, " is out of range"));
  }
  return absl::OkStatus();
}

// Returns a plan that has its run and unit, but nothing to send.
v1::LedgerPlan EmptyPlan(const PrivacySetup& setup,
                         const v1::RunConfig& config) {
  v1::LedgerPlan plan;
  v1::LedgerRun& run = *plan.mutable_run();
  run.set_client(setup.client);
  run.set_name(ForLedger(setup.run));
  run.set_id(setup.run_id);
  run.set_submitted_by(ForLedger(setup.submitted_by));
  plan.set_per_client(!ProtectsRows(config));
  if (!plan.per_client()) {
    plan.set_unit_column(ForLedger(config.privacy().dp().unit_column()));
  }
  plan.set_steps(1);
  plan.set_sampling_rate(1);
  return plan;
}

}  // namespace

Ledger::Options LedgerOptionsOf(const PrivacySetup& setup) {
  constexpr double kDeltaWithoutLimit = 1e-5;
  const v1::Site& site = setup.site;
  Ledger::Options options;
  if (!setup.state_folder.empty()) {
    options.path =
        absl::StrCat(setup.state_folder, "/", setup.client, kLedgerSuffix);
  }
  if (!site.ledger().empty()) {
    options.client_path = std::exchange(options.path, site.ledger());
    options.state_folder = setup.state_folder;
  }
  options.budget.set_max_epsilon(site.max_epsilon());
  options.budget.set_delta(site.has_delta() ? site.delta()
                                            : kDeltaWithoutLimit);
  if (site.has_max_epsilon()) {
    options.budget.set_unit_column(ForLedger(site.unit_column()));
  }
  return options;
}

std::optional<PrivacySetup> DatasetSetupOf(const PrivacySetup& setup) {
  if (setup.site.dataset().empty()) return std::nullopt;
  const v1::SiteDataset& dataset = setup.site.dataset(0);
  const v1::Site& limits = dataset.limits();
  if (limits.ledger().empty() && setup.state_folder.empty()) {
    return std::nullopt;
  }
  PrivacySetup own = setup;
  own.site = limits;
  *own.site.mutable_secure_sum() = setup.site.secure_sum();
  if (setup.site.has_max_local_steps()) {
    own.site.set_max_local_steps(setup.site.max_local_steps());
  }
  if (!setup.state_folder.empty()) {
    absl::StrAppend(&own.state_folder, "/", kDatasetsFolder, "/",
                    dataset.name());
  }
  return own;
}

absl::StatusOr<LedgerRequest> RequestOf(const PrivacySetup& setup,
                                        const v1::RunConfig& config,
                                        Stage stage) {
  const bool survey = stage != Stage::kRounds;
  PARLEY_RETURN_IF_ERROR(CheckDpRanges(config));
  const v1::Dp& dp = config.privacy().dp();
  const bool secure = config.privacy().has_secure_sum();
  const SurveyBudget share = SurveyBudgetOf(config);
  v1::LedgerPlan rounds = EmptyPlan(setup, config);
  const bool composed =
      share.epsilon > 0 &&
      (survey ? stage == Stage::kComposedSurvey : dp.compose_survey());
  rounds.set_epsilon(dp.epsilon() - (composed ? 0 : share.epsilon));
  rounds.set_delta(dp.delta() - (composed ? 0 : share.delta));
  const bool estimated = survey && !composed && LacksDpRows(config);
  if (survey && composed) {
    // The coordinator will keep the rounds within this Gaussian mechanism. For
    // another unit, sampled rounds may cost a quarter more than it does.
    const bool other_unit =
        config.local().has_sgd() && !rounds.per_client() &&
        rounds.unit_column() != ForLedger(setup.site.unit_column());
    rounds.set_updates(1);
    rounds.set_noise_multiplier(1 / share.rounds_mu /
                                std::sqrt(other_unit ? 1.25 : 1));
  } else if (estimated) {
    // One Gaussian mechanism stands in for the rounds.
    rounds.set_updates(1);
    rounds.set_noise_multiplier(
        CalibrateNoise({GaussianSteps()}, rounds.epsilon(), rounds.delta()));
  } else {
    PARLEY_ASSIGN_OR_RETURN(const DpPlan plan, PlanDp(config));
    rounds.set_shares_noise(plan.shares_noise ||
                            (secure && plan.evaluations > 0));
    rounds.set_updates(plan.updates);
    rounds.set_steps(plan.steps);
    rounds.set_sampling_rate(plan.sampling_rate);
    rounds.set_noise_multiplier(plan.noise_multiplier);
    rounds.set_evaluations(plan.evaluations);
    rounds.set_evaluation_noise_multiplier(plan.evaluation_noise_multiplier);
  }
  if (!survey || share.epsilon == 0) return LedgerRequest{std::move(rounds)};
  if (!(share.delta > 0 && std::isfinite(share.noise_multiplier))) {
    return absl::InvalidArgumentError(
        "no noise meets the survey's budget; raise privacy.dp.survey_share");
  }
  v1::LedgerPlan questions = EmptyPlan(setup, config);
  questions.set_epsilon(composed ? dp.epsilon() : share.epsilon);
  questions.set_delta(composed ? dp.delta() : share.delta);
  if (composed) {
    questions.set_rounds_mu(share.rounds_mu);
    questions.set_rounds_slack(share.rounds_slack);
  }
  questions.set_shares_noise(secure);
  questions.set_survey_noise_multiplier(share.noise_multiplier);
  return LedgerRequest{std::move(questions), std::move(rounds), estimated};
}

std::string SettingsDigest(const PrivacySetup& setup, v1::RunConfig config,
                           absl::string_view model_file) {
  const int64_t rounds = config.stop().rounds();
  config.clear_stop();
  config.clear_limits();
  config.clear_checkpoints();
  config.clear_tags();
  config.clear_cohort();
  ClearNeutralGossipSettings(config);
  if (config.model().has_exported()) {
    config.mutable_model()->mutable_exported()->clear_path();
  }
  std::string bytes;
  {
    google::protobuf::io::StringOutputStream stream(&bytes);
    google::protobuf::io::CodedOutputStream coded(&stream);
    coded.SetSerializationDeterministic(true);
    (void)config.SerializeToCodedStream(&coded);
  }
  // Later releases keep this text, so that an upgraded client can repeat an
  // answer for free. An answer that comes out otherwise is drawn anew.
  constexpr char kFirstRelease[] = "0.3.0";
  return Transcript("parley dp settings")
      .Add(kFirstRelease)
      .Add(setup.client)
      .Add(setup.run)
      .Add(setup.run_id)
      .Add(rounds)
      .Add(bytes)
      .Add(model_file)
      .Digest();
}

}  // namespace parley
