#include "server/http/prometheus_text.h"

#include <google/protobuf/descriptor.h>

#include <map>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

using ::testing::AllOf;
using ::testing::Contains;
using ::testing::HasSubstr;
using ::testing::Not;

TEST(PrometheusTextTest, TellsWhatTheStatusSays) {
  ScrapedRun run;
  v1::RunStatus& status = run.status;
  status.set_run("one");
  status.set_state(v1::RUNNING);
  status.set_round(7);
  status.set_rounds(40);
  status.set_loss(0.5);
  status.set_bytes_up(3'000'000'000);
  status.set_bytes_down(12);
  status.set_clients(3);
  status.set_asked(2);
  status.set_done(1);
  for (const char* state : {"training", "done", "training"}) {
    v1::ClientStatus& client = *status.add_client();
    client.set_name("\"}\n<script>");
    client.set_state(state);
    client.set_reason("evil\n1 2 3");
  }
  run.last_seconds = {{"train", 1.5}, {"aggregate", 0.25}};
  ScrapedRun other;
  other.status.set_run("two");
  other.status.set_models(3);
  other.status.set_state(v1::FINISHED);
  other.status.set_round(40);

  const std::string text = PrometheusText(std::vector{run, other});
  const std::vector<std::string> lines = absl::StrSplit(text, '\n');
  for (const char* line : {
           "# TYPE parley_rounds_total counter",
           R"(parley_rounds_total{run="one"} 6)",  // the seventh is under way
           R"(parley_rounds_total{run="two"} 40)",
           R"(parley_uploaded_bytes_total{run="one"} 3000000000)",
           R"(parley_downloaded_bytes_total{run="one"} 12)",
           "# TYPE parley_round gauge",
           R"(parley_round{run="one"} 7)",
           R"(parley_planned_rounds{run="one"} 40)",
           R"(parley_loss{run="one"} 0.5)",
           R"(parley_models{run="two"} 3)",
           R"(parley_clients{run="one"} 3)",
           R"(parley_asked{run="one"} 2)",
           R"(parley_done{run="one"} 1)",
           R"(parley_run_state{run="one",state="running"} 1)",
           R"(parley_run_state{run="one",state="failed"} 0)",
           R"(parley_run_state{run="two",state="finished"} 1)",
           R"(parley_clients_by_state{run="one",state="training"} 2)",
           R"(parley_clients_by_state{run="one",state="done"} 1)",
           R"(parley_last_round_seconds{run="one",phase="train"} 1.5)",
           R"(parley_last_round_seconds{run="one",phase="aggregate"} 0.25)",
       }) {
    EXPECT_THAT(lines, Contains(line)) << text;
  }
  // What a run does not know it does not tell; what clients say it never tells.
  EXPECT_THAT(text, AllOf(Not(HasSubstr("parley_loss{run=\"two\"")),
                          Not(HasSubstr("parley_accuracy{")),
                          Not(HasSubstr("script")), Not(HasSubstr("evil"))));
}

TEST(PrometheusTextTest, TellsWhenCertificatesEnd) {
  ScrapedRun run;
  run.status.set_run("one");
  run.status.set_certificate_end(1'797'465'600);
  for (int i = 0; i < 1000; ++i) {
    v1::ClientStatus& client = *run.status.add_client();
    client.set_name(i == 999 ? "a\"}\n\\" : absl::StrCat("robot-", i));
    client.set_certificate_end(i == 0 ? 0 : 1'800'000'000 - i);
  }
  const std::string text = PrometheusText({&run, 1});
  const std::vector<std::string> lines = absl::StrSplit(text, '\n');
  const std::string name = "parley_certificate_end_seconds";
  EXPECT_THAT(lines, Contains(absl::StrCat("# TYPE ", name, " gauge")));
  EXPECT_THAT(lines, Contains(name + "{run=\"one\"} 1797465600"));
  EXPECT_THAT(lines,
              Contains(name + R"({run="one",client="a\"}\n\\"} 1799999001)"));
  EXPECT_THAT(text, Not(HasSubstr("\"robot-0\"")));  // it has none
  // The first hundred to end, and the coordinator's.
  EXPECT_EQ(std::count_if(lines.begin(), lines.end(),
                          [&](const std::string& line) {
                            return absl::StartsWith(line, name);
                          }),
            101);
}

TEST(PrometheusTextTest, TellsAllNumbersOfTheStatus) {
  ScrapedRun run;
  v1::RunStatus& status = run.status;
  const google::protobuf::Reflection& set = *status.GetReflection();
  std::map<std::string, std::string> values;  // of each field
  for (int i = 0; i < status.GetDescriptor()->field_count(); ++i) {
    const auto* const field = status.GetDescriptor()->field(i);
    const int value = 1000 + i;
    switch (field->is_repeated() ? field->CPPTYPE_MESSAGE : field->cpp_type()) {
      case google::protobuf::FieldDescriptor::CPPTYPE_DOUBLE:
        set.SetDouble(&status, field, value);
        break;
      case google::protobuf::FieldDescriptor::CPPTYPE_INT32:
        set.SetInt32(&status, field, value);
        break;
      case google::protobuf::FieldDescriptor::CPPTYPE_INT64:
        set.SetInt64(&status, field, value);
        break;
      case google::protobuf::FieldDescriptor::CPPTYPE_UINT64:
        set.SetUInt64(&status, field, value);
        break;
      default:
        continue;
    }
    values[std::string(field->name())] =
        absl::StrCat("{run=\"\"} ", value, "\n");
  }
  EXPECT_GT(values.size(), 10);
  const std::string text = PrometheusText({&run, 1});
  for (const auto& [field, value] : values) {
    EXPECT_THAT(text, HasSubstr(value)) << field;
  }
}

}  // namespace
}  // namespace parley
