#include "common/features/rules/tree_rules.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "common/config/run_queries.h"
#include "common/config/workloads/kinds.h"

namespace parley {

void CheckTreeRules(const v1::RunConfig& config, Complaints& complaints) {
  if (!config.model().has_trees()) return;
  const auto refuse = [&](bool present, const std::string& path,
                          absl::string_view why) {
    if (present) complaints.Incompatible(path, "model.trees", why);
  };
  const v1::Data& data = config.data();
  refuse(config.precision() == v1::FLOAT64, "precision",
         "trees compare FLOAT32 values, as XGBoost's do");
  refuse(!data.formula().empty(), "data.formula",
         "trees find interactions and curves themselves; use data.outcome and "
         "data.columns");
  for (int i = 0; i < data.prepare().column_size(); ++i) {
    const v1::PrepareNumber& number = data.prepare().column(i).number();
    refuse(number.scale() > v1::PrepareNumber::STANDARDIZE || number.log() ||
               number.missing() > v1::PrepareNumber::MEAN ||
               number.indicator() || number.has_clip(),
           absl::StrCat("data.prepare.column[", i, "].number"),
           "trees take numbers and missing values as they are; keep only low "
           "and high");
  }
  if (!GrowsTrees(config)) return;
  const v1::LocalAlgorithm& local = config.local();
  if (local.kind_case() != v1::LocalAlgorithm::KIND_NOT_SET) {
    refuse(true, "local." + KindOf(local),
           "the coordinator grows the trees; remove it");
  }
  refuse(!config.start().has_zeros(), "start",
         "boosting begins without trees; to add trees to a run, resume it");
  const int64_t room = config.model().trees().max_rounds();
  if (config.stop().rounds() > room && complaints.InRange("stop.rounds") &&
      complaints.InRange("model.trees.max_rounds")) {
    complaints.Conflict(
        "stop.rounds",
        absl::StrCat("is ", config.stop().rounds(),
                     ": must be at most model.trees.max_rounds, which is ",
                     room, " and cannot change once the run has begun"));
  }
}

}  // namespace parley
