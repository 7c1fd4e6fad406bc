// The questions and answers of a run's `describe`.
#include <map>
#include <string>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "modules/statistics/description/describer.h"
#include "modules/statistics/description/site_description.h"
#include "tests/fuzz/tape.h"
#include "tests/fuzz/target.h"

namespace parley {
namespace {

SiteTable TableToDescribe() {
  SiteTable table = {.rows = 24, .names = {"age", "arm", "days"}};
  table.target_name = "died";
  for (int row = 0; row < table.rows; ++row) {
    table.columns["age"].Add(TableCell::Read(absl::StrCat(row * 7 % 19)));
    table.columns["arm"].Add(TableCell::Read(row % 3 ? "a" : "b"));
    table.columns["days"].Add(TableCell::Read(absl::StrCat(row)));
    table.target.Add(TableCell::Read(absl::StrCat(row % 2)));
  }
  return table;
}

}  // namespace

PARLEY_FUZZ(description) {
  Tape tape(input);
  const DescriptionOptions options = {.min_rows = 1 + tape.Below(5),
                                      .secure = tape.Below(4) == 3,
                                      .curves = true,
                                      .time = "days",
                                      .by = "arm",
                                      .times = {5, 15}};
  const SiteTable table = TableToDescribe();
  v1::DescribeAnswer names = *NameSiteColumns(options, table);
  tape.Distort(&names);
  auto describer = Describer::Create(options, {{"a", names}});
  while (describer.ok() && !describer->done()) {
    v1::DescribeQuestion question = describer->question();
    tape.Distort(&question);
    const auto counts = DescribeSite(options, question, table);
    if (!counts.ok()) return;
    v1::UpdateReady answer =
        EncodeDescription(question, *counts, options.secure);
    if (!options.secure) {
      std::string& bytes = (*answer.mutable_blobs())[kDescriptionBlob];
      v1::DescribeAnswer blob;
      PARLEY_CHECK(blob.ParseFromString(bytes));
      tape.Distort(&blob);
      bytes = blob.SerializeAsString();
    }
    tape.Distort(answer.mutable_tally());
    const auto decoded =
        DecodeDescription(describer->question(), answer, options.secure);
    if (!decoded.ok() || !describer->Take({{"a", *decoded}}, {"a"}).ok())
      return;
  }
  if (describer.ok()) {
    PARLEY_CHECK(Json::Parse(describer->Result().ToString()).ok());
  }
}

}  // namespace parley
