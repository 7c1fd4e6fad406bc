#include "common/rpc/tls/kit.h"

#include <array>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "common/base/utf8.h"
#include "common/rpc/address.h"

namespace parley {
namespace {

struct Section {
  const char* flag;
  std::string Kit::*text;
};
constexpr std::array kSections = {Section{"tls-ca", &Kit::ca},
                                  Section{"tls-cert", &Kit::cert},
                                  Section{"tls-key", &Kit::key}};

constexpr char kHead[] =
    "# A Parley client's kit: parley-client --kit THIS-FILE\n";
constexpr char kWithKey[] =
    "# It contains a private key: anyone with this file can act as this "
    "client.\n";
constexpr char kWithoutKey[] =
    "# It holds no secret. Keep NAME.key beside NAME.kit, or use --tls-key.\n"
    "key separate\n";

}  // namespace

std::string KeyBesideKit(absl::string_view kit_path) {
  return absl::StrCat(absl::StripSuffix(kit_path, ".kit"), ".key");
}

std::string ListsBesideKit(absl::string_view kit_path) {
  return absl::StrCat(absl::StripSuffix(kit_path, ".kit"), ".crl");
}

std::string PrintKit(const Kit& kit) {
  std::string text =
      absl::StrCat(kHead, kit.key.empty() ? kWithoutKey : kWithKey);
  if (kit.renews) text += "renew automatically\n";
  for (const std::string& server : kit.servers) {
    absl::StrAppend(&text, "server ", server, "\n");
  }
  if (!kit.name.empty()) absl::StrAppend(&text, "name ", kit.name, "\n");
  for (const Section& section : kSections) {
    const std::string& pem = kit.*section.text;
    if (pem.empty()) continue;
    absl::StrAppend(&text, "<", section.flag, ">\n", pem,
                    absl::EndsWith(pem, "\n") ? "" : "\n", "</", section.flag,
                    ">\n");
  }
  return text;
}

absl::StatusOr<Kit> ParseKit(absl::string_view text) {
  Kit kit;
  const Section* open = nullptr;
  bool separate_key = false;
  int number = 0;
  const auto wrong = [&](absl::string_view why) {
    return absl::InvalidArgumentError(absl::StrCat("line ", number, ": ", why));
  };
  absl::ConsumePrefix(&text, kByteOrderMark);  // what an editor may put there
  for (absl::string_view line : absl::StrSplit(text, '\n')) {
    ++number;
    line = absl::StripAsciiWhitespace(line);
    if (open != nullptr) {
      if (line == absl::StrCat("</", open->flag, ">")) {
        open = nullptr;
      } else if (absl::StartsWith(line, "<")) {
        return wrong(
            absl::StrCat("unexpected ", line, " inside <", open->flag, ">"));
      } else {
        absl::StrAppend(&(kit.*open->text), line, "\n");
      }
      continue;
    }
    if (line.empty() || absl::StartsWith(line, "#")) continue;
    for (const Section& section : kSections) {
      if (line == absl::StrCat("<", section.flag, ">")) open = &section;
    }
    if (open != nullptr) {
      if ((kit.*open->text).empty()) continue;
      return wrong(absl::StrCat("duplicate ", line, " section"));
    }
    const std::pair<absl::string_view, absl::string_view> words =
        absl::StrSplit(line, absl::MaxSplits(' ', 1));
    const std::string value(absl::StripAsciiWhitespace(words.second));
    if (words.first == "server" && !value.empty()) {
      if (absl::Status status = CheckAddress(value); !status.ok()) {
        return wrong(status.message());
      }
      kit.servers.push_back(value);
    } else if (words.first == "name" && !value.empty()) {
      if (!kit.name.empty()) {
        return wrong(
            "more than one \"name\" line; a kit holds the credentials of one "
            "client");
      }
      kit.name = value;
    } else if (words.first == "key" && value == "separate") {
      separate_key = true;
    } else if (words.first == "renew" && value == "automatically") {
      kit.renews = true;
    } else {
      return wrong(
          "not a valid line of a `parley certs kit` file: expected \"server "
          "HOST:PORT\", \"name NAME\", \"key separate\", <tls-ca>, <tls-cert> "
          "or <tls-key>");
    }
  }
  if (open != nullptr) {
    return wrong(absl::StrCat("the kit ends before </", open->flag,
                              ">; the file is truncated, so copy it again"));
  }
  if (separate_key && !kit.key.empty()) {
    return wrong("the kit has both \"key separate\" and <tls-key>; remove one");
  }
  if (kit.renews && !separate_key) {
    return wrong("\"renew automatically\" requires \"key separate\"");
  }
  for (const Section& section : kSections) {
    if (!(kit.*section.text).empty()) continue;
    if (separate_key && section.text == &Kit::key) continue;
    return wrong(absl::StrCat("the kit ends without <", section.flag,
                              ">; the file is truncated, so copy it again"));
  }
  return kit;
}

}  // namespace parley
