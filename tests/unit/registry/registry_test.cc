#include "server/registry/registry.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"
#include "common/wire/protocol.h"
#include "server/registry/welcome.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

RegistryOptions Options() {
  RegistryOptions options;
  options.run = "r";
  options.term = 1;
  options.token_key = "k";
  options.lease = absl::Seconds(15);
  options.parts = 3;
  options.encodings = {v1::ENCODING_FLOAT32};
  return options;
}

v1::Register Hello(const std::string& name, uint64_t incarnation = 1) {
  v1::Register hello;
  hello.set_protocol_version(kProtocolVersion);
  hello.set_name(name);
  hello.set_incarnation(incarnation);
  hello.add_encodings(v1::ENCODING_FLOAT32);
  hello.add_kinds(v1::TRAIN);
  return hello;
}

v1::Register WithPart(const std::string& name, int part = -1) {
  v1::Register hello = Hello(name);
  hello.set_wants_part(true);
  if (part >= 0) hello.set_part(part);
  return hello;
}

constexpr absl::Time kStart = absl::UnixEpoch();

v1::Register WithFeature(const std::string& name, const std::string& feature) {
  v1::Register hello = Hello(name);
  hello.add_features(feature);
  return hello;
}

TEST(Registry, DifferentFingerprintsFailARunThatHasNoResultYet) {
  for (const bool has_result : {false, true}) {
    RegistryOptions options = Options();
    options.model_elements = 7;
    Registry registry(options);
    const auto admit = [&](const char* name, const char* feature) {
      return registry.Admit(1, WithFeature(name, feature), "", kStart).status();
    };
    EXPECT_OK(admit("a", "same:7:classes=0"));
    EXPECT_OK(admit("a", "same:7:classes=1"));
    EXPECT_OK(admit("b", "same:7:classes=1"));
    EXPECT_OK(admit("of-another-model", "same:8:classes=2"));
    if (has_result) registry.misfits().Clear();
    EXPECT_THAT(admit("c", "same:7:classes=2").ToString(),
                testing::HasSubstr("classes of the client c"));
    registry.misfits().Look(registry.size(), kStart);
    EXPECT_EQ(registry.misfits().gives_up_at(),
              has_result ? absl::InfiniteFuture() : kStart);
  }
}

TEST(Registry, TellsNewResumedAndRestartedApart) {
  Registry registry(Options());
  ASSERT_OK_AND_ASSIGN(Admission a, registry.Admit(1, Hello("a"), "", kStart));
  EXPECT_EQ(a.kind, Admission::Kind::kNew);
  const std::string token = a.client->token;
  ASSERT_OK_AND_ASSIGN(a, registry.Admit(2, Hello("a"), "", kStart));
  EXPECT_EQ(a.kind, Admission::Kind::kResumed);
  EXPECT_EQ(a.displaced, 1u);
  EXPECT_EQ(a.client->token, token);
  a.client->session = 0;  // it is gone
  ASSERT_OK_AND_ASSIGN(a, registry.Admit(3, Hello("a", 2), "", kStart));
  EXPECT_EQ(a.kind, Admission::Kind::kRestarted);
  EXPECT_EQ(a.displaced, 0u);
  EXPECT_NE(a.client->token, token);
  EXPECT_FALSE(a.client->Can(v1::EVALUATE));
  EXPECT_EQ(registry.size(), 1u);
}

TEST(Registry, AProcessKeepsItsNameWhileItIsConnected) {
  Registry registry(Options());
  ASSERT_OK_AND_ASSIGN(const Admission a,
                       registry.Admit(1, Hello("a"), "", kStart));
  EXPECT_THAT(registry.Admit(2, Hello("a", 2), "", kStart),
              StatusIs(absl::StatusCode::kUnavailable, "connected as 'a'"));
  EXPECT_EQ(a.client->session, 1u);
  EXPECT_EQ(a.client->incarnation, 1u);
  // One of which nothing was heard loses it with its lease.
  const absl::Time later = kStart + absl::Seconds(15);
  ASSERT_EQ(registry.NextExpired(later), a.client);
  registry.Remove("a");
  EXPECT_OK(registry.Admit(2, Hello("a", 2), "", later));
}

TEST(Registry, TokensProveASession) {
  Registry registry(Options());
  ASSERT_OK_AND_ASSIGN(Admission a, registry.Admit(1, Hello("a"), "", kStart));
  ASSERT_OK_AND_ASSIGN(Admission b, registry.Admit(2, Hello("b"), "", kStart));
  EXPECT_EQ(registry.FindByToken("a", a.client->token), a.client);
  EXPECT_EQ(registry.FindByToken("a", b.client->token), nullptr);
  EXPECT_EQ(registry.FindByToken("a", ""), nullptr);
  EXPECT_EQ(registry.FindByToken("c", a.client->token), nullptr);

  RegistryOptions other = Options();
  other.token_key = "another";
  Registry elsewhere(other);
  ASSERT_OK_AND_ASSIGN(Admission c, elsewhere.Admit(1, Hello("a"), "", kStart));
  EXPECT_NE(c.client->token, a.client->token);
  other = Options();
  other.term = 2;
  Registry later(other);
  ASSERT_OK_AND_ASSIGN(Admission d, later.Admit(1, Hello("a"), "", kStart));
  EXPECT_NE(d.client->token, a.client->token);
}

TEST(Registry, LeasesEndUnlessRenewed) {
  Registry registry(Options());
  std::vector<Client*> clients;
  for (const std::string name : {"a", "b", "c"}) {
    ASSERT_OK_AND_ASSIGN(Admission admission,
                         registry.Admit(1, Hello(name), "", kStart));
    clients.push_back(admission.client);
  }
  EXPECT_EQ(registry.NextExpiry(), kStart + absl::Seconds(15));
  registry.Renew(*clients[1], kStart + absl::Seconds(10));
  EXPECT_EQ(registry.NextExpired(kStart + absl::Seconds(14)), nullptr);
  std::set<std::string> expired;
  while (const Client* client =
             registry.NextExpired(kStart + absl::Seconds(15))) {
    const std::string name = client->name;
    expired.insert(name);
    registry.Remove(name);
  }
  EXPECT_EQ(expired, (std::set<std::string>{"a", "c"}));
  EXPECT_EQ(registry.NextExpiry(), kStart + absl::Seconds(25));
  // One that left and came back has a lease of its own.
  registry.Remove("b");
  EXPECT_OK(registry.Admit(4, Hello("b"), "", kStart + absl::Seconds(20)));
  EXPECT_EQ(registry.NextExpired(kStart + absl::Seconds(34)), nullptr);
  EXPECT_NE(registry.NextExpired(kStart + absl::Seconds(35)), nullptr);
}

TEST(Registry, AConnectionSpeaksForAQuietClient) {
  Registry registry(Options());
  v1::Register hello = Hello("a");
  hello.add_features("quiet");
  ASSERT_OK_AND_ASSIGN(const Admission admission,
                       registry.Admit(1, hello, "", kStart));
  const absl::Time later = kStart + absl::Minutes(50);
  EXPECT_EQ(registry.NextExpired(later), nullptr);
  EXPECT_EQ(registry.NextExpiry(), later + absl::Seconds(15));
  registry.Disconnect(*admission.client, later);
  EXPECT_EQ(registry.NextExpired(later + absl::Seconds(14)), nullptr);
  EXPECT_EQ(registry.NextExpired(later + absl::Seconds(15)), admission.client);

  registry.Remove("a");

  ASSERT_OK_AND_ASSIGN(const Admission again,
                       registry.Admit(2, hello, "", later));
  const absl::Time last = later + absl::Seconds(15) + kMaxQuiet;
  EXPECT_EQ(registry.NextExpired(last - absl::Seconds(1)), nullptr);
  EXPECT_EQ(registry.NextExpired(last), again.client);
}

TEST(Registry, PartsStayWithTheirNames) {
  Registry registry(Options());
  const auto part = [&](const v1::Register& hello) {
    const auto admission = registry.Admit(1, hello, "", kStart);
    return admission.ok() ? *(*admission).client->part : -1;
  };
  EXPECT_EQ(part(WithPart("a", 1)), 1);
  EXPECT_EQ(part(WithPart("b")), 0);  // the lowest that is free
  EXPECT_EQ(part(WithPart("b")), 0);
  registry.Remove("a");
  EXPECT_THAT(registry.Admit(1, WithPart("c", 1), "", kStart),
              StatusIs(absl::StatusCode::kFailedPrecondition,
                       "partition 1 belongs to 'a'"));
  EXPECT_EQ(part(WithPart("c")), 2);
  EXPECT_EQ(part(WithPart("a")), 1);
  EXPECT_THAT(
      registry.Admit(1, WithPart("a", 2), "", kStart),
      StatusIs(absl::StatusCode::kFailedPrecondition, "has had partition 1"));
  EXPECT_THAT(
      registry.Admit(1, WithPart("d"), "", kStart),
      StatusIs(absl::StatusCode::kFailedPrecondition, "data.partition.parts"));
  EXPECT_THAT(registry.Admit(1, WithPart("d", 3), "", kStart),
              StatusIs(absl::StatusCode::kInvalidArgument, "0 to 2"));
  EXPECT_EQ(registry.Find("d"), nullptr);
}

TEST(Registry, APartThatIsYieldedGoesToWhoeverComesFirst) {
  Registry registry(Options());
  const auto part = [&](const v1::Register& hello) {
    const auto admission = registry.Admit(1, hello, "", kStart);
    return admission.ok() ? *(*admission).client->part : -1;
  };
  for (const char* name : {"a", "b", "c"}) part(WithPart(name));
  for (const char* name : {"a", "b", "stranger"}) {
    registry.Remove(name);
    registry.Yield(name);
  }
  EXPECT_EQ(part(WithPart("b")), 1);  // back in time
  EXPECT_EQ(part(WithPart("d", 1)), -1);
  EXPECT_EQ(part(WithPart("d")), 0);
  EXPECT_EQ(part(WithPart("a")), -1);
  registry.Yield("d");
  EXPECT_EQ(part(WithPart("a", 0)), 0);
}

TEST(Registry, WhoIsGoneHasTheFirstClaimOnItsPartForAWhile) {
  Registry registry(Options());
  const auto admit = [&](const v1::Register& hello, absl::Time now) {
    return registry.Admit(1, hello, "", now);
  };
  for (const char* name : {"a", "b", "c"}) {
    ASSERT_OK_AND_ASSIGN(const Admission admission,
                         admit(WithPart(name), kStart));
    EXPECT_TRUE(admission.part_is_new);
  }
  registry.Find("b")->session = 0;  // may be gone soon
  EXPECT_THAT(
      admit(WithPart("d"), kStart),
      StatusIs(absl::StatusCode::kUnavailable, "'b' has lost its connection"));
  registry.Remove("b");
  registry.Yield("b", kStart + kPartClaim);
  const absl::Time before = kStart + kPartClaim - absl::Seconds(1);
  EXPECT_THAT(admit(WithPart("d"), before),
              StatusIs(absl::StatusCode::kUnavailable, "free in 1s"));
  EXPECT_THAT(
      admit(WithPart("d", 1), before),
      StatusIs(absl::StatusCode::kUnavailable, "partition 1 belongs to 'b'"));
  ASSERT_OK_AND_ASSIGN(const Admission back, admit(WithPart("b"), before));
  EXPECT_EQ(back.client->part, 1);
  EXPECT_FALSE(back.part_is_new);

  registry.Remove("b");
  registry.Yield("b", kStart + kPartClaim);
  ASSERT_OK_AND_ASSIGN(const Admission other,
                       admit(WithPart("d"), kStart + kPartClaim));
  EXPECT_EQ(other.client->part, 1);
  EXPECT_THAT(
      admit(WithPart("b"), kStart + kPartClaim),
      StatusIs(absl::StatusCode::kFailedPrecondition, "all 3 partitions"));
}

TEST(Registry, SortsOnlyThePartsThatMayChange) {
  RegistryOptions options = Options();
  options.parts = 5;
  Registry registry(options);
  for (v1::Register hello : {WithPart("e"), WithPart("d"), WithPart("c", 2),
                             WithPart("b"), WithPart("a")}) {
    if (hello.name() != "d") hello.add_features(kPartChangeFeature);
    ASSERT_OK(registry.Admit(1, hello, "", kStart));
  }
  EXPECT_THAT(registry.SortParts(),
              ::testing::ElementsAre(registry.Find("a"), registry.Find("e")));
  EXPECT_THAT(registry.SortParts(), ::testing::IsEmpty());
  for (const auto& [name, part] : std::map<std::string, int>{
           {"a", 0}, {"d", 1}, {"c", 2}, {"b", 3}, {"e", 4}}) {
    ASSERT_OK_AND_ASSIGN(const Admission back,
                         registry.Admit(1, WithPart(name), "", kStart));
    EXPECT_EQ(back.client->part, part) << name;
  }
}

TEST(Registry, WithoutADataSetThereAreNoParts) {
  RegistryOptions options = Options();
  options.parts = 0;
  Registry registry(options);
  EXPECT_THAT(registry.Admit(1, WithPart("a"), "", kStart),
              StatusIs(absl::StatusCode::kFailedPrecondition, "--data"));
}

TEST(Registry, RefusesClientsThatWouldPassOverPartsOfTheRunFile) {
  const auto status = [](const v1::RunConfig& config, bool knows) {
    RegistryOptions options = Options();
    options.required_features =
        RegistryOptionsOf(config, "r", 1, "k").required_features;
    v1::Register hello = Hello("a");
    if (knows) {
      for (const char* name :
           {"checkpoints.best_by", "stop.auc", "data.held_out_by_class"})
        hello.add_features(name);
    }
    return Registry(options).Admit(1, hello, "", kStart).status();
  };
  v1::RunConfig config;
  config.mutable_stop()->set_accuracy(0.9);
  EXPECT_OK(status(config, false));
  config.mutable_checkpoints()->set_best_by(v1::Checkpoints::F1);
  EXPECT_THAT(status(config, false),
              StatusIs(absl::StatusCode::kFailedPrecondition,
                       "uses checkpoints.best_by, which"));
  config.mutable_evaluation()->set_test_set(true);  // by the coordinator
  config.mutable_stop()->clear_accuracy();
  config.mutable_stop()->set_auc(0.9);
  EXPECT_OK(status(config, false));
  config.mutable_gossip();
  EXPECT_THAT(status(config, true),
              StatusIs(absl::StatusCode::kFailedPrecondition,
                       "The best round and stop.patience need it"));
  config.clear_checkpoints();
  EXPECT_OK(status(config, true));
  EXPECT_THAT(
      status(config, false),
      StatusIs(absl::StatusCode::kFailedPrecondition, "uses stop.auc,"));
  config.clear_stop();
  config.clear_checkpoints();
  config.mutable_data()->set_held_out_by_class(true);
  EXPECT_OK(status(config, true));
  EXPECT_THAT(status(config, false),
              StatusIs(absl::StatusCode::kFailedPrecondition,
                       "uses data.held_out_by_class,"));
}

TEST(Registry, ChecksNames) {
  Registry registry(Options());
  for (const std::string& name :
       {std::string(), std::string(129, 'a'), std::string("a b"),
        std::string("a\0b", 3), std::string("gr\xc3\xbcn")}) {
    EXPECT_THAT(registry.Admit(1, Hello(name), "", kStart),
                StatusIs(absl::StatusCode::kInvalidArgument, "name"));
  }
  EXPECT_OK(registry.Admit(1, Hello(std::string(128, 'a')), "", kStart));
  EXPECT_OK(registry.Admit(1, Hello("A.b-c_9"), "A.b-c_9", kStart));
  EXPECT_THAT(registry.Admit(1, Hello("x"), "y", kStart),
              StatusIs(absl::StatusCode::kPermissionDenied, "'y'"));
}

TEST(Registry, BoundsTheRunsThatAClientExcepts) {
  v1::Register hello = Hello("a");
  for (int i = 0; i < kMaxExceptRuns; ++i) hello.add_except_runs("run");
  EXPECT_OK(CheckIdentity(hello, ""));
  hello.add_except_runs("run");
  EXPECT_THAT(CheckIdentity(hello, ""),
              StatusIs(absl::StatusCode::kInvalidArgument, "at most 100"));
}

}  // namespace
}  // namespace parley
