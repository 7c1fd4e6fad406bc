// Lets all readers of one run share one reading of the site's file, and so see
// the same rows.
#ifndef PARLEY_MODULES_TABLES_CSV_TABLE_SNAPSHOT_H_
#define PARLEY_MODULES_TABLES_CSV_TABLE_SNAPSHOT_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "common/data/csv/csv_options.h"
#include "common/data/input/input_file.h"

namespace parley {

class CsvRows;

// Thread-compatible.
class TableSnapshot {
 public:
  using RowTest = std::function<bool(const CsvRows&)>;

  // The new texts of cells, by RowCounts::offered at their row and by column.
  using CellEdits = std::map<int64_t, std::map<size_t, std::string>>;

  // While it exists, this thread's CsvRecords and CsvRows use the snapshot.
  class Scope {
   public:
    explicit Scope(TableSnapshot& snapshot)
        : outer_(std::exchange(Current(), &snapshot)) {}
    Scope(const Scope&) = delete;
    Scope& operator=(const Scope&) = delete;
    ~Scope() { Current() = outer_; }

   private:
    TableSnapshot* const outer_;
  };

  // Reads the file unless the snapshot has its current version, which it
  // returns. A file that is too large for that, or cannot be read, is left to
  // the readers.
  std::string Follow(const std::string& path, const TableLocation& table);
  // The rows that pass the test will count as incomplete. It may be null.
  void LeaveOut(RowTest test) { left_out_ = std::move(test); }
  // CsvRows::row will have these texts. It may be null.
  void Edit(std::shared_ptr<const CellEdits> edits) {
    edits_ = std::move(edits);
  }
  // Names the column by which the site identifies persons. It may be empty.
  void SetUnitColumn(std::string name) { unit_column_ = std::move(name); }
  bool has_edits() const { return edits_ != nullptr; }
  void FreeMemory() {
    bytes_.reset();
    version_.clear();
  }

  // Like OpenTableFile.
  static absl::StatusOr<std::unique_ptr<InputFile>> Open(
      const std::string& path, const TableLocation& table);
  static RowTest LeftOut(const std::string& path);
  static std::shared_ptr<const CellEdits> Edits(const std::string& path);
  static std::string UnitColumn(const std::string& path);

 private:
  static TableSnapshot*& Current();
  bool IsOf(const std::string& path) const;

  std::string path_, version_, unit_column_;
  TableLocation table_;
  std::shared_ptr<const std::string> bytes_;
  RowTest left_out_;
  std::shared_ptr<const CellEdits> edits_;
};

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_CSV_TABLE_SNAPSHOT_H_
