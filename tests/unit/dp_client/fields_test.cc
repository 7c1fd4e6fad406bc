// Every field that a client can send to its coordinator must be classified.
#include <map>
#include <set>

#include "absl/strings/str_split.h"
#include "client/privacy/secure_client.h"
#include "client/session/site.h"
#include "client/session/task_job.h"
#include "client/stages/stage_table.h"
#include "client/tasks/failure_marks.h"
#include "common/wire/payload_source.h"
#include "modules/tables/client/survey_job.h"
#include "tests/unit/dp_client/dp_site.h"
#include "tests/unit/session/session_machine_fixture.h"

namespace parley {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;

enum Treatment {
  kPublic,  // It depends on no rows, or the docs declare it.
  kMasked,
  kNoised,
  kWithheld,
  kNested,  // Its own fields are classified.
};
struct FieldClass {
  Treatment secure_sum;
  Treatment dp;
};

std::map<std::string, FieldClass> FieldClasses() {
  struct Row {
    const char* message;
    const char* fields;
    FieldClass treatment;
  };
  constexpr FieldClass kInside = {kNested, kNested}, kOpen = {kPublic, kPublic},
                       kNever = {kWithheld, kWithheld};
  const Row rows[] = {
      {"ClientMessage", "run term", kOpen},
      {"ClientMessage",
       "register heartbeat progress update_ready task_failed leave surveyed",
       kInside},
      // Notices concern the site's settings and its network, not its rows.
      {"ClientMessage", "notice", kInside},
      {"SiteNotice", "kind text run until", kOpen},
      // Only gossip sends these, and gossip_private_test.py checks them.
      {"ClientMessage", "peer_reports peer_done result_piece", kNever},
      {"Register",
       "protocol_version name incarnation labels encodings features kinds "
       "software wants_part part except_runs",
       kOpen},
      {"Register", "peer_address peer_status", kNever},
      // The times of its answers show the same.
      {"Heartbeat", "working", kOpen},
      {"Heartbeat", "peer_status loop_position", kNever},
      {"UpdateReady", "fingerprint norm model_norm step_divisor", kNever},
      // The site's file and the headers of its data decide these.
      {"Register", "datasets", kInside},
      {"Register", "apps only_datasets returning once", kOpen},
      {"OfferedDataset", "name columns", kOpen},
      {"OfferedDataset", "details", kInside},
      {"ColumnDetails", "type label levels sql_type", kOpen},
      {"TaskId", "run term round phase client attempt", kOpen},
      {"TaskProgress", "task", kInside},
      // In quarters; with dp only of the planned steps.
      {"TaskProgress", "fraction", kOpen},
      {"UpdateReady", "task payloads chunks tally secure privacy_use", kInside},
      // The weight is always 1.
      {"UpdateReady", "weight contributors base_version", kOpen},
      {"UpdateReady",
       "already_weighted local_steps scalars blobs seconds state_lost", kNever},
      {"Payload", "spec", kInside},
      // With dp, a coded size depends only on noised updates.
      {"Payload",
       "name spec_hash encoding elements bytes masked coded base_version",
       kOpen},
      {"ParameterSpec", "tensors", kInside},
      {"ParameterSpec", "dtype", kOpen},
      {"TensorSpec", "name shape merge", kOpen},
      {"Chunk", "header", kInside},
      {"Chunk", "payload offset", kOpen},
      {"Chunk", "data checksum", {kMasked, kNoised}},
      {"TransferHeader", "task", kInside},
      {"TransferHeader", "token", kOpen},
      {"DownloadRequest", "task", kInside},
      {"DownloadRequest", "token offset", kOpen},
      {"Tally", "entries", kInside},
      {"Tally.Entry", "name width number_bytes count", kOpen},
      {"Tally.Entry", "present", kNever},
      {"Tally.Entry", "words packed", {kMasked, kNoised}},
      {"SecureAnswer", "confirmations shares keys dealt", kInside},
      {"SecureAnswer", "binding", kOpen},
      {"SecureAnswer.Share", "owner value", kOpen},
      {"Sealed", "peer box", kOpen},
      {"OneTimeKeys", "mask_key seal_key min_clients certificate signature",
       kOpen},
      {"PrivacyUse", "record updates evaluations", kOpen},
      {"TaskFailed", "task", kInside},
      // Texts have no quoted values, and with dp depend on no data.
      {"TaskFailed", "reason keys_lost model_missing", kOpen},
      {"TaskFailed", "unable", {kPublic, kWithheld}},
      {"TaskFailed", "cause", kInside},
      {"Leave", "reason unfit temporary", kOpen},
      {"Leave", "cause", kInside},
      {"Cause", "code round", kOpen},  // It is withheld if the text is.
      {"Surveyed", "summary answer failed", kInside},
      {"Surveyed", "failure", kOpen},
      // It depends on the site's budget and the run's settings.
      {"DataSummary", "renyi_order", kOpen},
      // Only public warnings are sent, and with privacy.dp none about a table.
      {"DataSummary", "warnings", kInside},
      {"UpdateReady", "warnings", kInside},
      {"ClientMessage", "warnings", kInside},
      {"Warning", "code subject text is_public", kOpen},
      {"DataSummary", "column", kInside},
      {"DataSummary", "outcome", kOpen},  // A column's name.
      {"DataSummary",
       "response label_levels flow label_rows relies_on_pool rare_rows "
       "magnitude outcome_size outcome_spread",
       kNever},
      {"DataSummary", "features image_channels image_height image_width",
       kOpen},
      {"DataSummary", "rows label label_text label_written classes", kNever},
      {"ColumnSummary", "name", kOpen},
      {"ColumnSummary",
       "numbers texts missing sum square_sum low high quantiles text "
       "other_texts levels as_written",
       kNever}};
  std::map<std::string, FieldClass> classes;
  for (const Row& row : rows) {
    for (const absl::string_view field : absl::StrSplit(row.fields, ' ')) {
      classes[absl::StrCat("parley.v1.", row.message, ".", field)] =
          row.treatment;
    }
  }
  return classes;
}

TEST(DpFields, EveryFieldIsClassified) {
  const auto classes = FieldClasses();
  std::set<std::string> seen;
  std::vector<const Descriptor*> messages = {v1::ClientMessage::descriptor(),
                                             v1::Chunk::descriptor(),
                                             v1::DownloadRequest::descriptor()};
  for (size_t next = 0; next < messages.size(); ++next) {
    for (int i = 0; i < messages[next]->field_count(); ++i) {
      const FieldDescriptor& field = *messages[next]->field(i);
      const std::string name(field.full_name());
      if (!seen.insert(name).second) continue;
      ASSERT_TRUE(classes.contains(name))
          << name << " is not classified as masked, noised, public or withheld";
      const auto [secure_sum, dp] = classes.at(name);
      if (field.message_type() == nullptr || field.is_map()) continue;
      if (secure_sum == kWithheld && dp == kWithheld) continue;
      EXPECT_TRUE(secure_sum == kNested && dp == kNested) << name;
      messages.push_back(field.message_type());
    }
  }
  EXPECT_EQ(seen.size(), classes.size());
}

std::vector<std::string> WithheldFieldsIn(
    const google::protobuf::Message& message, const v1::Privacy& privacy) {
  static const auto& classes = *new auto(FieldClasses());
  const google::protobuf::Reflection& reflection = *message.GetReflection();
  std::vector<const FieldDescriptor*> fields;
  reflection.ListFields(message, &fields);
  std::vector<std::string> found;
  for (const FieldDescriptor* const field : fields) {
    const auto [secure_sum, dp] = classes.at(std::string(field->full_name()));
    if ((privacy.has_secure_sum() && secure_sum == kWithheld) ||
        (privacy.has_dp() && dp == kWithheld)) {
      found.emplace_back(field->name());
    }
    if (dp != kNested) continue;
    const bool many = field->is_repeated();
    for (int i = 0; i < (many ? reflection.FieldSize(message, field) : 1);
         ++i) {
      for (std::string& name : WithheldFieldsIn(
               many ? reflection.GetRepeatedMessage(message, field, i)
                    : reflection.GetMessage(message, field),
               privacy)) {
        found.push_back(std::move(name));
      }
    }
  }
  return found;
}

class DpMessages : public SessionMachineTest {
 protected:
  void JoinRun(const v1::RunConfig& config) {
    v1::ServerMessage message = Registered();
    *message.mutable_registered()->mutable_config() = config;
    Start();
    Receive(message);
  }
  // Returns what the session sends for a task with this result.
  v1::ClientMessage Report(absl::StatusOr<v1::UpdateReady> result,
                           v1::TaskKind kind = v1::TRAIN) {
    TrainerMade();
    Task(++round_, 1, kind);
    Transferred();
    if (result.ok()) result->set_seconds(1.5);  // As the driver does.
    Step(session_event::Worked{job_, std::move(result)});
    return sent_;
  }

  int64_t round_ = 0;
};

absl::StatusOr<v1::UpdateReady> WorkOn(v1::Task task, DpSite& site) {
  Workbench& bench = site.bench;
  SetUpStages({v1::RunConfig(), site.privacy, bench});
  task.set_update_encoding(v1::ENCODING_FLOAT32);
  task.mutable_task()->set_round(1);
  const bool computes = task.kind() != v1::SECURE_SUM;
  if (computes) {
    const ParameterVector model(DType::kFloat32, bench.spec.elements());
    *task.add_payloads() =
        PayloadFor(kModelPayload, bench.spec, v1::ENCODING_FLOAT32);
    *task.mutable_chunks() = ReadAll(**PayloadSource::Create(
        {{.elements = model.elements(), .data = model.data()}}, 0));
  }
  TaskJob job(1, task, SpareVectors::Shared());
  if (computes) PARLEY_RETURN_IF_ERROR(job.TakeChunks(bench.spec));
  return job.Work(bench);
}

// Sets up a secure sum, and returns the first site's part of its task.
v1::SecureTask SetUpSum(const v1::RunConfig& config,
                        std::vector<std::unique_ptr<DpSite>>& sites) {
  v1::Task task;
  task.set_kind(v1::SECURE_SUM);
  task.mutable_secure()->set_wants_keys(true);
  v1::Roster roster;
  for (const auto& site : sites) {
    auto& secure = site->privacy.secure;
    secure = SecureClient::Create(site->setup).value();
    secure->Configure(config, site->bench.spec);
    v1::Roster::Member& member = *roster.add_members();
    member.set_index(roster.size());
    member.set_name(site->setup.client);
    *member.mutable_keys() = WorkOn(task, *site).value().secure().keys();
    roster.set_size(roster.size() + 1);
  }
  roster.set_id(RosterId(roster));
  task.clear_secure();
  *task.mutable_secure()->mutable_deal() = roster;
  v1::SecureTask secure;
  secure.mutable_mask()->set_roster(roster.id());
  for (uint32_t i = 0; i < sites.size(); ++i) {
    const v1::UpdateReady answer = WorkOn(task, *sites[i]).value();
    for (v1::Sealed sealed : answer.secure().dealt()) {
      if (sealed.peer() != 0) continue;
      sealed.set_peer(i);
      *secure.mutable_mask()->add_shares() = sealed;
    }
  }
  return secure;
}

class DpSentFields
    : public DpMessages,
      public testing::WithParamInterface<std::tuple<const char*, bool>> {
 protected:
  v1::RunConfig Config() const {
    const auto [dp, secure] = GetParam();
    Overrides overrides;
    if (dp != kClientDp) overrides.push_back("data.held_out=0.3");
    if (secure) overrides.push_back("privacy.secure_sum={}");
    return DpRun(dp, overrides);
  }
};

TEST_P(DpSentFields, AnswersHaveNoWithheldFields) {
  const v1::RunConfig config = Config();
  const v1::Privacy& privacy = config.privacy();
  const bool per_client = privacy.dp().unit() == v1::Dp::CLIENT;
  TempFolder folder;
  std::vector<std::unique_ptr<DpSite>> sites;
  for (const char* const name : {"a", "b", "c"}) {
    DpSite& site = *sites.emplace_back(std::make_unique<DpSite>(folder, name));
    site.UseRows(config, SomeRows());
    if (per_client) site.UseTrainer([](auto) { return absl::OkStatus(); });
    if (privacy.has_dp()) ASSERT_OK(site.Start(config));
  }
  JoinRun(config);
  for (const v1::TaskKind kind : {v1::TRAIN, v1::EVALUATE}) {
    if (per_client && kind == v1::EVALUATE) continue;
    v1::Task task;
    task.set_kind(kind);
    if (privacy.has_secure_sum()) {
      *task.mutable_secure() = SetUpSum(config, sites);
      if (kind == v1::TRAIN && !privacy.has_dp()) {
        *task.mutable_secure()->mutable_mask()->add_scales() =
            ScaleFor(8, 3, DType::kFloat32);
      }
    }
    const v1::ClientMessage sent = Report(WorkOn(task, *sites[0]), kind);
    ASSERT_TRUE(sent.has_update_ready()) << sent.DebugString();
    EXPECT_THAT(WithheldFieldsIn(sent, privacy), testing::IsEmpty());
    EXPECT_EQ(sent.update_ready().weight(), 1);
    EXPECT_EQ(sent.update_ready().has_privacy_use(), privacy.has_dp());
  }
  // The check does find the fields of a plain answer.
  v1::Task task;
  task.set_kind(v1::TRAIN);
  sites[0]->UseTrainer([](auto) { return absl::OkStatus(); });
  sites[0]->privacy = {};
  EXPECT_THAT(WithheldFieldsIn(*WorkOn(task, *sites[0]), privacy),
              testing::ElementsAre("local_steps", "scalars", "blobs"));
}

TEST_P(DpSentFields, SummariesHaveNoWithheldFields) {
  v1::DataSummary summary;
  summary.set_rows(17);
  summary.add_label_text("cancer");
  summary.add_column()->set_high(99);
  SessionDriverOptions options;
  options.name = "ann";
  options.survey = [&summary](const v1::RunConfig&) { return summary; };
  v1::Survey survey;
  *survey.mutable_config() = Config();
  RunPrivacy stages;
  DeclaredTable table;
  ASSERT_OK_AND_ASSIGN(const auto sent,
                       AnswerSurvey(survey, options, table, stages));
  EXPECT_EQ(sent.summary().column_size(), 1);
  EXPECT_THAT(WithheldFieldsIn(sent, Config().privacy()), testing::IsEmpty());
  if (!Config().privacy().has_dp()) return;

  // A description is exact, so the client itself refuses it.
  AnswerSurveysFrom("csv:unread.csv,target=y", options);
  v1::SurveyQuestion question;
  question.mutable_describe()->set_step(v1::DescribeQuestion::NAMES);
  survey.mutable_task()->set_question(question.SerializeAsString());
  survey.mutable_config()->mutable_describe();
  EXPECT_THAT(
      std::string(
          AnswerSurvey(survey, options, table, stages).status().message()),
      testing::HasSubstr("describe cannot be combined with privacy.dp"));
}

INSTANTIATE_TEST_SUITE_P(, DpSentFields,
                         testing::Values(std::tuple("", true),
                                         std::tuple(kRowDp, false),
                                         std::tuple(kRowDp, true),
                                         std::tuple(kClientDp, false),
                                         std::tuple(kClientDp, true)));

constexpr char kFixedText[] =
    "the client failed; with privacy.dp, the reason is only in its own log";

TEST_F(DpMessages, TaskErrorsStayAtTheSiteUnlessTheyAreMarked) {
  JoinRun(DpRun(kRowDp));
  const absl::Status error = absl::UnimplementedError("only 7 rows");
  const v1::TaskFailed failed = Report(error, v1::EVALUATE).task_failed();
  EXPECT_EQ(failed.reason(), kFixedText);
  EXPECT_FALSE(failed.unable());
  EXPECT_THAT(said_.back(), testing::HasSubstr("only 7 rows"));
  for (const char* const mark : {kOverLimitMark, kKeysLostMark, kPublicMark}) {
    EXPECT_EQ(Report(Marked(error, mark)).task_failed().reason(),
              "only 7 rows");
  }
}

TEST_F(DpMessages, ErrorsOfTheSecureSumAreReported) {
  const v1::RunConfig config = DpRun(kRowDp, {"privacy.secure_sum={}"});
  TempFolder folder;
  DpSite site(folder);
  site.UseRows(config, SomeRows());
  site.privacy.secure = SecureClient::Create(site.setup).value();
  v1::Task task;
  task.set_kind(v1::TRAIN);
  JoinRun(config);
  EXPECT_THAT(Report(WorkOn(task, site)).task_failed().reason(),
              testing::HasSubstr("is not part of a secure sum"));
}

TEST_F(DpMessages, LoadingErrorsStayAtTheSite) {
  JoinRun(DpRun(kRowDp));
  TrainerMade(absl::InvalidArgumentError("line 812 has no target"));
  EXPECT_EQ(sent_.leave().reason(), kFixedText);
  Goodbye(false, false);
  EXPECT_EQ(exit_->message(), "line 812 has no target");
}

TEST_F(DpMessages, SurveyErrorsStayAtTheSite) {
  Start();
  v1::ServerMessage message;
  *message.mutable_survey()->mutable_config() = DpRun("epsilon: 3");
  Receive(message);
  Step(session_event::Surveyed{1, absl::InvalidArgumentError("line 812")});
  EXPECT_EQ(sent_.surveyed().failure(), kFixedText);
}

TEST_F(DpMessages, ProtectedClientReportsNeitherProgressNorSteps) {
  JoinRun(DpRun(kClientDp));
  TrainerMade();
  Task(1);
  Transferred();
  fraction_ = 0.25;
  EXPECT_THAT(Pass(absl::Seconds(1)), testing::ElementsAre("heartbeat"));
  v1::Site site;
  site.set_max_local_steps(10);
  Step(session_event::Worked{job_, AllowsSteps(site, 812)});
  EXPECT_THAT(sent_.task_failed().reason(),
              testing::AllOf(testing::HasSubstr("max_local_steps"),
                             testing::Not(testing::HasSubstr("812"))));
}

}  // namespace
}  // namespace parley
