#include "modules/papers/study/compare/plan.h"

#include <cstdint>
#include <cstdlib>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "common/base/status_macros.h"
#include "common/config/overrides.h"

namespace parley::compare {

std::string ValueText(double value) { return absl::StrFormat("%.12g", value); }

double RoundedValue(double value) {
  return std::strtod(absl::StrFormat("%.2g", value).c_str(), nullptr);
}

std::vector<Point> PointsOf(const std::vector<Grid>& grids) {
  std::vector<Point> points(1);
  for (const Grid& grid : grids) {
    std::vector<Point> longer;
    for (const Point& point : points) {
      for (const double value : grid.values) {
        longer.emplace_back(point).push_back(value);
      }
    }
    points = std::move(longer);
  }
  return points;
}

v1::RunConfig RunOfRepeat(v1::RunConfig run, int repeat) {
  run.set_seed(run.seed() + repeat);
  FillCellDefaults(&run);
  if (repeat == 0) {
    run.mutable_data()->clear_test();
    run.mutable_evaluation()->clear_test_set();
  }
  return run;
}

absl::StatusOr<v1::RunConfig> RunAt(const Candidate& candidate,
                                    const Point& point) {
  v1::RunConfig run = candidate.run;
  for (size_t i = 0; i < point.size(); ++i) {
    PARLEY_RETURN_IF_ERROR(
        ApplyOverride(candidate.grids[i].field + "=" + ValueText(point[i]),
                      &run)
            .status());
  }
  return run;
}

std::optional<Cell> CellAt(const Candidate& candidate, const Point& point,
                           int repeat) {
  const absl::StatusOr<v1::RunConfig> run = RunAt(candidate, point);
  if (!run.ok()) return std::nullopt;
  std::vector<Problem> problems;
  Cell cell = MakeCell(RunOfRepeat(*run, repeat), &problems);
  if (!problems.empty()) return std::nullopt;
  cell.name = absl::StrCat(candidate.id, "-seed", cell.written.seed());
  for (const double value : point) cell.name += "_" + ValueText(value);
  return cell;
}

std::vector<Cell> CellsNamed(const Plan& plan,
                             const std::vector<std::string>& names) {
  std::vector<Cell> cells;
  for (const Candidate& candidate : plan.candidates) {
    for (absl::string_view name : names) {
      if (!absl::ConsumePrefix(&name, candidate.id + "-seed")) continue;
      const std::vector<std::string> parts = absl::StrSplit(name, '_');
      uint64_t seed = 0;
      Point point(candidate.grids.size());
      bool valid = candidate.refusal.empty() &&
                   parts.size() == point.size() + 1 &&
                   absl::SimpleAtoi(parts[0], &seed);
      for (size_t i = 0; valid && i < point.size(); ++i) {
        valid = absl::SimpleAtod(parts[i + 1], &point[i]);
      }
      const uint64_t repeat = seed - candidate.run.seed();
      if (!valid || std::cmp_greater(repeat, plan.config.compare().repeats())) {
        continue;
      }
      if (auto cell = CellAt(candidate, point, static_cast<int>(repeat))) {
        cells.push_back(*std::move(cell));
      }
    }
  }
  return cells;
}

std::string FileNameOf(absl::string_view label) {
  std::string name;
  bool gap = false;
  for (const unsigned char c : label) {
    const bool kept = absl::ascii_isalnum(c) || !absl::ascii_isascii(c) ||
                      (!name.empty() && (c == '.' || c == '-'));
    if (kept && gap) name += '_';
    if (kept) name += static_cast<char>(c);
    gap = !kept && !name.empty();
  }
  return name;
}

}  // namespace parley::compare
