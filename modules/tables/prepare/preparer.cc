#include "modules/tables/prepare/preparer.h"

#include <algorithm>
#include <cmath>

#include "modules/tables/prepare/column_summarizer.h"
#include "modules/tables/prepare/reference.h"
#include "modules/tables/prepare/yes_or_no.h"

namespace parley {
namespace {

double Scaled(const v1::PreparedNumber& as, double x) {
  x = (x - as.offset()) / as.scale();
  if (as.has_low()) x = std::max(x, as.low());
  if (as.has_high()) x = std::min(x, as.high());
  return x;
}

}  // namespace

Preparer::Preparer(
    const google::protobuf::RepeatedPtrField<v1::PreparedColumn>& columns,
    bool lenient, bool for_new_rows)
    : lenient_(lenient), for_new_rows_(for_new_rows) {
  for (const v1::PreparedColumn& as : columns) {
    columns_.push_back({as, features_, Categories(as.text(), for_new_rows)});
    names_.push_back(as.name());
    if (as.has_number()) {
      features_ += as.number().indicator() ? 2 : 1;
      continue;
    }
    features_ += as.text().text_size();
    if (as.text().others()) ++features_;
  }
}

const char* Preparer::Make(size_t column, const TableCell& cell,
                           double* row) const {
  const Column& at = columns_[column];
  double* const out = row + at.first;
  if (at.as.has_number()) {
    const v1::PreparedNumber& as = at.as.number();
    double x = 0;
    bool missing = cell.WithNone(false).missing();
    if (!missing) {
      const char* const wrong = ReadPrepared(cell, as.log(), x);
      const bool is_lenient = lenient_ || (for_new_rows_ && MayBeYesOrNo(as));
      if (wrong != nullptr && !is_lenient) return wrong;
      missing = wrong != nullptr;
    }
    const double gap =
        missing && for_new_rows_ && IsAlwaysYesOrNo(as) ? as.fill() : NAN;
    out[0] = as.keep_missing() ? (missing ? gap : x)
                               : Scaled(as, missing ? as.fill() : x);
    if (as.indicator()) out[1] = missing ? 1 : 0;
    return nullptr;
  }
  const v1::PreparedText& as = at.as.text();
  const size_t width = as.text().size() + (as.others() ? 1 : 0);
  std::fill(out, out + width, 0.0);
  const bool missing = cell.WithNone(false).missing();
  std::optional<int> index;
  if (!missing || !as.reference().empty()) {
    index =
        at.categories.Find(missing ? TableCell::Text(kMissingCategory) : cell);
  }
  const absl::Span<const double> shares = missing
                                              ? at.categories.SharesIfMissing()
                                              : at.categories.SharesIfUnknown();
  if (index) {
    if (*index != Categories::kReference) out[*index] = 1;
  } else if (!shares.empty()) {
    std::ranges::copy(shares, out);
  } else if (as.others() && (!missing || !as.reference().empty())) {
    out[width - 1] = 1;
  }
  return nullptr;
}

bool Preparer::Imputes(size_t column, const TableCell& cell) const {
  if (cell.WithNone(false).missing()) return true;
  const Column& at = columns_[column];
  const v1::PreparedText& as = at.as.text();
  if (as.reference().empty() || as.others()) return false;
  return !at.categories.Find(cell);
}

}  // namespace parley
