#include "modules/governance/client/offer_review.h"

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "client/session/site.h"
#include "client/session/site_hours.h"
#include "common/config/survey_needs.h"
#include "common/setup/load.h"
#include "common/wire/spec.h"
#include "modules/governance/client/requested_files.h"
#include "tests/support/status_matchers.h"
#include "tests/unit/store/folder.h"

namespace parley {
namespace {

using ::testing::HasSubstr;
using ::testing::SizeIs;

template <typename Message>
Message FromText(const std::string& text) {
  Message message;
  EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &message));
  return message;
}

// Returns whether the approval of a survey covers the run that follows it.
bool SurveyCovers(const std::string& surveyed, const std::string& filled) {
  return Covers(
      FromText<v1::RunRequest>("survey: true config {" + surveyed + "}"),
      FromText<v1::RunRequest>("parameters: 3 config {" + filled + "}"));
}

TEST(CoversTest, AllowsWhatTheSurveyFillsIn) {
  EXPECT_TRUE(SurveyCovers(
      "model { logistic {} } data { prepare { auto {} } } privacy { dp {} }",
      R"(model { logistic {} features: 2 classes: 2 class_names: ["n", "y"] }
         data { columns: "a" by_name: true
                prepare { auto {} prepared { name: "a" } } }
         privacy { dp { rows: 90 } })"));
  EXPECT_TRUE(SurveyCovers(R"(data { columns: ["a", "b"] })",
                           R"(data { columns: "b" })"));
  EXPECT_TRUE(SurveyCovers(R"(model { class_names: ["y", "n"] })",
                           R"(model { class_names: ["n", "y"] })"));
}

TEST(CoversTest, AllowsNothingElse) {
  const std::string listed = R"(data { prepare { column { name: "a" } )";
  for (const auto& [surveyed, filled] :
       std::vector<std::pair<std::string, std::string>>{
           {"model { logistic {} }", "model { mlp {} }"},
           {"model { features: 2 }", "model { features: 3 }"},
           {"stop { rounds: 2 }", "stop { rounds: 3 }"},
           {"privacy { secure_sum {} }", ""},
           {"privacy { dp { rows: 9 } }", "privacy { dp { rows: 90 } }"},
           {"", "describe {}"},
           {R"(data { columns: "a" })", "data {}"},
           {R"(data { columns: "a" })", R"(data { columns: ["a", "b"] })"},
           {listed + "} }",
            listed + R"(prepared { name: "b" } } columns: "a" })"},
           {listed + "} }", listed + R"(prepared { name: "a" } } })"}}) {
    EXPECT_FALSE(SurveyCovers(surveyed, filled)) << filled;
  }
  EXPECT_FALSE(Covers({}, FromText<v1::RunRequest>("survey: true")));
  EXPECT_FALSE(Covers({}, FromText<v1::RunRequest>("spec_hash: 1")));
}

class OfferReviewTest : public ::testing::Test {
 protected:
  OfferReviewTest() {
    options_.name = "north";
    options_.site.mutable_approval()->set_folder(path_);
    offer_.set_run_id(7);
    offer_.set_submitted_by("alice");
    offer_.mutable_config()->set_name("run");
  }

  absl::StatusOr<std::string> Check() {
    return OfferReview(options_, offer_).Check();
  }
  v1::Data& data() { return *offer_.mutable_config()->mutable_data(); }
  void Decide(Decision decision) {
    const std::vector<ApprovalFolder::Entry> entries = *folder_.List();
    // The pending request, or else the only one.
    ASSERT_OK(folder_.Decide(*std::ranges::min_element(
                                 entries, {}, &ApprovalFolder::Entry::decision),
                             decision));
  }
  void Approve() {
    ASSERT_EQ(*Check(), "waiting for approval");
    Decide(Decision::kApproved);
    ASSERT_EQ(*Check(), "");
  }

  const std::string path_ = TestFolder();
  const ApprovalFolder folder_{path_};
  SessionDriverOptions options_;
  v1::Registered offer_;
};

TEST_F(OfferReviewTest, FollowsTheDecisions) {
  Approve();
  Decide(Decision::kPending);
  EXPECT_EQ(*Check(), "waiting for approval");
  Decide(Decision::kRejected);
  EXPECT_THAT(Check().status(),
              StatusIs(absl::StatusCode::kFailedPrecondition, "rejected"));
  EXPECT_THAT(*folder_.List(), SizeIs(1));
}

TEST_F(OfferReviewTest, BindsTheApprovalToTheRunAndTheClient) {
  Approve();
  offer_.mutable_config()->mutable_limits()->set_lease_seconds(60);
  EXPECT_EQ(*Check(), "");
  for (const auto& change : std::vector<std::function<void()>>{
           [&] { offer_.set_run_id(8); },
           [&] { offer_.set_submitted_by("bob"); },
           [&] { offer_.mutable_config()->set_seed(2); },
           [&] { data().set_where("age > 18"); },
           [&] { data().set_formula("y ~ age"); },
           [&] { data().set_outcome("y"); },
           [&] { data().add_derive()->set_name("bmi"); },
           [&] {
             options_.site.add_dataset()->set_name("cohort");
             data().set_dataset("cohort");
           },
           [&] { options_.name = "south"; },
           [&] { options_.own_data = "csv:caf\xe9.csv,target=y"; }}) {
    const v1::Registered offer = offer_;
    const SessionDriverOptions options = options_;
    change();
    Approve();
    offer_ = offer;
    options_ = options;
  }
}

TEST_F(OfferReviewTest, CoversOnlyTheColumnsThatWereShown) {
  const std::string file = path_ + "/rows.csv";
  options_.own_data = "csv:" + file + ",target=y";
  Approve();  // The file is missing, so no column was shown.
  WriteAll(file, "age,ward,y\n1,a,0\n");
  Approve();
  OfferReview running(options_, offer_);
  WriteAll(file, "ward,y,age\nb,1,2\n");
  EXPECT_EQ(*running.Check(), "");
  absl::SleepFor(absl::Milliseconds(20));  // A tick of the file system's clock.
  WriteAll(file, "age,ward,hiv,y\n1,a,0,0\n");
  EXPECT_EQ(*running.Check(), "waiting for approval");
  // After the survey, the run names its columns.
  v1::Data& data = *offer_.mutable_config()->mutable_data();
  data.add_columns("AGE");
  EXPECT_EQ(*Check(), "");
  data.add_columns("hiv");
  EXPECT_EQ(*Check(), "waiting for approval");
}

TEST_F(OfferReviewTest, CoversOnlyTheFileThatWasShown) {
  v1::RunRequest here, there;
  here.set_data("libsvm:rows");
  there = here;
  here.set_working_folder("/here");
  there.set_working_folder("/there");
  DescribeFiles(here);
  DescribeFiles(there);
  EXPECT_FALSE(Covers(here, there));
  EXPECT_THAT(ListedColumns(FromText<v1::Data>(
                  "columns: 'a' prepare { prepared { name: 'b' } }")),
              testing::ElementsAre("a", "b"));
}

TEST_F(OfferReviewTest, AnApprovalWithoutFilesHoldsUntilTheDataChanges) {
  const std::string file = path_ + "/rows.csv";
  options_.own_data = "csv:" + file + ",target=y";
  WriteAll(file, "age,y\n1,0\n");
  ASSERT_OK(Check());
  const ApprovalFolder::Entry entry = folder_.List()->front();
  v1::RunRequest released = *folder_.Read(entry);
  released.clear_files();  // As Parley 0.3 wrote it.
  folder_.Remove(entry);
  ASSERT_OK(folder_.Add(released));
  Decide(Decision::kApproved);
  // A survey now sends more than that release has shown.
  EXPECT_EQ(*Check(), "waiting for approval");
  ASSERT_OK_AND_ASSIGN(
      const ParameterSpec spec,
      ParameterSpec::Create(DType::kFloat32, {{.name = "w", .shape = {1}}}));
  *offer_.mutable_spec() = SpecToProto(spec);
  offer_.set_spec_hash(spec.Hash());
  EXPECT_EQ(*Check(), "");
  absl::SleepFor(absl::Milliseconds(20));
  WriteAll(file, "age,hiv,y\n1,0,0\n");
  EXPECT_EQ(*Check(), "waiting for approval");
}

TEST_F(OfferReviewTest, IgnoresADamagedApproval) {
  Approve();
  for (const auto& file : std::filesystem::directory_iterator(path_)) {
    WriteAll(file.path(), "");
  }
  EXPECT_EQ(*Check(), "waiting for approval");
}

TEST_F(OfferReviewTest, HoldsTheRunIfTheFolderIsGone) {
  Approve();
  std::filesystem::remove_all(path_);
  EXPECT_THAT(*Check(), HasSubstr("cannot list"));
}

TEST_F(OfferReviewTest, BoundsPendingRequests) {
  Approve();
  for (uint64_t i = 0; i < ApprovalFolder::kMaxPending + 5; ++i) {
    offer_.set_run_id(100 + i);
    ASSERT_OK(Check().status());
  }
  offer_.mutable_config()->set_seed(2);  // This replaces the run's request.
  ASSERT_OK(Check().status());
  EXPECT_THAT(*folder_.List(), SizeIs(ApprovalFolder::kMaxPending + 1));
  EXPECT_THAT(*folder_.List(7), SizeIs(1));
  OfferReview(options_, offer_).Cancel();
  EXPECT_THAT(*folder_.List(offer_.run_id()), SizeIs(0));
  offer_.set_submitted_by(std::string(ApprovalFolder::kMaxRequestBytes, 'a'));
  EXPECT_THAT(Check().status(),
              StatusIs(absl::StatusCode::kFailedPrecondition, "at most"));
}

TEST_F(OfferReviewTest, RefusesOtherSubmittersWithoutAsking) {
  options_.site.add_submitters("*.lab");
  options_.site.add_submitters("al?");
  EXPECT_THAT(Check().status(),
              StatusIs(absl::StatusCode::kFailedPrecondition, "from alice"));
  EXPECT_THAT(*folder_.List(), SizeIs(0));
  offer_.set_submitted_by("bob.lab");
  EXPECT_OK(Check().status());
  options_.site.add_submitters("*");
  offer_.clear_submitted_by();
  EXPECT_THAT(Check().status(),
              StatusIs(absl::StatusCode::kFailedPrecondition, "unknown"));
}

// Returns when a site reopens, as both are shown in UTC, or "open".
std::string Reopens(const std::string& site, const std::string& time) {
  constexpr char kFormat[] = "%Y-%m-%d %H:%M";
  absl::Time now;
  EXPECT_TRUE(absl::ParseTime(kFormat, time, &now, nullptr));
  const auto until = TrainingHours(FromText<v1::Site>(site)).ClosedUntil(now);
  return until ? absl::FormatTime(kFormat, *until, absl::UTCTimeZone())
               : "open";
}

TEST(TrainingHoursTest, RangesBelongToTheDayOnWhichTheyBegin) {
  const std::string nights =
      R"(time_zone: "UTC" hours { days: "Fri-sunday" from: "19:00" to: "7:00" })";
  // 2027-01-01 is a Friday.
  EXPECT_EQ(Reopens(nights, "2027-01-01 06:00"), "2027-01-01 19:00");
  EXPECT_EQ(Reopens(nights, "2027-01-01 19:00"), "open");
  EXPECT_EQ(Reopens(nights, "2027-01-04 06:59"), "open");
  EXPECT_EQ(Reopens(nights, "2027-01-04 07:00"), "2027-01-08 19:00");
  const std::string days = R"(time_zone: "UTC" hours { days: "sun-mon" })";
  EXPECT_EQ(Reopens(days, "2027-01-02 23:59"), "2027-01-03 00:00");
  EXPECT_EQ(Reopens(days, "2027-01-04 23:59"), "open");
  EXPECT_EQ(Reopens("", "2027-01-02 12:00"), "open");
}

TEST(TrainingHoursTest, FollowsSummerTime) {
  const std::string berlin = R"(time_zone: "Europe/Berlin" hours { )";
  // On 2027-03-28, clocks there go from 02:00 CET to 03:00 CEST.
  EXPECT_EQ(Reopens(berlin + R"(from: "19:00" })", "2027-03-27 12:00"),
            "2027-03-27 18:00");
  EXPECT_EQ(Reopens(berlin + R"(from: "19:00" })", "2027-03-28 12:00"),
            "2027-03-28 17:00");
  EXPECT_EQ(Reopens(berlin + R"(days: "sun" from: "02:00" to: "02:30" })",
                    "2027-03-21 12:00"),
            "2027-04-04 00:00");
}

// Sets TZ while it exists.
class MachineZone {
 public:
  explicit MachineZone(const char* zone) {
    if (const char* old = std::getenv("TZ")) old_ = old;
    setenv("TZ", zone, 1);
  }
  ~MachineZone() { old_ ? setenv("TZ", old_->c_str(), 1) : unsetenv("TZ"); }

 private:
  std::optional<std::string> old_;
};

TEST(TrainingHoursTest, FollowsTheMachinesZone) {
  const std::string evenings = R"(hours { from: "19:00" })";
  for (const char* zone :
       {"Europe/Berlin", ":Europe/Berlin", ":/usr/share/zoneinfo/Europe/Berlin",
        "CET-1CEST,M3.5.0,M10.5.0/3", "<+01>-1:00<+02>-2,J87/2,300"}) {
    const MachineZone machine(zone);
    EXPECT_EQ(Reopens(evenings, "2027-03-27 12:00"), "2027-03-27 18:00")
        << zone;
    EXPECT_EQ(Reopens(evenings, "2027-03-28 12:00"), "2027-03-28 17:00")
        << zone;
  }
  const MachineZone machine("JST-9");
  EXPECT_EQ(
      TrainingHours(FromText<v1::Site>(evenings)).Format(absl::UnixEpoch()),
      "Thu 1970-01-01 09:00 JST");
}

TEST(SiteFileTest, RefusesHoursInAnUnknownZone) {
  const std::string path = TestFolder() + "/site.textproto";
  for (const char* zone :
       {"Europe/Bonn", "JST", ":/none", "CET-1CEST,M13.5.0"}) {
    const MachineZone machine(zone);
    WriteAll(path, "hours {}");
    EXPECT_THAT(LoadSite(path),
                StatusIs(absl::StatusCode::kInvalidArgument, "set time_zone"));
    WriteAll(path, "hours {} time_zone: 'UTC'");
    EXPECT_OK(LoadSite(path));
  }
}

TEST(SiteFileTest, AnEmptyListAdmitsNobody) {
  const auto empty = StatusIs(absl::StatusCode::kInvalidArgument, "empty list");
  const std::string path = TestFolder() + "/site.textproto";
  for (const char* text :
       {"submitters: []", "models: [\n # 'mlp'\n]", "hours: []",
        "hours: [{ days: 'mon' }, { days: [] }]", "secure_sum { sites [] }"}) {
    WriteAll(path, text);
    EXPECT_THAT(LoadSite(path), empty) << text;
  }
  WriteAll(path,
           "submitters: ['[]'] hours: [{ days: 'mon' }, {}] # models: []");
  EXPECT_OK(LoadSite(path));
  const std::string run =
      "model { logistic {} } local { gd {} step_size { initial: 1 } } "
      "stop { rounds: 1 } tags: [] cohort { min: 1 ";
  EXPECT_OK(LoadRunText(run + "}", "run"));
  EXPECT_THAT(LoadRunText(run + "clients: [] }", "run"), empty);
  // This is how --set removes a field.
  EXPECT_OK(LoadRunText(run + "clients: 'a' }", "run", {"cohort.clients=[]"}));
}

TEST(SiteFileTest, ReportsInvalidHoursRatesAndSubmitters) {
  const std::string path = TestFolder() + "/site.textproto";
  WriteAll(path,
           "hours { days: \"mon-fry\" }\n"
           "hours { from: \"7pm\" to: \"24:01\" }\n"
           "hours { from: \"8:00\" to: \"08:00\" }\n"
           "time_zone: \"Europe/Bonn\"\n"
           "max_megabits_per_second: 0\n"
           "submitters: \"\"\n");
  const std::string errors(LoadSite(path).status().message());
  for (const char* line :
       {":1: hours[0].days[0] is \"mon-fry\"", ":2: hours[1].from is \"7pm\"",
        ":2: hours[1].to is \"24:01\"", ":3: hours[2].to makes the range empty",
        ":4: time_zone is \"Europe/Bonn\"", ":5: max_megabits_per_second is 0",
        "submitters[0] is"}) {
    EXPECT_THAT(errors, HasSubstr(line));
  }
}

TEST(SiteTest, RefusesRunsThatWouldTimeOutUnderTheCap) {
  ASSERT_OK_AND_ASSIGN(
      const ParameterSpec spec,
      ParameterSpec::Create(DType::kFloat32,
                            {{"w", {1'000'000}, MergeRule::kMean}}));
  const std::string run = R"(
      model { softmax {} }
      data { train { mixture { rows: 9 features: 2 } } partition { parts: 4 } }
      local { gd {} step_size { initial: 1 } } stop { rounds: 1 })";
  ASSERT_OK_AND_ASSIGN(const v1::RunConfig federated, LoadRunText(run, "run"));
  ASSERT_OK_AND_ASSIGN(
      const v1::RunConfig ring,
      LoadRunText(run + "gossip { topology { ring {} } }", "run"));
  v1::Site site;
  site.set_max_megabits_per_second(0.5);  // 16.8 s for a chunk of 1 MiB.
  EXPECT_THAT(AllowsRun(site, federated, spec),
              StatusIs(absl::StatusCode::kFailedPrecondition,
                       "limits.lease_seconds to at least 17"));
  site.set_max_megabits_per_second(1);  // 64 s for two models of 4 MB.
  EXPECT_OK(AllowsRun(site, federated, spec));
  EXPECT_THAT(AllowsRun(site, ring, spec),
              StatusIs(absl::StatusCode::kFailedPrecondition,
                       "gossip.edge_seconds to at least 64"));
  site.add_hours();
  EXPECT_THAT(AllowsRun(site, ring, spec),
              StatusIs(absl::StatusCode::kFailedPrecondition, "(hours in"));
}

}  // namespace
}  // namespace parley
