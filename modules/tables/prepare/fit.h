// Fits a column's preparation to the statistics that the clients report.
#ifndef PARLEY_MODULES_TABLES_PREPARE_FIT_H_
#define PARLEY_MODULES_TABLES_PREPARE_FIT_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "modules/tables/prepare/declared_order.h"
#include "modules/tables/prepare/quantiles.h"
#include "parley/v1/run.pb.h"
#include "parley/v1/summary.pb.h"

namespace parley {

// One client's summary of a column. The client's name is used in messages, and
// is empty if the summary is a sum over clients.
struct ClientColumn {
  std::string client;
  const v1::ColumnSummary* summary = nullptr;
};

// Default of PrepareText.most.
inline constexpr int kMostTexts = 50;

struct FittedColumn {
  // Has neither `number` nor `text` if the column is dropped.
  v1::PreparedColumn prepared;
  std::string note;          // a warning for the user, or empty
  std::string dropped = {};  // Why the column has no features, as a clause.
  // Set only for a text column that was measured.
  std::string most_frequent = {};
  bool has_missing = false;
  std::map<std::string, int64_t> category_rows = {};
  bool is_text = false;  // Even if it is dropped.
  // Of a numeric column that was measured: its trimmed range and histogram, if
  // the clients report them, and one of its words if it has only yes and no, or
  // true and false.
  double low = 0, high = 0;
  Quantiles quantiles = {};
  std::string truth = {};
  DeclaredOrder order = {};
  // Of a column of 0 and 1, the rows with the rarer of the two.
  std::optional<double> rarer_rows = {};

  // Leaves the column without features, and says so in `note`.
  void Drop(const std::string& column, const std::string& reason) {
    dropped = reason;
    note = "column " + column + " is dropped: " + reason;
  }
  // Sets the shares of a text column, once its categories have their order.
  void SetShares();
  // Sorts `levels` by `order`, and adds any warning to `note`.
  void SortAsDeclared(std::vector<std::string>& levels);
};

// Fits one column, bit-identically for any order of `reports`. Returns
// InvalidArgument if a summary is malformed or conflicts with another or `as`.
absl::StatusOr<FittedColumn> FitColumn(
    const v1::PrepareColumn& as, const std::vector<ClientColumn>& reports);

// Returns "'0420' and '420'" if the clients report two such codes for one
// number that are unlikely to be measurements, or else "".
std::string FindTwoCodes(const std::vector<ClientColumn>& reports);

}  // namespace parley

#endif  // PARLEY_MODULES_TABLES_PREPARE_FIT_H_
