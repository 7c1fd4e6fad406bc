#include "tools/cli/command.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <filesystem>
#include <set>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "common/base/flags.h"
#include "common/base/json.h"
#include "common/base/utf8.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/cli/temp_folder.h"
#include "tools/shared/coordinator_connection.h"

namespace parley {
namespace {

struct Result {
  int code;
  std::string out;
  std::string err;
};

Result Parley(std::vector<const char*> args) {
  args.insert(args.begin(), "parley");
  testing::internal::CaptureStdout();
  testing::internal::CaptureStderr();
  const int code = Main(static_cast<int>(args.size()), args.data());
  Result result{code, testing::internal::GetCapturedStdout(),
                testing::internal::GetCapturedStderr()};
  return result;
}

TEST(CommandTest, HelpListsAllCommands) {
  const Result help = Parley({"--help"});
  EXPECT_EQ(help.code, kExitOk);
  for (const Command& command : Commands()) {
    EXPECT_THAT(help.out, testing::HasSubstr(command.summary));
    const Result own = Parley({command.name, "--help"});
    EXPECT_EQ(own.code, kExitOk) << command.name;
    EXPECT_THAT(own.out, testing::HasSubstr(std::string("Usage: parley ") +
                                            command.name));
  }
  EXPECT_THAT(help.out, testing::HasSubstr("Exit codes:"));
}

// Man pages and completion are made of the help pages, by patterns.
TEST(CommandTest, ManPagesCanBeMadeOfEveryLine) {
  for (const Command& command : Commands()) {
    EXPECT_THAT(command.name, testing::MatchesRegex("[a-z-]+"));
    EXPECT_THAT(command.summary, testing::EndsWith("."));
  }
}

TEST(CommandTest, HelpListsEachCommandOnceUnderAHeading) {
  std::vector<std::string> listed;
  int headings = 0;
  const std::string help = Parley({"--help"}).out;
  for (const absl::string_view section : absl::StrSplit(help, "\n\n")) {
    const std::vector<std::string> lines = absl::StrSplit(section, '\n');
    if (!absl::EndsWith(lines[0], " commands:")) continue;
    ++headings;
    for (size_t i = 1; i < lines.size(); ++i) {
      listed.push_back(lines[i].substr(2, lines[i].find(' ', 2) - 2));
    }
  }
  EXPECT_GT(headings, 1);
  std::vector<std::string> names;
  for (const Command& command : Commands()) names.push_back(command.name);
  EXPECT_EQ(listed, names);
}

TEST(CommandTest, EveryCommandIsInTheTable) {
  std::set<std::string> files;
  for (const char* top :
       {PARLEY_SOURCE "/tools/cli", PARLEY_SOURCE "/modules"}) {
    for (const auto& entry :
         std::filesystem::recursive_directory_iterator(top)) {
      const std::string name = entry.path().filename().string();
      const size_t end = name.find("_command.cc");
      if (end != std::string::npos) files.insert(name.substr(0, end));
    }
  }
  for (const Command& command : Commands()) {
    const std::string name = command.name;
    EXPECT_EQ(files.erase(name), 1u) << name << " has no file of its own";
  }
  EXPECT_THAT(files, testing::IsEmpty()) << "not in the table of command.cc";
}

TEST(CommandTest, WrongCommandLines) {
  EXPECT_EQ(Parley({}).code, kExitUsage);
  const Result unknown = Parley({"wacth"});
  EXPECT_EQ(unknown.code, kExitUsage);
  EXPECT_THAT(unknown.err, testing::HasSubstr("did you mean watch?"));
  EXPECT_EQ(Parley({"explain"}).code, kExitUsage);
  EXPECT_EQ(Parley({"run", "x", "--prot", "1"}).code, kExitUsage);
  EXPECT_EQ(Parley({"run", "x", "--port", "70000"}).code, kExitUsage);
  EXPECT_EQ(Parley({"run", "/no/such/file"}).code, kExitUsage);
  EXPECT_EQ(Parley({"model", "shwo"}).code, kExitUsage);
  EXPECT_EQ(Parley({"summary", "x", "--level", "1"}).code, kExitUsage);
  EXPECT_EQ(Parley({"summary", "x", "--csv", "--json"}).code, kExitUsage);
  EXPECT_EQ(Parley({"study", "cross-site", "/no/such/file"}).code, kExitUsage);
}

TEST(CommandTest, FitChecksItsCommandLineBeforeItStartsAnything) {
  const TempFolder folder;
  const std::string file = folder.Write("a.csv", "x,y\n");
  const auto expect = [&](const char* fact, std::vector<const char*> words) {
    words.insert(words.begin(), "fit");
    words.push_back(file.c_str());
    const Result result = Parley(words);
    EXPECT_EQ(result.code, kExitUsage) << fact;
    EXPECT_THAT(result.err, testing::HasSubstr(fact));
  };
  expect("y + x", {"y + x"});
  expect("gamma", {"y ~ x", "--family=gamma"});
  expect("--family", {"Surv(t, y) ~ x", "--family=poisson"});
  expect("km", {"Surv(t, y) ~ x", "--hazards-test=km"});
  expect("--where", {"y ~ x", "--where="});
  expect("system", {"y ~ x", "--where=system('ls')"});
  expect("NAME=EXPRESSION", {"y ~ x", "--derive=x >= 1"});
  expect("--dataset", {"y ~ x", "--dataset=cohort"});
  expect("--csv", {"y ~ x", "--csv", "--json"});
  expect("--secure-sum", {"y ~ x", "--secure-sum"});
  expect("twice", {"y ~ x", file.c_str()});
  EXPECT_EQ(Parley({"fit", "y ~ x"}).code, kExitUsage);
  EXPECT_EQ(Parley({"fit", "y ~ x", "--dir=d", folder.path().c_str()}).code,
            kExitUsage);
}

TEST(CommandTest, Version) {
  EXPECT_THAT(Parley({"version"}).out, testing::HasSubstr(kVersion));
  ASSERT_OK_AND_ASSIGN(const Json json,
                       Json::Parse(Parley({"version", "--json"}).out));
  ASSERT_NE(json.Find("version"), nullptr);
  EXPECT_EQ(*json.Find("version")->AsString(), kVersion);
}

TEST(CommandTest, PrivacyEpsilonAndNoiseAreInverses) {
  const auto ask = [](const char* command, const char* flag, const char* value,
                      const char* key) {
    const Result result =
        Parley({"privacy", command, flag, value, "--sampling-rate", "0.01",
                "--steps", "10000", "--delta", "1e-5", "--json"});
    EXPECT_EQ(result.code, kExitOk) << result.err;
    return Json::Parse(result.out).value().Find(key)->AsDouble().value();
  };
  // By dp-accounting 0.6.0.
  EXPECT_NEAR(ask("epsilon", "--noise", "4", "epsilon"), 0.9470, 0.005);
  EXPECT_NEAR(ask("epsilon", "--noise", "4", "epsilon_rdp"), 1.0355, 1e-4);
  EXPECT_NEAR(ask("noise", "--epsilon", "0.947", "noise"), 4, 0.02);
}

TEST(CommandTest, PrivacyRoundsUpAndNamesAWrongFlag) {
  const auto epsilon = [](const char* rate, const char* noise,
                          const char* steps, const char* delta) {
    return Parley({"privacy", "epsilon", "--sampling-rate", rate, "--noise",
                   noise, "--steps", steps, "--delta", delta});
  };
  // The exact epsilon is 0.06075221.
  EXPECT_THAT(epsilon("1", "100", "1", "1e-12").out,
              testing::HasSubstr("0.0607523\n"));
  const std::pair<Result, const char*> refusals[] = {
      {Parley({"privacy", "noise"}), "--epsilon"},
      {epsilon("1.5", "1", "1", "1e-5"), "--sampling-rate"},
      {epsilon("1", "0", "1", "1e-5"), "--noise"},
      {epsilon("1", "1", "-1", "1e-5"), "--steps"},
      {epsilon("1", "1", "1", "1"), "--delta"}};
  for (const auto& [result, flag] : refusals) {
    EXPECT_EQ(result.code, kExitUsage) << flag;
    EXPECT_THAT(result.err, testing::HasSubstr(flag));
  }
  EXPECT_EQ(epsilon("1", "1e-300", "1", "1e-5").code, kExitFailed);
}

constexpr char kRunFileText[] = R"(
  model { linear_regression {} }
  data {
    train { regression { rows: 100 features: 3 } }
    partition { parts: 4 }
  }
  local { gd { steps: 2 } step_size { initial: 0.1 } }
  stop { rounds: 3 }
)";

TEST(CommandTest, Explain) {
  TempFolder temp;
  const std::string file = temp.Write("demo.textproto", kRunFileText);
  const Result plain = Parley({"explain", file.c_str(), "--set", "seed=77"});
  EXPECT_EQ(plain.code, kExitOk) << plain.err;
  EXPECT_THAT(plain.out, testing::HasSubstr("seed: 77"));
  EXPECT_THAT(plain.out, testing::HasSubstr("test_set: false"));
  const Result json = Parley({"explain", file.c_str(), "--json"});
  EXPECT_OK(Json::Parse(json.out));
  const Result wrong =
      Parley({"explain", file.c_str(), "--set", "stop.rounds=0"});
  EXPECT_EQ(wrong.code, kExitUsage);
  EXPECT_THAT(wrong.err, testing::HasSubstr("stop.rounds"));
}

TEST(CommandTest, DemoRunsWhatIsInItsFolder) {
  TempFolder temp;
  temp.Write("digits.textproto", "mine {}\n");
  const Result demo = Parley({"demo", "--dir", temp.path().c_str()});
  EXPECT_EQ(demo.code, kExitUsage);
  EXPECT_THAT(demo.err, testing::HasSubstr("has no field mine"));
  EXPECT_EQ(temp.Read("digits.textproto"), "mine {}\n");
  EXPECT_THAT(temp.Read("data/digits-labels-idx1-ubyte.gz"),
              testing::StartsWith("\x1f\x8b"));
}

TEST(CommandTest, DataTakesOneFileWithToldOrRows) {
  const char* const a = "csv:a.csv,target=y";
  const char* const b = "csv:b.csv,target=y";
  for (const Result& result :
       {Parley({"data", a, b, "--told", "run.textproto"}),
        Parley({"data", a, b, "--rows", "run.textproto", "--out", "x.npz"})}) {
    EXPECT_EQ(result.code, kExitUsage);
    EXPECT_THAT(result.err, testing::HasSubstr("more than one FILE"));
  }
}

TEST(CommandTest, DataShortensTextBetweenCharacters) {
  TempFolder temp;
  const std::string kept(39, 'a');  // The 40th byte begins a character.
  const std::string file =
      temp.Write("t.csv", "x,y\n1,0\n2,1\n" + kept + "éé,1\n");
  const Result data = Parley({"data", file.c_str()});
  EXPECT_EQ(data.code, kExitOk) << data.err;
  EXPECT_TRUE(IsUtf8(data.out)) << data.out;
  EXPECT_THAT(data.out, testing::HasSubstr(kept + "..."));
  EXPECT_THAT(data.out, testing::HasSubstr("such as " + kept + ";"));
}

TEST(CommandTest, LsHelpNamesEveryState) {
  const std::string help = Parley({"ls", "--help"}).out;
  for (const char* state : {"running", "finished", "stopped", "failed",
                            "interrupted", "damaged", "queued", "waiting"}) {
    EXPECT_THAT(help, testing::HasSubstr(state));
  }
}

TEST(CommandTest, LsOfNothing) {
  TempFolder temp;
  const Result empty = Parley({"ls", temp.path().c_str()});
  EXPECT_EQ(empty.code, kExitOk);
  EXPECT_THAT(empty.out, testing::HasSubstr("no runs in"));
  EXPECT_EQ(Parley({"ls", temp.Path("none").c_str()}).code, kExitFailed);
}

TEST(CommandTest, WatchAndStopWithoutACoordinator) {
  TempFolder temp;
  for (const char* command : {"watch", "stop"}) {
    const Result gone = Parley({command, temp.path().c_str()});
    EXPECT_EQ(gone.code, kExitFailed);
    EXPECT_THAT(gone.err, testing::HasSubstr("no run in"));
    const Result none = Parley({command, temp.Path("none").c_str()});
    EXPECT_EQ(none.code, kExitFailed);
    EXPECT_THAT(none.err, testing::HasSubstr("neither"));
  }
}

TEST(CommandTest, LogsOfAFolderNeedNoCoordinator) {
  TempFolder temp;
  EXPECT_EQ(Parley({"logs", temp.path().c_str()}).code, kExitFailed);
  temp.Write("run.textproto", "");
  const Result none = Parley({"logs", temp.path().c_str()});
  EXPECT_EQ(none.code, kExitFailed);
  EXPECT_THAT(none.err, testing::HasSubstr("has not started"));
  temp.Write("log", "one\ntwo\n");
  temp.Write("metrics.jsonl", "{}\n");
  EXPECT_EQ(Parley({"logs", temp.path().c_str()}).out, "one\ntwo\n");
  EXPECT_EQ(Parley({"logs", temp.path().c_str(), "--metrics"}).out, "{}\n");
  // Of one that is over there is no more to come.
  temp.Write("status.json", "{\"run\": \"x\", \"state\": \"finished\"}\n");
  const Result followed = Parley({"logs", temp.path().c_str(), "--follow"});
  EXPECT_EQ(followed.code, kExitOk) << followed.err;
  EXPECT_EQ(followed.out, "one\ntwo\n");
}

TEST(LocateCoordinatorTest, AFolderSaysItsAddressWhileItsCoordinatorLives) {
  TempFolder temp;
  EXPECT_EQ(LocateCoordinator("host:1")->address, "host:1");
  EXPECT_THAT(LocateCoordinator(temp.path()),
              StatusIs(absl::StatusCode::kNotFound, "no run"));
  temp.Write("journal", "");
  temp.Write("address", "127.0.0.1:4711\n");
  // Left by one that was killed.
  EXPECT_THAT(LocateCoordinator(temp.path()),
              StatusIs(absl::StatusCode::kUnavailable, "--resume"));
  const int fd = open(temp.path().c_str(), O_RDONLY | O_CLOEXEC);
  ASSERT_EQ(flock(fd, LOCK_EX | LOCK_NB), 0);
  EXPECT_EQ(LocateCoordinator(temp.path())->address, "127.0.0.1:4711");
  close(fd);
}

}  // namespace
}  // namespace parley
