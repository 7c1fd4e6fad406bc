// A site's privacy ledger: it admits runs, and records each noised answer
// before it is sent.
#ifndef PARLEY_CLIENT_STATE_LEDGER_H_
#define PARLEY_CLIENT_STATE_LEDGER_H_

#include <memory>
#include <optional>
#include <string>
#include <vector>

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
// If this is appended to such a path, it names the client's LedgerLink.
inline constexpr char kLinkSuffix[] = ".link";

// Records which site's ledger a client has used last.
struct LedgerLink {
  std::string id;
  std::string path;  // Empty if there is none.
};
// Returns an empty link if the file does not exist.
absl::StatusOr<LedgerLink> ReadLedgerLink(const std::string& path);

// Returns whether a client whose site had no ledger has kept this one.
bool IsClientLedger(const std::string& path, const LedgerAccounts& accounts);

// Any number of objects and processes may share one file. The methods return
// the errors of LedgerFile, and the refusals of LedgerAccounts, which they
// record. Thread-compatible.
class Ledger {
 public:
  struct Options {
    std::string path;               // If it is empty, nothing is stored.
    std::string state_folder = {};  // As in LedgerFile.
    v1::LedgerBudget budget;
    // If `path` is the site's, the ledger that the client has without one.
    std::string client_path = {};
    std::vector<std::string> earlier = {};  // Further ledgers of the site.
  };
  enum class Outcome {
    kCharged,
    kRepeat,     // The same answer was charged before.
    kNoiseUsed,  // The noise covers another answer. This one must not be sent.
  };

  // Creates the file if there never was one. Copies the charges of the earlier
  // ledgers into it, and of those that the state folder shows were used.
  static absl::StatusOr<std::unique_ptr<Ledger>> Open(Options options);
  // Changes nothing.
  static absl::StatusOr<LedgerAccounts> Read(const std::string& path);
  // Returns the accounts that Open would find, but changes nothing.
  static absl::StatusOr<LedgerAccounts> ReadWithEarlier(Options options);

  // Checks that all of the request fits what is left, but sets nothing aside.
  absl::Status Admit(const LedgerRequest& request, absl::Time now);
  // Checks that one more answer would be allowed, but does not charge it.
  absl::Status Allows(const LedgerRequest& request,
                      const v1::LedgerCharge& charge, absl::Time now);
  // The charge is on the disk when this returns.
  absl::StatusOr<Outcome> Charge(const LedgerRequest& request,
                                 const v1::LedgerCharge& charge,
                                 absl::Time now);
  // Records an exact analysis, unless its run is there already. It is on the
  // disk when this returns.
  absl::Status AddException(const v1::LedgerException& exception,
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
  v1::LedgerEntry EntryOf(const v1::LedgerException& exception) const;
  absl::Status CountEarlier();
  // Adds the entries of another ledger that this one lacks.
  absl::Status CopyFrom(LedgerFile& file);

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
