// What clients tell of their data before a run begins.

#include <google/protobuf/text_format.h>

#include <vector>

#include "common/base/log.h"
#include "modules/tables/survey/data_warnings.h"
#include "modules/tables/survey/provenance.h"
#include "modules/tables/survey/survey_provenance.h"
#include "modules/tables/survey/survey_result.h"
#include "tests/fuzz/tape.h"
#include "tests/fuzz/target.h"

namespace parley {
namespace {

constexpr char kSurveyed[] = R"(
  rows: 10
  column { name: "age" numbers: 9 missing: 1 sum { first: 33 digit: 1024 }
           square_sum { first: 33 digit: 4096 } low: 0 high: 2
           quantiles { level { step: 262000 rows: 9 } } }
  column { name: "sex" texts: 10 text { text: "f" rows: 6 }
           text { text: "m" rows: 4 } }
  outcome: "y" flow { offered: 12 incomplete: 2 used: 10 }
  response { name: "y" numbers: 30 sum { first: 33 digit: 1024 }
             square_sum { first: 33 digit: 1024 } text { text: "0" rows: 20 } }
  label: 0 label: 1)";

}  // namespace

PARLEY_FUZZ(survey) {
  using google::protobuf::TextFormat;
  Tape tape(input);
  v1::RunConfig config;
  config.mutable_model()->mutable_softmax();
  config.mutable_data()->mutable_prepare()->mutable_auto_();
  v1::PrepareColumn* const age =
      config.mutable_data()->mutable_prepare()->add_column();
  age->set_name("age");
  age->mutable_number()->set_scale(
      static_cast<v1::PrepareNumber::Scale>(tape.Below(5)));
  age->mutable_number()->set_missing(
      static_cast<v1::PrepareNumber::Missing>(tape.Below(4)));
  std::vector<ClientSummary> clients = {{"a", {}}, {"b", {}}};
  for (ClientSummary& client : clients) {
    PARLEY_CHECK(TextFormat::ParseFromString(kSurveyed, &client.summary));
    tape.Distort(&client.summary);
  }
  const v1::RunConfig asked = config;
  const auto notes = ApplySurvey(clients, &config);
  if (!notes.ok()) return;
  SurveyWarnings(clients, config);
  ProvenanceText(SurveyProvenance({clients, nullptr, asked, config, *notes}));
}

}  // namespace parley
