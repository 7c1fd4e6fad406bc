// A client's state file is either refused, or read as exactly its numbers.
#include "client/state/versioned_state.h"

#include <unistd.h>

#include <filesystem>
#include <string>

#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "tests/fuzz/memory_file.h"
#include "tests/fuzz/target.h"

namespace parley {

PARLEY_FUZZ(versioned_state) {
  const std::filesystem::path folder = std::filesystem::temp_directory_path() /
                                       absl::StrCat("parley-fuzz-", getpid());
  const MemoryFile file(input);
  std::filesystem::create_directory(folder);
  std::filesystem::create_symlink(file.path(), folder / "control-1");
  for (const int64_t elements : {int64_t{1}, int64_t{7}}) {
    ParameterVector values(DType::kFloat32, elements);
    const absl::Status read = VersionedState(folder).Read("control", 1, values);
    PARLEY_CHECK(read.ok() ? input.substr(16) ==
                                 absl::string_view(values.data(), 4 * elements)
                           : absl::IsDataLoss(read));
  }
  std::filesystem::remove_all(folder);
}

}  // namespace parley
