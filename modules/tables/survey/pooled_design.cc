#include "modules/tables/survey/pooled_design.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/config/model_options.h"
#include "common/config/survey_needs.h"
#include "common/config/workload.h"
#include "common/features/rules/validate.h"
#include "common/setup/own_data.h"
#include "common/setup/sources.h"
#include "common/wire/checksum.h"
#include "modules/tables/survey/provenance.h"

namespace parley {
namespace {

// These are the default limits of a single site.
constexpr double kMostPooledLeverage = 0.9;
constexpr double kMostShareOfPair = 0.99;
// The products of so many columns take 2.9 MB.
constexpr int64_t kMostDesignColumns = 600;
constexpr int kMostDesignAttempts = 8;
// Beyond this, the model is no longer the one that the analyst has asked for.
constexpr double kMostLostShare = 0.1;
constexpr double kFractionUnit = 0x1p-40;

// Returns the number of columns before the features.
int64_t FirstFeatureOf(const v1::Model& model) {
  return 1 + (TargetKindOf(model) == TargetKind::kClass ? model.classes() : 1);
}

int64_t DesignColumnsOf(const v1::Model& model) {
  return FirstFeatureOf(model) + model.features();
}

int64_t PlaceOfProduct(int64_t a, int64_t b) {
  return std::max(a, b) * (std::max(a, b) + 1) / 2 + std::min(a, b);
}

// Returns the values of the design's columns in each training row.
absl::StatusOr<std::vector<std::vector<double>>> ReadDesign(
    v1::RunConfig config, const std::string& spec,
    const Declarations::Options& site) {
  if (site.training.size() == site.hashes.size())
    config.mutable_data()->clear_held_out();
  PARLEY_ASSIGN_OR_RETURN(const PartData<double> data,
                          LoadOwn<double>(spec, config));
  const Batch<double> rows = data.train.All();
  if (rows.rows != std::ssize(site.training) || rows.sparse() ||
      rows.features != config.model().features())
    return RowsChangedError();
  const bool has_classes = TargetKindOf(config.model()) == TargetKind::kClass;
  std::vector<std::vector<double>> design;
  for (int64_t i = 0; i < rows.rows; ++i) {
    std::vector<double>& row =
        design.emplace_back(FirstFeatureOf(config.model()));
    row[0] = 1;
    for (size_t j = 1; j < row.size(); ++j) {
      row[j] = has_classes ? rows.target[i] == static_cast<double>(j - 1)
                           : rows.target[i];
    }
    const double* const features = rows.dense + i * rows.features;
    row.insert(row.end(), features, features + rows.features);
  }
  return design;
}

// Orthonormal combinations of some columns, of which only the products are
// known.
class PooledBasis {
 public:
  // What a column adds to those that are kept.
  struct Residual {
    std::vector<double> coefficients;  // One for each column.
    double squares;
    bool is_zero;  // As far as the rounded products can tell.
  };

  // Borrows the products.
  PooledBasis(absl::Span<const double> products, int64_t columns)
      : products_(products), columns_(columns) {}

  Residual ResidualOf(int64_t column) const {
    std::vector<double> own(columns_), coefficients(columns_);
    for (int64_t j = 0; j < columns_; ++j)
      own[j] = products_[PlaceOfProduct(column, j)];
    coefficients[column] = 1;
    double squares = own[column];
    for (const std::vector<double>& kept : kept_) {
      const double projection =
          std::inner_product(own.begin(), own.end(), kept.begin(), 0.0);
      squares -= projection * projection;
      for (int64_t j = 0; j < columns_; ++j)
        coefficients[j] -= projection * kept[j];
    }
    const double rounding = 1e-10 * std::max(own[column], products_[0]);
    return {std::move(coefficients), squares, !(squares > rounding)};
  }

  void Keep(Residual residual) {
    if (residual.is_zero) return;
    for (double& x : residual.coefficients) x /= std::sqrt(residual.squares);
    kept_.push_back(std::move(residual.coefficients));
  }

 private:
  const absl::Span<const double> products_;
  const int64_t columns_;
  std::vector<std::vector<double>> kept_;
};

absl::StatusOr<std::vector<int64_t>> SumProducts(
    const std::vector<std::vector<double>>& design, int64_t columns) {
  std::vector<double> sums(PlaceOfProduct(columns, 0));
  for (const std::vector<double>& row : design) {
    for (int64_t a = 0; a < columns; ++a) {
      double* const of_column = &sums[PlaceOfProduct(a, 0)];
      for (int64_t b = 0; b <= a && row[a] != 0; ++b)
        of_column[b] += row[a] * row[b];
    }
  }
  std::vector<int64_t> parts;
  for (const double sum : sums) {
    // The total of a hundred sites must fit too.
    if (!(std::abs(sum) < 0x1p56)) {
      return absl::FailedPreconditionError(
          "the outcome is too large for the sites to check their rows "
          "together; use another unit");
    }
    parts.push_back(std::llround(sum));
    parts.push_back(std::llround((sum - std::round(sum)) / kFractionUnit));
  }
  return parts;
}

// Returns whether one of a site's rows dominates a combination of the columns,
// alone or with one other row of any site. `rows` has their values in a basis
// that is orthonormal over all sites, so their products are those of the hat
// matrix.
bool IsolatesAmongAllSites(const std::vector<std::vector<double>>& rows) {
  const auto hat = [](const auto& a, const auto& b) {
    return std::inner_product(a.begin(), a.end(), b.begin(), 0.0);
  };
  for (const std::vector<double>& row : rows) {
    const double leverage = hat(row, row);
    if (!(leverage <= kMostPooledLeverage)) return true;
    // Of an isolated pair, the one with the higher leverage has at least half.
    if (2 * leverage < kMostShareOfPair) continue;
    const double room = kMostShareOfPair - leverage;
    // The squares in a row of the hat matrix add up to its leverage.
    double at_other_sites = leverage;
    for (const std::vector<double>& other : rows) {
      const double shared = std::pow(hat(row, other), 2);
      at_other_sites -= shared;
      if (&other != &row &&
          shared > room * (kMostShareOfPair - hat(other, other)))
        return true;
    }
    // In the worst case, one person with the same leverage has all of the rest.
    if (at_other_sites > room * room) return true;
  }
  return false;
}

// Returns 1 for each column that isolates one of these rows, given the earlier
// columns for which it returns 0.
std::vector<int64_t> FindIsolatingColumns(
    const std::vector<std::vector<double>>& design,
    absl::Span<const double> products, int64_t columns) {
  std::vector<int64_t> isolating(columns);
  PooledBasis basis(products, columns);
  std::vector<std::vector<double>> orthonormal(design.size());
  for (int64_t j = 0; j < columns; ++j) {
    PooledBasis::Residual residual = basis.ResidualOf(j);
    for (size_t i = 0; i < design.size(); ++i) {
      const double x = std::inner_product(design[i].begin(), design[i].end(),
                                          residual.coefficients.begin(), 0.0);
      if (!residual.is_zero) {
        orthonormal[i].push_back(x / std::sqrt(residual.squares));
      } else if (!(std::abs(x) < 1e-7)) {
        // It differs from the other columns in this row, though only slightly.
        isolating[j] = 1;
      }
    }
    if (residual.is_zero) continue;
    if (!IsolatesAmongAllSites(orthonormal)) {
      basis.Keep(std::move(residual));
      continue;
    }
    isolating[j] = 1;
    for (std::vector<double>& row : orthonormal) row.pop_back();
  }
  return isolating;
}

// Returns the share of the features' variance that only the isolating ones
// have.
double LostShare(absl::Span<const double> products, int64_t first_feature,
                 const std::vector<int64_t>& isolating) {
  PooledBasis basis(products, std::ssize(isolating));
  basis.Keep(basis.ResidualOf(0));
  double total = 0, lost = 0;
  for (int64_t j = first_feature; j < std::ssize(isolating); ++j)
    total += basis.ResidualOf(j).squares;
  for (int64_t j = first_feature; j < std::ssize(isolating); ++j) {
    if (isolating[j] == 0) basis.Keep(basis.ResidualOf(j));
  }
  for (int64_t j = first_feature; j < std::ssize(isolating); ++j) {
    if (isolating[j] != 0) lost += basis.ResidualOf(j).squares;
  }
  return lost / total;
}

// Only then do the other sites' rows cover a person. If each site trained to
// convergence, its only person in a category would count as much as all the
// site.
bool CountsRowsAlike(const v1::RunConfig& config) {
  const v1::LocalAlgorithm& local = config.local();
  if (local.has_newton()) return true;
  const v1::Aggregation& aggregation = config.aggregation();
  if (!(aggregation.has_pooled() || aggregation.has_fed_avg()) ||
      local.has_adam_w() || local.has_clip_norm() ||
      local.class_weight() != 0 || local.step_size().has_loss_normalised())
    return false;
  if (local.has_gd()) return local.gd().steps() == 1;
  const v1::Sgd& sgd = local.sgd();
  return local.has_sgd() && !sgd.has_steps() &&
         (!sgd.has_epochs() || sgd.epochs() == 1) &&
         (aggregation.has_pooled() || config.equal_steps());
}

absl::Status RevealsPooledPersons(absl::string_view what,
                                  absl::string_view advice) {
  return absl::FailedPreconditionError(
      absl::StrCat(what,
                   " would reveal the values of one or two persons, even at "
                   "all sites together; ",
                   advice));
}

absl::Status OutcomeRevealsPersons() {
  return RevealsPooledPersons(
      "the outcome",
      "let the sites merge its rarest classes with replace=, or correct its "
      "extreme values");
}

}  // namespace

bool CanPoolDesign(const v1::RunConfig& config) {
  const v1::Newton& newton = config.local().newton();
  const v1::Prepare& prepare = config.data().prepare();
  // The check relies on standardized numbers, and on sums over all rows alike.
  return config.privacy().has_secure_sum() && !config.privacy().has_dp() &&
         !config.has_describe() && config.data().has_prepare() &&
         CountsRowsAlike(config) &&
         std::ranges::all_of(prepare.column(), &v1::PrepareColumn::has_text) &&
         WorkloadOf(config).coding != Workload::Coding::kKeepMissing &&
         DurationColumnOf(config.model()).empty() &&
         config.model().poisson().exposure().empty() &&
         newton.cluster().empty() && !newton.intercept_per_site();
}

bool OnlyPredicts(const v1::RunConfig& config) {
  return DurationColumnOf(config.model()).empty() &&
         (!WorkloadOf(config).is_exact_analysis ||
          config.local().newton().ridge() > 0);
}

uint64_t DigestOfDesign(const v1::RunConfig& config) {
  v1::RunConfig design;
  *design.mutable_data()->mutable_prepare() = config.data().prepare();
  *design.mutable_model() = config.model();
  return Checksum(design.SerializeAsString());
}

absl::StatusOr<Tally> TallyDesign(const v1::SurveyQuestion::Design& question,
                                  v1::RunConfig config, const std::string& spec,
                                  Declarations& site) {
  v1::Data& data = *config.mutable_data();
  *data.mutable_columns() = question.data().columns();
  *data.mutable_prepare()->mutable_prepared() =
      question.data().prepare().prepared();
  data.set_by_name(true);
  v1::Model& model = *config.mutable_model();
  model.set_features(question.model().features());
  if (question.model().has_classes())
    model.set_classes(question.model().classes());
  *model.mutable_class_names() = question.model().class_names();
  if (!CheckRun(config).ok()) return InvalidSurveyQuestion();
  const int64_t columns = DesignColumnsOf(model);
  if (columns > kMostDesignColumns) return InvalidSurveyQuestion();

  std::vector<std::vector<double>> design;
  if (site.options().pools_design) {
    PARLEY_ASSIGN_OR_RETURN(design, ReadDesign(config, spec, site.options()));
  }
  Tally tally;
  if (question.products().empty()) {
    PARLEY_ASSIGN_OR_RETURN(const auto parts, SumProducts(design, columns));
    tally.SetCounts("products", parts);
    return tally;
  }
  if (question.products_size() != PlaceOfProduct(columns, 0))
    return InvalidSurveyQuestion();
  const std::vector<int64_t> isolating =
      FindIsolatingColumns(design, question.products(), columns);
  tally.SetCounts("isolating", isolating);
  if (site.options().pools_design && std::ranges::max(isolating) == 0)
    site.pending().add_checked()->set_design(DigestOfDesign(config));
  return tally;
}

DesignCheck::DesignCheck(v1::RunConfig surveyed, SurveyNotes notes)
    : config_(std::move(surveyed)), notes_(std::move(notes)) {}

absl::StatusOr<DesignCheck> DesignCheck::Create(v1::RunConfig surveyed,
                                                SurveyNotes notes) {
  if (DesignColumnsOf(surveyed.model()) <= kMostDesignColumns)
    return DesignCheck(std::move(surveyed), std::move(notes));
  return absl::FailedPreconditionError(absl::StrCat(
      "the sites have too many rare values to leave out, and can check at "
      "most ",
      kMostDesignColumns,
      " features and classes together; list fewer columns in data.columns"));
}

std::optional<v1::SurveyQuestion> DesignCheck::Question() const {
  if (has_passed_) return std::nullopt;
  v1::SurveyQuestion question;
  v1::SurveyQuestion::Design& design = *question.mutable_design();
  *design.mutable_data()->mutable_columns() = config_.data().columns();
  *design.mutable_data()->mutable_prepare() = config_.data().prepare();
  const v1::Model& model = config_.model();
  design.mutable_model()->set_features(model.features());
  if (model.has_classes()) design.mutable_model()->set_classes(model.classes());
  *design.mutable_model()->mutable_class_names() = model.class_names();
  design.mutable_products()->Assign(products_.begin(), products_.end());
  return question;
}

absl::Status DesignCheck::Take(const Tally& sum) {
  return products_.empty() ? TakeProducts(sum)
                           : TakeObjections(sum.Counts("isolating"));
}

absl::Status DesignCheck::TakeProducts(const Tally& sum) {
  const v1::Model& model = config_.model();
  const std::vector<int64_t> parts = sum.Counts("products");
  if (std::ssize(parts) != 2 * PlaceOfProduct(DesignColumnsOf(model), 0))
    return MalformedSurveySum();
  for (size_t i = 0; i < parts.size(); i += 2) {
    products_.push_back(static_cast<double>(parts[i]) +
                        kFractionUnit * static_cast<double>(parts[i + 1]));
  }
  rows_ = parts[0];
  // No site pools its design, so each has kept to its own rules.
  has_passed_ = rows_ == 0;
  if (has_passed_ || TargetKindOf(model) != TargetKind::kClass)
    return absl::OkStatus();
  // The sites would miss a class whose only person is held out, and they need
  // not see the products of one that is known to be too small.
  for (int64_t j = 1; j < FirstFeatureOf(model); ++j) {
    if (products_[PlaceOfProduct(j, j)] < 3) return OutcomeRevealsPersons();
  }
  return absl::OkStatus();
}

absl::Status DesignCheck::TakeObjections(
    const std::vector<int64_t>& isolating) {
  if (std::ssize(isolating) != DesignColumnsOf(config_.model()))
    return MalformedSurveySum();
  const auto objection =
      std::ranges::find_if(isolating, [](int64_t sites) { return sites != 0; });
  has_passed_ = objection == isolating.end();
  if (has_passed_) return absl::OkStatus();
  const int64_t first = FirstFeatureOf(config_.model());
  if (objection - isolating.begin() < first) return OutcomeRevealsPersons();
  lost_share_ += LostShare(products_, first, isolating);
  RemoveFeatures(absl::MakeConstSpan(isolating).subspan(first));
  products_.clear();
  if (OnlyPredicts(config_) && lost_share_ <= kMostLostShare &&
      ++attempts_ < kMostDesignAttempts && !config_.data().columns().empty()) {
    config_.mutable_model()->set_features(MakerOf(config_)->features());
    return absl::OkStatus();
  }
  return RevealsPooledPersons(
      absl::StrCat("with the other columns, ",
                   ListNames({reduced_.begin(), reduced_.end()})),
      "list fewer columns in data.columns");
}

void DesignCheck::RemoveFeatures(absl::Span<const int64_t> isolating) {
  v1::Data& data = *config_.mutable_data();
  google::protobuf::RepeatedPtrField<v1::PreparedColumn> columns;
  columns.Swap(data.mutable_prepare()->mutable_prepared());
  data.clear_columns();
  size_t feature = 0;
  for (v1::PreparedColumn& column : columns) {
    // Each call is about the next feature, in the order of Preparer.
    const auto stays = [&] {
      if (isolating[feature++] == 0) return true;
      reduced_.insert(column.name());
      return false;
    };
    bool has_features = false;
    if (column.has_number()) {
      has_features = stays();
      if (column.number().indicator())
        column.mutable_number()->set_indicator(stays());
    } else {
      v1::PreparedText& as = *column.mutable_text();
      google::protobuf::RepeatedPtrField<std::string> categories;
      categories.Swap(as.mutable_text());
      for (const std::string& category : categories) {
        if (stays()) as.add_text(category);
      }
      if (as.others()) as.set_others(stays());
      has_features = as.others() || !as.text().empty();
    }
    if (!has_features) {
      notes_.dropped[column.name()] = "it could reveal one or two persons";
      continue;
    }
    data.add_columns(column.name());
    *data.mutable_prepare()->add_prepared() = column;
  }
}

SurveyNotes DesignCheck::Notes() const {
  SurveyNotes notes = notes_;
  if (reduced_.empty()) return notes;
  notes.warnings.push_back(PublicWarning(
      kCategoriesMerged, "", "the model lacks features of ",
      ListNames({reduced_.begin(), reduced_.end()}),
      ", with which it could have revealed one or two persons of all sites"));
  return notes;
}

}  // namespace parley
