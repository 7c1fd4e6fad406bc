// Who takes part in a round, how it is evaluated, when the run ends, and
// simulated faults.
#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "common/config/goals.h"
#include "common/features/descriptors/tables.h"
#include "common/wire/protocol.h"

namespace parley::features {
namespace {

static_assert(ReviewedForProperties(31));

constexpr Claim kWaitsForCohort = {
    kSynchronousRounds, "it says how a round waits for its selected clients"};
constexpr Claim kLeavesClientsOut = {
    kAllAnswers, "this setting lets a round end without some of them"};
constexpr Claim kSelectsSome = {kAllSelected,
                                "this setting selects only some clients"};
constexpr Claim kEndsEarly = {kUsableRounds, "it can end the run at any round"};
constexpr Claim kPicksRound = {kUsableRounds,
                               "it picks the best of all rounds"};
constexpr Claim kRanksInStep = {kPeersInStep,
                                "it compares the models of several rounds"};
constexpr Claim kRanksAverage = {kGlobalAverage,
                                 "it judges the average of all models"};
constexpr Claim kEvaluatesWhole = {kWholeModel, "it evaluates a whole model",
                                   "set data.held_out instead"};
constexpr Claim kEvaluatesAtClients = {kClientEvaluation,
                                       "it makes each client evaluate"};

// Whether the measure can only be computed from what clients count in their
// held-out rows.
bool NeedsClientCounts(const MeasureKind& kind, Run r) {
  return !kind.always && !EvaluatesCentrally(r) && !r.model().has_custom();
}

void DescribeCheckIn(Feature& feature) {
  static constexpr char kOtherDevices[] = "each round has other devices";
  static constexpr char kUnknownSize[] =
      "the size of a fleet is not known; set cohort.max instead";
  feature.removes =
      Claims{{kAllSelected, kOtherDevices}, {kAllAnswers, kOtherDevices}};
  feature.excludes = {
      {"cohort.fraction below 1", kUnknownSize},
      {"cohort.expected", kUnknownSize},
      {"cohort.min_to_continue", "every round waits for cohort.min devices"},
      {"aggregation.scaffold",
       "it needs a current control variate of every client, but a device may "
       "never return; use fed_avg"},
      {"model.trees", "its sites must stay connected for all levels of a tree"},
      {"describe", "the same sites must answer all of its questions"}};
}

void AddCohortFeatures(std::vector<Feature>& table) {
  // Gossip lets a run choose the clients' names, labels and minimum number.
  const google::protobuf::Descriptor& cohort = *v1::Cohort::descriptor();
  for (int i = 0; i < cohort.field_count(); ++i) {
    const google::protobuf::FieldDescriptor* const field = cohort.field(i);
    if (field->name() == "min") continue;
    if (field->name() == "clients" || field->name() == "label") continue;
    const auto is_set = [field](Run r) {
      const auto& reflection = *v1::Cohort::GetReflection();
      return field->is_repeated() ? reflection.FieldSize(r.cohort(), field) > 0
                                  : reflection.HasField(r.cohort(), field);
    };
    table.push_back(Constraint(
        {"cohort." + std::string(field->name()), is_set},
        {{kCoordinator, "it says how a coordinator fills its rounds"}}));
    if (field->name() == "min_to_continue") {
      table.back().needs = kNone;
      table.back().removes = Claims{kLeavesClientsOut};
    } else if (field->name() == "check_in_seconds") {
      DescribeCheckIn(table.back());
    }
  }
  table.insert(
      table.end(),
      {Constraint({"cohort.fraction",
                   [](Run r) {
                     return r.cohort().has_fraction() &&
                            r.cohort().fraction() < 1;
                   },
                   "below 1"},
                  {}, {kSelectsSome}),
       Constraint({"cohort.max", [](Run r) { return r.cohort().max() > 0; },
                   "above 0"},
                  {}, {kSelectsSome}),
       Constraint(
           {"cohort.over_selection",
            [](Run r) { return r.cohort().over_selection() > 0; }, "above 0"},
           {kWaitsForCohort}, {kLeavesClientsOut}),
       Constraint({"cohort.quorum",
                   [](Run r) {
                     return r.cohort().has_quorum() && r.cohort().quorum() < 1;
                   },
                   "below 1"},
                  {kWaitsForCohort}, {kLeavesClientsOut}),
       Constraint(
           {"cohort.too_few",
            [](Run r) { return r.cohort().too_few() == v1::Cohort::SKIP; },
            "SKIP"},
           {kWaitsForCohort}, {kLeavesClientsOut}),
       Constraint(
           {"cohort.too_few",
            [](Run r) { return r.cohort().too_few() == v1::Cohort::FAIL; },
            "FAIL"},
           {kWaitsForCohort}),
       Constraint(
           {"cohort.deadline_seconds",
            [](Run r) { return r.cohort().deadline_seconds() > 0; }, "above 0"},
           {kWaitsForCohort},
           {{kAllAnswers, "a deadline lets a round end without some of them",
             "remove it, or set cohort.too_few: FAIL", [](Run r) {
               return r.cohort().too_few() != v1::Cohort::FAIL;
             }}})});
}

void AddGoals(std::vector<Feature>& table) {
  for (const MeasureKind& kind : MeasureKinds()) {
    const std::string path = absl::StrCat("stop.", kind.name);
    const auto is_goal = [&kind](Run r) {
      return absl::c_linear_search(GoalsOf(r.stop()), &kind);
    };
    table.push_back(Constraint(
        {path, is_goal},
        {kEndsEarly, {kPeersInStep, "it stops all peers in the same round"}}));
    // Gossip peers have to stop by themselves, whatever the measure is.
    table.push_back(ClientOption(
        {path,
         [&kind, is_goal](Run r) {
           return (r.has_gossip() || NeedsClientCounts(kind, r)) && is_goal(r);
         },
         "as clients measure it"},
        {By::kProgram}));
  }
}

void AddFaults(std::vector<Feature>& table) {
  static constexpr char kFlipLabels[] = "use flip_labels";
  table.push_back(
      Constraint({"faults", [](Run r) { return r.has_faults(); }},
                 {{kTraining, "faulty clients misbehave in training"},
                  {kBuiltinTrainer, "only simulated clients can be made faulty",
                   "use a built-in or exported model"}}));
  for (const auto* field : ChoicesOf<v1::Faults>("kind")) {
    const int kind = field->number();
    if (kind == v1::Faults::kFlipLabels) continue;  // It changes no update.
    table.push_back(Constraint(
        {"faults." + std::string(field->name()),
         [kind](Run r) { return r.faults().kind_case() == kind; }},
        {{kModelUpdates, "it corrupts updates", kFlipLabels},
         {kNoiselessReports, "a faulty client would not clip its update",
          kFlipLabels},
         {kCurrentModel,
          "a faulty client must not train on from its corrupted update",
          kFlipLabels}}));
  }
}

}  // namespace

std::vector<Feature> RoundFeatures() {
  static constexpr char kEvaluatesOnce[] =
      "these clients evaluate once and do not train";
  std::vector<Feature> table = {
      {.setting = {"evaluation.only",
                   [](Run r) { return r.evaluation().only(); }},
       .needs = Claims{{kCoordinator, "it evaluates a coordinator's model"}},
       .removes =
           Claims{{kTraining, kEvaluatesOnce}, {kModelUpdates, kEvaluatesOnce}},
       // A custom model's clients choose the rows to evaluate on themselves.
       .capability = Capability{.by = By::kTrainer,
                                .when =
                                    [](Run r) {
                                      return r.evaluation().only() &&
                                             !r.model().has_custom();
                                    }},
       .sends = kNone,
       .keeps_state = kNone,
       .cost = kNone},

      {.setting = {"evaluation.custom",
                   [](Run r) { return r.evaluation().custom(); }},
       .needs = Claims{{kCoordinator, "it evaluates a coordinator's model"},
                       kEvaluatesWhole},
       .removes = kNone,
       .capability = kNone,
       .sends = kNone,
       .keeps_state = kNone,
       // In the memory that the coordinator shares with the script.
       .cost = Cost{.coordinator_vectors = 1}},

      Constraint({"evaluation.test_set",
                  [](Run r) { return r.evaluation().test_set(); }},
                 {kEvaluatesWhole}),
      Constraint({"data.held_out",
                  [](Run r) {
                    return r.evaluation().held_out() && r.data().held_out() > 0;
                  }},
                 {kEvaluatesAtClients}),
      Constraint({"evaluation.held_out",
                  [](Run r) {
                    return r.evaluation().held_out() &&
                           r.data().held_out() == 0;
                  }},
                 {kEvaluatesAtClients}),

      Constraint(
          {"round_values", [](Run r) { return !r.round_values().empty(); }},
          {{kCoordinator, "a coordinator sends them in each round"},
           {kAdjustableSteps, "they adjust the clients' steps"}}),

      Constraint({"stop.wall_seconds",
                  [](Run r) { return r.stop().wall_seconds() > 0; }},
                 {kEndsEarly}),
      Constraint(
          {"stop.patience", [](Run r) { return r.stop().has_patience(); }},
          {kRanksInStep,
           kRanksAverage,
           {kTraining, "it compares the evaluations of several rounds"},
           kEndsEarly}),

      Constraint({"checkpoints.keep",
                  [](Run r) { return r.checkpoints().has_keep(); }},
                 {{kCoordinator, "it counts a coordinator's checkpoints"}}),
      Constraint(
          {"checkpoints.withhold_final_model",
           [](Run r) { return r.checkpoints().withhold_final_model(); }},
          {{kCoordinator, "it keeps a coordinator's model from the sites"}}),
      Constraint(
          {"checkpoints.best", [](Run r) { return r.checkpoints().best(); }},
          {kPicksRound, kRanksInStep, kRanksAverage}),
      Constraint({"checkpoints.best_by_metric",
                  [](Run r) { return r.checkpoints().has_best_by_metric(); }},
                 {kPicksRound, kRanksInStep, kRanksAverage}),

      {.setting = {"checkpoints.best_by",
                   [](Run r) { return r.checkpoints().best_by() != 0; }},
       .needs = Claims{kPicksRound, kRanksInStep, kRanksAverage},
       .removes = kNone,
       .capability = Capability{.by = By::kProgram,
                                .when =
                                    [](Run r) {
                                      const MeasureKind* const by = BestBy(r);
                                      return by != nullptr &&
                                             NeedsClientCounts(*by, r);
                                    }},
       .sends = kNone,
       .keeps_state = kNone,
       .cost = kNone}};
  AddCohortFeatures(table);
  AddGoals(table);
  AddFaults(table);
  return table;
}

}  // namespace parley::features
