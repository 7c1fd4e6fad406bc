#include "modules/papers/study/report/figure_scale.h"

#include <algorithm>
#include <cmath>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"

namespace parley {
namespace {

constexpr double kAxisRoom = 0.05;  // at each end, as a share of the length
constexpr double kMostTicks = 6;

std::string TickText(double value) {
  return absl::StrReplaceAll(
      absl::StrFormat("%g", value),
      {{"e+0", "e"}, {"e+", "e"}, {"e-0", "e−"}, {"-", "−"}});
}

// Returns ticks at the multiples of 1, 2 or 5 times a power of ten.
std::vector<FigureScale::Tick> EvenTicks(double low, double high) {
  const double least = (high - low) / kMostTicks;
  const double power = std::pow(10, std::floor(std::log10(least)));
  double step = 10 * power;
  for (const double factor : {5, 2, 1}) {
    if (factor * power >= least) step = factor * power;
  }
  std::vector<FigureScale::Tick> ticks;
  for (int i = 0; i <= kMostTicks; ++i) {
    const double value = (std::ceil(low / step) + i) * step;
    if (value <= high) ticks.push_back({value, TickText(value)});
  }
  return ticks;
}

}  // namespace

bool HasPlace(const Figure::Axis& axis, double value) {
  // Differences between positions must be finite too.
  return std::abs(value) < 1e300 && (!axis.log || value > 0);
}

FigureScale::FigureScale(const Figure::Axis& axis,
                         absl::Span<const double> values)
    : axis_(axis) {
  if (!axis.categories.empty()) {
    low_ = -0.5;
    high_ = static_cast<double>(axis.categories.size()) - 0.5;
    return;
  }
  std::vector<double> places;
  for (const double value : values) {
    if (!HasPlace(axis, value)) continue;
    places.push_back(axis.log ? std::log10(value) : value);
  }
  if (places.empty()) return;
  low_ = *std::min_element(places.begin(), places.end());
  high_ = *std::max_element(places.begin(), places.end());
  const double size = axis.log || high_ == 0 ? 1 : std::abs(high_);
  // Rounding errors are not blown up to the whole axis.
  Widen(length() == 0 ? size
                      : std::max((1 + 2 * kAxisRoom) * length(),
                                 high_ == 0 && !axis.log ? 0 : 1e-3 * size));
}

void FigureScale::Widen(double length) {
  const double more = std::max(0.0, length - this->length()) / 2;
  low_ -= more;
  high_ += more;
}

double FigureScale::Share(double value) const {
  if (axis_.log && value <= 0) return 0;
  const double place = axis_.log ? std::log10(value) : value;
  return std::clamp((place - low_) / length(), 0.0, 1.0);
}

std::vector<FigureScale::Tick> FigureScale::Ticks() const {
  if (axis_.categories.empty()) {
    return axis_.log ? LogTicks() : EvenTicks(low_, high_);
  }
  std::vector<Tick> ticks;
  for (const std::string& name : axis_.categories) {
    ticks.push_back({static_cast<double>(ticks.size()), name});
  }
  return ticks;
}

std::vector<FigureScale::Tick> FigureScale::LogTicks() const {
  if (length() < 0.8) return EvenTicks(std::pow(10, low_), std::pow(10, high_));
  const int every = static_cast<int>(std::ceil(length() / kMostTicks));
  const bool between = length() < 2;
  const bool written_out = between || (low_ > -4 && high_ < 4);
  std::vector<Tick> ticks;
  for (int power = static_cast<int>(std::floor(low_)); power <= high_;
       ++power) {
    if (power % every != 0) continue;
    for (const double factor : {1, 2, 5}) {
      const double place = power + std::log10(factor);
      if (place < low_ || place > high_ || (factor > 1 && !between)) continue;
      const double value = factor * std::pow(10, power);
      ticks.push_back(written_out ? Tick{value, TickText(value)}
                                  : Tick{value, "10", TickText(power)});
    }
  }
  return ticks;
}

}  // namespace parley
