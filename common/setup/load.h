// Reads run files: a RunConfig in protobuf text format.
#ifndef PARLEY_COMMON_SETUP_LOAD_H_
#define PARLEY_COMMON_SETUP_LOAD_H_

#include <google/protobuf/message.h>

#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "common/config/complaints.h"
#include "common/config/run_text.h"
#include "parley/v1/run.pb.h"

namespace parley {

// Decides whether a run may name an absolute path, before any file is opened.
using PathCheck = std::function<absl::Status(const v1::RunConfig& written,
                                             const std::string& path)>;

// The configuration with every default filled in (defaults.h), checked
// (validate.h), with relative paths made absolute: those of the file start at
// its folder, those of overrides ("field.path=value", overrides.h) at the
// current one. Of other files it reads at most what tells the number of parts
// (an index file, or the column of a CSV file), and the names, shapes and types
// in start.file of a custom model. Where there is a data root (data_root.h),
// all that the run names must lie there. InvalidArgument: every error that can
// be told at once, one a line, by line:
//   examples/x.textproto:12: cohort.quorum is 1.5: must be > 0 and <= 1
//   --set stop.rounds=0: stop.rounds is 0: must be >= 1 and <= 1000000000
// NotFound and others: the file cannot be read.
absl::StatusOr<v1::RunConfig> LoadRunFile(
    const std::string& path, absl::Span<const std::string> overrides = {});

// The same from the text of the file; `path` names it in errors and gives the
// run its default name and relative paths their folder. Those of overrides
// start at `folder`, where it is not empty.
absl::StatusOr<v1::RunConfig> LoadRunText(
    absl::string_view text, const std::string& path,
    absl::Span<const std::string> overrides = {},
    const std::string& folder = "");

// Like LoadRunFile and LoadRunText, but they also return what the file says
// without its defaults.
absl::StatusOr<WrittenRun> LoadWrittenRun(
    const std::string& path, absl::Span<const std::string> overrides = {});
absl::StatusOr<WrittenRun> LoadWrittenText(
    absl::string_view text, const std::string& path,
    absl::Span<const std::string> overrides = {},
    const std::string& folder = "", const PathCheck& check = nullptr);
// Without `config`: of a file whose data need not be there, and whose rules may
// be another release's. Errors are those of reading it.
absl::StatusOr<WrittenRun> ReadWrittenRun(
    const std::string& path, absl::Span<const std::string> overrides = {});

// The pieces of LoadRunText, for files that have runs in them. Paths that are
// relative, anywhere in the message, start at `folder` from then on.
void MakePathsAbsolute(const std::string& folder,
                       google::protobuf::Message* message);
// Replaces each path in the message by what `change` returns for it.
void ChangePaths(google::protobuf::Message* message,
                 const std::function<std::string(const std::string&)>& change);
// What is left to do once all that was written is in place: finds the parts and
// tensors that files tell of, fills the defaults in, and says all that is
// wrong.
std::vector<Problem> CompleteRun(v1::RunConfig* config);
// "x" of "examples/x.textproto", made a run's name.
std::string NameOfFile(const std::string& path);

}  // namespace parley

#endif  // PARLEY_COMMON_SETUP_LOAD_H_
