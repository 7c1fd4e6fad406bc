// The folders of `parley serve` and `parley join`, and how these commands start
// the programs that they configure.
#ifndef PARLEY_TOOLS_SHARED_CONSORTIUM_FOLDER_H_
#define PARLEY_TOOLS_SHARED_CONSORTIUM_FOLDER_H_

#include <google/protobuf/message.h>

#include <array>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/certs/page_passwords.h"
#include "parley/v1/enrolment.pb.h"

namespace parley {

// These are appended to a coordinator's folder.
inline constexpr char kServeAuthority[] = "/certs";
inline constexpr char kServeQueue[] = "/runs";
inline constexpr char kServeAudit[] = "/audit.jsonl";
// It marks a backup, or a restore that is incomplete.
inline constexpr char kBackupTime[] = "/backup-time";
inline constexpr char kRestoreFailed[] = "/restore-failed";
// A coordinator or a site locks this file while it runs.
inline constexpr char kProcessLock[] = "/process-lock";
// These are appended to a member's folder.
inline constexpr char kJoinSettings[] = "/join.textproto";
inline constexpr char kMemberKit[] = "/member.kit";
inline constexpr char kDefaultSiteFile[] = "/site.textproto";

// The flags of parley-server that name further files.
inline constexpr std::array kServerFileFlags = {
    "--policy",  "--http-token", "--data-root",     "--tls-ca", "--tls-cert",
    "--tls-key", "--tls-crl",    "--lease-account", "--audit",  "--log"};

bool IsPresent(const std::string& path);
std::string FullPath(const std::string& path);

// Returns the folder of a person who has joined: $PARLEY_HOME, or else "parley"
// in $XDG_CONFIG_HOME or ~/.config. It is empty if none of these is set.
std::string PersonalFolder();

// Returns the authority's folder in a folder of `parley serve`, or else
// `folder`.
std::string AuthorityIn(const std::string& folder);

// Returns NotFound, with advice, unless `folder` is that of `parley serve`.
absl::StatusOr<v1::ServeSettings> ReadServeSettings(const std::string& folder);

// Returns the path of the site file of the member in `folder`.
std::string SiteFileOf(const std::string& folder,
                       const v1::JoinSettings& settings);

// Returns whether another process holds the folder's kProcessLock. Call it
// before taking that lock, which it would release.
bool HasRunningProcess(const std::string& folder);

// Returns NotFound if there is no file, and InvalidArgument if it is damaged.
absl::Status ReadFolderSettings(const std::string& path,
                                google::protobuf::Message& settings);
absl::Status WriteFolderSettings(const std::string& path,
                                 const google::protobuf::Message& settings);

// If the command line has "--", returns the words after it and removes them.
std::optional<std::vector<std::string>> TakePassedFlags(
    int& argc, const char* const* argv);

// Replaces `saved` with `passed`, and warns about the flags that this removes.
void ReplaceSavedFlags(const std::vector<std::string>& passed,
                       google::protobuf::RepeatedPtrField<std::string>& saved);

// The flags for parley-server or parley-client.
class ProgramFlags {
 public:
  explicit ProgramFlags(
      const google::protobuf::RepeatedPtrField<std::string>& words)
      : words_(words.begin(), words.end()) {}

  const std::vector<std::string>& words() const { return words_; }
  bool Has(const std::string& flag) const;
  std::vector<std::string> ValuesOf(const std::string& flag) const;
  void Add(const std::string& flag, const std::string& value) {
    words_.push_back(flag + "=" + value);
  }
  // Adds the flag unless it is already there.
  void AddDefault(const std::string& flag, const std::string& value);

  // Replaces this process with `program`, which runs in `folder`. It returns
  // only on failure.
  absl::Status Exec(const char* program, const std::string& folder) const;
  // Runs `program` in `folder`, and returns whether it succeeded.
  bool Run(const char* program, const std::string& folder) const;

 private:
  std::vector<std::string> words_;
};

}  // namespace parley

#endif  // PARLEY_TOOLS_SHARED_CONSORTIUM_FOLDER_H_
