// Compares every number of random descriptions with that of the pooled rows.
#include <algorithm>
#include <array>
#include <cmath>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "common/base/random.h"
#include "gtest/gtest.h"
#include "modules/statistics/tests/test_sites.h"

namespace parley::pooled_rows_test {
namespace {

struct Patient {
  std::string site, arm, kind;  // An empty text is missing, and so is NaN.
  double x;
  int days;
  bool died;
};
using Patients = std::vector<Patient>;

// The sites differ in their size, in their groups' sizes and in all values.
Patients RandomPatients(int seed) {
  Rng rng(seed, "patients");
  const auto below = [&rng](double end) {
    return static_cast<int>(end * rng.Uniform());
  };
  Patients all;
  const int sites = 2 + below(3), arms = 2 + below(2);
  const double missing = seed % 3 == 0 ? 0 : 0.06;
  for (int site = 0; site < sites; ++site) {
    const int rows = site == 0 ? 300 + below(900) : 10 + below(15 << below(6));
    const double treated = 0.05 + 0.6 * rng.Uniform(), shift = 2 * rng.Normal();
    const double unmeasured = below(8) == 0 ? 0.9 : missing;
    for (int row = 0; row < rows; ++row) {
      const int arm = rng.Uniform() < treated ? 1 + below(arms - 1) : 0;
      const double z = shift + 0.2 * arm + rng.Normal();
      const std::array values = {std::round(600 + 100 * z) / 10,
                                 std::round(100 * std::exp(z / 2)) / 100,
                                 std::round(3 * z)};
      all.push_back(
          {absl::StrCat("site", site),
           rng.Uniform() < missing ? "" : absl::StrCat("arm", arm),
           rng.Uniform() < missing
               ? ""
               : absl::StrCat("kind", (z > -1) + (z > 1) * (seed % 2)),
           rng.Uniform() < unmeasured ? NAN : values[seed / 3 % 3],
           1 + below(900.0 / (1 + site + arm)), rng.Uniform() < 0.7});
    }
  }
  return all;
}

template <typename Predicate>
Patients Where(Patients rows, Predicate keeps) {
  std::erase_if(rows, [&](const Patient& one) { return !keeps(one); });
  return rows;
}

double Count(const Patients& rows) { return static_cast<double>(rows.size()); }

Patients WithX(const Patients& rows) {
  return Where(rows, [](const Patient& one) { return !std::isnan(one.x); });
}

// Returns the mean, the SD, the median and the other quartiles of x.
std::array<double, 5> Statistics(const Patients& rows) {
  std::vector<double> x;
  for (const Patient& one : WithX(rows)) x.push_back(one.x);
  if (x.empty()) return {NAN, NAN, NAN, NAN, NAN};
  std::ranges::sort(x);
  const auto n = static_cast<double>(x.size());
  double mean = 0, squares = 0;
  for (const double value : x) mean += value / n;
  for (const double value : x) squares += (value - mean) * (value - mean);
  const auto quantile = [&](double share) {
    const double place = share * (n - 1);
    return std::lerp(x[std::floor(place)], x[std::ceil(place)],
                     place - std::floor(place));
  };
  return {mean, std::sqrt(squares / (n - 1)), quantile(0.5), quantile(0.25),
          quantile(0.75)};
}

const std::vector<Json>& Items(const Json& object, const char* key) {
  return object.Find(key)->items();
}

std::optional<double> Number(const Json& object, const char* key) {
  return object.Find(key)->AsDouble();
}

// Splits "1 to 2 [~3, -]" into "1 to 2", "~3" and "-".
std::vector<std::string> Parts(const std::string& text) {
  return absl::StrSplit(
      absl::StrReplaceAll(text, {{" (", ";"}, {" [", ";"}, {", ", ";"}}), ';');
}

class PooledRowsTest : public testing::TestWithParam<bool> {
 protected:
  // `error` is what an estimate may have, and `rounding` what any number may.
  void CheckText(const std::string& text, double truth, double error,
                 double rounding) {
    SCOPED_TRACE(text);
    if (text.empty() || text == "-" || text == "-)" || text == "-]") return;
    if (const size_t to = text.find(" to "); to != std::string::npos) {
      ++seen_["bounds"];
      EXPECT_LE(std::stod(text), truth + 1e-7);
      EXPECT_GE(std::stod(text.substr(to + 4)), truth - 1e-7);
    } else if (absl::StartsWith(text, "≥")) {
      ++seen_["least"];
      EXPECT_LE(std::stod(text.substr(std::string("≥").size())), truth);
    } else if (text[0] == '~') {
      ++seen_["estimate"];
      EXPECT_NEAR(std::stod(text.substr(1)), truth, error + rounding + 1e-9);
    } else {
      ++seen_["exact"];
      EXPECT_NEAR(std::stod(text), truth, rounding + 1e-9);
    }
  }

  static void CheckBounds(const Json* bounds, double truth) {
    if (bounds == nullptr) return;
    EXPECT_LE(bounds->items()[0].AsDouble(), truth + 1e-9);
    EXPECT_GE(bounds->items()[1].AsDouble(), truth - 1e-9);
  }

  static void CheckCount(const Json& flagged, std::optional<double> count,
                         double truth) {
    EXPECT_LE(count.value_or(0), truth);
    if (flagged.Find("exact")->ToString() != "true") return;
    EXPECT_EQ(count.value_or(truth), truth);
  }

  void CheckCountAndShare(const std::string& text, double count, double of) {
    const std::vector<std::string> parts = Parts(text);
    CheckText(parts[0], count, 0, 0);
    if (parts.size() > 1) CheckText(parts[1], 100 * count / of, 0, 0.05);
  }

  void CheckStratum(const Json& description, size_t index,
                    const Patients& rows) {
    const Json& stratum = Items(description, "strata")[index];
    CheckCount(stratum, Number(stratum, "rows"), Count(rows));
    const auto truth = Statistics(rows);
    const double error = 0.05 * truth[1];
    const auto of_kind = [&](const std::string& kind) {
      return Count(
          Where(rows, [&](const Patient& one) { return one.kind == kind; }));
    };
    const double with_kind = Count(rows) - of_kind("");
    const double without_x = Count(rows) - Count(WithX(rows));
    std::vector<double> uncertain;  // The true values of the marked quartiles.
    for (const Json& line : Items(description, "table")) {
      const std::string& name = *line.items()[0].AsString();
      const std::string& level = *line.items()[1].AsString();
      const std::string& text = *line.items()[index + 2].AsString();
      if (name == "n") {
        CheckText(text, Count(rows), 0, 0);
      } else if (level == "(missing)" && name != "arm") {
        CheckCountAndShare(text, name == "x" ? without_x : of_kind(""),
                           Count(rows));
      } else if (absl::StartsWith(level, "kind")) {
        CheckCountAndShare(text, of_kind(level), with_kind);
      } else if (level == "(bounds of *)") {
        const std::vector<std::string> bounds =
            absl::StrSplit(text, "; ", absl::SkipEmpty());
        ASSERT_EQ(bounds.size(), uncertain.size());
        for (size_t i = 0; i < bounds.size(); ++i)
          CheckText(bounds[i], uncertain[i], 0, 0);
        uncertain.clear();
      } else if (name == "x" && level != "(withheld)") {
        size_t next = level == "mean (SD)" ? 0 : 2;
        for (const std::string& part : Parts(text)) {
          if (absl::StrContains(part, '*')) {
            uncertain.push_back(truth[next++]);
          } else {
            CheckText(part, truth[next++], error, 0.005);
          }
        }
      }
    }
    const Json& x = Items(Variable(description, "x"), "cells")[index];
    CheckCount(stratum, Number(x, "missing"), without_x);
    size_t next = 0;
    for (const char* key : {"mean", "sd", "median", "q1", "q3"}) {
      const double exact = truth[next++];
      const Json& found = *x.Find(key);
      const auto value =
          found.is_object() ? Number(found, "value") : found.AsDouble();
      if (value && !(found.is_object() &&
                     found.Find("uncertain")->ToString() == "true")) {
        EXPECT_NEAR(*value, exact, std::fmax(error, 1e-9)) << key;
      }
      CheckBounds(x.Find("bounds")->Find(key), exact);
    }
    const Json& kind = Items(Variable(description, "kind"), "cells")[index];
    for (const Json& level : Items(kind, "levels")) {
      const double count = of_kind(*level.Find("name")->AsString());
      CheckCount(level, Number(level, "count"), count);
      if (const auto share = Number(level, "share")) {
        EXPECT_DOUBLE_EQ(*share, count / with_kind);
      }
      if (with_kind > 0) {
        CheckBounds(level.Find("share_bounds"), count / with_kind);
      }
    }
  }

  static const Json& Variable(const Json& description,
                              const std::string& name) {
    return *std::ranges::find(
        Items(description, "variables"), name,
        [](const Json& one) { return *one.Find("name")->AsString(); });
  }

  // The p-values and the categories' SMD follow from the same numbers, and
  // describe_reference_test.py compares them with R's.
  void CheckTests(const Json& description, const Patients& all) {
    std::map<std::string, Patients> arms;
    std::map<std::pair<std::string, std::string>, double> cells;
    std::map<std::string, double> of_arm, of_kind;
    double with_kind = 0;
    for (const Patient& one : all) {
      if (one.arm.empty()) continue;
      if (!std::isnan(one.x)) arms[one.arm].push_back(one);
      if (one.kind.empty()) continue;
      ++cells[{one.arm, one.kind}], ++of_arm[one.arm], ++of_kind[one.kind];
      ++with_kind;
    }
    if (const Json* test = Variable(description, "kind").Find("test")) {
      const double yates = of_arm.size() * of_kind.size() == 4 ? 0.5 : 0;
      double chi_squared = 0;
      for (const auto& [arm, a] : of_arm) {
        for (const auto& [kind, k] : of_kind) {
          const double expected = a * k / with_kind;
          const double off = std::abs(cells[{arm, kind}] - expected) - yates;
          chi_squared += off > 0 ? off * off / expected : 0;
        }
      }
      EXPECT_NEAR(Number(*test, "statistic").value(), chi_squared, 1e-6);
      ++seen_["chi_squared"];
    }
    const Json* const test = Variable(description, "x").Find("test");
    if (test == nullptr) return;
    const Patients rows =
        Where(WithX(all), [](const Patient& one) { return !one.arm.empty(); });
    const auto groups = static_cast<double>(arms.size());
    double between = 0, within = 0, smd = 0;
    for (const auto& [name, arm] : arms) {
      const auto a = Statistics(arm);
      between += Count(arm) * std::pow(a[0] - Statistics(rows)[0], 2);
      within += (Count(arm) - 1) * a[1] * a[1];
      for (const auto& [other_name, other] : arms) {
        const auto b = Statistics(other);
        smd += std::abs(a[0] - b[0]) / std::hypot(a[1], b[1]) * std::sqrt(2);
      }
    }
    EXPECT_NEAR(Number(*test, "statistic").value(),
                between / (groups - 1) / (within / (Count(rows) - groups)),
                1e-6);
    EXPECT_NEAR(Number(*test, "smd").value(), smd / groups / (groups - 1),
                1e-9);
    ++seen_["anova"];
  }

  // `lines` points to the curve's first line in the printed table.
  void CheckCurve(const Json& curve, const Json* lines, Patients rows) {
    CheckCount(curve, Number(curve, "rows"), Count(rows));
    std::ranges::sort(rows, {}, [](const Patient& one) {
      return std::pair(one.days, !one.died);
    });
    double survival = 1, median = NAN;
    size_t next = 0;
    for (const Json& step : Items(curve, "steps")) {
      const double time = Number(step, "time").value();
      CheckCount(step, Number(step, "at_risk"), Count(rows) - next);
      std::array<double, 3> counts = {Count(
          Where(rows, [&](const Patient& one) { return one.days >= time; }))};
      for (; next < rows.size() && rows[next].days <= time; ++next) {
        ++counts[rows[next].died ? 1 : 2];
        survival *= 1 - rows[next].died / (Count(rows) - next);
        if (std::isnan(median) && survival < 0.5) median = rows[next].days;
      }
      const std::vector<Json>& line = lines++->items();
      size_t i = 0;
      for (const char* key : {"at_risk_at_time", "events", "censored"}) {
        CheckCount(step, Number(step, key), counts[i]);
        CheckText(*line[2 + i].AsString(), counts[i], 0, 0);
        ++i;
      }
      EXPECT_NEAR(Number(step, "survival").value_or(survival), survival, 0.005);
      CheckBounds(step.Find("survival_bounds"), survival);
      CheckText(*line[5].AsString(), survival, 0, 0.00505);
    }
    const Json* const found = curve.Find("median");
    if (found == nullptr || !Number(*found, "value")) return;
    EXPECT_NEAR(Number(*found, "value").value(), median, 0.01 * median + 1);
    ++seen_["median"];
  }

  std::map<std::string, int> seen_;  // How many numbers of each kind.
};

TEST_P(PooledRowsTest, EveryNumberIsCloseOrBoundedOrAbsent) {
  for (int seed = 0; seed < 45 && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    const Patients all = RandomPatients(seed);
    std::map<std::string, TestSite> sites;
    for (const auto& [site, arm, kind, x, days, died] : all) {
      sites[site].Add(1,
                      {{"arm", arm},
                       {"days", absl::StrCat(days)},
                       {"kind", kind},
                       {"x", std::isnan(x) ? "" : absl::StrCat(x)}},
                      died);
      // Random sites may differ as much as units do.
      sites[site].table.warnings = {PublicWarning("confirmed", "x")};
    }
    if (seed % 4 == 1) sites["site1"].min_rows = 10;
    const DescriptionOptions options = {.min_rows = 10,
                                        .secure = GetParam(),
                                        .table_by = "arm",
                                        .curves = true,
                                        .time = "days",
                                        .by = "arm",
                                        .times = {50, 150, 300, 600, 900}};
    const Json description = DescribeTestSites(options, sites);
    const auto rows_of = [&](const Json& object, const char* key) {
      const std::string& name = *object.Find(key)->AsString();
      return Where(all, [&](const Patient& one) {
        return name == "Overall" || name == one.arm || name == one.site;
      });
    };
    const std::vector<Json>& strata = Items(description, "strata");
    for (size_t i = 0; i < strata.size(); ++i) {
      SCOPED_TRACE(strata[i].ToString());
      CheckStratum(description, i, rows_of(strata[i], "name"));
    }
    CheckTests(description, all);
    const Json& survival = *description.Find("survival");
    const Json* lines = Items(survival, "table").data() + 1;
    for (const Json& curve : Items(survival, "curves")) {
      CheckCurve(curve, lines, rows_of(curve, "group"));
      lines += options.times.size();
    }
  }
  // Withholding everything must not pass.
  for (const char* kind : {"exact", "estimate", "bounds", "least"}) {
    EXPECT_GT(seen_[kind], 20) << kind;
  }
  for (const char* kind : {"anova", "chi_squared", "median"}) {
    EXPECT_GT(seen_[kind], 0) << kind;
  }
}

INSTANTIATE_TEST_SUITE_P(SecureSum, PooledRowsTest, testing::Bool());

// The 45 deaths of the smaller site are too few for a histogram of their own.
TEST(GroupMedianTest, IncludesTheRowsOfASmallSite) {
  std::map<std::string, TestSite> sites;
  for (int i = 0; i < 150; ++i) {
    sites["large"].Add(4, {{"age", absl::StrCat(40 + 0.2 * i)}});
    sites["large"].Add(1, {{"age", absl::StrCat(40 + 0.2 * i)}}, true);
  }
  for (int i = 0; i < 45; ++i) {
    sites["small"].Add(4, {{"age", absl::StrCat(70 + 0.2 * i)}});
    sites["small"].Add(1, {{"age", absl::StrCat(70 + 0.2 * i)}}, true);
  }
  const Json description = DescribeTestSites({.min_rows = 10}, sites);
  const Json& dead = Items(Items(description, "variables")[1], "cells")[2];
  const std::vector<Json>& bounds = Items(*dead.Find("bounds"), "median");
  // The pooled median is 59.4, and that of the large site is 54.9.
  EXPECT_GT(bounds[0].AsDouble(), 54.9);
  EXPECT_LE(bounds[0].AsDouble(), 59.4);
  EXPECT_GE(bounds[1].AsDouble(), 59.4);
  EXPECT_LT(bounds[1].AsDouble(), 62);
}

}  // namespace
}  // namespace parley::pooled_rows_test
