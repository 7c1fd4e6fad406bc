// model.trees: each round grows one tree for each output, from several sums.
#include "modules/trees/rules/trees.h"

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/run_text.h"
#include "modules/trees/model/booster.h"
#include "modules/trees/report/tree_summary.h"
#include "modules/trees/rules/tree_options.h"
#include "server/algorithms/hooks.h"
#include "server/algorithms/sums/sum_program.h"
#include "tools/modules/table.h"

namespace parley {
namespace {

class TreesProtocol final : public ModelProtocol, private SumHistory {
 public:
  TreesProtocol(const v1::RunConfig& config, SumHost* host)
      : config_(config), host_(*host), booster_(TreeSettingsOf(config)) {}

  bool Restore(const v1::Checkpoint& head) override {
    return booster_.Restore(head.trees_state());
  }

  void Save(v1::Checkpoint& head) override {
    head.set_trees_state(booster_.state().SerializeAsString());
    if (booster_.rounds() == 0) return;
    host_.WriteResult(kTreeSummaryFile,
                      TreeSummaryToJson(config_, booster_.state()));
  }

  std::vector<std::string> sites() const override {
    std::vector<std::string> sites;
    for (const auto& [site, rounds] : booster_.state().site_rounds()) {
      sites.push_back(site);
    }
    return sites;
  }

  std::string finished() const override {
    return booster_.full() ? "the trees have reached the largest size that "
                             "clients can be sent"
                           : "";
  }

  const SumHistory* history() const override { return this; }
  void Restart() override {
    booster_.Restart();
    sum_bytes_ = 8;
  }
  bool done() const override { return booster_.done(); }

  SumQuestion Question() const override {
    return {.bytes = booster_.question(),
            .purpose = absl::StrCat("trees", booster_.sums_taken()),
            .sum_bytes = sum_bytes_,
            .words = booster_.words()};
  }

  absl::Status Check(const v1::UpdateReady& answer) const override {
    return booster_.CheckAnswer(answer.tally());
  }

  absl::Status Take(SiteSum sum) override {
    const auto rows = static_cast<double>(sum.rows);
    PARLEY_RETURN_IF_ERROR(booster_.CheckRange(rows, sum.loss, sum.tally));
    if (sum_bytes_ < 8) PARLEY_RETURN_IF_ERROR(booster_.CheckTotals(sum.tally));
    // Only masked sums need a bound. Otherwise, each site finds its own.
    if (config_.privacy().has_secure_sum()) {
      sum_bytes_ = booster_.SumBytes(rows, sum.loss, sum.tally);
    }
    return booster_.Take(sum.tally, sum.noise);
  }

  ModelChange Finish(const std::vector<std::string>& sites,
                     int64_t rows) override {
    Booster::Change change = booster_.Finish(sites, rows);
    return {change.first, std::move(change.values)};
  }

 private:
  int64_t steps() const override { return booster_.steps(); }
  std::string From(int64_t first) const override {
    return booster_.HistoryFrom(first);
  }
  int64_t FirstAnswerWords() const override { return booster_.RootWords(); }

  const v1::RunConfig& config_;
  SumHost& host_;
  Booster booster_;
  uint32_t sum_bytes_ = 8;  // Of the current question.
};

// Pinned sites refuse trees whose leaves could have too few rows.
void DefaultToLargeLeaves(WrittenRun& run) {
  const v1::RunConfig& config = run.config;
  if (!GrowsTrees(config) || !config.privacy().has_secure_sum() ||
      config.privacy().has_dp() ||
      run.written.model().trees().has_min_child_weight())
    return;
  // The survey may still find more than two classes.
  const v1::Model& model = config.model();
  const bool has_two_classes =
      model.classes() == 2 || model.class_names_size() == 2;
  const double needed = LargestHessian(config, !has_two_classes).value_or(0) *
                        static_cast<double>(model.trees().min_rows());
  if (needed <= model.trees().min_child_weight()) return;
  for (v1::RunConfig* one : {&run.written, &run.config})
    one->mutable_model()->mutable_trees()->set_min_child_weight(needed);
}

}  // namespace

void TreesModule::AddTo(ServerHooks& hooks) {
  hooks.programs[kTreesSetting] = MakeSumProgram<TreesProtocol>;
  hooks.suit_site_rules = DefaultToLargeLeaves;
}

}  // namespace parley
