#include "common/wire/failure.h"

#include <string>

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"

namespace parley {
namespace {

constexpr char kCausePayload[] = "parley/cause";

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

absl::Status WithText(const absl::Status& error, absl::string_view text) {
  absl::Status reworded(error.code(), text);
  error.ForEachPayload(
      [&reworded](absl::string_view url, const absl::Cord& payload) {
        reworded.SetPayload(url, payload);
      });
  return reworded;
}

absl::Status DivergedError(absl::string_view details) {
  return WithCause(
      absl::InternalError(absl::StrCat("training diverged: ", details)),
      v1::Cause::DIVERGED);
}

v1::Cause CauseOf(const absl::Status& error) {
  v1::Cause cause;
  const auto payload = error.GetPayload(kCausePayload);
  const bool stated = payload && cause.ParseFromString(std::string(*payload));
  return stated ? cause : MakeCause(v1::Cause::OTHER);
}

}  // namespace parley
