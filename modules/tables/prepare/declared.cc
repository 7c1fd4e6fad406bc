#include "modules/tables/prepare/declared.h"

#include <algorithm>
#include <cmath>
#include <set>
#include <string>
#include <utility>

#include "common/data/csv/codes.h"
#include "modules/tables/csv/table_cell.h"

namespace parley {
namespace {

v1::PreparedNumber PrepareRange(const v1::PrepareNumber& as) {
  const auto transformed = [&as](double x) {
    return as.log() ? std::log1p(x) : x;
  };
  const double low = transformed(as.low());
  const double high = transformed(as.high());
  const double middle = low / 2 + high / 2;
  v1::PreparedNumber out;
  out.set_log(as.log());
  out.set_indicator(as.indicator());
  out.set_fill(as.missing() == v1::PrepareNumber::CONSTANT
                   ? transformed(as.constant())
                   : middle);
  const auto map = [&out](double offset, double scale, double from, double to) {
    out.set_offset(offset);
    out.set_scale(scale);
    out.set_low(from);
    out.set_high(to);
  };
  if (as.scale() == v1::PrepareNumber::NONE) {
    map(0, 1, low, high);
  } else if (as.scale() == v1::PrepareNumber::MIN_MAX) {
    map(low, high - low, 0, 1);
  } else {
    map(middle, high / 2 - low / 2, -1, 1);
  }
  if (as.has_clip()) {
    out.set_low(std::clamp(out.low(), -as.clip(), as.clip()));
    out.set_high(std::clamp(out.high(), -as.clip(), as.clip()));
  }
  return out;
}

}  // namespace

bool IsDeclared(const v1::PrepareColumn& column) {
  return (column.number().has_low() && column.number().has_high()) ||
         !column.text().categories().empty();
}

v1::PreparedColumn PrepareDeclared(const v1::PrepareColumn& column) {
  v1::PreparedColumn prepared;
  prepared.set_name(column.name());
  if (column.has_number()) {
    *prepared.mutable_number() = PrepareRange(column.number());
    return prepared;
  }
  std::set<std::string> by_value, written, in_full;
  for (const std::string& category : column.text().categories()) {
    by_value.insert(TableCell::Read(category).CategoryByValue());
    written.emplace(WithoutZeroFraction(CodeText(category)));
    in_full.insert(CodeText(category));
  }
  // 7.0 is 7, unless a factor has both as levels.
  if (in_full.size() > written.size()) written = std::move(in_full);
  const bool as_written = written.size() > by_value.size() ||
                          std::ranges::any_of(written, IsClearlyCode) ||
                          std::ranges::any_of(written, IsLongCode);
  const std::set<std::string>& texts = as_written ? written : by_value;
  prepared.mutable_text()->set_as_written(as_written);
  prepared.mutable_text()->mutable_text()->Assign(texts.begin(), texts.end());
  prepared.mutable_text()->set_others(true);
  return prepared;
}

}  // namespace parley
