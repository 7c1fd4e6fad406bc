#include "common/wire/failure.h"

#include <string>

#include "absl/strings/cord.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"

namespace parley {
namespace {

constexpr char kCausePayload[] = "parley/cause";

// Returns N if the text has "in round N,", and otherwise 0.
int64_t RoundInText(absl::string_view text) {
  constexpr absl::string_view kBefore = "in round ";
  const size_t found = text.find(kBefore);
  if (found == absl::string_view::npos) return 0;
  text.remove_prefix(found + kBefore.size());
  int64_t round = 0;
  return absl::SimpleAtoi(text.substr(0, text.find(',')), &round) ? round : 0;
}

// These are the texts of releases 0.1 to 0.4.
v1::Cause CauseInText(absl::string_view text) {
  if (absl::StrContains(text, "a second sum would reveal the difference")) {
    return MakeCause(absl::StrContains(text, "over other clients")
                         ? v1::Cause::SUM_OVER_OTHER_CLIENTS
                         : v1::Cause::SUM_WITH_OTHER_RESULT,
                     RoundInText(text));
  }
  if (absl::StrContains(text, "this client has sent all the updates")) {
    return MakeCause(v1::Cause::NO_UPDATES_LEFT);
  }
  if (absl::StrContains(text, "training diverged") ||
      absl::StrContains(text, "probably diverged")) {
    return MakeCause(v1::Cause::DIVERGED);
  }
  text = absl::StripPrefix(text, "the client ");
  const bool gone = absl::StartsWith(text, "is lost") || text == "left" ||
                    absl::StartsWith(text, "left: ");
  return MakeCause(gone ? v1::Cause::CLIENT_GONE : v1::Cause::OTHER);
}

}  // namespace

v1::Cause MakeCause(v1::Cause::Code code, int64_t round) {
  v1::Cause cause;
  cause.set_code(code);
  cause.set_round(round);
  return cause;
}

std::string NameOfCause(v1::Cause::Code code) {
  return code > v1::Cause::OTHER ? v1::Cause::Code_Name(code) : "";
}

v1::Cause CauseNamed(const std::string& name) {
  v1::Cause::Code code = v1::Cause::CODE_UNSPECIFIED;
  return v1::Cause::Code_Parse(name, &code) ? MakeCause(code) : v1::Cause();
}

absl::Status WithCause(absl::Status error, v1::Cause::Code code,
                       int64_t round) {
  error.SetPayload(kCausePayload,
                   absl::Cord(MakeCause(code, round).SerializeAsString()));
  return error;
}

absl::Status DivergedError(absl::string_view details) {
  return WithCause(
      absl::InternalError(absl::StrCat("training diverged: ", details)),
      v1::Cause::DIVERGED);
}

v1::Cause CauseOf(const v1::Cause& stated, absl::string_view text) {
  if (stated.code() == v1::Cause::CODE_UNSPECIFIED) return CauseInText(text);
  return v1::Cause::Code_IsValid(stated.code())
             ? MakeCause(stated.code(), stated.round())
             : MakeCause(v1::Cause::OTHER);
}

v1::Cause StatedCauseOf(const absl::Status& error) {
  v1::Cause stated;
  const auto payload = error.GetPayload(kCausePayload);
  if (payload && !stated.ParseFromString(std::string(*payload))) stated.Clear();
  return stated;
}

v1::Cause CauseOf(const absl::Status& error) {
  return CauseOf(StatedCauseOf(error), error.message());
}

}  // namespace parley
