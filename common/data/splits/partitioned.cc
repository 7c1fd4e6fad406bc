#include "common/data/splits/partitioned.h"

#include <algorithm>
#include <numeric>
#include <unordered_map>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/data/splits/stable_split.h"

namespace parley {
namespace {

// The wanted rows with targets as the model takes them.
template <typename T>
absl::StatusOr<Examples<T>> Load(const DataPlan& plan,
                                 const PlannedData& planned, RowFilter filter,
                                 Executor* executor) {
  PARLEY_ASSIGN_OR_RETURN(Examples<T> examples,
                          LoadRows<T>(plan.source, filter, executor));
  PARLEY_RETURN_IF_ERROR(
      planned.classes.Apply(absl::MakeSpan(examples.target)));
  return examples;
}

// Which rows of data.train are held out together.
absl::StatusOr<std::vector<int64_t>> LoadGroups(const DataPlan& plan) {
  if (plan.held_out_column.empty()) return std::vector<int64_t>();
  DataSource source = plan.source;
  auto* const csv = std::get_if<CsvOptions>(&source.kind);
  if (csv == nullptr) {
    return absl::InvalidArgumentError(
        "data.held_out_by_column requires a CSV file");
  }
  if (!csv->group.empty()) csv->ignore.push_back(csv->group);
  csv->group = plan.held_out_column;
  PARLEY_ASSIGN_OR_RETURN(SourceTargets targets, LoadTargets(source));
  return std::move(targets.groups);
}

// Moves each person's rows to the partition that has the first of them. Returns
// InvalidArgument instead if the user has chosen each row's partition.
absl::Status KeepPersonsTogether(const PartitionOptions& options,
                                 absl::Span<const int64_t> persons,
                                 Partition& partition) {
  if (persons.empty()) return absl::OkStatus();
  const bool chosen = std::holds_alternative<GroupPartition>(options.kind) ||
                      std::holds_alternative<IndexFilePartition>(options.kind);
  std::vector<std::pair<int64_t, size_t>> places;  // A row and its partition.
  for (size_t part = 0; part < partition.size(); ++part) {
    for (const int64_t row : partition[part]) places.emplace_back(row, part);
    partition[part].clear();
  }
  std::sort(places.begin(), places.end());
  std::unordered_map<int64_t, size_t> homes;
  for (const auto& [row, part] : places) {
    const size_t home = homes.try_emplace(persons[row], part).first->second;
    if (chosen && home != part) {
      return absl::InvalidArgumentError(absl::StrCat(
          "data.partition puts the person of row ", row + 1, " in partitions ",
          home, " and ", part,
          ": all rows with one value of privacy.dp.unit_column must be in the "
          "same partition"));
    }
    partition[home].push_back(row);
  }
  return absl::OkStatus();
}

// Equal rows in different partitions are held out independently.
uint64_t StableSeed(const DataPlan& plan, uint64_t part) {
  return plan.held_out_column.empty() ? plan.seed + (part << 32) : plan.seed;
}

// `examples` are the rows of one partition.
template <typename T>
PartData<T> SplitPartStably(const DataPlan& plan, const PlannedData& planned,
                            int64_t part, Examples<T> examples) {
  std::vector<int64_t> all(examples.rows);
  std::iota(all.begin(), all.end(), 0);
  const RowSplit sides =
      SplitStably(examples, all, plan.held_out, StableSeed(plan, part));
  const Partitioned<T> split(std::move(examples), {sides}, {});
  return PartData<T>{split.train(0), split.held_out(0), planned.class_rows};
}

HeldOutRule RuleOf(const DataPlan& plan, const PlannedData& planned) {
  return {.share = plan.held_out,
          .by_class = plan.held_out_by_class,
          .groups = planned.groups,
          .seed = plan.seed};
}

}  // namespace

template <typename T>
std::vector<int64_t> CountClassRows(TargetKind kind, int64_t classes,
                                    absl::Span<const T> targets) {
  if (kind == TargetKind::kReal) return {};
  std::vector<int64_t> rows(kind == TargetKind::kSign ? 2 : classes);
  for (const T target : targets) {
    ++rows.at(kind == TargetKind::kSign ? target > 0
                                        : static_cast<int64_t>(target));
  }
  return rows;
}
template std::vector<int64_t> CountClassRows(TargetKind, int64_t,
                                             absl::Span<const float>);
template std::vector<int64_t> CountClassRows(TargetKind, int64_t,
                                             absl::Span<const double>);

template <typename T>
Partitioned<T>::Partitioned(Examples<T> all,
                            const std::vector<RowSplit>& splits,
                            std::vector<int64_t> class_rows)
    : class_rows_(std::move(class_rows)) {
  std::vector<int64_t> order;
  begin_.push_back(0);
  for (const auto& [train, held] : splits) {
    for (const std::vector<int64_t>& piece : {train, held}) {
      order.insert(order.end(), piece.begin(), piece.end());
      begin_.push_back(static_cast<int64_t>(order.size()));
    }
  }
  rows_ = Reordered(std::move(all), order);
}

template <typename T>
Dataset<T> Partitioned<T>::Training() const {
  std::vector<int64_t> rows;
  for (size_t i = 0; i + 1 < begin_.size(); i += 2) {
    for (int64_t row = begin_[i]; row < begin_[i + 1]; ++row) {
      rows.push_back(row);
    }
  }
  if (static_cast<int64_t>(rows.size()) == rows_.rows()) return rows_;
  return rows_.Select(rows);
}

absl::StatusOr<PlannedData> PlanData(const DataPlan& plan, TargetKind kind) {
  if (!(plan.held_out >= 0 && plan.held_out < 1)) {
    return absl::InvalidArgumentError(absl::StrCat(
        "held_out must be at least 0 and less than 1, got ", plan.held_out));
  }
  PARLEY_ASSIGN_OR_RETURN(SourceTargets targets, LoadTargets(plan.source));
  PARLEY_ASSIGN_OR_RETURN(
      TargetMap classes, TargetMap::CreateFor(kind, targets, plan.class_names));
  PartitionOptions options = plan.partition;
  if (auto* told = std::get_if<GroupPartition>(&options.kind)) {
    told->groups = std::move(targets.groups);
  } else if (auto* shift = std::get_if<FeatureShiftPartition>(&options.kind)) {
    PARLEY_ASSIGN_OR_RETURN(Examples<double> rows,
                            LoadRows<double>(plan.source));
    shift->places = PlacesOf(Dataset<double>(std::move(rows)).All(), plan.seed);
  }
  PARLEY_ASSIGN_OR_RETURN(Partition partition,
                          MakePartition(options, targets.values, plan.seed));
  PARLEY_ASSIGN_OR_RETURN(std::vector<int64_t> groups, LoadGroups(plan));
  if (plan.stable_split) {
    PARLEY_RETURN_IF_ERROR(KeepPersonsTogether(options, groups, partition));
  }
  std::vector<double> as_model = targets.values;
  PARLEY_RETURN_IF_ERROR(classes.Apply(absl::MakeSpan(as_model)));
  std::vector<int64_t> class_rows =
      CountClassRows<double>(kind, classes.classes(), as_model);
  return PlannedData{targets.features,   std::move(targets.values),
                     std::move(classes), std::move(partition),
                     std::move(groups),  std::move(class_rows)};
}

RowSplit SplitPart(const DataPlan& plan, const PlannedData& planned,
                   int64_t part) {
  PARLEY_CHECK(!plan.stable_split);
  if (plan.held_out_by_class || !planned.groups.empty()) {
    return SplitParts(planned.partition, planned.targets,
                      RuleOf(plan, planned))[part];
  }
  return SplitHeldOut(planned.partition[part], plan.held_out, plan.seed, part);
}

template <typename T>
absl::StatusOr<PartData<T>> LoadPart(const DataPlan& plan,
                                     const PlannedData& planned, int64_t part) {
  const auto parts = static_cast<int64_t>(planned.partition.size());
  if (part < 0 || part >= parts) {
    return absl::InvalidArgumentError(absl::StrCat(
        "expected a partition number from 0 to ", parts - 1, ", got ", part));
  }
  const std::vector<int64_t>& rows = planned.partition[part];
  PARLEY_ASSIGN_OR_RETURN(Examples<T> examples,
                          Load<T>(plan, planned, RowFilter(rows), nullptr));
  if (plan.stable_split) {
    return SplitPartStably(plan, planned, part, std::move(examples));
  }
  auto [train, held] = SplitPart(plan, planned, part);
  if (held.empty()) {
    const Dataset<T> data(std::move(examples));
    return PartData<T>{data, data.Slice(0, 0), planned.class_rows};
  }
  // Of the part alone, whose rows rise.
  for (std::vector<int64_t>* const side : {&train, &held}) {
    for (int64_t& row : *side) {
      row = std::lower_bound(rows.begin(), rows.end(), row) - rows.begin();
    }
  }
  const Partitioned<T> split(std::move(examples), {{train, held}}, {});
  return PartData<T>{split.train(0), split.held_out(0), planned.class_rows};
}

template <typename T>
absl::StatusOr<Partitioned<T>> LoadAllParts(const DataPlan& plan,
                                            const PlannedData& planned,
                                            Executor* executor) {
  PARLEY_ASSIGN_OR_RETURN(Examples<T> all,
                          Load<T>(plan, planned, RowFilter(), executor));
  std::vector<RowSplit> splits;
  if (plan.stable_split) {
    for (const std::vector<int64_t>& rows : planned.partition) {
      splits.push_back(SplitStably(all, rows, plan.held_out,
                                   StableSeed(plan, splits.size())));
    }
  } else {
    splits =
        SplitParts(planned.partition, planned.targets, RuleOf(plan, planned));
  }
  return Partitioned<T>(std::move(all), splits, planned.class_rows);
}

template class Partitioned<float>;
template class Partitioned<double>;
template absl::StatusOr<PartData<float>> LoadPart(const DataPlan&,
                                                  const PlannedData&, int64_t);
template absl::StatusOr<PartData<double>> LoadPart(const DataPlan&,
                                                   const PlannedData&, int64_t);
template absl::StatusOr<Partitioned<float>> LoadAllParts(const DataPlan&,
                                                         const PlannedData&,
                                                         Executor*);
template absl::StatusOr<Partitioned<double>> LoadAllParts(const DataPlan&,
                                                          const PlannedData&,
                                                          Executor*);

}  // namespace parley
