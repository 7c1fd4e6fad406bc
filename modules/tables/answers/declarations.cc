#include "modules/tables/answers/declarations.h"

#include <algorithm>
#include <cmath>
#include <numeric>

#include "absl/strings/str_cat.h"
#include "common/base/printable.h"
#include "common/base/status_macros.h"
#include "common/data/spelling.h"
#include "common/wire/checksum.h"

namespace parley {
namespace {

// A comparison cannot see the persons of a bucket that one sketch isolates by
// itself. That happens by chance if there are many columns for the buckets.
bool IsTooWide(const ColumnSpace& sketch) {
  constexpr size_t kFewColumns = 100, kMostColumns = kRowBuckets / 2;
  const size_t columns = sketch.basis().size() / kRowBuckets;
  return columns > kMostColumns ||
         (columns > kFewColumns &&
          std::ranges::max(sketch.leverages()) > 1 - 1e-6);
}

bool AreMeasurements(absl::Span<const double> values) {
  return std::ranges::any_of(
      values, [](double x) { return std::abs(x) > 10 || x > std::floor(x); });
}

}  // namespace

RowList FirstRows(int64_t count) {
  RowList rows(count);
  std::iota(rows.begin(), rows.end(), 0);
  return rows;
}

RowList RowsWithValues(absl::Span<const double> values) {
  RowList rows = FirstRows(std::ssize(values));
  std::erase_if(rows, [&](int64_t row) { return std::isnan(values[row]); });
  return rows;
}

absl::Status RowsChangedError() {
  return absl::FailedPreconditionError(
      "this site's rows changed while it checked them; submit the run again");
}

void Permit::Covers(absl::string_view entry, size_t first, size_t count) const {
  if (coverage_ != nullptr && count > 0)
    coverage_->ranges_[std::string(entry)][first] = count;
}

absl::Status Coverage::CheckPlace(absl::string_view entry, size_t first,
                                  size_t count) const {
  auto found = ranges_.find(entry);
  if (found == ranges_.end())
    found = ranges_.find(
        entry.substr(0, entry.find_last_not_of(":0123456789") + 1));
  if (found != ranges_.end() && found->second.begin()->first <= first) {
    const auto& [begin, size] = *std::prev(found->second.upper_bound(first));
    if (first - begin + count <= size) return absl::OkStatus();
  }
  return absl::InternalError(absl::StrCat(
      "a bug in Parley: the answer does not declare the rows behind its entry ",
      Printable(entry), ", so this site does not send it"));
}

absl::Status Coverage::Check(absl::string_view entry) const {
  return CheckPlace(entry, 0, SIZE_MAX);
}

absl::Status Coverage::Check(const Tally& tally) const {
  for (const auto& [name, entry] : tally.entries()) {
    if (Check(name).ok()) continue;
    for (size_t i = 0; i < entry.words.size(); ++i) {
      if (entry.words[i] != 0)
        PARLEY_RETURN_IF_ERROR(CheckPlace(name, i / entry.width, 1));
    }
  }
  return absl::OkStatus();
}

absl::Status Coverage::Check(const v1::UpdateReady& answer) const {
  for (const auto& [name, number] : answer.scalars())
    PARLEY_RETURN_IF_ERROR(Check(name));
  for (const auto& [name, blob] : answer.blobs()) {
    if (!blob.empty()) PARLEY_RETURN_IF_ERROR(Check(name));
  }
  PARLEY_ASSIGN_OR_RETURN(const Tally tally, Tally::FromProto(answer.tally()));
  return Check(tally);
}

Declarations::Declarations() = default;

absl::Status Declarations::CheckRows(int64_t rows) const {
  const int64_t known =
      std::max(std::ssize(options_.hashes), std::ssize(options_.persons));
  return known == 0 || known == rows ? absl::OkStatus() : RowsChangedError();
}

bool Declarations::IsLarge(const RowList& rows, int64_t least) const {
  if (std::ssize(rows) < least) return false;
  if (least <= 1 || options_.persons.empty()) return true;
  std::set<int64_t> persons;
  return std::ranges::any_of(rows, [&](int64_t row) {
    persons.insert(options_.persons[row]);
    return std::ssize(persons) >= options_.rule.min_persons;
  });
}

v1::RowSet Declarations::SetOf(const RowList& rows) const {
  v1::RowSet set = EmptyRowSet();
  for (const int64_t row : rows) AddToRowSet(options_.hashes[row], set);
  return set;
}

std::vector<int64_t> Declarations::PersonsOf(const RowList& rows) const {
  std::vector<int64_t> persons(options_.persons.empty() ? 0 : rows.size());
  for (size_t i = 0; i < persons.size(); ++i)
    persons[i] = options_.persons[rows[i]];
  return persons;
}

bool Declarations::IsDominated(absl::Span<const double> values,
                               const RowList& rows) const {
  if (options_.max_leverage >= 1 ||
      !IsLarge(rows, std::max<int64_t>(options_.rule.min_persons, 2)) ||
      !AreMeasurements(values))
    return false;
  // This bounds the leverage of any person with up to min_rows rows, and spares
  // most columns the exact calculation.
  const auto count = static_cast<double>(rows.size());
  double mean = 0, squares = 0, largest = 0;
  for (const int64_t row : rows) mean += values[row];
  mean /= count;
  for (const int64_t row : rows) {
    const double square = (values[row] - mean) * (values[row] - mean);
    squares += square;
    largest = std::max(largest, square);
  }
  if ((1 / count + largest / squares) *
          static_cast<double>(options_.threshold.min_rows + 1) <
      options_.max_leverage)
    return false;
  std::vector<double> column(rows.size(), 1);
  ColumnSpace space(std::ssize(rows));
  space.Add(column);
  for (size_t i = 0; i < rows.size(); ++i) column[i] = values[rows[i]];
  space.Add(column);
  return space.Isolates(PersonsOf(rows), options_.max_leverage);
}

absl::Status Declarations::RevealsPerson(absl::string_view what,
                                         absl::string_view advice) const {
  return options_.refuse(
      absl::StrCat(what,
                   " would reveal the values of a single person at this site; ",
                   advice, ", or leave the site out"),
      "max_leverage");
}

Permit Declarations::FixedGroups(absl::Span<const RowList> groups,
                                 int64_t least) {
  if (least <= 1) return PooledCells();
  return Grant(std::ranges::all_of(groups, [&](const RowList& rows) {
    return rows.empty() || IsLarge(rows, least);
  }));
}

ColumnOrigin Declarations::OriginOf(const std::string& column) const {
  const std::string key = NameKey(column);
  const auto found = options_.origins.find(key);
  return found == options_.origins.end() ? ColumnOrigin{{key}, key}
                                         : found->second;
}

// Adds each person's value(i), with a random sign, into one of a few buckets.
// That is linear, so a combination of columns that isolates a person also
// isolates a bucket.
template <typename Value>
void Declarations::SketchColumn(const RowList& rows, Value value,
                                Sketch& sketch) const {
  const auto add = [&](int shift, ColumnSpace& space) {
    constexpr size_t kSignedBuckets = size_t{2} * kRowBuckets;
    std::vector<double> buckets(kSignedBuckets);
    for (size_t i = 0; i < rows.size(); ++i)
      buckets[(options_.hashes[rows[i]] >> shift) % kSignedBuckets] += value(i);
    for (int i = 0; i < kRowBuckets; ++i)
      buckets[i] -= buckets[kRowBuckets + i];
    space.Add(absl::MakeConstSpan(buckets).first(kRowBuckets));
  };
  if (!compares()) return;
  add(0, sketch.first);
  if (!options_.rule.accepted.empty()) add(kSecondSketchShift, sketch.second);
}

Permit Declarations::PooledSums(const std::string& column,
                                absl::Span<const double> values,
                                absl::Span<const RowList> groups) {
  Sketch sketch;
  for (const RowList& rows : groups) {
    if (IsDominated(values, rows)) return {};
    if (options_.max_leverage < 1)
      SketchColumn(
          rows, [](size_t) { return 1.0; }, sketch);
  }
  AddSketch({column}, sketch);
  return PooledCells();
}

void Declarations::AddSketch(const std::vector<std::string>& columns,
                             const Sketch& sketch) {
  const std::vector<double>& basis = sketch.first.basis();
  if (columns.empty() || basis.empty()) return;
  std::set<std::string> sources;
  for (const std::string& column : columns)
    sources.merge(OriginOf(column).sources);
  v1::ColumnSketch entry;
  for (const std::string& name : sources) entry.add_sources(Printable(name));
  entry.mutable_basis()->Assign(basis.begin(), basis.end());
  if (IsTooWide(sketch.first)) {
    entry.set_too_wide(Checksum(entry.SerializeAsString()));
    entry.clear_basis();
  } else {
    entry.mutable_second_basis()->Assign(sketch.second.basis().begin(),
                                         sketch.second.basis().end());
  }
  if (seen_.insert(Checksum(entry.SerializeAsString())).second)
    *pending_.add_sketches() = std::move(entry);
}

GroupSums::GroupSums(Declarations& declarations,
                     std::vector<std::string> columns, Options options)
    : site_(declarations),
      columns_(std::move(columns)),
      options_(std::move(options)) {
  for (const std::string& column : columns_)
    sketch_.add_columns(site_.OriginOf(column).identity + options_.scope);
  sketch_.set_terms(options_.terms);
  sketch_.set_predicted(options_.merges_freely);
}

GroupSums::~GroupSums() {
  if ((sketch_.groups().empty() && sketch_.cells().empty()) ||
      !site_.seen_.insert(Checksum(sketch_.SerializeAsString())).second)
    return;
  *site_.pending_.add_groups() = sketch_;
  site_.options_.avoided.push_back(std::move(sketch_));
}

Permit GroupSums::Offer(const RowList& rows) { return Add(rows, false); }
Permit GroupSums::Require(const RowList& rows) { return Add(rows, true); }

Permit GroupSums::Add(const RowList& rows, bool is_needed) {
  if (rows.empty()) return site_.Totals();
  if (!site_.IsLarge(rows, options_.least)) return {};
  if (!site_.IsLarge(rows, site_.options_.rule.min_persons))
    return site_.PooledCells();
  if (site_.compares()) {
    *sketch_.add_groups() = site_.SetOf(rows);
    if (!is_needed && LastIsTooClose()) {
      sketch_.mutable_groups()->RemoveLast();
      return {};
    }
  }
  if (site_.options_.max_leverage < 1) groups_.push_back(rows);
  return site_.Grant(true);
}

void GroupSums::Pool(absl::Span<const RowList> classes) {
  if (!site_.compares()) return;
  for (const RowList& rows : classes) {
    v1::RowSet cell = site_.SetOf(rows);
    if (!rows.empty() &&
        std::ranges::count(sketch_.groups(), DigestOf(cell), DigestOf) == 0)
      *sketch_.add_cells() = std::move(cell);
  }
  if (sketch_.groups().empty()) return;
  // A table in which this site has only one class must still be known as one.
  if (sketch_.cells().empty() && classes.size() > 2)
    *sketch_.add_cells() = sketch_.groups(0);
  const int64_t least = site_.options_.rule.min_persons;
  RowList few;
  for (const RowList& rows : classes) {
    if (site_.IsLarge(rows, least)) {
      *sketch_.add_pooled() = site_.SetOf(rows);
    } else {
      few.insert(few.end(), rows.begin(), rows.end());
    }
  }
  if (few.empty() || site_.IsLarge(few, least)) sketch_.clear_pooled();
}

bool GroupSums::LastIsTooClose() const {
  const Declarations::Options& site = site_.options_;
  const absl::Span<const v1::RowSet* const> groups(sketch_.groups().data(),
                                                   sketch_.groups_size());
  // Nobody has accepted a difference within one answer.
  if (options_.least > 1 &&
      DifferenceRule{site.rule.min_persons, site.rule.by_person}.FindTooClose(
          groups, {&v1::GroupSketch::default_instance()}) >= 0)
    return true;
  std::vector<const v1::GroupSketch*> known;
  for (const v1::GroupSketch& other : site.avoided) {
    if (ShareColumn(sketch_, other)) known.push_back(&other);
  }
  for (const v1::GroupSketch& other : site.others) {
    if (options_.merges_freely && ShareColumn(sketch_, other))
      known.push_back(&other);
  }
  return site.rule.FindTooClose(groups, known) >= 0;
}

Permit GroupSums::Moments(absl::Span<const double> values, bool multiplies) {
  Declarations::Sketch sketch;
  for (const RowList& rows : groups_) {
    if (site_.IsDominated(values, rows)) return {};
    site_.SketchColumn(
        rows, [](size_t) { return 1.0; }, sketch);
    if (multiplies || AreMeasurements(values))
      site_.SketchColumn(
          rows, [&](size_t i) { return values[rows[i]]; }, sketch);
  }
  site_.AddSketch(columns_, sketch);
  return site_.Grant(true);
}

ProductSums::ProductSums(Declarations& declarations, const RowList& rows,
                         std::vector<double> weights, int64_t columns)
    : site_(declarations),
      rows_(rows),
      weights_(std::move(weights)),
      persons_(site_.PersonsOf(rows)),
      space_(std::ssize(rows)) {
  if (site_.options_.max_leverage < 1) space_.Reserve(columns);
}

bool ProductSums::Add(std::vector<double> column) {
  if (site_.options_.max_leverage >= 1) return true;
  site_.SketchColumn(
      rows_,
      [&](size_t i) {
        return weights_.empty() ? column[i] : weights_[i] * column[i];
      },
      sketch_);
  if (site_.options_.pools_model) return true;
  for (size_t i = 0; i < weights_.size(); ++i)
    column[i] *= std::sqrt(std::abs(weights_[i]));
  space_.Add(column);
  const Declarations::Options& rules = site_.options_;
  if (space_.Isolates(persons_, rules.max_leverage)) passes_ = false;
  // An estimate for two persons and its robust error give both their values.
  if (passes_ && rules.complete && rules.rule.min_persons > 2)
    passes_ = space_.IsolatedPairs(persons_).empty();
  return passes_;
}

Permit ProductSums::Finish(const std::vector<std::string>& columns) {
  if (passes_) site_.AddSketch(columns, sketch_);
  return site_.Grant(passes_);
}

}  // namespace parley
