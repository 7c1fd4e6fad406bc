#include "server/host/endpoint.h"

#include <array>
#include <filesystem>
#include <memory>
#include <system_error>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "common/base/json.h"
#include "common/base/shell_word.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"

namespace parley {
namespace {

struct Member {
  const char* name;  // in the file; as a flag with dashes
  std::string Endpoint::*value;
  bool is_file = false;
  bool may_lack = false;  // as 0.1.0 writes none
};
constexpr std::array kMembers = {
    Member{"listen", &Endpoint::listen},
    Member{"http", &Endpoint::http},
    Member{"tls_ca", &Endpoint::tls_ca, /*is_file=*/true},
    Member{"tls_cert", &Endpoint::tls_cert, /*is_file=*/true},
    Member{"tls_key", &Endpoint::tls_key, /*is_file=*/true},
    Member{"tls_crl", &Endpoint::tls_crl, /*is_file=*/true, /*may_lack=*/true},
    Member{"http_token", &Endpoint::http_token, /*is_file=*/true,
           /*may_lack=*/true},
    Member{"data_root", &Endpoint::data_root, /*is_file=*/true,
           /*may_lack=*/true},
    Member{"policy", &Endpoint::policy, /*is_file=*/true, /*may_lack=*/true},
    Member{"audit", &Endpoint::audit, /*is_file=*/true, /*may_lack=*/true},
};
constexpr char kInsecure[] = "insecure";
constexpr char kFurtherListen[] = "further_listen";

std::string Absolute(const std::string& path) {
  std::error_code error;
  const std::filesystem::path absolute = std::filesystem::absolute(path, error);
  return path.empty() || error ? path : absolute.lexically_normal().string();
}

}  // namespace

std::string Endpoint::Flags() const {
  std::string flags;
  for (const Member& member : kMembers) {
    const std::string& value = this->*member.value;
    if (value.empty()) continue;
    absl::StrAppend(&flags, " --",
                    absl::StrReplaceAll(member.name, {{"_", "-"}}), " ",
                    ShellWord(value));
  }
  for (const auto address :
       absl::StrSplit(further_listen, ' ', absl::SkipEmpty())) {
    absl::StrAppend(&flags, " --listen ", ShellWord(std::string(address)));
  }
  if (insecure) absl::StrAppend(&flags, " --", kInsecure);
  return flags;
}

absl::Status WriteEndpoint(const std::string& folder, Endpoint endpoint) {
  for (const Member& member : kMembers) {
    std::string& value = endpoint.*member.value;
    if (member.is_file) value = Absolute(value);
  }
  constexpr absl::string_view kUnix = "unix:";
  if (absl::StartsWith(endpoint.listen, kUnix)) {
    endpoint.listen =
        absl::StrCat(kUnix, Absolute(endpoint.listen.substr(kUnix.size())));
  }
  Json json = Json::Object();
  for (const Member& member : kMembers) {
    json.Set(member.name, endpoint.*member.value);
  }
  json.Set(kInsecure, endpoint.insecure);
  if (!endpoint.further_listen.empty()) {
    json.Set(kFurtherListen, endpoint.further_listen);
  }
  return ReplaceFile(absl::StrCat(folder, "/", kEndpointFile),
                     absl::StrCat(json.ToString(), "\n"));
}

absl::StatusOr<Endpoint> ReadEndpoint(const std::string& folder) {
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileReader::Open(absl::StrCat(
                                               folder, "/", kEndpointFile)));
  PARLEY_ASSIGN_OR_RETURN(const std::string text, file->Read(0, file->size()));
  const absl::StatusOr<Json> json =
      Json::Parse(absl::StripTrailingAsciiWhitespace(text));
  if (!json.ok()) return file->Invalid(json.status().message());
  Endpoint endpoint;
  for (const Member& member : kMembers) {
    const Json* const value = json->Find(member.name);
    if (value == nullptr && member.may_lack) continue;
    if (value == nullptr || value->AsString() == nullptr) {
      return file->Invalid(absl::StrCat(
          "the file is damaged: it has no string field \"", member.name, "\""));
    }
    endpoint.*member.value = *value->AsString();
  }
  const Json* const insecure = json->Find(kInsecure);
  endpoint.insecure = insecure != nullptr && insecure->AsBool().value_or(false);
  const Json* const further = json->Find(kFurtherListen);
  if (further != nullptr && further->AsString() != nullptr) {
    endpoint.further_listen = *further->AsString();
  }
  return endpoint;
}

}  // namespace parley
