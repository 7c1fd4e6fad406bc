// A site's privacy ledger: it admits runs, and records each noised answer
// before it is sent.
#ifndef PARLEY_CLIENT_STATE_LEDGER_H_
#define PARLEY_CLIENT_STATE_LEDGER_H_

#include <memory>
#include <optional>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "client/state/ledger_accounts.h"
#include "client/state/ledger_file.h"
#include "parley/v1/ledger.pb.h"

namespace parley {

// Of the ledgers that clients keep in their state folders.
inline constexpr char kLedgerSuffix[] = ".ledger";

// Any number of objects and processes may share one file. The methods return
// the errors of LedgerFile, and the refusals of LedgerAccounts, which they
// record. Thread-compatible.
class Ledger {
 public:
  struct Options {
    std::string path;               // If it is empty, nothing is stored.
    std::string state_folder = {};  // As in LedgerFile.
    v1::LedgerBudget budget;
  };
  enum class Outcome {
    kCharged,
    kRepeat,     // The same answer was charged before.
    kNoiseUsed,  // The noise covers another answer. This one must not be sent.
  };

  // Creates the file if there never was one.
  static absl::StatusOr<std::unique_ptr<Ledger>> Open(Options options);
  // Changes nothing.
  static absl::StatusOr<LedgerAccounts> Read(const std::string& path);

  // Checks that all of the request fits what is left, but sets nothing aside.
  absl::Status Admit(const LedgerRequest& request, absl::Time now);
  // Checks that one more answer would be allowed, but does not charge it.
  absl::Status Allows(const LedgerRequest& request,
                      const v1::LedgerCharge& charge, absl::Time now);
  // The charge is on the disk when this returns.
  absl::StatusOr<Outcome> Charge(const LedgerRequest& request,
                                 const v1::LedgerCharge& charge,
                                 absl::Time now);

  // The source of the site's noise and batches.
  const std::string& secret() const { return secret_; }
  // As of the last call.
  const LedgerAccounts& accounts() const { return accounts_; }

 private:
  explicit Ledger(Options options);

  // Appends the entry that `decide` returns, unless it is empty. If it returns
  // an error, records that `run` was refused.
  absl::Status Update(
      const v1::LedgerRun& run, absl::Time now,
      absl::FunctionRef<absl::StatusOr<v1::LedgerEntry>()> decide);
  v1::LedgerEntry RefusalOf(const v1::LedgerRun& run,
                            absl::string_view reason) const;

  const Options options_;
  std::optional<LedgerFile> file_;
  std::string secret_;
  LedgerAccounts accounts_;
};

// Parses a record of a ledger's file, and applies it. Returns DataLoss if it is
// malformed.
absl::Status ApplyLedgerRecord(absl::string_view record,
                               LedgerAccounts& accounts);

}  // namespace parley

#endif  // PARLEY_CLIENT_STATE_LEDGER_H_
