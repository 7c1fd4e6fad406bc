#include "common/http/login.h"

#include <fcntl.h>
#include <openssl/crypto.h>
#include <openssl/sha.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <optional>
#include <utility>

#include "absl/memory/memory.h"
#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "absl/time/clock.h"
#include "common/base/status_macros.h"
#include "common/base/utf8.h"

namespace parley {
namespace {

constexpr size_t kLeastToken = 16;       // characters
constexpr size_t kMostBytes = 64 << 10;  // of the file
constexpr mode_t kForOthers = S_IWGRP | S_IRWXO;

// The token of "Bearer TOKEN", or of "Basic ..." the password, whoever the user
// is.
std::optional<std::string> TokenOf(absl::string_view authorization) {
  const std::pair<absl::string_view, absl::string_view> parts =
      absl::StrSplit(authorization, absl::MaxSplits(' ', 1));
  const absl::string_view value = absl::StripAsciiWhitespace(parts.second);
  if (absl::EqualsIgnoreCase(parts.first, "Bearer")) return std::string(value);
  std::string plain;
  if (!absl::EqualsIgnoreCase(parts.first, "Basic") ||
      !absl::Base64Unescape(value, &plain)) {
    return std::nullopt;
  }
  const size_t colon = plain.find(':');
  if (colon == std::string::npos) return std::nullopt;
  return plain.substr(colon + 1);
}

struct TokenLine {
  std::string user;  // Empty for a shared token.
  std::string token;
};

TokenLine ParseTokenLine(absl::string_view line) {
  const size_t equals = line.find('=');
  if (equals == line.npos ||
      !absl::EqualsIgnoreCase(
          absl::StripAsciiWhitespace(line.substr(0, equals)), "user"))
    return {"", std::string(line)};
  line.remove_prefix(equals + 1);
  const size_t blank = line.find_last_of(" \t");
  if (blank == line.npos) return {std::string(line), ""};
  return {std::string(absl::StripAsciiWhitespace(line.substr(0, blank))),
          std::string(line.substr(blank + 1))};
}

// Returns why the line is invalid, or "". Names may contain spaces, so a second
// login or a comment would become part of a name that no revocation matches.
std::string FaultOfLine(absl::string_view line) {
  if (absl::StrContains(line, '\0')) return "the file must be saved as UTF-8";
  const std::string plain = absl::StrReplaceAll(
      absl::AsciiStrToLower(line), {{"\t", " "}, {"user =", "user="}});
  if (plain.find(' ', plain.find("user=", 1)) != plain.npos) {
    return "\"user=\" must begin a line; add the missing line break";
  }
  const TokenLine parsed = ParseTokenLine(line);
  const size_t blank = parsed.user.find_last_of(" \t");
  const bool ends_in_token =
      blank != line.npos && parsed.user.size() - blank > kLeastToken;
  if (absl::StrContains(parsed.user, " #") ||
      absl::StrContains(parsed.user, "\t#") ||
      (ends_in_token && parsed.token.starts_with('#'))) {
    return "a comment must be on a line of its own";
  }
  if (parsed.token.size() >= kLeastToken) return "";
  return absl::StrCat("a token must have at least ", kLeastToken,
                      " characters; generate one with `openssl rand -hex 16`");
}

std::string DigestOfToken(const std::string& text) {
  std::array<unsigned char, SHA256_DIGEST_LENGTH> bytes;
  SHA256(reinterpret_cast<const unsigned char*>(text.data()), text.size(),
         bytes.data());
  return {bytes.begin(), bytes.end()};
}

// Takes as long wherever they differ, and however long they are.
bool IsSame(const std::string& a, const std::string& b) {
  return CRYPTO_memcmp(DigestOfToken(a).data(), DigestOfToken(b).data(),
                       SHA256_DIGEST_LENGTH) == 0;
}

}  // namespace

std::string UserOfToken(absl::string_view line) {
  absl::ConsumePrefix(&line, kByteOrderMark);
  return ParseTokenLine(absl::StripAsciiWhitespace(line)).user;
}

absl::StatusOr<std::vector<std::string>> ReadTokens(const std::string& path) {
  const auto complain = [&path](const auto&... why) {
    return absl::InvalidArgumentError(
        absl::StrCat("--http-token ", path, ": ", why...));
  };
  const int file = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (file < 0) return complain("cannot read the file: ", std::strerror(errno));
  struct stat info;
  std::string text(kMostBytes, '\0');
  const bool looked = fstat(file, &info) == 0;
  const ssize_t size = read(file, text.data(), text.size());
  const int error = errno;
  close(file);
  if (!looked || size < 0) {
    return complain("cannot read the file: ", std::strerror(error));
  }
  if ((info.st_mode & kForOthers) != 0) {
    return complain("other users can read or change the file; run chmod 600 ",
                    path);
  }
  text.resize(size);
  std::vector<std::string> tokens;
  int number = 0;
  for (absl::string_view line :
       absl::StrSplit(absl::StripPrefix(text, kByteOrderMark), '\n')) {
    ++number;
    line = absl::StripAsciiWhitespace(line);
    if (line.empty() || line[0] == '#') continue;
    if (const std::string fault = FaultOfLine(line); !fault.empty()) {
      return complain("line ", number, ": ", fault);
    }
    tokens.emplace_back(line);
  }
  if (tokens.empty()) {
    return complain(
        "the file has no token; expected one per line, such as the output of "
        "`openssl rand -hex 16`");
  }
  return tokens;
}

absl::StatusOr<std::unique_ptr<Login>> Login::Make(std::string token_file,
                                                   MayView may_view) {
  if (!token_file.empty()) {
    PARLEY_RETURN_IF_ERROR(ReadTokens(token_file).status());
  }
  return absl::WrapUnique(
      new Login(std::move(token_file), std::move(may_view)));
}

absl::Status Login::Check(const Visitor& visitor,
                          std::optional<std::string>* user) {
  if (visitor.has_certificate && visitor.role_may_view &&
      (may_view_ == nullptr || may_view_(visitor.certificate_name))) {
    return absl::OkStatus();
  }
  if (token_file_.empty()) {
    return absl::PermissionDeniedError(
        visitor.has_certificate
            ? absl::StrCat("the certificate of ", visitor.certificate_name,
                           " is not authorized to view the live page")
            : "a client certificate signed by the coordinator's authority is "
              "required");
  }
  const std::optional<std::string> given = TokenOf(visitor.authorization);
  if (!given.has_value()) {
    return absl::UnauthenticatedError(
        "authentication required: send a token as the password or as "
        "\"Authorization: Bearer TOKEN\"");
  }
  PARLEY_ASSIGN_OR_RETURN(const std::vector<std::string> tokens,
                          ReadTokens(token_file_));
  MutexLock lock(mu_);
  const absl::Time now = absl::Now();
  if (const absl::Duration wait = limit_.WaitOf(visitor.address, now);
      wait > absl::ZeroDuration()) {
    return absl::ResourceExhaustedError(absl::StrCat(
        "too many invalid tokens from ", visitor.address, "; try again in ",
        absl::ToInt64Seconds(wait) + 1, " seconds"));
  }
  for (const std::string& text : tokens) {
    const TokenLine line = ParseTokenLine(text);
    if (!IsSame(line.token, *given)) continue;
    if (!line.user.empty() && line.user != kEveryUser &&
        line.user != kMetricsUser && may_view_ != nullptr &&
        !may_view_(line.user)) {
      return absl::PermissionDeniedError(
          line.user + " is not authorized to view the live page");
    }
    if (user != nullptr) *user = line.user;
    return absl::OkStatus();
  }
  // A browser repeats a revoked password, which must not lock out the others at
  // its address. Only a new token is a guess.
  constexpr size_t kMostRemembered = 1000;
  if (wrong_tokens_.size() == kMostRemembered) wrong_tokens_.clear();
  if (wrong_tokens_.insert(DigestOfToken(*given)).second)
    limit_.AddWrong(visitor.address, now);
  return absl::UnauthenticatedError("invalid token");
}

}  // namespace parley
