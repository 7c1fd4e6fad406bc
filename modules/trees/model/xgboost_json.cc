#include "modules/trees/model/xgboost_json.h"

#include <limits>
#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "common/base/json.h"
#include "common/base/status_macros.h"
#include "modules/trees/model/forest.h"

namespace parley {
namespace {

// XGBoost refuses a float that is written like an integer.
std::string FloatList(const std::vector<float>& values) {
  return absl::StrJoin(values, ",", [](std::string* out, float x) {
    absl::StrAppendFormat(out, "%.8E", x);
  });
}

// The first round's leaves include the base margin. XGBoost's releases differ
// in how they read a base score, and most have only one for all classes.
std::string TreeToXgboost(const TreeSettings& settings, const Forest& forest,
                          int64_t round, int output) {
  std::vector<int> indices = {0};  // In the forest, by XGBoost's numbers.
  std::vector<int> parents = {std::numeric_limits<int32_t>::max()};
  std::vector<int> lefts, rights, features, missing_left;
  std::vector<float> conditions, gains, covers;
  for (int id = 0; id < std::ssize(indices); ++id) {
    const int index = indices[id];
    const TreeNode node = forest.node(round, output, index);
    const bool leaf = node.kind == TreeNode::kLeaf;
    lefts.push_back(leaf ? -1 : static_cast<int>(indices.size()));
    rights.push_back(leaf ? -1 : lefts.back() + 1);
    features.push_back(leaf ? 0 : static_cast<int>(node.feature));
    missing_left.push_back(node.kind == TreeNode::kMissingLeft ? 1 : 0);
    conditions.push_back(leaf && round == 0 ? forest.base(output) + node.value
                                            : node.value);
    gains.push_back(node.gain);
    covers.push_back(node.cover);
    if (leaf) continue;
    indices.insert(indices.end(), {2 * index + 1, 2 * index + 2});
    parents.insert(parents.end(), {id, id});
  }
  std::vector<float> means = conditions;  // Of the leaves below each node.
  for (size_t id = means.size(); id-- > 0;) {
    if (lefts[id] < 0) continue;
    const double left = covers[lefts[id]];
    const double right = covers[rights[id]];
    means[id] = static_cast<float>(
        (left * means[lefts[id]] + right * means[rights[id]]) / (left + right));
  }
  const auto list = [](const std::vector<int>& values) {
    return absl::StrJoin(values, ",");
  };
  return absl::StrFormat(
      R"({"id":%d,"tree_param":{"num_nodes":"%d","num_feature":"%d",)"
      R"("num_deleted":"0","size_leaf_vector":"1"},"left_children":[%s],)"
      R"("right_children":[%s],"parents":[%s],"split_indices":[%s],)"
      R"("split_type":[%s],"default_left":[%s],"split_conditions":[%s],)"
      R"("base_weights":[%s],"loss_changes":[%s],"sum_hessian":[%s],)"
      R"("categories":[],"categories_nodes":[],"categories_segments":[],)"
      R"("categories_sizes":[]})",
      round * settings.outputs() + output, indices.size(), settings.features,
      list(lefts), list(rights), list(parents), list(features),
      list(std::vector<int>(indices.size())), list(missing_left),
      FloatList(conditions), FloatList(means), FloatList(gains),
      FloatList(covers));
}

}  // namespace

void MakeXgboostNames(std::vector<std::string>& names) {
  std::set<std::string> taken;
  for (std::string& name : names) {
    for (char& c : name) {
      if (c == '[' || c == ']' || c == '<' || absl::ascii_iscntrl(c)) c = '_';
    }
    while (!taken.insert(name).second) name += '_';
  }
}

absl::StatusOr<std::string> ForestToXgboost(
    const TreeSettings& settings, absl::Span<const float> parameters,
    std::vector<std::string> features,
    const std::map<std::string, std::string>& attributes) {
  const Forest forest(settings, parameters);
  PARLEY_RETURN_IF_ERROR(forest.Check());
  const int64_t rounds = forest.rounds();
  if (rounds == 0) {
    return absl::FailedPreconditionError("the model has no trees yet");
  }
  std::vector<std::string> trees;
  std::vector<int> outputs;
  std::vector<size_t> firsts = {0};
  for (int64_t round = 0; round < rounds; ++round) {
    for (int output = 0; output < settings.outputs(); ++output) {
      trees.push_back(TreeToXgboost(settings, forest, round, output));
      outputs.push_back(output);
    }
    firsts.push_back(trees.size());
  }
  MakeXgboostNames(features);
  Json notes = Json::Object();
  for (const auto& [key, text] : attributes) notes.Set(key, text);
  const int classes = settings.classes > 2 ? settings.classes : 0;
  const std::string objective =
      classes > 0
          ? absl::StrFormat(R"("multi:softprob","softmax_multiclass_param":)"
                            R"({"num_class":"%d"})",
                            classes)
          : absl::StrFormat(
                R"("%s","reg_loss_param":{"scale_pos_weight":"1"})",
                settings.classes == 2 ? "binary:logistic" : "reg:squarederror");
  return absl::StrFormat(
      R"({"version":[2,0,0],"learner":{"attributes":%s,"feature_names":%s,)"
      R"("feature_types":[],"objective":{"name":%s},"learner_model_param":)"
      R"({"base_score":"%s","boost_from_average":"0","num_class":"%d",)"
      R"("num_feature":"%d","num_target":"1"},"gradient_booster":)"
      R"({"name":"gbtree","model":{"gbtree_model_param":{"num_trees":"%d",)"
      R"("num_parallel_tree":"1"},"iteration_indptr":[%s],"tree_info":[%s],)"
      R"("trees":[%s]}}}})"
      "\n",
      notes.ToString(), Json::Array(features).ToString(), objective,
      settings.classes == 2 ? "5E-1" : "0E0",  // Both are a margin of 0.
      classes, settings.features, trees.size(), absl::StrJoin(firsts, ","),
      absl::StrJoin(outputs, ","), absl::StrJoin(trees, ",\n"));
}

}  // namespace parley
