#include "client/gossip/checkpoints/checkpoint_store.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/memory/memory.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "common/base/log.h"
#include "common/base/status_macros.h"
#include "common/wire/checksum.h"
#include "common/wire/peer_checkpoint.h"
#include "common/wire/protocol.h"

namespace parley {
namespace {

constexpr absl::string_view kMagic = "PRLYGOS1";
constexpr char kPrefix[] = "checkpoint-";
constexpr uint64_t kBlockBytes = 1 << 20;  // It stays in the cache.
constexpr uint64_t kMaxHeadBytes = 4096;

bool IsOlder(const v1::PeerCheckpoint& a, const v1::PeerCheckpoint& b) {
  return std::pair(a.epoch(), a.round()) < std::pair(b.epoch(), b.round());
}

class StateWriter final : public StateVisitor {
 public:
  explicit StateWriter(FileReplacer* file) : file_(*file) {}

  void Bytes(char* data, size_t size) override { Add({data, size}); }
  void Add(absl::string_view bytes) {
    for (size_t at = 0; at < bytes.size() && status_.ok(); at += kBlockBytes) {
      const absl::string_view block = bytes.substr(at, kBlockBytes);
      checksum_.Add(block);
      status_ = file_.Write(block);
    }
  }
  absl::Status Finish() {
    auto checksum = static_cast<int64_t>(checksum_.Value());
    Number(&checksum);
    return status_;
  }

 private:
  ChecksumStream checksum_;
  FileReplacer& file_;
  absl::Status status_;
};

class StateReader final : public StateVisitor {
 public:
  explicit StateReader(const FileReader* file) : file_(*file) {}

  void Bytes(char* data, size_t size) override {
    if (status_.ok()) status_ = file_.Read(at_, data, size);
    if (!status_.ok()) std::memset(data, 0, size);
    checksum_.Add({data, size});
    at_ += size;
  }
  v1::PeerCheckpoint Head() {
    std::string bytes(kMagic.size(), 0);
    Bytes(bytes.data(), bytes.size());
    Expect(bytes == kMagic);
    int64_t size = 0;
    Number(&size);
    bytes.resize(std::min(static_cast<uint64_t>(size), kMaxHeadBytes));
    Bytes(bytes.data(), bytes.size());
    v1::PeerCheckpoint head;
    Expect(head.ParseFromString(bytes));
    return head;
  }
  void SkipState() {
    std::string block;
    while (status_.ok() && at_ + 8 < file_.size()) {
      block.resize(std::min(kBlockBytes, file_.size() - 8 - at_));
      Bytes(block.data(), block.size());
    }
  }
  absl::Status Finish() {
    const auto expected = static_cast<int64_t>(checksum_.Value());
    int64_t stated = 0;
    Number(&stated);
    Expect(stated == expected && at_ == file_.size());
    return status_;
  }

 private:
  void Expect(bool condition) {
    if (condition || !status_.ok()) return;
    status_ = absl::DataLossError(absl::StrCat(
        "the checkpoint ", file_.path(), " is damaged or is for another run"));
  }

  ChecksumStream checksum_;
  const FileReader& file_;
  uint64_t at_ = 0;
  absl::Status status_;
};

absl::StatusOr<v1::PeerCheckpoint> Verify(const std::string& path) {
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileReader::Open(path));
  StateReader reader(file.get());
  v1::PeerCheckpoint head = reader.Head();
  reader.SkipState();
  PARLEY_RETURN_IF_ERROR(reader.Finish());
  return head;
}

}  // namespace

absl::StatusOr<std::unique_ptr<CheckpointStore>> CheckpointStore::Open(
    std::string folder, OnChange on_change) {
  PARLEY_ASSIGN_OR_RETURN(const auto names, ListFolderEntries(folder));
  auto store = absl::WrapUnique(
      new CheckpointStore(std::move(folder), std::move(on_change)));
  MutexLock lock(store->mu_);
  for (const std::string& name : names) {
    if (!absl::StartsWith(name, kPrefix)) continue;
    const std::string path = absl::StrCat(store->folder_, "/", name);
    if (absl::EndsWith(name, ".part")) RemoveFile(path).IgnoreError();
    if (absl::StrContains(name, '.')) continue;
    absl::StatusOr<v1::PeerCheckpoint> head = Verify(path);
    if (absl::IsDataLoss(head.status())) {
      PARLEY_ASSIGN_OR_RETURN(const std::string aside, SetAside(path));
      RemoveFile(path).IgnoreError();
      LogWarning(head.status().message(), "; moved the file to ", aside);
      continue;
    }
    PARLEY_RETURN_IF_ERROR(head.status());
    if (store->PathOf(*head) == path) store->heads_.push_back(*std::move(head));
  }
  absl::c_sort(store->heads_, IsOlder);
  if (std::ssize(store->heads_) > kMaxPeerCheckpoints) {
    store->heads_.erase(store->heads_.begin(),
                        store->heads_.end() - kMaxPeerCheckpoints);
  }
  return store;
}

std::vector<v1::PeerCheckpoint> CheckpointStore::List() const {
  MutexLock lock(mu_);
  return heads_;
}

void CheckpointStore::NoteLoss(double loss, double rows) {
  MutexLock lock(mu_);
  auto& losses = *noted_.mutable_losses();
  losses.Add(loss);
  if (losses.size() > kMaxCheckpointLosses) losses.erase(losses.begin() + 1);
  noted_.set_rows(rows);
}

absl::StatusOr<std::unique_ptr<FileReplacer>> CheckpointStore::Write(
    const v1::PeerCheckpoint& head, Visit visit) const {
  PARLEY_RETURN_IF_ERROR(MakeFolders(folder_));
  PARLEY_ASSIGN_OR_RETURN(auto file, FileReplacer::Create(PathOf(head)));
  StateWriter writer(file.get());
  v1::PeerCheckpoint full = head;
  if (head.round() > 0) {
    MutexLock lock(mu_);
    *full.mutable_losses() = noted_.losses();
    full.set_rows(noted_.rows());
  }
  const std::string bytes = full.SerializeAsString();
  auto size = static_cast<int64_t>(bytes.size());
  writer.Add(kMagic);
  writer.Number(&size);
  writer.Add(bytes);
  if (head.round() > 0) visit(writer);
  PARLEY_RETURN_IF_ERROR(writer.Finish());
  return file;
}

absl::Status CheckpointStore::Commit(const v1::PeerCheckpoint& head,
                                     FileReplacer& file) {
  PARLEY_RETURN_IF_ERROR(file.Commit());
  v1::PeerCheckpoint surplus;
  surplus.set_round(-1);
  {
    MutexLock lock(mu_);
    std::erase_if(heads_, [&](const auto& h) { return SameCut(h, head); });
    heads_.insert(absl::c_upper_bound(heads_, head, IsOlder), head);
    // Ballots that epochs interrupt leave files behind. Keep the oldest.
    if (std::ssize(heads_) > kMaxPeerCheckpoints / 2) surplus = heads_[1];
  }
  RemoveIf([&](const auto& h) { return SameCut(h, surplus); });
  return absl::OkStatus();
}

absl::Status CheckpointStore::Load(const v1::PeerCheckpoint& head,
                                   Visit visit) {
  PARLEY_ASSIGN_OR_RETURN(const auto file, FileReader::Open(PathOf(head)));
  StateReader reader(file.get());
  const v1::PeerCheckpoint stored = reader.Head();
  if (stored.round() > 0) visit(reader);
  PARLEY_RETURN_IF_ERROR(reader.Finish());
  {
    MutexLock lock(mu_);
    noted_ = stored;
  }
  // Earlier ones stay, because the other peers may lack this one.
  RemoveIf([&](const auto& h) { return IsOlder(head, h); });
  return SyncFolder(folder_);
}

void CheckpointStore::Prune(int64_t epoch, int64_t stable, int64_t before) {
  const auto is_stable = [&](const v1::PeerCheckpoint& h) {
    return h.epoch() == epoch && h.round() == stable;
  };
  if (stable > 0 && absl::c_none_of(List(), is_stable)) return;
  RemoveIf([&](const v1::PeerCheckpoint& h) {
    return h.epoch() == epoch ? !is_stable(h) && h.round() < before
                              : stable > 0;
  });
}

void CheckpointStore::KeepNewest() {
  const std::vector<v1::PeerCheckpoint> heads = List();
  RemoveIf([&](const auto& h) { return !SameCut(h, heads.back()); });
}

void CheckpointStore::Clear() {
  RemoveIf([](const v1::PeerCheckpoint&) { return true; });
}

std::string CheckpointStore::PathOf(const v1::PeerCheckpoint& head) const {
  return absl::StrCat(folder_, "/", kPrefix, head.epoch(), "-", head.round());
}

void CheckpointStore::RemoveIf(
    absl::FunctionRef<bool(const v1::PeerCheckpoint&)> unwanted) {
  std::vector<std::string> paths;
  {
    MutexLock lock(mu_);
    std::erase_if(heads_, [&](const v1::PeerCheckpoint& head) {
      if (unwanted(head)) paths.push_back(PathOf(head));
      return unwanted(head);
    });
  }
  if (on_change_) on_change_(List());
  // A file that remains is found again by Open, and deleted later.
  for (const std::string& path : paths) RemoveFile(path).IgnoreError();
}

}  // namespace parley
