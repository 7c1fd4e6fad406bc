// Sites in memory, for tests of descriptions.
#ifndef PARLEY_MODULES_STATISTICS_TESTS_TEST_SITES_H_
#define PARLEY_MODULES_STATISTICS_TESTS_TEST_SITES_H_

#include <map>
#include <string>
#include <vector>

#include "common/base/log.h"
#include "common/wire/warnings.h"
#include "gtest/gtest.h"
#include "modules/statistics/description/describer.h"
#include "modules/statistics/description/site_description.h"

namespace parley {

struct TestSite {
  // Adds rows with the outcome "died".
  void Add(int rows, const std::map<std::string, std::string>& fields,
           bool died = false) {
    table.target_name = "died";
    table.names.clear();
    for (const auto& [name, field] : fields) table.names.push_back(name);
    for (int row = 0; row < rows; ++row, ++table.rows) {
      for (const auto& [name, field] : fields) {
        table.columns[name].Add(TableCell::Read(field));
      }
      table.target.Add(TableCell::Read(died ? "1" : "0"));
    }
  }

  SiteTable table;
  int64_t min_rows = 0;
  bool leaves_after_table = false;
  std::vector<DescriptionCounts> sent;
};

// Describes the sites through the encoding of their answers.
inline Json DescribeTestSites(DescriptionOptions options,
                              std::map<std::string, TestSite>& sites) {
  options.sites = std::ssize(sites);
  std::map<std::string, v1::DescribeAnswer> names;
  for (const auto& [name, site] : sites) {
    names[name] = NameSiteColumns(options, site.table).value();
    AddPublicWarnings(site.table.warnings, names[name].mutable_warnings());
  }
  Describer describer = Describer::Create(options, names).value();
  for (bool tabled = false; !describer.done();) {
    const v1::DescribeQuestion question = describer.question();
    std::map<std::string, DescriptionCounts> answers;
    std::vector<std::string> present;
    for (auto& [name, site] : sites) {
      if (tabled && site.leaves_after_table) continue;
      options.site_min_rows = site.min_rows;
      site.sent.push_back(DescribeSite(options, question, site.table).value());
      answers[name] =
          DecodeDescription(
              question,
              EncodeDescription(question, site.sent.back(), options.secure),
              options.secure)
              .value();
      present.push_back(name);
    }
    tabled = tabled || question.step() == v1::DescribeQuestion::TABLE;
    const absl::Status taken = describer.Take(answers, present);
    PARLEY_CHECK(taken.ok());
  }
  return describer.Result();
}

}  // namespace parley

#endif  // PARLEY_MODULES_STATISTICS_TESTS_TEST_SITES_H_
