#include "common/rpc/tls/kit.h"

#include <gtest/gtest.h>

#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "tests/support/status_matchers.h"

namespace parley {
namespace {

using absl::StatusCode;

Kit Example() {
  return {.servers = {"a.example:7070", "[::1]:7071"},
          .name = "robot-1",
          .ca = "AUTHORITY\n",
          .cert = "CERTIFICATE\n",
          .key = "KEY\n"};
}

TEST(Kit, ComesBackAsItWent) {
  const std::string text = PrintKit(Example());
  // As it is, and after an editor for Windows.
  for (const std::string& way :
       {text, absl::StrCat("\xEF\xBB\xBF",
                           absl::StrReplaceAll(text, {{"\n", "\r\n"}}))}) {
    ASSERT_OK_AND_ASSIGN(const Kit kit, ParseKit(way));
    EXPECT_EQ(kit.servers, Example().servers);
    EXPECT_EQ(kit.name, "robot-1");
    EXPECT_EQ(kit.ca, "AUTHORITY\n");
    EXPECT_EQ(kit.cert, "CERTIFICATE\n");
    EXPECT_EQ(kit.key, "KEY\n");
  }
}

TEST(Kit, CutOffAnywhereItIsNone) {
  const std::string text = PrintKit(Example());
  // The last line's end may be missing.
  for (size_t size = 0; size + 1 < text.size(); ++size) {
    EXPECT_THAT(ParseKit(text.substr(0, size)),
                StatusIs(StatusCode::kInvalidArgument, "line "))
        << size;
  }
}

TEST(Kit, MayHaveASeparateKey) {
  Kit kit = Example();
  kit.key.clear();
  const std::string text = PrintKit(kit);
  ASSERT_OK_AND_ASSIGN(const Kit parsed, ParseKit(text));
  EXPECT_EQ(parsed.cert, "CERTIFICATE\n");
  EXPECT_EQ(parsed.key, "");
  for (size_t size = 0; size + 1 < text.size(); ++size) {
    EXPECT_FALSE(ParseKit(text.substr(0, size)).ok()) << size;
  }
  EXPECT_THAT(ParseKit(text + "<tls-key>\nKEY\n</tls-key>\n"),
              StatusIs(StatusCode::kInvalidArgument, "both"));
  EXPECT_EQ(KeyBesideKit("a.b/north.kit"), "a.b/north.key");
  EXPECT_EQ(KeyBesideKit("a.b/north.example"), "a.b/north.example.key");
}

TEST(Kit, SaysWhichLineIsWrong) {
  const std::string good = PrintKit(Example());  // two comments come first
  const struct {
    const char* from;
    const char* to;
    const char* says;
  } kCases[] = {
      {"server a.example:7070", "server a.example",
       "line 3: invalid address \"a.example\""},
      {"server a.example:7070", "server", "line 3: not a valid line"},
      {"server a.example:7070", "sever x:1", "line 3: not a valid line"},
      {"name robot-1", "name robot-1\nname robot-2", "line 6: more than one"},
      {"</tls-ca>", "", "<tls-cert> inside <tls-ca>"},
      {"<tls-cert>", "</tls-ca>\n<tls-ca>", "not a valid line"},
      {"tls-cert>", "tls-ca>", "duplicate <tls-ca>"},
  };
  for (const auto& wrong : kCases) {
    EXPECT_THAT(ParseKit(absl::StrReplaceAll(good, {{wrong.from, wrong.to}})),
                StatusIs(StatusCode::kInvalidArgument, wrong.says));
  }
}

}  // namespace
}  // namespace parley
