#include "client/session/site_apps.h"

#include <google/protobuf/text_format.h>

#include "gtest/gtest.h"

namespace parley {
namespace {

v1::Site SiteOfText(const std::string& text) {
  v1::Site site;
  EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &site));
  return site;
}

TEST(SiteAppsTest, AnAppHasItsOwnSizesAndTheSitesGuards) {
  ASSERT_EQ(v1::Site::descriptor()->field_count(), 30)
      << "decide in site_apps.cc whether the new field applies to apps";
  const v1::Site site = SiteOfText(
      "max_parameters: 10 max_task_minutes: 3 min_rows: 10 unit_column: 'id' "
      "submitters: 'ann' secure_sum { min_other_sites: 5 } hours { to: '06:00' "
      "} "
      "approval { folder: 'a' } dataset { name: 'cohort' } "
      "app { limits { max_parameters: 99 submitters: 'bob' approval {} "
      "secure_sum { min_other_sites: 2 } } }");
  v1::Site limits = LimitsForApp(site, site.app(0));
  limits.clear_app();
  EXPECT_EQ(
      limits.SerializeAsString(),
      SiteOfText("max_parameters: 99 max_task_minutes: 3 submitters: 'bob' "
                 "secure_sum { min_other_sites: 5 } hours { to: '06:00' } "
                 "approval { folder: 'a' }")
          .SerializeAsString());
}

}  // namespace
}  // namespace parley
