#include "client/session/machine/message_check.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>
#include <string>
#include <utility>

namespace parley {
namespace {

using ::testing::HasSubstr;

v1::ServerMessage Members() {
  v1::ServerMessage message;
  for (const char* const name : {"ann", "bob"}) {
    v1::Membership::Member& member =
        *message.mutable_membership()->add_member();
    member.set_index(message.membership().member_size() - 1);
    member.set_name(name);
    member.set_address("b.example:7071");
  }
  return message;
}

TEST(MessageCheckTest, AMembershipIsWhole) {
  v1::ServerMessage good = Members();
  EXPECT_EQ(WhyNotTaken(&good), "");
  const std::pair<const char*, std::function<void(v1::Membership&)>> kWrong[] =
      {{"gaps", [](auto& m) { m.mutable_member(0)->set_index(7); }},
       {"gaps", [](auto& m) { m.mutable_member(1)->set_index(0); }},
       {"negative", [](auto& m) { m.set_epoch(-1); }},
       {"negative", [](auto& m) { m.set_last_round(-1); }},
       {"duplicate name",
        [](auto& m) { m.mutable_member(1)->set_name("ann"); }},
       {"invalid or duplicate name",
        [](auto& m) { m.mutable_member(1)->set_name("../bob"); }},
       {"address",
        [](auto& m) { m.mutable_member(1)->set_address("unix:/x"); }},
       {"address", [](auto& m) { m.mutable_member(1)->set_address("a b:1"); }},
       {"maximum is 16384", [](auto& m) {
          while (m.member_size() <= 16384) m.add_member();
        }}};
  for (const auto& [why, change] : kWrong) {
    v1::ServerMessage message = Members();
    change(*message.mutable_membership());
    EXPECT_THAT(WhyNotTaken(&message), HasSubstr(why));
  }
}

TEST(MessageCheckTest, ARunsNameMayBeAFiles) {
  for (const char* const name : {"../x", "a/b", ".hidden", "a\nb"}) {
    v1::ServerMessage registered, survey, other;
    registered.mutable_registered()->mutable_config()->set_name(name);
    survey.mutable_survey()->mutable_config()->set_name(name);
    other.set_run(name);
    for (v1::ServerMessage* const message : {&registered, &survey, &other}) {
      EXPECT_THAT(WhyNotTaken(message), HasSubstr("invalid run name"));
    }
  }
}

TEST(MessageCheckTest, TextsAreShortAndPrintable) {
  v1::ServerMessage message;
  message.mutable_goodbye()->set_reason("a\x1b[2J" + std::string(9999, 'x'));
  EXPECT_EQ(WhyNotTaken(&message), "");
  EXPECT_THAT(message.goodbye().reason(), HasSubstr("a\\u001b[2J"));
  EXPECT_LT(message.goodbye().reason().size(), 2100u);
}

}  // namespace
}  // namespace parley
