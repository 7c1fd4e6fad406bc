#include "modules/tables/prepare/quantiles.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <limits>
#include <vector>

namespace parley {
namespace {

constexpr int kDropped = 52 - 8;  // bits of a double
constexpr int kLevels = 20;       // until only the sign is left
constexpr int64_t kMostRows = int64_t{1} << 50;

// Maps doubles to integers, preserving their order.
int64_t OrderOf(double x) {
  const auto bits = std::bit_cast<int64_t>(std::fabs(x));
  return std::signbit(x) ? -bits : bits;
}

double NumberAt(int64_t order) {
  const double x = std::bit_cast<double>(std::abs(order));
  return order < 0 ? -x : x;
}

struct Stretch {
  double begin, end;  // as OrderOf
  double rows;
};

}  // namespace

void Quantiles::Add(double x, int64_t rows) {
  finest_[OrderOf(x) >> kDropped] += rows;
  rows_ += rows;
}

v1::Quantiles Quantiles::ToProto(int64_t min_rows) const {
  v1::Quantiles proto;
  std::map<int64_t, int64_t> places(finest_.begin(), finest_.end());
  for (int level = 0; level <= kLevels && !places.empty(); ++level) {
    v1::Quantiles::Level& encoded = *proto.add_level();
    std::map<int64_t, int64_t> left;
    int64_t before = 0;
    for (const auto& [place, rows] : places) {
      if (rows < min_rows) {
        left[place >> 1] += rows;
        continue;
      }
      encoded.add_step(static_cast<int32_t>(place - before));
      encoded.add_rows(rows);
      before = place;
    }
    places = std::move(left);
  }
  return proto;
}

absl::Status Quantiles::Add(const v1::Quantiles& other) {
  const auto wrong = [] {
    return absl::InvalidArgumentError(
        "invalid column statistics (a bug in the client?): a client reported a "
        "malformed histogram");
  };
  if (other.level_size() > kLevels + 1) return wrong();
  int64_t sum = rows_;
  for (int level = 0; level < other.level_size(); ++level) {
    const v1::Quantiles::Level& encoded = other.level(level);
    if (encoded.step_size() != encoded.rows_size()) return wrong();
    const int64_t most = (int64_t{1} << (63 - kDropped)) >> level;
    int64_t place = 0;
    for (int i = 0; i < encoded.step_size(); ++i) {
      place += encoded.step(i);
      const int64_t rows = encoded.rows(i);
      if (place < -most - 1 || place > most || rows < 1 || rows > kMostRows ||
          (i > 0 && encoded.step(i) < 1) || (sum += rows) > kMostRows) {
        return wrong();
      }
    }
  }
  for (int level = 0; level < other.level_size(); ++level) {
    const v1::Quantiles::Level& encoded = other.level(level);
    int64_t place = 0;
    for (int i = 0; i < encoded.step_size(); ++i) {
      place += encoded.step(i);
      (level == 0 ? finest_[place] : wider_[{level, place}]) += encoded.rows(i);
    }
  }
  rows_ = sum;
  return absl::OkStatus();
}

std::pair<double, double> Quantiles::Edges(int level, int64_t place) {
  const int64_t end = OrderOf(std::numeric_limits<double>::infinity());
  const auto edge = [&](int64_t index, int64_t less) {
    const double order =
        std::ldexp(static_cast<double>(index), kDropped + level);
    if (std::fabs(order) >= static_cast<double>(end)) {
      return NumberAt(index < 0 ? -end : end);
    }
    return NumberAt(static_cast<int64_t>(order) - less);
  };
  return {edge(place, 0), edge(place + 1, 1)};
}

double Quantiles::At(double share) const {
  std::vector<Stretch> stretches;
  const auto add = [&](int level, int64_t place, int64_t rows) {
    const double width = std::ldexp(1.0, kDropped + level);
    stretches.push_back({static_cast<double>(place) * width,
                         static_cast<double>(place + 1) * width,
                         static_cast<double>(rows)});
  };
  const std::map<int64_t, int64_t> finest(finest_.begin(), finest_.end());
  for (const auto& [place, rows] : finest) add(0, place, rows);
  for (const auto& [place, rows] : wider_) add(place.first, place.second, rows);
  // A bin is divided evenly among its rows, each at the middle of its part.
  const double wanted = share * static_cast<double>(rows_ - 1) + 0.5;
  const auto below = [&](double order) {
    double rows = 0;
    for (const Stretch& s : stretches) {
      rows +=
          s.rows * std::clamp((order - s.begin) / (s.end - s.begin), 0.0, 1.0);
    }
    return rows;
  };
  int64_t low = OrderOf(-std::numeric_limits<double>::max());
  int64_t high = -low;
  while (low < high) {
    const int64_t middle = std::midpoint(low, high - 1);
    if (below(static_cast<double>(middle)) < wanted) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return NumberAt(low);
}

}  // namespace parley
