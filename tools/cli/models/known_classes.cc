#include "tools/cli/models/known_classes.h"

#include <algorithm>
#include <set>
#include <variant>

#include "absl/strings/str_cat.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/config/ranges.h"
#include "common/setup/own_data.h"
#include "common/setup/positive_class.h"
#include "common/setup/sources.h"
#include "modules/tables/csv/csv.h"

namespace parley {
namespace {

// More labels than this are measurements or identifiers.
constexpr size_t kMostUnknownClasses = 1000;

std::vector<std::string> NamesOfClasses(const v1::Model& model) {
  std::vector<std::string> names = ClassNamesOf(model);
  for (int64_t i = std::ssize(names); i < model.classes(); ++i)
    names.push_back(absl::StrCat(i));
  return names;
}

// Returns the labels of a table that are not among `names`.
std::vector<std::string> UnknownLabels(const std::string& spec,
                                       const v1::RunConfig& run,
                                       const std::vector<std::string>& names) {
  auto form = ReadOwnDataForm(spec);
  auto* const csv = form.ok() ? std::get_if<CsvOptions>(&*form) : nullptr;
  if (csv == nullptr) return {};
  ReadOutcomes(run, *csv);
  csv->maker = NoFeatures();
  const absl::StatusOr<SourceTargets> targets = LoadCsvTargets(*csv);
  if (!targets.ok()) return {};
  std::vector<std::string> labels = targets->labels;
  if (labels.empty()) {
    for (const double label :
         std::set<double>(targets->values.begin(), targets->values.end()))
      labels.push_back(FormatNumber(label));
  }
  std::erase_if(labels, [&names](const std::string& label) {
    return std::ranges::any_of(names, [&label](const std::string& name) {
      return IsSameLabel(name, label);
    });
  });
  return labels;
}

}  // namespace

template <typename T>
absl::StatusOr<KnownClasses<T>> LoadKnownClasses(const std::string& spec,
                                                 const v1::RunConfig& run) {
  const absl::StatusOr<PartData<T>> all_known = LoadOwn<T>(spec, run);
  if (all_known.ok()) return KnownClasses<T>{all_known->train};
  const TargetKind kind = TargetKindOf(run.model());
  if (kind == TargetKind::kReal || run.model().has_exported())
    return all_known.status();
  const std::vector<std::string> names = NamesOfClasses(run.model());
  const std::vector<std::string> unknown = UnknownLabels(spec, run, names);
  if (unknown.empty() || unknown.size() > kMostUnknownClasses)
    return all_known.status();

  // A model with the further classes numbers them after the known ones.
  v1::RunConfig wider = run;
  v1::Model& model = *wider.mutable_model();
  model.mutable_softmax();
  model.clear_positive_class();
  model.mutable_class_names()->Assign(names.begin(), names.end());
  model.mutable_class_names()->Add(unknown.begin(), unknown.end());
  model.set_classes(model.class_names_size());
  PARLEY_ASSIGN_OR_RETURN(const PartData<T> loaded, LoadOwn<T>(spec, wider));
  KnownClasses<T> known = {.rows = {}, .example = unknown[0]};
  std::vector<int64_t> kept;
  std::set<T> present;
  for (int64_t row = 0; row < loaded.train.rows(); ++row) {
    const T label = loaded.train.targets()[row];
    if (label >= static_cast<T>(names.size())) continue;
    kept.push_back(row);
    present.insert(label);
    if (kind == TargetKind::kSign) known.signs.push_back(2 * label - 1);
  }
  known.unknown_rows = loaded.train.rows() - std::ssize(kept);
  if (present.size() < 2 || known.unknown_rows > std::ssize(kept))
    return all_known.status();
  known.rows = loaded.train.Select(kept);
  return known;
}

template absl::StatusOr<KnownClasses<float>> LoadKnownClasses<float>(
    const std::string&, const v1::RunConfig&);
template absl::StatusOr<KnownClasses<double>> LoadKnownClasses<double>(
    const std::string&, const v1::RunConfig&);

}  // namespace parley
