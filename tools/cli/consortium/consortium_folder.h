// The folders of `parley serve` and `parley join`, and how these commands start
// the programs that they configure.
#ifndef PARLEY_TOOLS_CLI_CONSORTIUM_CONSORTIUM_FOLDER_H_
#define PARLEY_TOOLS_CLI_CONSORTIUM_CONSORTIUM_FOLDER_H_

#include <google/protobuf/message.h>

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace parley {

// These are appended to a coordinator's folder.
inline constexpr char kServeSettings[] = "/serve.textproto";
inline constexpr char kServeAuthority[] = "/certs";
inline constexpr char kServeQueue[] = "/runs";
// These are appended to a member's folder.
inline constexpr char kJoinSettings[] = "/join.textproto";
inline constexpr char kMemberKit[] = "/member.kit";
inline constexpr char kDefaultSiteFile[] = "/site.textproto";

bool IsPresent(const std::string& path);
std::string FullPath(const std::string& path);

// Returns the folder of a person who has joined: $PARLEY_HOME, or else "parley"
// in $XDG_CONFIG_HOME or ~/.config. It is empty if none of these is set.
std::string PersonalFolder();

// Creates a folder that only its owner can open, unless it exists.
absl::Status MakePrivateFolder(const std::string& folder);

// Returns NotFound if there is no file, and InvalidArgument if it is damaged.
absl::Status ReadFolderSettings(const std::string& path,
                                google::protobuf::Message& settings);
absl::Status WriteFolderSettings(const std::string& path,
                                 const google::protobuf::Message& settings);

// If the command line has "--", returns the words after it and removes them.
std::optional<std::vector<std::string>> TakePassedFlags(
    int& argc, const char* const* argv);

// The flags for parley-server or parley-client.
class FellowFlags {
 public:
  explicit FellowFlags(std::vector<std::string> words)
      : words_(std::move(words)) {}

  bool Has(const std::string& flag) const;
  // Adds the flag unless it is already there.
  void AddDefault(const std::string& flag, const std::string& value);

  // Replaces this process with `program`, which runs in `folder`. It returns
  // only on failure.
  absl::Status Become(const char* program, const std::string& folder) const;
  // Runs `program` in `folder`, and returns whether it succeeded.
  bool Run(const char* program, const std::string& folder) const;

 private:
  std::vector<std::string> words_;
};

}  // namespace parley

#endif  // PARLEY_TOOLS_CLI_CONSORTIUM_CONSORTIUM_FOLDER_H_
