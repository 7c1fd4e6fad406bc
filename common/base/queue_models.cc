#include "common/base/queue_models.h"

#include <system_error>

#include "common/base/mutex.h"

namespace parley {
namespace {

thread_local int start_model_readers = 0;

struct QueuePlace {
  Mutex mu;
  std::string folder GUARDED_BY(mu);
};

QueuePlace& TheQueuePlace() {
  static QueuePlace& place = *new QueuePlace;
  return place;
}

// The file names here and below are those of server/store/SCHEMA.md.
bool IsRunOfQueue(const std::filesystem::path& folder) {
  QueuePlace& queue = TheQueuePlace();
  MutexLock lock(queue.mu);
  std::error_code error;
  return std::filesystem::equivalent(folder.parent_path(), queue.folder,
                                     error) &&
         std::filesystem::exists(folder / "run.textproto", error);
}

}  // namespace

void SetQueueFolder(const std::string& folder) {
  QueuePlace& queue = TheQueuePlace();
  MutexLock lock(queue.mu);
  queue.folder = folder;
}

ReadingStartModel::ReadingStartModel() { ++start_model_readers; }
ReadingStartModel::~ReadingStartModel() { --start_model_readers; }

bool ReadingStartModel::Allows(const std::filesystem::path& place) {
  if (start_model_readers == 0) return false;
  const std::string name = place.filename();
  const bool is_model_file =
      name == "model.safetensors" || name == "best.safetensors" ||
      name == "run.textproto" || name.starts_with("checkpoint-");
  return IsRunOfQueue(place) ||
         (is_model_file && IsRunOfQueue(place.parent_path()));
}

}  // namespace parley
