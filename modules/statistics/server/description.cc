// `describe`: asks the sites for Table 1, and writes description.json.
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/status_macros.h"
#include "common/config/run_queries.h"
#include "common/config/workload.h"
#include "modules/statistics/data/describe_data.h"
#include "modules/statistics/description/describer.h"
#include "modules/statistics/rules/workloads.h"
#include "modules/statistics/server/inquiries.h"
#include "parley/v1/survey.pb.h"
#include "server/algorithms/cohort_selector.h"

namespace parley {
namespace {

std::string Encode(const v1::DescribeQuestion& question) {
  v1::SurveyQuestion asked;
  *asked.mutable_describe() = question;
  return asked.SerializeAsString();
}

class Description final : public Inquiry {
 public:
  Description(const v1::RunConfig& config, Outbox* out)
      : config_(config), out_(*out) {}

  Terms terms() const override {
    const v1::Cohort& cohort = config_.cohort();
    return {
        .title = "description",
        .calling = "describing the data",
        .asking = "describing the data",
        .unanswered = "the clients do not describe their data",
        .roll_call = Encode({}),
        .min_clients = cohort.min(),
        // It describes whoever is there.
        .awaits_holders = DescribesOnly(config_) && cohort.expected() > 0 &&
                          cohort.min() <= RequirementsOf(config_).min_clients};
  }

  absl::Status Admits(const v1::Register& client) const override {
    if (!absl::c_linear_search(client.kinds(), v1::TRAIN) ||
        absl::c_linear_search(client.kinds(), v1::SURVEY)) {
      return absl::OkStatus();
    }
    return absl::FailedPreconditionError(
        "the run uses describe, which needs a client that reads a CSV file: "
        "use parley-client with --data csv:FILE,target=COLUMN");
  }

  absl::Status CheckColumns(const v1::UpdateReady& answer) const override {
    return DecodeColumnNames(answer).status();
  }

  absl::Status Start(const RollCall::Answers& answers) override {
    std::map<std::string, v1::DescribeAnswer> names;
    for (const auto& [site, answer] : answers) {
      PARLEY_ASSIGN_OR_RETURN(names[site], DecodeColumnNames(answer));
    }
    PARLEY_ASSIGN_OR_RETURN(
        Describer describer,
        Describer::Create(DescriptionOptionsOf(config_), std::move(names)));
    describer_ = std::make_unique<Describer>(std::move(describer));
    return absl::OkStatus();
  }

  bool done() const override { return describer_->done(); }

  SumQuestion Question() const override {
    return {Encode(describer_->question()), describer_->purpose(),
            /*keeps_answers=*/true};
  }

  bool NeedsSameSites() const override { return describer_->needs_all(); }

  absl::Status Check(const v1::UpdateReady& answer) const override {
    return Decode(answer).status();
  }

  absl::Status Take(SiteSum sum) override {
    std::map<std::string, DescriptionCounts> counts;
    for (const auto& [site, answer] : sum.answers) {
      PARLEY_ASSIGN_OR_RETURN(counts[site], Decode(answer));
    }
    return describer_->Take(counts, sum.sites);
  }

  absl::Status Finish(const std::vector<std::string>& sites,
                      const RollCall::Absences& absent,
                      v1::RunConfig&) override {
    std::map<std::string, std::string> reasons;
    std::vector<std::string> names;
    for (const auto& [name, refusal] : absent) {
      names.push_back(name);
      reasons[name] = refusal ? absl::StrCat("it cannot take part: ", *refusal)
                              : "it left or did not answer";
    }
    out_.Add(effect::WriteResult{
        kDescriptionFile, describer_->Result(reasons).ToString() + "\n"});
    if (!names.empty()) {
      out_.Warn(absl::StrCat("the description does not include ",
                             absl::StrJoin(names, ", ")));
    }
    out_.Say(absl::StrCat("described the data of ", sites.size(),
                          sites.size() == 1 ? " client" : " clients",
                          "; parley describe prints the table"));
    return absl::OkStatus();
  }

 private:
  absl::StatusOr<DescriptionCounts> Decode(
      const v1::UpdateReady& answer) const {
    return DecodeDescription(describer_->question(), answer,
                             config_.privacy().has_secure_sum());
  }

  const v1::RunConfig& config_;
  Outbox& out_;
  std::unique_ptr<Describer> describer_;
};

}  // namespace

std::unique_ptr<Inquiry> MakeDescription(const v1::RunConfig& config,
                                         Outbox* out) {
  if (!ClientsDescribe(config) || Validates(config)) return nullptr;
  return std::make_unique<Description>(config, out);
}

}  // namespace parley
