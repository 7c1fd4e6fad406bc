#include "common/report/metrics_log.h"

#include <cmath>
#include <filesystem>
#include <fstream>
#include <iterator>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "common/base/json.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

RoundReport Example() {
  RoundReport report;
  report.round = 3;
  report.asked = {"client-b", "client-a", "c\"\n"};
  report.counted = {"client-b"};
  report.refused = {{"client-a", "weight -1 is not > 0"}, {"c\"\n", "lost"}};
  report.train_loss = 0.1;
  report.metrics = {{"gradient_norm", 1e-300}, {"steps", 7}};
  report.test_set = {0.25, 0.9};
  report.held_out = {1.0 / 3, std::nullopt};
  report.evaluations = {{"client-b", 12, 0.5, std::nullopt}};
  report.bytes_up = uint64_t{1} << 40;
  report.bytes_down = 12;
  report.seconds = {{"train", 1.5}, {"aggregate", 0.001}, {"evaluate", 0}};
  report.model_hash = 0xfedcba9876543210;
  report.clients = 3;
  report.elapsed_seconds = 2.75;
  return report;
}

// With a value in every member.
RoundReport Full() {
  RoundReport report = Example();
  report.test_set.measures = {{"auc", 0.75}, {"f1", 1.0 / 3}};
  report.test_set.confusion = {4, 0, 1, int64_t{1} << 40};
  report.peers = {0.5, 0.75};
  report.evaluations = {{"client-b", 12, 0.5, 0.75, {{"auc", 0.5}}}};
  report.direction = {{"gap", 0.125}};
  report.average_direction = {
      {{"loss", 0.5}}, {{"w", {{"consensus", 2}}}}, {{"a", {{"loss", 1}}}}};
  report.epsilon = 2.5;
  report.evaluators = {"client-a", "client-b"};
  report.evaluated_examples = 30;
  report.training = report.evaluations;
  report.warnings = {PublicWarning("restarted", "a", "a warning")};
  report.edges = {{0, 3, 12}};
  report.flows = {{4, 0.5, 0.25, true, 2, 0.75}};
  return report;
}

template <typename... Members>
bool AllFilled(const Members&... members) {
  return (!(members == Members()) && ...);
}

std::string NewPath(const char* name) {
  const std::string path = testing::TempDir() + "/" + name;
  std::remove(path.c_str());
  return path;
}

TEST(MetricsLogTest, ALineHasWhatWasSaid) {
  EXPECT_EQ(
      ToJsonLine(Example()),
      R"({"round":3,"elapsed_seconds":2.75,"train_loss":0.1,)"
      R"("test_set":{"loss":0.25,"accuracy":0.9},)"
      R"("held_out":{"loss":0.3333333333333333,"accuracy":null},)"
      R"("metrics":{"gradient_norm":1e-300,"steps":7},"clients":3,)"
      R"("asked":["client-b","client-a","c\"\n"],"counted":["client-b"],)"
      R"("refused":[{"client":"client-a","reason":"weight -1 is not > 0"},)"
      R"({"client":"c\"\n","reason":"lost"}],)"
      R"("evaluations":[{"client":"client-b","examples":12,"loss":0.5,)"
      R"("accuracy":null}],)"
      R"("bytes_up":1099511627776,"bytes_down":12,)"
      R"("seconds":{"train":1.5,"aggregate":0.001,"evaluate":0},)"
      R"("model_hash":"fedcba9876543210"})");
}

TEST(MetricsLogTest, ALineReadsBack) {
  ASSERT_OK_AND_ASSIGN(const RoundReport back,
                       FromJsonLine(ToJsonLine(Example())));
  EXPECT_EQ(back, Example());
  ASSERT_OK_AND_ASSIGN(const RoundReport empty,
                       FromJsonLine(ToJsonLine(RoundReport())));
  EXPECT_EQ(empty, RoundReport());
}

TEST(MetricsLogTest, EveryMemberReadsBack) {
  const RoundReport report = Full();
  // One that is added needs a value in Full.
  const auto& [a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q, r, s, t, u, v,
               w, x, y] = report;
  EXPECT_TRUE(AllFilled(a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q, r, s,
                        t, u, v, w, x, y));
  const std::string line = ToJsonLine(report);
  ASSERT_OK_AND_ASSIGN(const RoundReport back, FromJsonLine(line));
  EXPECT_TRUE(back == report) << line << "\nis read as\n" << ToJsonLine(back);
}

TEST(MetricsLogTest, SchemaListsEveryMember) {
  std::ifstream file(PARLEY_SCHEMA);
  const std::string schema((std::istreambuf_iterator<char>(file)),
                           std::istreambuf_iterator<char>());
  ASSERT_OK_AND_ASSIGN(const Json line, Json::Parse(ToJsonLine(Full())));
  std::vector<std::string> rows;
  for (const auto& [name, value] : line.members()) {
    rows.push_back(absl::StrCat("| `", name, "` | "));
  }
  // The table, a row a line.
  const size_t begin = schema.find(rows[0]);
  ASSERT_NE(begin, std::string::npos) << schema;
  const std::vector<std::string> table = absl::StrSplit(
      schema.substr(begin, schema.find("\n\n", begin) - begin), '\n');
  ASSERT_EQ(table.size(), rows.size());
  for (size_t i = 0; i < rows.size(); ++i) {
    EXPECT_THAT(table[i], testing::StartsWith(rows[i]));
  }
}

TEST(MetricsLogTest, FilesOfParley01AreRead) {
  const std::string line =
      R"({"round":3,"elapsed_seconds":2.75,"train_loss":0.1,)"
      R"("central":{"loss":0.25,"accuracy":0.9},)"
      R"("federated":{"loss":0.5,"accuracy":null},)"
      R"("metrics":{"steps":7},"clients":3,"asked":["a"],"counted":["a"],)"
      R"("refused":[],"evaluations":[{"client":"a","examples":12,"loss":0.5,)"
      R"("accuracy":null}],"bytes_up":1,"bytes_down":12,)"
      R"("seconds":{"train":1.5},"model_hash":"fedcba9876543210"})";
  RoundReport report;
  report.round = 3;
  report.elapsed_seconds = 2.75;
  report.train_loss = 0.1;
  report.test_set = {0.25, 0.9};
  report.held_out = {0.5, std::nullopt};
  report.metrics = {{"steps", 7}};
  report.clients = 3;
  report.asked = report.counted = {"a"};
  report.evaluations = {{"a", 12, 0.5, std::nullopt}};
  report.bytes_up = 1;
  report.bytes_down = 12;
  report.seconds = {{"train", 1.5}};
  report.model_hash = 0xfedcba9876543210;
  ASSERT_OK_AND_ASSIGN(RoundReport back, FromJsonLine(line));
  EXPECT_EQ(back, report);
  // Of a gossip run they are of the peers.
  std::string gossip = line;
  gossip.replace(gossip.find("steps"), 5, kUsedEdges);
  ASSERT_OK_AND_ASSIGN(back, FromJsonLine(gossip));
  EXPECT_EQ(back.peers, report.held_out);
  EXPECT_TRUE(back.held_out.empty());
  EXPECT_EQ(back.test_set, report.test_set);
}

TEST(MetricsLogTest, MeasuresStandBesideLossAndAccuracy) {
  RoundReport report = Example();
  report.test_set.measures = {{"auc", 0.75}};
  report.test_set.confusion = {4, 0, 1, 5};
  report.evaluations[0].measures = {{"auc", 0.5}};
  std::string line = ToJsonLine(report);
  EXPECT_THAT(
      line, testing::AllOf(
                testing::HasSubstr(R"("test_set":{"loss":0.25,"accuracy":0.9,)"
                                   R"("confusion":[4,0,1,5],"auc":0.75})"),
                testing::HasSubstr(R"("accuracy":null,"auc":0.5}])")));
  // What later versions add is no number, or a measure.
  line.replace(line.find("\"auc\":0.75"), 10, R"("auc":0.75,"x":["y"])");
  ASSERT_OK_AND_ASSIGN(const RoundReport back, FromJsonLine(line));
  EXPECT_EQ(back, report);
}

TEST(MetricsLogTest, TheFlowsOfAPeerReadBack) {
  RoundReport report = Example();
  report.flows = {{1, -0.5, 0.25}, {4, 1e-300, 0, true, 2, 0.5}};
  const std::string line = ToJsonLine(report);
  EXPECT_THAT(line, testing::HasSubstr(
                        R"("flows":[[1,-0.5,0.25],[4,1e-300,0,2,0.5]])"));
  ASSERT_OK_AND_ASSIGN(const RoundReport back, FromJsonLine(line));
  EXPECT_EQ(back, report);
  for (const char* wrong :
       {"[1]", "[-1,0,0]", "[1,0,0,0]", "7", "[1e99,0,0]"}) {
    std::string bad = line;
    bad.replace(bad.find("[1,-0.5,0.25]"), 13, wrong);
    EXPECT_EQ(FromJsonLine(bad).status().code(),
              absl::StatusCode::kInvalidArgument)
        << wrong;
  }
}

TEST(MetricsLogTest, TheTrafficOfGossipReadsBack) {
  EXPECT_THAT(ToJsonLine(Example()), testing::Not(testing::HasSubstr("edges")));
  RoundReport report = Example();
  report.edges = {{0, 3, uint64_t{1} << 40}, {3, 0, 0}};
  const std::string line = ToJsonLine(report);
  EXPECT_THAT(line,
              testing::HasSubstr(R"("edges":[[0,3,1099511627776],[3,0,0]])"));
  ASSERT_OK_AND_ASSIGN(const RoundReport back, FromJsonLine(line));
  EXPECT_EQ(back, report);
  for (const char* wrong : {"[0,3]", "[0,-3,1]", "[0,4294967296,1]", "7"}) {
    std::string bad = line;
    bad.replace(bad.find("[3,0,0]"), 7, wrong);
    EXPECT_EQ(FromJsonLine(bad).status().code(),
              absl::StatusCode::kInvalidArgument)
        << wrong;
  }
}

TEST(MetricsLogTest, DirectionsStandWhereTheyWereMeasured) {
  EXPECT_THAT(ToJsonLine(Example()),
              testing::Not(testing::HasSubstr("direction")));
  RoundReport report = Example();
  report.direction = {{"gap", 0.125}, {"log_loss", -1800.5}, {"margin", NAN}};
  const std::string line = ToJsonLine(report);
  EXPECT_THAT(
      line, testing::HasSubstr(R"("direction":{"gap":0.125,"log_loss":-1800.5,)"
                               R"("margin":null},"bytes_up")"));
  ASSERT_OK_AND_ASSIGN(RoundReport back, FromJsonLine(line));
  EXPECT_TRUE(std::isnan(back.direction.at("margin")));
  back.direction.erase("margin");
  report.direction.erase("margin");
  EXPECT_EQ(back, report);
  EXPECT_THAT(
      FromJsonLine(std::string(line).replace(line.find("0.125"), 5, "\"x\"")),
      StatusIs(absl::StatusCode::kInvalidArgument, "\"direction\""));
}

TEST(MetricsLogTest, EpsilonIsWrittenOnlyWithDp) {
  RoundReport report;
  EXPECT_THAT(ToJsonLine(report), testing::Not(testing::HasSubstr("epsilon")));
  report.epsilon = 1.25;
  ASSERT_OK_AND_ASSIGN(const RoundReport back,
                       FromJsonLine(ToJsonLine(report)));
  EXPECT_EQ(back.epsilon, 1.25);
}

TEST(MetricsLogTest, WhatIsNoNumberIsNull) {
  RoundReport report;
  report.train_loss = std::nan("");
  report.metrics["x"] = INFINITY;
  const std::string line = ToJsonLine(report);
  EXPECT_THAT(line, testing::HasSubstr("\"train_loss\":null"));
  EXPECT_THAT(line, testing::HasSubstr("\"x\":null"));
  ASSERT_OK_AND_ASSIGN(const RoundReport back, FromJsonLine(line));
  EXPECT_EQ(back.train_loss, std::nullopt);
  EXPECT_TRUE(std::isnan(back.metrics.at("x")));
}

TEST(MetricsLogTest, RefusesOtherLines) {
  const auto invalid = absl::StatusCode::kInvalidArgument;
  EXPECT_THAT(FromJsonLine("{"), StatusIs(invalid, "JSON"));
  EXPECT_THAT(FromJsonLine("[]"), StatusIs(invalid, "\"round\""));
  const auto with = [](const std::string& from, const std::string& to) {
    std::string line = ToJsonLine(Example());
    line.replace(line.find(from), from.size(), to);
    return FromJsonLine(line);
  };
  EXPECT_OK(with("\"round\":3", "\"round\":4"));
  EXPECT_THAT(with("\"round\":3", "\"round\":\"3\""),
              StatusIs(invalid, "\"round\""));
  EXPECT_THAT(with("\"clients\":3", "\"clients\":3000000000"),
              StatusIs(invalid, "\"clients\""));
  EXPECT_THAT(with("\"bytes_down\":12", "\"bytes_down\":-12"),
              StatusIs(invalid, "\"bytes_down\""));
  EXPECT_THAT(with("[\"client-b\"]", "[1]"), StatusIs(invalid, "\"counted\""));
  EXPECT_THAT(with("fedc", "xedc"), StatusIs(invalid, "\"model_hash\""));
  EXPECT_THAT(with("\"accuracy\":0.9", "\"accuracy\":[]"),
              StatusIs(invalid, "\"accuracy\""));
}

TEST(MetricsLogTest, AppendsAndReads) {
  const std::string path = NewPath("metrics.jsonl");
  RoundReport second = Example();
  second.round = 4;
  {
    ASSERT_OK_AND_ASSIGN(auto log, MetricsLog::Open(path));
    ASSERT_OK(log->Append(Example()));
    // Readable while the log is still open.
    ASSERT_OK_AND_ASSIGN(const auto reports, ReadMetrics(path));
    EXPECT_THAT(reports, testing::ElementsAre(Example()));
  }
  ASSERT_OK_AND_ASSIGN(auto log, MetricsLog::Open(path));
  ASSERT_OK(log->Append(second));
  ASSERT_OK_AND_ASSIGN(const auto reports, ReadMetrics(path));
  EXPECT_THAT(reports, testing::ElementsAre(Example(), second));
}

TEST(MetricsLogTest, AHalfLineIsPassedOverThenCutOff) {
  const std::string path = NewPath("half.jsonl");
  const std::string line = ToJsonLine(Example());
  std::ofstream(path) << line << "\n" << std::string(9000, 'x');
  ASSERT_OK_AND_ASSIGN(auto reports, ReadMetrics(path));
  EXPECT_THAT(reports, testing::ElementsAre(Example()));
  ASSERT_OK_AND_ASSIGN(auto log, MetricsLog::Open(path));
  ASSERT_OK(log->Append(Example()));
  ASSERT_OK_AND_ASSIGN(reports, ReadMetrics(path));
  EXPECT_THAT(reports, testing::ElementsAre(Example(), Example()));
}

TEST(MetricsLogTest, ReadsOnWhereItStopped) {
  const std::string path = NewPath("growing.jsonl");
  const std::string line = ToJsonLine(Example());
  std::ofstream file(path);
  MetricsPosition position;
  std::vector<int64_t> begins;
  const auto read = [&] {
    return ForEachNewRound(path, &position,
                           [&](const RoundReport& report, int64_t begin) {
                             EXPECT_EQ(report, Example());
                             begins.push_back(begin);
                           });
  };
  file << line << "\n" << line.substr(0, 9) << std::flush;
  ASSERT_OK(read());
  EXPECT_THAT(begins, testing::ElementsAre(0));
  ASSERT_OK(read());
  file << line.substr(9) << "\n" << line << "\n" << std::flush;
  ASSERT_OK(read());
  const int64_t size = static_cast<int64_t>(line.size()) + 1;
  EXPECT_THAT(begins, testing::ElementsAre(0, size, 2 * size));
  EXPECT_EQ(position.bytes, 3 * size);
  file << "nonsense\n" << std::flush;
  EXPECT_THAT(read(), StatusIs(absl::StatusCode::kInvalidArgument, "line 4"));
}

TEST(MetricsLogTest, ReadsTheLastRoundsFirst) {
  const std::string path = NewPath("backwards.jsonl");
  std::vector<std::string> lines;
  {
    std::ofstream file(path);
    for (int64_t round = 1; round <= 300; ++round) {
      RoundReport report = Example();
      report.round = round;
      // Some are longer than what is read at once.
      if (round % 100 == 0) report.asked.assign(20000, "somebody");
      lines.push_back(round == 200 ? "nonsense" : ToJsonLine(report));
      file << lines.back() << "\n";
    }
    file << "half a li";
  }
  size_t next = lines.size();
  uint64_t end = std::filesystem::file_size(path) - 9;
  const auto read = [&](size_t last) {
    return ForEachRoundFromEnd(
        path, [&](const absl::StatusOr<RoundReport>& report, LinePlace place) {
          EXPECT_EQ(place.end, end);
          EXPECT_EQ(place.end - place.begin, lines[--next].size() + 1);
          EXPECT_EQ(report.ok(), next != 199);
          if (report.ok()) {
            EXPECT_EQ(report->round, static_cast<int64_t>(next) + 1);
          }
          end = place.begin;
          return next > last;
        });
  };
  ASSERT_OK(read(0));
  EXPECT_EQ(next, 0);
  EXPECT_EQ(end, 0);
  next = lines.size();
  end = std::filesystem::file_size(path) - 9;
  ASSERT_OK(read(250));
  EXPECT_EQ(next, 250);
}

TEST(MetricsLogTest, SaysWhichLineIsWrong) {
  const std::string path = NewPath("wrong.jsonl");
  std::ofstream(path) << ToJsonLine(Example()) << "\nnonsense\n";
  EXPECT_THAT(ReadMetrics(path),
              StatusIs(absl::StatusCode::kInvalidArgument, "line 2"));
  EXPECT_THAT(ReadMetrics(NewPath("none.jsonl")),
              StatusIs(absl::StatusCode::kNotFound, "none.jsonl"));
}

}  // namespace
}  // namespace parley
