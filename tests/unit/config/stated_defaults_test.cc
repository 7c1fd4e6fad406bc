// The defaults and ranges of run.proto, and their agreement with constants in
// the code. tests/docs/reference_test.py checks each of them against the
// manual.
#include "common/config/stated_defaults.h"

#include <string>

#include "common/config/defaults.h"
#include "common/config/ranges.h"
#include "common/features/rules/privacy_rules.h"
#include "common/topology/topology.h"
#include "common/wire/protocol.h"
#include "modules/tables/prepare/fit.h"
#include "parley/v1/run.pb.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/config/run_fields.h"

namespace parley::stated_defaults_test {
namespace {

TEST(StatedDefaultsTest, FillsOnlyWhatIsUnsetAndNotSkipped) {
  v1::RunConfig run;
  run.mutable_limits()->set_staging_bytes(0);
  run.mutable_gossip();
  run.mutable_cohort();
  run.add_round_values();
  FillStatedDefaults(&run, {"RunConfig.cohort", "Limits.transfers"});
  EXPECT_EQ(run.limits().staging_bytes(), 0);
  EXPECT_EQ(run.limits().staging_disk_bytes(), int64_t{8} << 30);
  EXPECT_EQ(run.gossip().d_sgd().order(), v1::DSgd::ADAPT_THEN_COMBINE);
  EXPECT_EQ(run.round_values(0).factor(), 1);
  EXPECT_FALSE(run.limits().has_transfers());
  EXPECT_FALSE(run.cohort().has_fraction());
  EXPECT_FALSE(run.has_wire());
}

// Otherwise the default would replace an explicit 0.
TEST(StatedDefaultsTest, NonzeroDefaultsBelongToOptionalFields) {
  for (const FieldPath& path : AllFields()) {
    const FieldDescriptor& field = *path.back();
    if (field.has_presence() || field.enum_type() != nullptr ||
        field.cpp_type() == FieldDescriptor::CPPTYPE_STRING) {
      continue;
    }
    EXPECT_THAT(field.options().GetExtension(v1::setting).default_(),
                testing::AnyOf("", "0", "false"))
        << NameOf(path);
  }
}

TEST(StatedDefaultsTest, AgreeWithConstants) {
  v1::RunConfig run;
  run.mutable_privacy()->mutable_dp();
  run.mutable_data()->mutable_prepare()->add_column()->mutable_text();
  FillDefaults(&run);
  EXPECT_EQ(run.privacy().dp().evaluation_share(), kDefaultEvaluationShare);
  EXPECT_EQ(run.data().prepare().column(0).text().most(), kMostTexts);
  EXPECT_EQ(run.wire().inline_bytes(), kInlineBytes);
  const auto high = [](const Descriptor* message, const char* field) {
    return FindRange(*message->FindFieldByName(field)).value_or(Range()).high;
  };
  EXPECT_EQ(high(v1::Wire::descriptor(), "inline_bytes"), kInlineBytes);
  EXPECT_EQ(high(v1::Topology::Grid::descriptor(), "rows"), kMostPeers);
  EXPECT_EQ(high(v1::Topology::Edge::descriptor(), "a"), kMostPeers - 1);
}

}  // namespace
}  // namespace parley::stated_defaults_test
