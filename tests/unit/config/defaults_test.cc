// Goes through all that a run file can leave out, so that a field that is added
// without a default fails here: it would read as 0.
#include "common/config/defaults.h"

#include <map>
#include <string>

#include "common/config/ranges.h"
#include "parley/v1/run.pb.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/config/run_fields.h"

namespace parley {
namespace {

// What it means where these are not there, after FillDefaults too.
std::map<std::string, const char*> MeansSomething() {
  constexpr char kAsData[] = "as data.train has it (StateFacts)";
  constexpr char kRequired[] = "an error of rules.cc";
  constexpr char kAsFile[] = "as the file shows";
  constexpr char kYearFirst[] = "dates begin with the year, or are refused";
  constexpr char kRefused[] = "a strategy must not have it";
  constexpr char kSquare[] = "as square as the peers allow";
  constexpr char kNoStop[] = "the run does not end for it";
  return {{"model.kind", kRequired},
          {"model.features", kAsData},
          {"wire.compress.direction", "BOTH"},
          {"model.classes", kAsData},
          {"model.cnn.channels", kAsData},
          {"model.cnn.height", kAsData},
          {"model.cnn.width", kAsData},
          {"model.embedding_mlp.vocabulary", "the classes"},
          {"model.custom.merge[0].rule", kRequired},
          {"data.train.kind", kRequired},
          {"data.train.libsvm.features", "the highest index in the file"},
          {"data.train.libsvm.zero_based", kAsFile},
          {"data.train.csv.separator", kAsFile},
          {"data.train.csv.totals", kAsFile},
          {"data.train.csv.decimal_comma", kAsFile},
          {"data.train.csv.header", "there is one, unless it seems to be data"},
          {"data.held_out_by_content", "chosen when the run begins"},
          {"data.train.csv.dates", kYearFirst},
          {"data.test.csv.dates", kYearFirst},
          {"data.test.libsvm.zero_based", kAsFile},
          {"data.test.csv.separator", kAsFile},
          {"data.test.csv.totals", kAsFile},
          {"data.test.csv.decimal_comma", kAsFile},
          {"data.test.csv.header", "there is one, unless it seems to be data"},
          {"data.train.regression.true_models", "one"},
          {"data.test.regression.true_models", "one"},
          {"diagnostics.average_direction.probe.regression.true_models", "one"},
          {"data.prepare.column[0].kind", "as the clients' data shows"},
          {"data.prepare.column[0].number.clip", "as it is"},
          {"data.prepare.column[0].number.low", "the column is measured"},
          {"data.prepare.column[0].number.high", "the column is measured"},
          {"study.prepare[0].kind", "as in data.prepare.column"},
          {"study.prepare[0].number.clip", "as in data.prepare.column"},
          {"study.prepare[0].number.low", "as in data.prepare.column"},
          {"study.prepare[0].number.high", "as in data.prepare.column"},
          {"privacy.dp.rows", "from data.train, or from the survey"},
          {"privacy.dp.rounds_per_client", "stop.rounds"},
          {"privacy.dp.compose_survey", "decided by the survey"},
          {"privacy.dp.max_loss", "MaxUnitLoss knows it"},
          {"privacy.dp.target.mean", "from the survey"},
          {"privacy.dp.target.deviation", "from the survey"},
          {"data.prepare.prepared[0].kind", kRequired},
          {"data.prepare.prepared[0].number.low", "as it is"},
          {"data.prepare.prepared[0].number.high", "as it is"},
          {"data.by_name", "a run gets it when it begins (StateFacts)"},
          {"data.test.kind", kRequired},
          {"data.test.libsvm.features", "those of data.train"},
          {"diagnostics.average_direction.every", "per_decade says when"},
          {"diagnostics.average_direction.probe.kind", kRequired},
          {"diagnostics.average_direction.probe.libsvm.features", kAsData},
          {"diagnostics.average_direction.probe.libsvm.zero_based", kAsFile},
          {"diagnostics.average_direction.probe.csv.separator", kAsFile},
          {"diagnostics.average_direction.probe.csv.totals", kAsFile},
          {"diagnostics.average_direction.probe.csv.decimal_comma", kAsFile},
          {"diagnostics.average_direction.probe.csv.header", kAsFile},
          {"diagnostics.average_direction.probe.csv.dates", kYearFirst},
          {"local.kind", kRequired},
          {"local.class_weight", "all classes count alike"},
          {"local.newton.hazards_test", "there is no test"},
          {"local.newton.lacking", "the fit fails"},
          {"describe.validation.horizon", "all follow-up counts"},
          {"local.clip_norm", "gradients stay as long as they are"},
          {"aggregation.q_fed_avg.lipschitz", "1 / local.step_size.initial"},
          {"aggregation.max_update_norm", "updates are not bounded"},
          {"aggregation.custom.spec.dtype", kRefused},
          {"aggregation.custom.spec.tensors[0].merge", kRefused},
          {"aggregation.custom.merge[0].rule", kRefused},
          {"cohort.min_to_continue", "the quorum or half, after a wait"},
          {"cohort.too_few", "waits for a minute, goes on with half"},
          {"stop.accuracy", kNoStop},
          {"stop.loss", kNoStop},
          {"stop.balanced_accuracy", kNoStop},
          {"stop.f1", kNoStop},
          {"stop.auc", kNoStop},
          {"stop.average_precision", kNoStop},
          {"stop.ece", kNoStop},
          {"stop.brier", kNoStop},
          {"stop.rmse", kNoStop},
          {"stop.mae", kNoStop},
          {"stop.r2", kNoStop},
          {"stop.patience", kNoStop},
          {"data.images.shorter_side", "the whole picture is resized"},
          {"evaluation.measures", "more is measured than loss and accuracy"},
          {"checkpoints.best", "it is kept of models up to 64 MiB"},
          {"checkpoints.best_by", "the loss"},
          {"checkpoints.best_by_held_out", "there is nothing to choose from"},
          {"correct_drift", "the run is of a kind that does not"},
          {"local.pooled_classes", "there are no counts to pool"},
          {"gossip.leave_out_outliers", "the peers exchange no sizes"},
          {"loop.stall_seconds", "two minutes, or the round's deadline"},
          {"limits.unfit_seconds", "a day"},
          {"gossip.weights", "equal, with a warning if the sizes differ"},
          {"gossip.evaluate_average", "only if the run needs it"},
          {"gossip.clipped_gossip.radius", "it adapts"},
          {"aggregation.schedule.kind", "there is only the warm-up"},
          {"gossip.choco.compress.direction", "gossip has no directions"},
          {"faults.kind", kRequired},
          {"gossip.topology.grid.rows", kSquare},
          {"gossip.topology.torus.rows", kSquare}};
}

// A run with the message that has the path's last field, and its defaults.
v1::RunConfig FilledWith(const FieldPath& path) {
  v1::RunConfig config;
  config.mutable_data()->mutable_train();  // or there is nothing to deal out
  HolderOf(path, &config);
  FillDefaults(&config);
  return config;
}

// Whether FillDefaults has a say: not in lists, texts and messages, nor in
// plain numbers, whose default is 0.
bool HasDefault(const FieldDescriptor& field) {
  if (field.is_repeated() || field.real_containing_oneof() != nullptr) {
    return false;
  }
  return field.cpp_type() == FieldDescriptor::CPPTYPE_ENUM ||
         (field.has_presence() &&
          field.cpp_type() != FieldDescriptor::CPPTYPE_MESSAGE &&
          field.cpp_type() != FieldDescriptor::CPPTYPE_STRING);
}

class DefaultsTest : public testing::Test {
 protected:
  // Of a field, or a oneof, that FillDefaults left unset.
  void ExpectMeaning(const std::string& name) {
    EXPECT_EQ(unset_.erase(name), 1u)
        << name
        << " has no default: state one in its option `setting`, or say "
           "here what it means that it is not there";
  }

  std::map<std::string, const char*> unset_ = MeansSomething();
};

TEST_F(DefaultsTest, EveryFieldHasOneOrMeansSomethingUnset) {
  int fields = 0;
  for (const FieldPath& path : AllFields()) {
    const FieldDescriptor& field = *path.back();
    if (HasDefault(field)) {
      ++fields;
      v1::RunConfig config = FilledWith(path);
      const Message& message = *HolderOf(path, &config);
      const std::optional<Range> range = FindRange(field);
      if (!message.GetReflection()->HasField(message, &field) &&
          !(range.has_value() && range->required)) {
        ExpectMeaning(NameOf(path));
      }
    }
    if (field.message_type() == nullptr) continue;
    for (int i = 0; i < field.message_type()->real_oneof_decl_count(); ++i) {
      const auto* oneof = field.message_type()->oneof_decl(i);
      FieldPath arm = path;
      arm.push_back(oneof->field(0));
      v1::RunConfig config = FilledWith(arm);
      const Message& message = *HolderOf(arm, &config);
      if (!message.GetReflection()->HasOneof(message, oneof)) {
        ExpectMeaning(NameOf(path) + "." + std::string(oneof->name()));
      }
    }
  }
  EXPECT_GT(fields, 60);
  for (const auto& [name, meaning] : unset_) {
    ADD_FAILURE() << name << " is never unset, but is said to mean " << meaning;
  }
}

TEST_F(DefaultsTest, AllAreInTheirRange) {
  for (const FieldPath& path : AllFields()) {
    std::vector<Problem> problems;
    CheckRanges(FilledWith(path), "", &problems);
    for (const Problem& problem : problems) {
      EXPECT_EQ(problem.kind, Problem::Kind::kMissing)
          << problem.path << " " << problem.text;
    }
  }
}

}  // namespace
}  // namespace parley
