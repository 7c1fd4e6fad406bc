// Lets a queue's runs start from the models of its earlier runs, although the
// queue's folder lies outside the data root (data_root.h).
#ifndef PARLEY_COMMON_BASE_QUEUE_MODELS_H_
#define PARLEY_COMMON_BASE_QUEUE_MODELS_H_

#include <filesystem>
#include <string>

namespace parley {

// Names the folder of this process's queue. An empty string, the default, means
// that there is none. Thread-safe.
void SetQueueFolder(const std::string& folder);

// Marks code that reads start.run or start.file. While this object lives,
// DataPath on this thread also finds the folders of the queue's runs, and in
// them the run file, the checkpoints and the final and best models. No other
// field of a run file can name those, so data must not be loaded meanwhile.
class ReadingStartModel {
 public:
  ReadingStartModel();
  ~ReadingStartModel();
  ReadingStartModel(const ReadingStartModel&) = delete;
  ReadingStartModel& operator=(const ReadingStartModel&) = delete;

  // Returns whether this thread is exempt for `place`, an absolute path without
  // links or dots that need not exist.
  static bool Allows(const std::filesystem::path& place);
};

}  // namespace parley

#endif  // PARLEY_COMMON_BASE_QUEUE_MODELS_H_
