// The grammar of the notes, and their agreement with constants in the code.
// tests/docs/reference_test.py checks every note with a parser of its own.
#include "common/config/field_notes.h"

#include <string>

#include "common/config/defaults.h"
#include "common/features/rules/privacy_rules.h"
#include "common/topology/topology.h"
#include "common/wire/protocol.h"
#include "modules/tables/prepare/fit.h"
#include "parley/v1/run.pb.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/config/run_fields.h"

namespace parley::field_notes_test {
namespace {

std::string NotedRangeText(const char* note) {
  const FieldNote parsed = ParseFieldNote(note);
  return parsed.range.has_value() ? parsed.range->ToString() : "none";
}

TEST(FieldNotesTest, ParsesRanges) {
  EXPECT_EQ(NotedRangeText("1..1e9"), "must be >= 1 and <= 1000000000");
  EXPECT_EQ(NotedRangeText("0.1..2^31-1"), "must be >= 0.1 and <= 2147483647");
  EXPECT_EQ(NotedRangeText("0..64 MiB"), "must be >= 0 and <= 67108864");
  EXPECT_EQ(NotedRangeText("0 < x <= 1, default 1"), "must be > 0 and <= 1");
  EXPECT_EQ(NotedRangeText("-700 <= x < 0"), "must be >= -700 and < 0");
  EXPECT_EQ(NotedRangeText("c in c/L, > 0"), "must be > 0 and finite");
  EXPECT_EQ(NotedRangeText(">= 0"), "must be >= 0 and finite");
  EXPECT_EQ(NotedRangeText("any number"), "must be a finite number");
  for (const char* note : {"", "1..", "a..b", "= 1", "0 > x > 1", "as Ppm"}) {
    EXPECT_EQ(NotedRangeText(note), "none") << note;
  }
}

TEST(FieldNotesTest, ParsesDefaults) {
  EXPECT_EQ(ParseFieldNote("0..2^50, default 64 MiB").default_value, "64 MiB");
  EXPECT_EQ(ParseFieldNote("> 0, required").default_value, "");
  EXPECT_TRUE(ParseFieldNote("> 0, required").range.value_or(Range()).required);
  EXPECT_TRUE(ParseFieldNote("the default").default_choice);
}

TEST(FieldNotesTest, FillsOnlyWhatIsUnsetAndNotSkipped) {
  v1::RunConfig run;
  run.mutable_limits()->set_staging_bytes(0);
  run.mutable_gossip();
  run.mutable_cohort();
  run.add_round_values();
  FillNotedDefaults(&run, {"RunConfig.cohort", "Limits.transfers"});
  EXPECT_EQ(run.limits().staging_bytes(), 0);
  EXPECT_EQ(run.limits().staging_disk_bytes(), int64_t{8} << 30);
  EXPECT_EQ(run.gossip().d_sgd().order(), v1::DSgd::ADAPT_THEN_COMBINE);
  EXPECT_EQ(run.round_values(0).factor(), 1);
  EXPECT_FALSE(run.limits().has_transfers());
  EXPECT_FALSE(run.cohort().has_fraction());
  EXPECT_FALSE(run.has_wire());
}

// Otherwise the default would replace an explicit 0.
TEST(FieldNotesTest, NonzeroDefaultsBelongToOptionalFields) {
  for (const FieldPath& path : AllFields()) {
    const FieldDescriptor& field = *path.back();
    const FieldNote* note = FindFieldNote(field);
    if (note == nullptr || field.has_presence() ||
        field.enum_type() != nullptr ||
        field.cpp_type() == FieldDescriptor::CPPTYPE_STRING) {
      continue;
    }
    EXPECT_THAT(note->default_value, testing::AnyOf("", "0", "false"))
        << NameOf(path);
  }
}

TEST(FieldNotesTest, AgreeWithConstants) {
  v1::RunConfig run;
  run.mutable_privacy()->mutable_dp();
  run.mutable_data()->mutable_prepare()->add_column()->mutable_text();
  FillDefaults(&run);
  EXPECT_EQ(run.privacy().dp().evaluation_share(), kDefaultEvaluationShare);
  EXPECT_EQ(run.data().prepare().column(0).text().most(), kMostTexts);
  EXPECT_EQ(run.wire().inline_bytes(), kInlineBytes);
  const auto high = [](const Descriptor* message, const char* field) {
    return FindRange(*message->FindFieldByName(field))->high;
  };
  EXPECT_EQ(high(v1::Wire::descriptor(), "inline_bytes"), kInlineBytes);
  EXPECT_EQ(high(v1::Topology::Grid::descriptor(), "rows"), kMostPeers);
  EXPECT_EQ(high(v1::Topology::Edge::descriptor(), "a"), kMostPeers - 1);
}

}  // namespace
}  // namespace parley::field_notes_test
