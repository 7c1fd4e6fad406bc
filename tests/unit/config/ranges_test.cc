// Goes through every number that a run file can hold, so that a field that is
// added without a range fails here.
#include "common/config/ranges.h"

#include <limits>
#include <set>

#include "common/config/defaults.h"
#include "common/features/rules/validate.h"
#include "parley/v1/run.pb.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/config/run_fields.h"

namespace parley {
namespace {

// Numbers whose sign is the user's business, as run.proto says.
const std::set<std::string>& MayBeNegative() {
  static const auto& names =
      *new std::set<std::string>{"data.images.mean[0]",
                                 "local.exact_prox.log_lambda",
                                 "faults.scale.factor",
                                 "stop.loss",
                                 "stop.r2",
                                 "privacy.dp.target.mean",
                                 "round_values[0].initial",
                                 "round_values[0].factor",
                                 "study.prepare[0].number.constant",
                                 "study.prepare[0].number.low",
                                 "study.prepare[0].number.high",

                                 "data.prepare.column[0].number.constant",
                                 "data.prepare.column[0].number.low",
                                 "data.prepare.column[0].number.high",
                                 "data.prepare.prepared[0].number.fill",
                                 "data.prepare.prepared[0].number.offset",
                                 "data.prepare.prepared[0].number.knots[0]",
                                 "data.prepare.prepared[0].number.low",
                                 "data.prepare.prepared[0].number.high"};
  return names;
}

std::vector<FieldPath> AllNumbers() {
  std::vector<FieldPath> numbers;
  for (const FieldPath& path : AllFields()) {
    switch (path.back()->cpp_type()) {
      case FieldDescriptor::CPPTYPE_MESSAGE:
      case FieldDescriptor::CPPTYPE_STRING:
      case FieldDescriptor::CPPTYPE_BOOL:
      case FieldDescriptor::CPPTYPE_ENUM:
        break;
      default:
        numbers.push_back(path);
    }
  }
  return numbers;
}

// A configuration with nothing but this number.
v1::RunConfig With(const FieldPath& path, double x) {
  v1::RunConfig config;
  Message* message = HolderOf(path, &config);
  const Reflection& r = *message->GetReflection();
  const FieldDescriptor* field = path.back();
  const bool list = field->is_repeated();
  switch (field->cpp_type()) {
    case FieldDescriptor::CPPTYPE_INT32:
      list ? r.AddInt32(message, field, static_cast<int32_t>(x))
           : r.SetInt32(message, field, static_cast<int32_t>(x));
      break;
    case FieldDescriptor::CPPTYPE_INT64:
      list ? r.AddInt64(message, field, static_cast<int64_t>(x))
           : r.SetInt64(message, field, static_cast<int64_t>(x));
      break;
    case FieldDescriptor::CPPTYPE_UINT64:
      r.SetUInt64(message, field, static_cast<uint64_t>(x));
      break;
    case FieldDescriptor::CPPTYPE_DOUBLE:
      list ? r.AddDouble(message, field, x) : r.SetDouble(message, field, x);
      break;
    default:
      ADD_FAILURE() << "teach this test the type of " << field->full_name();
  }
  FillDefaults(&config);
  return config;
}

// Whether the number itself, not what is missing around it, is refused.
bool Refused(const FieldPath& path, double x) {
  for (const Problem& problem : ValidateRun(With(path, x))) {
    if (problem.kind == Problem::Kind::kValue && problem.path == NameOf(path)) {
      return true;
    }
  }
  return false;
}

TEST(RangesTest, EveryNumberHasARange) {
  const std::vector<FieldPath> numbers = AllNumbers();
  EXPECT_GT(numbers.size(), 60u);
  for (const FieldPath& path : numbers) {
    EXPECT_NE(FindRange(*path.back()), std::nullopt)
        << NameOf(path) << ": state its range in its option `setting`";
  }
}

TEST(RangesTest, NaNAndInfinityAreRefused) {
  for (const FieldPath& path : AllNumbers()) {
    if (path.back()->cpp_type() != FieldDescriptor::CPPTYPE_DOUBLE) continue;
    const double infinity = std::numeric_limits<double>::infinity();
    EXPECT_TRUE(Refused(path, std::numeric_limits<double>::quiet_NaN()))
        << NameOf(path);
    EXPECT_TRUE(Refused(path, infinity)) << NameOf(path);
    EXPECT_TRUE(Refused(path, -infinity)) << NameOf(path);
  }
}

TEST(RangesTest, NegativeNumbersAreRefused) {
  for (const FieldPath& path : AllNumbers()) {
    if (path.back()->cpp_type() == FieldDescriptor::CPPTYPE_UINT64) continue;
    const bool allowed = MayBeNegative().count(NameOf(path)) > 0;
    EXPECT_EQ(Refused(path, -1), !allowed) << NameOf(path);
    EXPECT_EQ(Refused(path, -2e9), !allowed) << NameOf(path);
  }
}

TEST(RangesTest, AbsurdWholeNumbersAreRefused) {
  for (const FieldPath& path : AllNumbers()) {
    const bool wide = path.back()->cpp_type() == FieldDescriptor::CPPTYPE_INT64;
    if (wide) {
      EXPECT_TRUE(Refused(path, 9e18)) << NameOf(path);
    }
  }
}

TEST(RangesTest, TheEndsOfARange) {
  const Range closed = {1, 2};
  EXPECT_TRUE(closed.Holds(1));
  EXPECT_TRUE(closed.Holds(2));
  EXPECT_FALSE(closed.Holds(0.999));
  EXPECT_FALSE(closed.Holds(2.001));
  EXPECT_EQ(closed.ToString(), "must be >= 1 and <= 2");
  const Range open = {0, 1, true, true};
  EXPECT_FALSE(open.Holds(0));
  EXPECT_FALSE(open.Holds(1));
  EXPECT_TRUE(open.Holds(0.5));
  EXPECT_EQ(open.ToString(), "must be > 0 and < 1");
}

}  // namespace
}  // namespace parley
