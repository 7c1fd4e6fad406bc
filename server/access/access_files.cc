#include "server/access/access_files.h"

#include <sys/stat.h>

#include <chrono>
#include <utility>

#include "absl/memory/memory.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/files/file_io.h"
#include "common/rpc/tls/key_material.h"

namespace parley {
namespace {

constexpr std::chrono::seconds kLookEvery(1);

}  // namespace

ChangingFile::ChangingFile(std::string path)
    : path_(std::move(path)), seen_(Stamp()), taken_(seen_) {}

std::string ChangingFile::Stamp() const {
  struct stat info;
  if (path_.empty() || stat(path_.c_str(), &info) != 0) return "";
  return absl::StrCat(info.st_dev, " ", info.st_ino, " ", info.st_size, " ",
                      info.st_mtim.tv_sec, " ", info.st_mtim.tv_nsec, " ",
                      info.st_ctim.tv_sec, " ", info.st_ctim.tv_nsec);
}

bool ChangingFile::HasChanged() {
  std::string now = Stamp();
  if (now != seen_) {
    seen_ = std::move(now);
    told_.clear();
    return false;
  }
  if (now == taken_) return false;
  taken_ = std::move(now);
  return true;
}

bool ChangingFile::Retry(const absl::Status& why) {
  taken_.clear();
  return std::exchange(told_, std::string(why.message())) != why.message();
}

absl::StatusOr<std::unique_ptr<AccessFiles>> AccessFiles::Open(
    const Paths& paths) {
  std::unique_ptr<AuditLog> audit;
  if (!paths.audit.empty()) {
    PARLEY_ASSIGN_OR_RETURN(audit, AuditLog::Open(paths.audit));
  }
  auto files = absl::WrapUnique(new AccessFiles(paths, std::move(audit)));
  if (!paths.policy.empty()) PARLEY_RETURN_IF_ERROR(files->TakePolicy());
  if (!paths.tls.crl.empty()) {
    PARLEY_RETURN_IF_ERROR(LatestKeys(paths.tls).status());
  }
  return files;
}

absl::Status AccessFiles::TakePolicy() {
  PARLEY_ASSIGN_OR_RETURN(const std::string text, ReadWhole(policy_.path()));
  PARLEY_ASSIGN_OR_RETURN(Policy policy, Policy::Parse(text, policy_.path()));
  access_->SetPolicy(std::move(policy));
  return absl::OkStatus();
}

void AccessFiles::Look() {
  if (audit_ != nullptr) audit_->Follow();
  access_->RecordOmittedRefusals(absl::Now());
  access_->ReviewOpenCalls();
  if (policy_.HasChanged()) {
    if (const absl::Status taken = TakePolicy(); taken.ok()) {
      LogInfo("reloaded the access policy from ", policy_.path());
    } else if (policy_.Retry(taken)) {
      LogWarning("keeping the previous access policy: ", taken.message());
    }
  }
}

AccessWatch::AccessWatch(AccessFiles* files, std::function<void()> after_look) {
  thread_.Post([this, files, after_look = std::move(after_look)] {
    MutexLock lock(mu_);
    while (!over_) {
      const auto next = std::chrono::steady_clock::now() + kLookEvery;
      while (!over_ && over_changed_.WaitUntil(mu_, next)) {
      }
      if (!over_) files->Look();
      if (!over_ && after_look) after_look();
    }
  });
}

AccessWatch::~AccessWatch() {
  MutexLock lock(mu_);
  over_ = true;
  over_changed_.SignalAll();
}

}  // namespace parley
