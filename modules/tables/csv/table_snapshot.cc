#include "modules/tables/csv/table_snapshot.h"

#include <algorithm>
#include <filesystem>

#include "common/base/machine.h"
#include "modules/tables/sources/table_file.h"

namespace parley {

bool TableSnapshot::IsOf(const std::string& path) const {
  std::error_code ignored;
  return std::filesystem::absolute(path, ignored) ==
         std::filesystem::absolute(path_, ignored);
}

TableSnapshot*& TableSnapshot::Current() {
  thread_local TableSnapshot* current = nullptr;
  return current;
}

std::string TableSnapshot::Follow(const std::string& path,
                                  const TableLocation& table) {
  std::string version = TableFileVersion(path);
  if (path == path_ && table == table_ && version == version_) return version;
  path_ = path;
  table_ = table;
  version_ = version;
  bytes_.reset();
  if (!IsStoredTable(path)) return version;
  const auto most =
      static_cast<size_t>(std::clamp<int64_t>(MemoryLeft() / 16, 0, 1 << 30));
  const auto file = OpenTableFile(path, table);
  if (!file.ok()) return version;
  std::string bytes;
  for (size_t size = (*file)->plain_size() + 1; size <= most; size *= 2) {
    const int64_t filled = std::ssize(bytes);
    bytes.resize(size);
    const auto got = (*file)->Read(&bytes[filled], std::ssize(bytes) - filled);
    if (!got.ok()) break;
    if (filled + *got == std::ssize(bytes)) continue;
    bytes.resize(filled + *got);
    bytes_ = std::make_shared<std::string>(std::move(bytes));
    break;
  }
  return version;
}

absl::StatusOr<std::unique_ptr<InputFile>> TableSnapshot::Open(
    const std::string& path, const TableLocation& table) {
  const TableSnapshot* const snapshot = Current();
  if (snapshot == nullptr || snapshot->bytes_ == nullptr ||
      !snapshot->IsOf(path) || snapshot->table_ != table)
    return OpenTableFile(path, table);
  return InputFile::FromMemory(path, snapshot->bytes_);
}

std::shared_ptr<const TableSnapshot::CellEdits> TableSnapshot::Edits(
    const std::string& path) {
  return Current() != nullptr && Current()->IsOf(path) ? Current()->edits_
                                                       : nullptr;
}

std::string TableSnapshot::UnitColumn(const std::string& path) {
  return Current() != nullptr && Current()->IsOf(path) ? Current()->unit_column_
                                                       : "";
}

TableSnapshot::RowTest TableSnapshot::LeftOut(const std::string& path) {
  return Current() != nullptr && Current()->IsOf(path) ? Current()->left_out_
                                                       : nullptr;
}

}  // namespace parley
