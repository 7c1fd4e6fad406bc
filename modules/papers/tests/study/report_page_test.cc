#include "modules/papers/study/report/report_page.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cmath>
#include <filesystem>
#include <string>
#include <vector>

#include "common/files/file_io.h"
#include "modules/papers/study/report/figure_scale.h"
#include "modules/papers/study/report/sentence_table.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Not;

std::vector<std::string> TickTexts(bool log, double low, double high) {
  const Figure::Axis axis = {"", log};
  std::vector<std::string> texts;
  for (const auto& tick : FigureScale(axis, {low, high}).Ticks()) {
    texts.push_back(tick.text + tick.exponent);
  }
  return texts;
}

TEST(FigureTest, TicksAreRoundNumbers) {
  EXPECT_THAT(TickTexts(false, -0.2, 0.4),
              ElementsAre("−0.2", "0", "0.2", "0.4"));
  EXPECT_THAT(TickTexts(true, 0.1, 1), ElementsAre("0.1", "0.2", "0.5", "1"));
  EXPECT_THAT(TickTexts(true, 1e-12, 1e-3),
              ElementsAre("10−12", "10−10", "10−8", "10−6", "10−4"));
  EXPECT_THAT(TickTexts(false, 0, 0), testing::Contains("0"));
}

TEST(FigureTest, DrawsIntervalsAndLeavesOutWhatHasNoPlace) {
  Figure::Panel panel = {.y = {"", true}};
  panel.series = {{"a",
                   Figure::Style::kLine,
                   {{0, Interval{3, 1, -1, 10}},
                    {1, 100},
                    {2, 0},
                    {3, kNoNumber},
                    {INFINITY, 1}}}};
  const std::string svg = FigureSvg({.panels = {panel}});
  // 1/22 of the plot, 236 × 170, is room; the band's foot is cut at the axis.
  EXPECT_THAT(svg, HasSubstr("\"M10.7 162.3L225.3 7.7\""));
  EXPECT_THAT(svg, HasSubstr("\"M10.7 85.0L225.3 7.7L225.3 7.7L10.7 170.0z\""));
  EXPECT_THAT(svg, Not(testing::ContainsRegex("nan|inf")));
}

TEST(FigureTest, SurfacesShareOneLogarithmicColourScale) {
  Figure::Panel flat, steep;
  flat.surface = {.label = "<loss>", .values = {1, 1, 1, 0}};
  steep.surface = {.values = {1, 1e4, 1e4, kNoNumber}};
  const std::string svg = FigureSvg({.panels = {flat, steep}});
  for (const char* text : {">&lt;loss&gt;<", ">10<", ">100<", ">1e+04<"}) {
    EXPECT_THAT(svg, HasSubstr(text));
  }
  EXPECT_THAT(svg, Not(HasSubstr("nan")));
  const size_t first = svg.find("\"surface\""),
               second = svg.rfind("\"surface\"");
  EXPECT_THAT(svg.substr(first, second - first), HasSubstr("#440154"));
  EXPECT_THAT(svg.substr(first, second - first), Not(HasSubstr("#fde725")));
  EXPECT_THAT(svg.substr(second), HasSubstr("#fde725"));
}

TEST(ReportPageTest, NumbersHaveTheDigitsThatTheyNeed) {
  EXPECT_EQ(InWords(1234.5), "1230");
  EXPECT_EQ(InWords(2.504e-7), "2.5e-7");
  EXPECT_EQ(InWords(Interval{3, 1.002, 1.001, 1.003}), "1.002 [1.001, 1.003]");
  EXPECT_EQ(InWords(Interval{3, 0.9, 0.8, 1.002}), "0.9 [0.8, 1.002]");
  EXPECT_EQ(InWords(Interval()), "–");
}

TEST(ReportPageTest, NoTextBecomesMarkup) {
  const std::string x = "<x>&\"";
  const Figure figure = {x, x, x, {{x, {x, false, {x}}, {x}, {{x}}}}};
  const std::string html =
      ReportHtml({x,
                  x,
                  {x},
                  {{x, {x}, {{x, x, {x}, {{x}}}}, {figure}, x}},
                  {x},
                  {{x, x, x}}});
  EXPECT_THAT(html, Not(HasSubstr("<x>")));
  EXPECT_THAT(html, HasSubstr("<td>&lt;x&gt;&amp;&quot;</td>"));
}

TEST(ReportPageTest, AVerdictNeedsTheWholeIntervalOnOneSide) {
  const Interval measured = {5, 2, 1, 4};
  EXPECT_EQ(Claim::IfAbove(measured, 0.5), Claim::kSupported);
  EXPECT_EQ(Claim::IfBelow(measured, 0.5), Claim::kContradicted);
  EXPECT_EQ(Claim::IfAbove(measured, 5), Claim::kContradicted);
  EXPECT_EQ(Claim::IfBelow(measured, 5), Claim::kSupported);
  for (const auto judge : {Claim::IfAbove, Claim::IfBelow}) {
    for (const double x : {1, 3, 4}) {
      EXPECT_EQ(judge(measured, x), Claim::kInconclusive);
    }
    EXPECT_EQ(judge({1, 2}, 0), Claim::kInconclusive);
    EXPECT_EQ(judge({}, 0), Claim::kNotMeasured);
  }
}

TEST(ReportPageTest, ClaimsComeFirstAndStayTextInMarkdown) {
  const ReportPage page = {.lead = {"summary"},
                           .claims = {{"a|b\n", "<x>", "1 [0, 2]"}}};
  const std::string html = ReportHtml(page);
  EXPECT_LT(html.find("<td>not measured</td>"), html.find("<li>summary"));
  EXPECT_THAT(ClaimsMarkdown(page.claims),
              HasSubstr("| a\\|b  | &lt;x> | 1 [0, 2] | not measured |\n"));
}

TEST(ReportPageTest, RemovesItsOwnStaleFiguresAlone) {
  const std::string folder = testing::TempDir() + "/stale-figures";
  std::filesystem::remove_all(folder);
  ReportPage page;
  page.sections.emplace_back().figures.emplace_back().name = "old";
  ASSERT_OK(WriteReportPage(page, folder));
  ASSERT_OK(ReplaceFile(folder + "/figures/mine.svg", ""));
  page.sections[0].figures[0].name = "new";
  ASSERT_OK(WriteReportPage(page, folder));
  EXPECT_FALSE(std::filesystem::exists(folder + "/figures/old.svg"));
  EXPECT_TRUE(std::filesystem::exists(folder + "/figures/new.svg"));
  EXPECT_TRUE(std::filesystem::exists(folder + "/figures/mine.svg"));
}

}  // namespace
}  // namespace parley
