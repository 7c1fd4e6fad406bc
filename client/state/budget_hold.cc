#include "client/state/budget_hold.h"

#include <fcntl.h>
#include <google/protobuf/io/zero_copy_stream_impl.h>
#include <google/protobuf/util/delimited_message_util.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdio>
#include <filesystem>
#include <system_error>

#include "absl/memory/memory.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/files/file_io.h"
#include "common/privacy/crypto.h"

namespace parley {

std::unique_ptr<BudgetHold> BudgetHold::Take(const std::string& ledger,
                                             const LedgerRequest& request) {
  using google::protobuf::util::SerializeDelimitedToFileDescriptor;
  auto hold = absl::WrapUnique(new BudgetHold);
  std::error_code error;
  hold->prefix_ =
      std::filesystem::weakly_canonical(ledger, error).string() + ".hold-";
  const std::string run = Sha256(request.plan.run().SerializeAsString());
  hold->path_ = hold->prefix_ + absl::BytesToHexString(run.substr(0, 8));
  // The file gets its name only when it is complete and locked.
  std::string part = absl::StrCat(ledger, ".part-XXXXXX");
  const int fd = hold->fd_ = mkostemp(part.data(), O_CLOEXEC);
  if (fd < 0 || flock(fd, LOCK_EX) != 0 ||
      !SerializeDelimitedToFileDescriptor(request.plan, fd) ||
      (request.rounds &&
       !SerializeDelimitedToFileDescriptor(*request.rounds, fd)) ||
      std::rename(part.c_str(), hold->path_.c_str()) != 0) {
    LogWarning("no privacy budget is set aside for this run: ",
               FileError("write", hold->path_).message());
    unlink(part.c_str());
  }
  return hold;
}

BudgetHold::~BudgetHold() {
  if (fd_ < 0) return;
  struct stat own = {};
  // The file has no name left if a later hold has replaced it.
  if (fstat(fd_, &own) == 0 && own.st_nlink > 0) unlink(path_.c_str());
  close(fd_);
}

std::vector<v1::LedgerPlan> BudgetHold::OtherPlans() const {
  std::vector<v1::LedgerPlan> plans;
  std::error_code error;
  std::filesystem::directory_iterator entry(
      std::filesystem::path(prefix_).parent_path(), error);
  for (; !error && entry != end(entry); entry.increment(error)) {
    const std::string path = entry->path();
    if (!path.starts_with(prefix_) || path == path_) continue;
    const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
    if (fd < 0) continue;
    google::protobuf::io::FileInputStream input(fd);
    input.SetCloseOnDelete(true);
    if (flock(fd, LOCK_SH | LOCK_NB) == 0) {  // Its owner was killed.
      unlink(path.c_str());
      continue;
    }
    for (v1::LedgerPlan plan;
         google::protobuf::util::ParseDelimitedFromZeroCopyStream(&plan, &input,
                                                                  nullptr);
         plan.Clear()) {
      if (IsValidPlan(plan)) plans.push_back(plan);
    }
  }
  return plans;
}

}  // namespace parley
