// Local methods and optimizers, and personal models.
#include "absl/strings/str_cat.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "common/features/client_state.h"
#include "common/features/descriptors/tables.h"
#include "common/model/lbfgs.h"
#include "common/wire/protocol.h"

namespace parley::features {
namespace {

// With local.newton, the other fields of `local` are either refused for that
// reason or, in a run that only evaluates, never read.
bool WithoutNewton(Run r) { return !r.local().has_newton(); }

bool TrainsFromSums(Run r) {
  return WorkloadOf(r).answers == Workload::Answers::kSums &&
         !r.evaluation().only();
}

constexpr Claim kChangesSteps = {kGradientSteps, "it modifies gradient steps"};

std::string PersonalModel(const Request& request) {
  if (!request.trains || DescribesOnly(request.run)) return "";
  return absl::StrCat(
      request.run.personal().has_ditto() ? "The personal model stays here"
                                         : "The personal layers stay here",
      request.run.data().held_out() > 0
          ? ". Evaluations include the personal model's results."
          : ".");
}

std::string SentClassShares(const Request& request) {
  return request.trains ? "The share of each class in the training rows." : "";
}

Feature ClassWeights(Setting setting, Claims needs) {
  needs.push_back({kBuiltinLoss, "it changes the loss", "", WithoutNewton});
  return {.setting = std::move(setting),
          .needs = std::move(needs),
          .removes = Claims{{kEqualRows, "class weights make rows unequal"}},
          .capability = Capability{By::kTrainer},
          .sends = kNone,
          .keeps_state = kNone,
          .cost = kNone};
}

Feature PersonalLayers(Setting setting) {
  return {
      .setting = std::move(setting),
      .needs = Claims{{kBuiltinTrainer, "it marks tensors of Parley's models",
                       "give those tensors the rule LOCAL in "
                       "model.custom.merge instead"}},
      .removes = Claims{{kWholeModel,
                         "with personal layers the coordinator has no "
                         "whole model"}},
      .capability = Capability{By::kTrainer},
      .sends = Disclosures{{Topic::kPersonal, PersonalModel}},
      .keeps_state = VersionsPersonalLayers,
      .cost = kNone};
}

}  // namespace

static_assert(ReviewedForProperties(31));

std::vector<Feature> LocalFeatures() {
  static constexpr char kOwnLoss[] = "it needs each client's own loss";
  static constexpr char kOtherSchedule[] =
      "use another schedule, such as over_steps";
  static constexpr char kExactGradients[] =
      "it needs the exact gradient of all rows in each round";
  static constexpr char kPlainDescent[] =
      "it is defined only for plain gradient descent";
  return {
      Constraint({"local.sgd", [](Run r) { return r.local().has_sgd(); }}, {},
                 {{kFullGradient, "sgd steps on batches", "use local.gd"}}),

      Constraint({"local.exact_prox",
                  [](Run r) { return r.local().has_exact_prox(); }},
                 {{kEqualRows, "it solves the unweighted problem"}},
                 {{kGradientSteps, "exact_prox takes no gradient steps",
                   "use gd or sgd"}}),

      Constraint(
          {"local.step_size", [](Run r) { return r.local().has_step_size(); }},
          {{kGradientSteps, "it scales gradient steps"}}),

      Constraint({"local.step_size.over_steps",
                  [](Run r) { return r.local().step_size().has_over_steps(); }},
                 {}),

      Constraint(
          {"local.step_size.loss_normalised",
           [](Run r) { return r.local().step_size().has_loss_normalised(); }},
          {{kCoordinator, "it needs the global loss", kOtherSchedule},
           {kIndividualUpdates, kOwnLoss, kOtherSchedule},
           {kNoiselessReports, kOwnLoss, kOtherSchedule},
           {kCurrentModel, kNeedsPreviousRound},
           {kWeightedMean,
            "it averages the clients' losses with the weights of their updates",
            "use fed_avg or uniform"},
           {kPlainSteps, kPlainDescent, "", WithoutNewton},
           {kFullGradient, kPlainDescent, "", WithoutNewton},
           {kEqualRows, "it is defined only for the unweighted loss", "",
            WithoutNewton}}),

      {.setting = {"local.lbfgs", [](Run r) { return r.local().has_lbfgs(); }},
       .needs = Claims{{kGradientSteps, kExactGradients},
                       {kPlainSteps, kExactGradients},
                       {kFullGradient, kExactGradients},
                       {kWholeModel, kExactGradients},
                       {kNoiselessReports, kExactGradients},
                       {kExactNumbers, kExactGradients},
                       {kAllSelected, kExactGradients},
                       {kAllAnswers, kExactGradients},
                       {kSynchronousRounds, kExactGradients},
                       {kCurrentModel, kNeedsPreviousRound}},
       .removes = Claims{{kAdjustableSteps, "L-BFGS chooses its own steps"},
                         {kDownloadEncoding, "L-BFGS needs the exact model"}},
       .capability = Capability{By::kProgram},
       .sends = kNone,
       .keeps_state = kNone,
       .cost = Cost{.coordinator_vectors = Lbfgs::kVectors + 1},
       .excludes = {{"personal", "its step size suits only the shared model"},
                    {"faults", "one wrong gradient spoils all later steps"}}},

      {.setting = {"local.momentum",
                   [](Run r) { return r.local().momentum() != 0; }},
       .needs = Claims{kChangesSteps},
       .removes =
           Claims{{kPlainSteps, "momentum adds earlier gradients to a step"},
                  {kLinearSteps,
                   "this run has both local.momentum and local.proximal",
                   "remove one of these two",
                   [](Run r) { return r.local().proximal() != 0; }}},
       .capability = kNone,
       .sends = kNone,
       .keeps_state = kNone,
       .cost = Cost{.client_models = 1},
       .excludes = {{"local.adam_w",
                     "AdamW has its own momentum; use adam_w.beta1 instead",
                     WithoutNewton}}},

      {.setting = {"local.adam_w",
                   [](Run r) { return r.local().has_adam_w(); }},
       .needs = Claims{kChangesSteps},
       .removes = Claims{{kPlainSteps, "AdamW rescales each coordinate"},
                         {kLinearSteps, "AdamW rescales each coordinate"}},
       .capability = Capability{By::kTrainer},
       .sends = kNone,
       .keeps_state = kNone,
       .cost = Cost{.client_models = 2}},

      {.setting = {"local.proximal",
                   [](Run r) { return r.local().proximal() != 0; }},
       .needs = Claims{kChangesSteps},
       .removes = Claims{{kPlainSteps, "a proximal term pulls each step back"}},
       .capability = kNone,
       .sends = kNone,
       .keeps_state = kNone,
       .cost = Cost{.client_models = 1}},

      {.setting = {"local.clip_norm",
                   [](Run r) { return r.local().has_clip_norm(); }},
       .needs = Claims{kChangesSteps},
       .removes = Claims{{kPlainSteps, "clipping shortens some steps"}},
       .capability = Capability{By::kTrainer},
       .sends = kNone,
       .keeps_state = kNone,
       .cost = kNone},

      Constraint({"local.weight_decay",
                  [](Run r) { return r.local().weight_decay() != 0; }},
                 {{kGradientSteps, "it modifies gradient steps",
                   "remove it (an exact fit has local.newton.ridge instead)"}},
                 {{kFullGradient, "weight decay adds to the gradient"}}),

      ClassWeights({"local.class_weight",
                    [](Run r) { return r.local().class_weight() != 0; }},
                   // Even with data.train, a client that has its own data
                   // counts its own rows.
                   {{kRawRows, "one row would change the weights of all others",
                     "list the weights in local.class_weights"}}),
      ClassWeights({"local.class_weights",
                    [](Run r) { return r.local().class_weights_size() > 0; }},
                   {}),

      {.setting = {"local.pooled_classes",
                   [](Run r) { return r.local().pooled_classes(); }},
       .needs = Claims{{kModelUpdates, "it concerns local training"},
                       {kNoiselessReports, "it sends exact class counts"},
                       {kSynchronousRounds, "it pools one round's counts"}},
       .removes = kNone,
       .capability = kNone,
       .sends = Disclosures{{Topic::kStrategy, SentClassShares}},
       .keeps_state = kNone,
       .cost = kNone},

      {.setting = {"local.keep_optimizer_state",
                   [](Run r) { return r.local().keep_optimizer_state(); }},
       .needs =
           Claims{{kCoordinator, "a coordinator must name the state to keep",
                   "use the momentum of the gossip algorithm, which lasts "
                   "across rounds"},
                  {kCarriedState, "a round starts from an earlier state"}},
       .removes = Claims{{kLinearSteps,
                          "a kept state carries gradients into later rounds"}},
       .capability =
           Capability{
               .by = By::kTrainer,
               .advice =
                   "; in Python, use parley.torch.client, or remove the "
                   "setting and keep your optimizer's state in task.state"},
       .sends = kNone,
       .keeps_state = Always,
       .cost = kNone},

      {.setting = {"personal", [](Run r) { return r.has_personal(); }},
       .needs =
           Claims{
               {kCoordinator,
                "it adds personal models to a coordinator's shared one"},
               {kTraining, "personal models belong to the run that trains them",
                "use `parley evaluate` on a saved one"},
               {kGradientSteps, "clients train their personal models",
                "set local.newton.intercept_per_site to give each site "
                "its own intercept",
                [](Run r) {
                  return !WithoutNewton(r) && !r.evaluation().only();
                }},
               {kGradientSteps, "clients train their personal models", "",
                TrainsFromSums},
               {kRawRows, "it trains personal models without noise"}},
       .removes = kNone,
       .capability = kNone,
       .sends = kNone,
       .keeps_state = kNone,
       .cost = kNone,
       .excludes = {{"aggregation.scaffold",
                     "if one client loses its state, SCAFFOLD resets the state "
                     "of all, which would discard their personal models"}}},

      PersonalLayers({"personal.tensors",
                      [](Run r) { return !r.personal().tensors().empty(); }}),
      PersonalLayers({"personal.batch_norm",
                      [](Run r) { return r.personal().batch_norm(); }}),

      {.setting = {"personal.ditto",
                   [](Run r) { return r.personal().has_ditto(); }},
       .needs =
           Claims{{kWholeModel,
                   "its personal model is a whole one, pulled towards the "
                   "shared model"},
                  {kBuiltinTrainer, "it adds a pull to each step",
                   "in Python, train a second model and keep it in task.state"},
                  {kGradientSteps, "the personal model needs gradient steps"}},
       .removes = kNone,
       .capability = Capability{By::kTrainer},
       .sends = Disclosures{{Topic::kPersonal, PersonalModel}},
       .keeps_state = Always,
       .cost = Cost{.client_models = 1, .trained_models = 1},
       .excludes = {{"local.step_size.loss_normalised",
                     "that step size suits only the shared model"}}}};
}

}  // namespace parley::features
