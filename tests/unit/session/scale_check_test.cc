#include "client/session/scale_check.h"

#include <gtest/gtest.h>

#include <vector>

namespace parley::scale_check_test {
namespace {

// Each row has a flag, and a measurement for each of the scales.
bool Passes(const std::vector<double>& scales, bool is_guarded = true) {
  v1::RunConfig config;
  config.mutable_data()->mutable_prepare()->mutable_auto_();
  config.mutable_aggregation()->set_leave_out_outliers(is_guarded);
  config.mutable_privacy()->mutable_secure_sum();
  v1::Prepare& prepare = *config.mutable_data()->mutable_prepare();
  prepare.add_prepared()->mutable_text()->add_text("yes");
  for (size_t i = 0; i < scales.size(); ++i)
    prepare.add_prepared()->mutable_number()->set_scale(1);
  Batch<double> rows;
  rows.rows = 50;
  rows.features = std::ssize(scales) + 1;
  std::vector<double> values;
  for (int row = 0; row < rows.rows; ++row) {
    values.push_back(row % 2);
    for (const double scale : scales) values.push_back(scale * (row % 5 - 2));
  }
  rows.dense = values.data();
  return CheckScale(config, rows).ok();
}

TEST(ScaleCheck, DeclinesOnlyIfMostColumnsHaveOtherUnits) {
  EXPECT_TRUE(Passes({1, 0.2, 3}));
  EXPECT_TRUE(Passes({1, 1, 0.004}));
  EXPECT_TRUE(Passes({0.001, 0.02, 0.005}));  // Newborns beside adults.
  EXPECT_FALSE(Passes({1, 0.004, 0.004, 0.005}));
  EXPECT_FALSE(Passes({11, 12, 10}));
  EXPECT_TRUE(Passes({0.004, 0.004, 0.004}, /*is_guarded=*/false));
}

}  // namespace
}  // namespace parley::scale_check_test
