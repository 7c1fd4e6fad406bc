// The questions and answers of a validation, and the models of derived columns.
#include <vector>

#include "common/base/log.h"
#include "google/protobuf/text_format.h"
#include "modules/statistics/validation/validation_result.h"
#include "modules/statistics/validation/validation_site.h"
#include "modules/tables/question/column_model.h"
#include "modules/tables/question/column_predictor.h"
#include "tests/fuzz/tape.h"
#include "tests/fuzz/target.h"

namespace parley {
namespace {

void PredictWithDistortedModel(Tape& tape) {
  constexpr const char* kModels[] = {
      "run { model { logistic { bias: true } features: 1 classes: 2 } data { "
      "columns: 'x' } } parameters: [1, 2]",
      "run { model { cox { time: 't' } features: 1 } data { formula: 'Surv(t, "
      "y) ~ x' prepare { prepared { name: 'x' text { text: '1' reference: '0' "
      "} } } } } parameters: 1",
      "run { model { mlp { hidden: 1 activation: RELU loss: SQUARED } "
      "features: 1 } data { prepare { prepared { name: 'x' number { scale: 1 "
      "} } } } } parameters: [1, 1, 1, 1]",
      "run { model { trees { depth: 1 bins: 2 min_rows: 1 max_rounds: 1 } "
      "features: 1 classes: 2 } data { columns: 'x' } } parameters: [1, 0, 2, "
      "0, 1, 1, 2, 1, 0, 1, 0, 1, 1, 0, 2, 0, 1]"};
  v1::ColumnModel model;
  PARLEY_CHECK(google::protobuf::TextFormat::ParseFromString(
      kModels[tape.Below(4)], &model));
  const absl::Status usable = MakeColumnPredictor(model, 1).status();
  if (!usable.ok()) LogError(usable.message());
  PARLEY_CHECK(usable.ok());
  tape.Distort(&model);
  v1::DerivedColumn column;
  column.set_model(EncodeColumnModel(model));
  tape.Distort(&column);
  DefinitionOf(column);
  if (const auto predictor = MakeColumnPredictor(model, 1); predictor.ok()) {
    for (const char* field : {"1", "", "text"})
      (*predictor)->Predict({TableCell::Read(field)});
  }
}

}  // namespace

PARLEY_FUZZ(validation) {
  Tape tape(input);
  const auto kind = tape.Below(8);
  if (kind >= 4) return PredictWithDistortedModel(tape);
  v1::Validation settings;
  settings.set_numeric(kind == 1);
  if (kind > 1) settings.set_time("t");
  if (kind == 3) settings.set_horizon(2);
  if (PredictsRisks(settings)) settings.add_thresholds(0.5);
  const auto below = [&tape](int n) {
    return static_cast<double>(tape.Below(n));
  };
  std::vector<PredictedRow> rows(1 + tape.Below(30));
  for (PredictedRow& row : rows) row = {below(21) / 20, below(2), below(4)};
  const auto site = ValidationSite::Create(settings, rows);
  if (!site.ok()) return;
  Validator validator(settings, 1 + tape.Below(3));
  while (!validator.done()) {
    v1::ValidationQuestion question = validator.question();
    tape.Distort(&question);
    const auto answer = site->Answer(question, 1 + tape.Below(3));
    if (!answer.ok()) return;
    v1::Tally sent = TallyValidation(*answer).ToProto();
    tape.Distort(&sent);
    const auto sums =
        ValidationOfTally(settings, validator.question(),
                          Tally::FromProto(sent).value_or(Tally()));
    if (!sums.ok() || !validator.Take(*sums).ok()) return;
  }
  MeasuresBySite by_site = {{"a", validator.Measures()},
                            {"b", validator.Measures()}};
  tape.Distort(&by_site["a"]);
  ValidationResult(validator, by_site);
}

}  // namespace parley
