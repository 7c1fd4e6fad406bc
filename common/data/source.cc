#include "common/data/source.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "common/base/status_macros.h"
#include "common/data/hooks.h"
#include "common/data/index_base.h"

namespace parley {

std::vector<std::string> PathsOf(const DataSource& source) {
  using Paths = std::vector<std::string>;
  return std::visit(
      KindVisitor{
          [](const OneOf<LibsvmOptions, CsvOptions, TextOptions, ArraysOptions,
                         ImageFolderOptions> auto& o) { return Paths{o.path}; },
          [](const IdxOptions& o) {
            return Paths{o.images, o.labels};
          },
          [](const Cifar10Options& o) { return Paths(o.paths); },
          [](const GeneratorOptions auto&) { return Paths(); }},
      source.kind);
}

absl::StatusOr<SourceTargets> LoadTargets(const DataSource& source) {
  return std::visit(
      KindVisitor{
          [](const LibsvmOptions& o) { return LoadLibsvmTargets(o); },
          [](const IdxOptions& o) { return LoadIdxTargets(o); },
          [](const CsvOptions& o) {
            return HooksOf<DataHooks>().load_targets(o);
          },
          [](const Cifar10Options& o) { return LoadCifar10Targets(o); },
          [](const TextOptions& o) { return LoadTextTargets(o); },
          [](const ArraysOptions& o) { return LoadArraysTargets(o); },
          [](const ImageFolderOptions& o) { return LoadImageFolderTargets(o); },
          [&](const GeneratorOptions auto& o) {
            return GenerateTargets(o, source.seed, source.split);
          }},
      source.kind);
}

absl::StatusOr<std::optional<ImageShape>> ImageShapeOf(
    const DataSource& source) {
  using Shape = absl::StatusOr<std::optional<ImageShape>>;
  return std::visit(
      KindVisitor{
          [](const IdxOptions& o) -> Shape { return IdxImageShape(o); },
          [](const Cifar10Options&) -> Shape { return kCifar10Shape; },
          [](const ArraysOptions& o) -> Shape { return ArraysImageShape(o); },
          [](const ImageFolderOptions& o) -> Shape {
            return o.transform.shape;
          },
          [](const OneOf<LibsvmOptions, CsvOptions, TextOptions> auto&)
              -> Shape { return std::nullopt; },
          [](const GeneratorOptions auto&) -> Shape { return std::nullopt; }},
      source.kind);
}

template <typename T>
absl::StatusOr<Examples<T>> LoadRows(const DataSource& source, RowFilter filter,
                                     Executor* executor) {
  return std::visit(
      KindVisitor{
          [&](const LibsvmOptions& o) { return LoadLibsvm<T>(o, filter); },
          [&](const IdxOptions& o) { return LoadIdx<T>(o, filter); },
          [&](const CsvOptions& o) {
            return std::get<DataHooks::Rows<T>>(HooksOf<DataHooks>().load)(
                o, filter);
          },
          [&](const Cifar10Options& o) { return LoadCifar10<T>(o, filter); },
          [&](const TextOptions& o) { return LoadText<T>(o, filter); },
          [&](const ArraysOptions& o) { return LoadArrays<T>(o, filter); },
          [&](const ImageFolderOptions& o) {
            return LoadImageFolder<T>(o, filter);
          },
          [&](const GeneratorOptions auto& o) {
            return Generate<T>(o, source.seed, source.split, filter, executor);
          }},
      source.kind);
}

template <typename T>
absl::StatusOr<std::pair<Examples<T>, SourceTargets>> LoadWhole(
    const DataSource& source) {
  if (const auto* csv = std::get_if<CsvOptions>(&source.kind)) {
    return std::get<DataHooks::Whole<T>>(HooksOf<DataHooks>().load)(*csv);
  }
  PARLEY_ASSIGN_OR_RETURN(SourceTargets targets, LoadTargets(source));
  PARLEY_ASSIGN_OR_RETURN(Examples<T> examples,
                          LoadRows<T>(ReadLike(source, targets)));
  if (examples.rows != std::ssize(targets.values)) {
    return absl::FailedPreconditionError(
        "the data changed while it was being read; try again");
  }
  return std::pair(std::move(examples), std::move(targets));
}

DataSource ReadLike(DataSource source, const SourceTargets& train) {
  std::visit(
      KindVisitor{
          [&](LibsvmOptions& o) {
            if (o.features == 0) o.features = train.features;
            if (o.zero_based) return;
            o.zero_based = FileSaysZeroBased(o.path).value_or(train.zero_based);
          },
          [&](CsvOptions& o) {
            o.columns = train.columns;
            o.labels = train.labels;
          },
          [&](ImageFolderOptions& o) { o.labels = train.labels; },
          [&](TextOptions& o) { o.alphabet = absl::StrJoin(train.labels, ""); },
          [](const OneOf<IdxOptions, Cifar10Options, ArraysOptions> auto&) {},
          [](const GeneratorOptions auto&) {}},
      source.kind);
  return source;
}

template <typename T>
absl::StatusOr<Dataset<T>> LoadTestSet(DataSource source,
                                       const SourceTargets& train,
                                       const TargetMap& classes) {
  const auto* const csv = std::get_if<CsvOptions>(&source.kind);
  const int64_t durations =
      csv == nullptr
          ? 0
          : std::ssize(csv->auxiliary) + (csv->duration.empty() ? 0 : 1);
  PARLEY_ASSIGN_OR_RETURN(Examples<T> examples,
                          LoadRows<T>(ReadLike(std::move(source), train)));
  if (examples.features - durations != train.features) {
    return absl::InvalidArgumentError(
        absl::StrCat("the test set has ", examples.features - durations,
                     " features, but the training set has ", train.features));
  }
  if (absl::Status s = classes.Apply(absl::MakeSpan(examples.target));
      !s.ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat("invalid test set: ", s.message()));
  }
  return Dataset<T>(std::move(examples));
}

template absl::StatusOr<std::pair<Examples<float>, SourceTargets>> LoadWhole(
    const DataSource&);
template absl::StatusOr<std::pair<Examples<double>, SourceTargets>> LoadWhole(
    const DataSource&);
template absl::StatusOr<Examples<float>> LoadRows(const DataSource&, RowFilter,
                                                  Executor*);
template absl::StatusOr<Examples<double>> LoadRows(const DataSource&, RowFilter,
                                                   Executor*);
template absl::StatusOr<Dataset<float>> LoadTestSet(DataSource,
                                                    const SourceTargets&,
                                                    const TargetMap&);
template absl::StatusOr<Dataset<double>> LoadTestSet(DataSource,
                                                     const SourceTargets&,
                                                     const TargetMap&);

}  // namespace parley
